//! Reads the CRDs and Helm releases, and whether the objects that belonged to deleted ones still exist.

use std::collections::BTreeMap;

use belay_vitals::{OwnedObject, Owners};
use kube::ResourceExt as _;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};

use crate::charts::{is_managed, target_namespace};
use crate::{Api, ClusterError};

impl Api {
    /// The UID of each CRD, and the UIDs of the Helm records of each HelmChart. A release that is being uninstalled has none.
    pub async fn owners(&self) -> Result<Owners, ClusterError> {
        // A HelmChart that a user deletes is marked before its release is uninstalled, so the charts are read last.
        let (definitions, revisions) = tokio::try_join!(self.definition_uids(), self.helm_revisions())?;
        let mut owners = Owners { definitions, ..Owners::default() };
        for chart in self.helm_charts().await?.iter().filter(|chart| is_managed(chart)) {
            let (namespace, name) = (target_namespace(chart), chart.name_any());
            let release_revisions = || revisions.iter().filter(|it| it.namespace == namespace && it.release == name);
            let is_uninstalling =
                release_revisions().max_by_key(|it| it.number).is_some_and(|it| it.status == "uninstalling");
            let records = if is_uninstalling {
                Default::default()
            } else {
                release_revisions().filter_map(|it| it.secret.uid.clone()).collect()
            };
            owners.releases.insert(format!("{namespace}/{name}"), records);
        }
        Ok(owners)
    }

    /// The objects that the cluster no longer has, or is deleting. `objects` must be sorted.
    pub async fn vanished_among(&self, objects: &[OwnedObject]) -> Result<Vec<OwnedObject>, ClusterError> {
        let mut vanished = Vec::new();
        for of_kind in objects.chunk_by(|a, b| a.api_version == b.api_version && a.kind == b.kind) {
            let Some(first) = of_kind.first() else { continue };
            let live = self.live_uids(first).await?;
            for object in of_kind {
                let uid = live.get(&(object.namespace.clone(), object.name.clone()));
                if uid != Some(&object.uid) {
                    vanished.push(OwnedObject { recreated: uid.is_some(), ..object.clone() });
                }
            }
        }
        Ok(vanished)
    }

    /// The UIDs of all objects of the same kind as `like`, by namespace and name.
    async fn live_uids(&self, like: &OwnedObject) -> Result<BTreeMap<(String, String), String>, ClusterError> {
        let (group, version) = like.api_version.split_once('/').unwrap_or(("", &like.api_version));
        let kind =
            ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, &like.kind), &like.resource);
        let (objects, all) = (kube::Api::<DynamicObject>::all_with(self.client.clone(), &kind), ListParams::default());
        let listed = self.ask_for(&format!("listing the {}", like.resource), objects.list_metadata(&all)).await?;
        let live = listed.into_iter().flatten().filter(|it| it.metadata.deletion_timestamp.is_none());
        Ok(live.map(|it| ((it.namespace().unwrap_or_default(), it.name_any()), it.uid().unwrap_or_default())).collect())
    }
}

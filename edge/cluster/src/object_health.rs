//! Lists the APIServices and GitOps objects. `belay-vitals` knows their kinds, and what their status means.

use belay_facts::UnhealthyObject;
use belay_vitals::{HealthKind, HealthReading, ObjectState};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use tokio::task::JoinSet;

use crate::{Api, ClusterError, Read};

/// An Application of Argo CD lists all its resources, so it can be large.
const PAGE: u32 = 100;

/// `None` if the cluster does not serve the kind.
type Listed = Result<Option<Vec<(String, ObjectState)>>, ClusterError>;

impl Api {
    pub async fn object_health(&self, kinds: impl IntoIterator<Item = &'static HealthKind>) -> HealthReading {
        self.read_kinds(kinds).await.0
    }

    /// The objects of all kinds that report a failure.
    pub async fn unhealthy_objects(&self) -> Result<Vec<UnhealthyObject>, ClusterError> {
        Ok(self.complete_object_health().await?.unhealthy())
    }

    /// Reads all kinds, and fails if one of them cannot be listed.
    pub async fn complete_object_health(&self) -> Result<HealthReading, ClusterError> {
        let (reading, error) = self.read_kinds(HealthKind::all()).await;
        match error {
            Some(error) => Err(error),
            None => Ok(reading),
        }
    }

    /// Also returns the error of the first kind that could not be listed.
    async fn read_kinds(
        &self,
        kinds: impl IntoIterator<Item = &'static HealthKind>,
    ) -> (HealthReading, Option<ClusterError>) {
        let mut lists = JoinSet::new();
        for kind in kinds {
            let api = self.clone();
            lists.spawn(async move { (kind, api.list_kind(kind).await) });
        }
        let (mut lists, mut reading, mut first_error) = (lists.join_all().await, HealthReading::default(), None);
        lists.sort_by_key(|(kind, _)| *kind);
        for (kind, listed) in lists {
            match listed {
                Ok(Some(objects)) => reading.objects.extend(objects),
                Ok(None) => {
                    reading.unserved.insert(kind.kind.clone());
                }
                Err(error) => {
                    reading.unread.insert(kind.kind.clone(), error.to_string());
                    first_error.get_or_insert(error);
                }
            }
        }
        (reading, first_error)
    }

    async fn list_kind(&self, kind: &'static HealthKind) -> Listed {
        for version in &kind.versions {
            let listed = self.list_version(kind, version).await;
            if let Some(objects) = listed.map_err(|error| error.with_missing_right(&Read::Health(kind).right("")))? {
                return Ok(Some(objects));
            }
        }
        Ok(None)
    }

    async fn list_version(&self, kind: &'static HealthKind, version: &str) -> Listed {
        let resource =
            ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(&kind.group, version, &kind.kind), &kind.resource);
        let objects = kube::Api::<DynamicObject>::all_with(self.client.clone(), &resource);
        // With kine, a list that bypasses the cache can take a second. The cache of a custom kind is filled only at its first use.
        let mut page = match kind.kind == HealthKind::API_SERVICE {
            true => ListParams::default().match_any(),
            false => ListParams::default().limit(PAGE),
        };
        let (action, mut found) = (format!("listing the {} objects", kind.kind), Vec::new());
        loop {
            let Some(list) = self.ask_for(&action, objects.list(&page)).await? else { return Ok(None) };
            found.extend(list.items.iter().map(|object| kind.read(&serde_json::json!(object))));
            match list.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => page = ListParams::default().limit(PAGE).continue_token(&token),
                None => return Ok(Some(found)),
            }
        }
    }
}

//! Reads Helm's releases from the API, which has the current ones and decrypts them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_facts::{HelmRelease, HelmReleases};
use belay_objects::{HELM_RECORD, ReleaseTally};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt as _;
use kube::api::{ApiResource, DynamicObject, ListParams};

use crate::{Api, ClusterError};

/// Skips superseded revisions, which make up most of the records.
const CURRENT: &str = "owner=helm,status!=superseded";
/// A record can be a megabyte in size.
const PAGE: u32 = 25;

impl Api {
    /// Returns only the names of releases, their APIs and their charts. It needs the permission to list all Secrets, which
    /// docs/rbac/belay-check.yaml must not grant, so it is not a [`Read`](crate::Read).
    ///
    /// # Errors
    /// If the records could not be listed.
    pub async fn helm_releases(&self, now: Timestamp) -> Result<HelmReleases, ClusterError> {
        let mut tally = ReleaseTally::default();
        let kinds = [(ApiResource::erase::<Secret>(&()), true), (ApiResource::erase::<ConfigMap>(&()), false)];
        for (kind, is_secret) in kinds {
            let action = format!("listing the {}s with Helm's releases", kind.kind);
            // The error of a typed client might quote the data that it could not parse.
            let records = kube::Api::<DynamicObject>::all_with(self.client.clone(), &kind);
            let first = ListParams::default().labels(CURRENT).limit(PAGE);
            let mut next = Some(first.clone());
            while let Some(params) = next.take() {
                let page = self.ask(&action, records.list(&params)).await;
                let page = page.map_err(|error| error.with_missing_right(&format!("list {} -A", kind.plural)))?;
                for object in &page.items {
                    add_record(&mut tally, object, is_secret);
                }
                let token = page.metadata.continue_.filter(|token| !token.is_empty());
                next = token.map(|token| first.clone().continue_token(&token));
            }
        }
        Ok(tally.finish(now.as_second()))
    }
}

fn add_record(tally: &mut ReleaseTally, object: &DynamicObject, is_secret: bool) {
    if !object.name_any().starts_with(HELM_RECORD) {
        return;
    }
    let label = |name: &str| object.labels().get(name).cloned().unwrap_or_default();
    let labels = HelmRelease {
        namespace: object.namespace().unwrap_or_default(),
        name: label("name"),
        revision: label("version").parse().unwrap_or(0),
        status: label("status"),
    };
    let field = object.data.pointer("/data/release").and_then(serde_json::Value::as_str);
    let record =
        field.and_then(|text| if is_secret { STANDARD.decode(text).ok() } else { Some(text.as_bytes().to_vec()) });
    let created = object.metadata.creation_timestamp.as_ref().map(|time| time.0.as_second());
    tally.add(labels, created, record.as_deref());
}

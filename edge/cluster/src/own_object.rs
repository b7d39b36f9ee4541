//! Reads objects of any kind that a user names, such as in an application check.

use std::collections::BTreeMap;

use kube::ResourceExt as _;
use kube::api::ListParams;
use kube::core::{DynamicObject, GroupVersionKind};
use kube::discovery::{ApiCapabilities, ApiResource, Scope, pinned_kind};
use serde_json::Value;

use crate::{Api, ClusterError};

impl Api {
    /// Reads one object of any kind; `None` if the cluster has neither the object nor its kind. Without a namespace it is looked
    /// for in `default`, as kubectl does.
    pub async fn object(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Value>, ClusterError> {
        let action = format!("reading {kind} {name}");
        let Some((resource, capabilities)) = self.find_kind(&action, api_version, kind).await? else { return Ok(None) };
        let objects = match (capabilities.scope, namespace) {
            (Scope::Cluster, _) => kube::Api::<DynamicObject>::all_with(self.client.clone(), &resource),
            (Scope::Namespaced, "") => kube::Api::default_namespaced_with(self.client.clone(), &resource),
            (Scope::Namespaced, namespace) => kube::Api::namespaced_with(self.client.clone(), namespace, &resource),
        };
        let object = self.ask_for(&action, objects.get(name)).await?;
        let unreadable = |error: serde_json::Error| ClusterError::Unreadable { asking: action, why: error.to_string() };
        object.map(|object| serde_json::to_value(object).map_err(unreadable)).transpose()
    }

    /// Reads all objects of any kind, by `namespace/name`; `None` if the cluster does not have the kind. Without a namespace it
    /// reads those of all.
    pub async fn objects(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
    ) -> Result<Option<BTreeMap<String, Value>>, ClusterError> {
        let action = format!("listing the {kind} objects");
        let Some((resource, capabilities)) = self.find_kind(&action, api_version, kind).await? else { return Ok(None) };
        let objects = match (capabilities.scope, namespace) {
            (Scope::Cluster, _) | (_, "") => kube::Api::<DynamicObject>::all_with(self.client.clone(), &resource),
            (Scope::Namespaced, namespace) => kube::Api::namespaced_with(self.client.clone(), namespace, &resource),
        };
        let with_name = |object: DynamicObject| {
            let prefix = object.namespace().map_or_else(String::new, |namespace| format!("{namespace}/"));
            (format!("{prefix}{}", object.name_any()), serde_json::json!(object))
        };
        Ok(Some(self.ask(&action, objects.list(&ListParams::default())).await?.into_iter().map(with_name).collect()))
    }

    /// The plural names in URLs are irregular, so they are looked up in the cluster.
    pub(crate) async fn find_kind(
        &self,
        action: &str,
        api_version: &str,
        kind: &str,
    ) -> Result<Option<(ApiResource, ApiCapabilities)>, ClusterError> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let wanted = GroupVersionKind::gvk(group, version, kind);
        let found = async {
            match pinned_kind(&self.client, &wanted).await {
                Err(kube::Error::Discovery(kube::error::DiscoveryError::MissingKind(_))) => Ok(None),
                found => found.map(Some),
            }
        };
        Ok(self.ask_for(action, found).await?.flatten())
    }
}

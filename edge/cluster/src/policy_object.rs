//! The object `UpgradePolicy/default`: its CRD, and the requests with which a reconciliation reads it and writes its status.

use belay_facts::K3sVersion;
use belay_policy::{NAME, PolicySpec, UpgradePolicyStatus};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Patch, PatchParams};
use kube::{CustomResource, CustomResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Api, ClusterError, Read};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, CustomResource)]
#[kube(
    group = "upgrade.belay",
    version = "v1alpha1",
    kind = "UpgradePolicy",
    status = "UpgradePolicyStatus",
    doc = "Specifies when Belay, which runs on a server of this cluster, upgrades K3s.",
    validation = Rule::new("self.metadata.name == 'default'").message("Belay reads only the policy with the name default"),
    printcolumn = r#"{"name":"State","type":"string","jsonPath":".status.conditions[0].reason"}"#,
    printcolumn = r#"{"name":"Release","type":"string","jsonPath":".status.release"}"#,
    printcolumn = r#"{"name":"Message","type":"string","jsonPath":".status.conditions[0].message"}"#
)]
#[serde(transparent)]
struct Spec(PolicySpec);

/// The policy as it is stored in the API.
#[derive(Clone, Debug)]
pub struct PolicyObject {
    pub spec: PolicySpec,
    pub generation: i64,
    pub status: Option<UpgradePolicyStatus>,
}

/// The custom resource definition.
#[must_use]
pub fn policy_definition() -> impl Serialize {
    UpgradePolicy::crd()
}

impl Api {
    /// `None` if the cluster has no such object, or lacks its CRD.
    ///
    /// # Errors
    /// If the API does not answer, or the object has a field from a newer Belay version.
    pub async fn policy_object(&self) -> Result<Option<PolicyObject>, ClusterError> {
        let policies = kube::Api::<UpgradePolicy>::all(self.client.clone());
        Ok(self.ask_for("reading UpgradePolicy/default", policies.get(NAME)).await?.map(|object| PolicyObject {
            spec: object.spec.0,
            generation: object.metadata.generation.unwrap_or_default(),
            status: object.status,
        }))
    }

    /// # Errors
    /// If the API does not accept the status.
    pub async fn write_policy_status(&self, status: &UpgradePolicyStatus) -> Result<(), ClusterError> {
        let policies = kube::Api::<UpgradePolicy>::all(self.client.clone());
        let patch = Patch::Merge(serde_json::json!({ "status": status }));
        let action = "writing the status of UpgradePolicy/default";
        self.ask(action, policies.patch_status(NAME, &PatchParams::apply("belay"), &patch)).await.map(drop)
    }

    /// The releases that the kubelets report, the oldest first. This costs much less than the facts of all nodes.
    ///
    /// # Errors
    /// If the nodes cannot be listed.
    pub async fn running_releases(&self, without: &[String]) -> Result<Vec<K3sVersion>, ClusterError> {
        let mut nodes = self.list(Read::Nodes, &kube::Api::<Node>::all(self.client.clone())).await?;
        nodes.retain(|node| node.metadata.name.as_ref().is_none_or(|name| !without.contains(name)));
        let mut releases: Vec<K3sVersion> =
            nodes.into_iter().filter_map(|node| node.status?.node_info?.kubelet_version.parse().ok()).collect();
        releases.sort();
        releases.dedup();
        Ok(releases)
    }
}

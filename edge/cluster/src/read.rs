use belay_vitals::HealthKind;

use crate::Right;

/// Every read that a check does through the API. docs/rbac/belay-check.yaml grants the permissions for these reads and no others.
/// The exception is `Api::helm_releases`, which lists Secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Read {
    Version,
    Readyz,
    Metrics,
    KubeSystem,
    Nodes,
    Pods,
    PersistentVolumes,
    DnsService,
    NodePassword,
    Deployments,
    StatefulSets,
    DaemonSets,
    DisruptionBudgets,
    Leases,
    StorageClasses,
    GatewayDefinition,
    ChartConfigDefinition,
    ChartConfigs,
    Charts,
    Jobs,
    UpgradePlanDefinition,
    UpgradePlans,
    Health(&'static HealthKind),
}

impl Read {
    const FIXED: [Self; 22] = [
        Self::Version,
        Self::Readyz,
        Self::Metrics,
        Self::KubeSystem,
        Self::Nodes,
        Self::Pods,
        Self::PersistentVolumes,
        Self::DnsService,
        Self::NodePassword,
        Self::Deployments,
        Self::StatefulSets,
        Self::DaemonSets,
        Self::DisruptionBudgets,
        Self::Leases,
        Self::StorageClasses,
        Self::GatewayDefinition,
        Self::ChartConfigDefinition,
        Self::ChartConfigs,
        Self::Charts,
        Self::Jobs,
        Self::UpgradePlanDefinition,
        Self::UpgradePlans,
    ];

    #[must_use]
    pub fn all() -> Vec<Self> {
        Self::FIXED.into_iter().chain(HealthKind::all().iter().map(Self::Health)).collect()
    }

    /// What the read attempts, for errors.
    pub(crate) const fn action(self) -> &'static str {
        match self {
            Self::Version => "requesting /version",
            Self::Readyz => "requesting /readyz",
            Self::Metrics => "requesting /metrics",
            Self::KubeSystem => "reading the namespace kube-system",
            Self::Nodes => "listing the nodes",
            Self::Pods => "listing the pods of the node",
            Self::PersistentVolumes => "listing the persistent volumes",
            Self::DnsService => "reading the service kube-system/kube-dns",
            Self::NodePassword => "checking whether the secret with the node's password exists",
            Self::Deployments => "listing the Deployments",
            Self::StatefulSets => "listing the StatefulSets",
            Self::DaemonSets => "listing the DaemonSets",
            Self::DisruptionBudgets => "listing the disruption budgets",
            Self::Leases => "listing the leases",
            Self::StorageClasses => "listing the storage classes",
            Self::GatewayDefinition => "reading the custom resource definition gateways.gateway.networking.k8s.io",
            Self::ChartConfigDefinition => "reading the custom resource definition helmchartconfigs.helm.cattle.io",
            Self::ChartConfigs => "listing the HelmChartConfigs",
            Self::Charts => "listing the HelmCharts",
            Self::Health(_) => "listing the APIServices and GitOps objects",
            Self::Jobs => "listing the jobs that install charts",
            Self::UpgradePlanDefinition => "reading the custom resource definition plans.upgrade.cattle.io",
            Self::UpgradePlans => "listing the Plans of the system-upgrade-controller",
        }
    }

    /// The permission that the read needs in a check of `node`.
    #[must_use]
    pub fn right(self, node: &str) -> Right {
        let list = |group, resource| Right { verb: "list", group, resource, namespace: None, name: None };
        let get = |resource| Right { verb: "get", ..list("", resource) };
        let get_one = |resource, name: &str| Right { name: Some(name.to_owned()), ..get(resource) };
        let definition = |name| Right { group: "apiextensions.k8s.io", ..get_one("customresourcedefinitions", name) };
        let in_kube_system = |right| Right { namespace: Some("kube-system"), ..right };
        match self {
            Self::Version => get("/version"),
            Self::Readyz => get("/readyz"),
            Self::Metrics => get("/metrics"),
            Self::KubeSystem => get_one("namespaces", "kube-system"),
            Self::Nodes => list("", "nodes"),
            Self::Pods => list("", "pods"),
            Self::PersistentVolumes => list("", "persistentvolumes"),
            Self::DnsService => in_kube_system(get_one("services", "kube-dns")),
            Self::NodePassword => in_kube_system(get_one("secrets", &password_secret(node))),
            Self::Deployments => list("apps", "deployments"),
            Self::StatefulSets => list("apps", "statefulsets"),
            Self::DaemonSets => list("apps", "daemonsets"),
            Self::DisruptionBudgets => list("policy", "poddisruptionbudgets"),
            Self::Leases => list("coordination.k8s.io", "leases"),
            Self::StorageClasses => list("storage.k8s.io", "storageclasses"),
            Self::GatewayDefinition => definition("gateways.gateway.networking.k8s.io"),
            Self::ChartConfigDefinition => definition("helmchartconfigs.helm.cattle.io"),
            Self::ChartConfigs => list("helm.cattle.io", "helmchartconfigs"),
            Self::Charts => list("helm.cattle.io", "helmcharts"),
            Self::Health(kind) => list(&kind.group, &kind.resource),
            Self::Jobs => list("batch", "jobs"),
            Self::UpgradePlanDefinition => definition("plans.upgrade.cattle.io"),
            Self::UpgradePlans => list("upgrade.cattle.io", "plans"),
        }
    }
}

/// The name of the secret with the hash of a node's password (`pkg/nodepassword` of K3s).
pub(crate) fn password_secret(node: &str) -> String {
    format!("{node}.node-password.k3s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_are_written_as_kubectl_takes_them() {
        let text = |read: Read| read.right("n1").to_string();
        assert_eq!(text(Read::Metrics), "get /metrics");
        assert_eq!(text(Read::Deployments), "list deployments.apps -A");
        assert_eq!(text(Read::NodePassword), "get secrets/n1.node-password.k3s -n kube-system");
        assert_eq!(text(Read::KubeSystem), "get namespaces/kube-system");
    }

    #[test]
    fn the_list_contains_every_read_once() {
        let mut all = Read::FIXED.to_vec();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), Read::FIXED.len());
        // This must be the last variant without a field. The tests of rights find a variant that is missing in the list.
        assert_eq!(all.last(), Some(&Read::UpgradePlans));
    }
}

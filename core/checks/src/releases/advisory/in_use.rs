//! Determines which components of K3s a cluster uses, and which versions of them run.

use belay_facts::{AddOn, ConfigFacts, DatastoreKind, Facts, K3sVersion, KubeNode, NodeFacts, NodeRole};

use super::component::AdvisoryComponent;
use super::version::Version;

pub(super) enum InUse {
    No,
    /// The facts do not show whether it runs, or it runs without a version number.
    Unknown,
    /// It runs in the version that the running release includes.
    AsReleased,
    As(Version),
    /// The user has pinned this version, and an upgrade does not change it.
    Pinned(Version),
}

impl InUse {
    pub(super) fn of(component: AdvisoryComponent, facts: &Facts, running: &K3sVersion) -> Self {
        match component {
            AdvisoryComponent::K3s | AdvisoryComponent::Kubernetes => Self::AsReleased,
            AdvisoryComponent::Etcd => etcd(facts),
            AdvisoryComponent::Containerd => containerd(facts, running),
            // K3s' own containerd uses the bundled runc, and no running component reports the version of runc.
            AdvisoryComponent::Runc => match containerd(facts, running) {
                Self::As(_) => Self::AsReleased,
                other => other,
            },
            AdvisoryComponent::Flannel => flannel(facts),
            AdvisoryComponent::Coredns
            | AdvisoryComponent::Traefik
            | AdvisoryComponent::MetricsServer
            | AdvisoryComponent::LocalPathProvisioner => add_on(component, facts),
        }
    }

    /// If several versions are running, the oldest counts, as it does for K3s itself.
    fn oldest(versions: impl Iterator<Item = Version>) -> Self {
        versions.min().map_or(Self::AsReleased, Self::As)
    }
}

fn servers(facts: &Facts) -> impl Iterator<Item = &NodeFacts> {
    facts.nodes.iter().filter(|node| node.role != NodeRole::Agent)
}

/// The configuration of each server. Without access to the nodes, this is the configuration that they report to the API.
fn server_configs(facts: &Facts) -> Vec<ConfigFacts> {
    match facts.api {
        Some(_) => kube_nodes(facts).filter(|node| node.is_server()).filter_map(KubeNode::reported_config).collect(),
        None => servers(facts).map(|node| node.config.clone()).collect(),
    }
}

fn kube_nodes(facts: &Facts) -> impl Iterator<Item = &KubeNode> {
    facts.cluster.iter().flat_map(|cluster| &cluster.nodes)
}

fn etcd(facts: &Facts) -> InUse {
    let datastores = || servers(facts).filter_map(|node| node.datastore.as_ref());
    let embedded = || datastores().filter(|datastore| datastore.kind == DatastoreKind::Etcd);
    if embedded().next().is_some() || kube_nodes(facts).any(|node| node.roles.iter().any(|role| role == "etcd")) {
        InUse::oldest(embedded().filter_map(|it| Version::of_component(it.etcd.as_ref()?.server.as_deref()?)))
    } else if datastores().next().is_some() || kube_nodes(facts).next().is_some() {
        InUse::No
    } else {
        InUse::Unknown
    }
}

fn containerd(facts: &Facts, running: &K3sVersion) -> InUse {
    let is_readable = |node: &&NodeFacts| node.config.unreadable.is_empty();
    let wants_bundled = |node: &NodeFacts| {
        node.config.last("docker") != Some("true") && node.config.last("container-runtime-endpoint").is_none()
    };
    // The suffix `-k3s` alone is not reliable: v1.34.6 has containerd 2.2.2-bd1.34.
    let has_bundled = |kube: &&KubeNode| {
        let node = facts.nodes.iter().filter(is_readable).find(|node| node.name == kube.name);
        kube.runtime.starts_with("containerd://") && (kube.runtime.contains("-k3s") || node.is_some_and(wants_bundled))
    };
    let nodes_with_runtime: Vec<&KubeNode> = kube_nodes(facts).filter(|kube| !kube.runtime.is_empty()).collect();
    if nodes_with_runtime.is_empty() {
        return match facts.nodes.iter().filter(is_readable).map(wants_bundled).max() {
            Some(true) => InUse::AsReleased,
            Some(false) => InUse::No,
            None => InUse::Unknown,
        };
    }
    let bundled: Vec<&KubeNode> = nodes_with_runtime.into_iter().filter(has_bundled).collect();
    if bundled.is_empty() {
        return InUse::No;
    }
    let on_running_release = bundled.iter().filter(|kube| kube.kubelet == running.tag());
    InUse::oldest(
        on_running_release.filter_map(|kube| Version::of_component(kube.runtime.strip_prefix("containerd://")?)),
    )
}

fn flannel(facts: &Facts) -> InUse {
    match server_configs(facts).iter().find(|config| config.unreadable.is_empty()) {
        Some(config) if config.last("flannel-backend") == Some("none") => InUse::No,
        Some(_) => InUse::AsReleased,
        None => InUse::Unknown,
    }
}

fn add_on(component: AdvisoryComponent, facts: &Facts) -> InUse {
    // A workload that runs under the name of a disabled add-on belongs to the user, and an upgrade does not change it.
    let configs = server_configs(facts);
    let disabled = configs.iter().flat_map(|config| config.effective("disable")).flat_map(|items| items.split(','));
    let name = component.add_on().map(|(_, name)| name);
    if disabled.map(str::trim).any(|item| Some(item) == name) {
        return InUse::No;
    }
    let Some((cluster, workloads)) = facts.cluster.as_ref().and_then(|it| Some((it, it.workloads.as_ref()?))) else {
        return InUse::Unknown;
    };
    let tags = workloads.iter().flat_map(|workload| &workload.images).filter_map(|image| component.tag_in(image));
    let is_pinned = AddOn::ALL.iter().filter(|it| Some(it.name) == name).any(|it| {
        it.pinned_by(cluster).is_some()
            || servers(facts).map(|server| it.why_kept(cluster, server).is_some()).min() == Some(true)
    });
    // `None` sorts first, so one image without a version number makes the version unknown.
    match tags.map(Version::of_component).min() {
        None => InUse::No,
        Some(None) => InUse::Unknown,
        Some(Some(version)) if is_pinned => InUse::Pinned(version),
        Some(Some(version)) => InUse::As(version),
    }
}

//! Decides whether a new pod of a Deployment can safely run beside an old one. Belay starts such a pod to test whether an operator
//! can start (ADR 0049).

use std::path::Path;

use k8s_openapi::api::apps::v1::DeploymentSpec;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Volume};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::pods::claims_of;

/// What the new pod is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondPod {
    /// It gets no traffic, and is deleted after its test.
    Copy,
    /// It takes over, and the old pod is deleted.
    Replacement,
}

/// Why a new pod cannot run beside an old one.
pub(crate) fn obstacle(deployment: &DeploymentSpec, purpose: SecondPod) -> Option<&'static str> {
    let (strategy, pod) = (deployment.strategy.as_ref(), deployment.template.spec.as_ref()?);
    let surge = strategy.and_then(|it| it.rolling_update.as_ref()?.max_surge.as_ref());
    let has_no_surge =
        surge.is_some_and(|it| *it == IntOrString::Int(0) || *it == IntOrString::String("0%".to_owned()));
    let mut ports = all_containers(pod).flat_map(|it| it.ports.iter().flatten());
    if deployment.replicas == Some(0) {
        Some("it is scaled to zero")
    } else if strategy.is_some_and(|it| it.type_.as_deref() == Some("Recreate")) {
        Some("its strategy is Recreate")
    } else if has_no_surge {
        Some("its maxSurge is 0")
    } else if pod.host_network == Some(true) || ports.any(|port| port.host_port.is_some_and(|number| number > 0)) {
        Some("it uses ports of its node")
    } else if !claims_of(&Pod { spec: Some(pod.clone()), ..Pod::default() }).is_empty() {
        Some("it has a volume claim")
    } else {
        obstacle_in_volumes(pod, purpose)
    }
}

/// An emptyDir that is mounted elsewhere is treated as scratch space, which most operators have.
const DATA_DIRECTORIES: [&str; 4] = ["/var/lib", "/data", "/config", "/bitnami"];

fn obstacle_in_volumes(pod: &PodSpec, purpose: SecondPod) -> Option<&'static str> {
    let mounts = all_containers(pod).flat_map(|it| it.volume_mounts.iter().flatten());
    mounts.filter(|mount| mount.read_only != Some(true)).find_map(|mount| {
        let volume = pod.volumes.iter().flatten().find(|it| it.name == mount.name)?;
        let is_on_disk = volume.empty_dir.as_ref().is_some_and(|it| it.medium.as_deref() != Some("Memory"));
        if purpose == SecondPod::Replacement
            && is_on_disk
            && DATA_DIRECTORIES.iter().any(|it| Path::new(&mount.mount_path).starts_with(it))
        {
            return Some("it keeps data in an emptyDir");
        }
        (!is_private_or_read_only(volume)).then_some("two of its pods would write to the same files")
    })
}

fn is_private_or_read_only(volume: &Volume) -> bool {
    volume.empty_dir.is_some()
        || volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.projected.is_some()
        || volume.downward_api.is_some()
        || volume.image.is_some()
        || volume.csi.as_ref().is_some_and(|it| it.read_only == Some(true))
}

/// The first image whose tag may now refer to a different version. The pull policy is no indication: a new pod may start on
/// another node, and many manifests combine `Always` with a full version.
pub(crate) fn floating_image(pod: &PodSpec) -> Option<String> {
    all_containers(pod).filter_map(|it| it.image.clone()).find(|image| !is_pinned(image))
}

fn is_pinned(image: &str) -> bool {
    let tag = image.rsplit('/').next().and_then(|name| name.split_once(':')).map_or("", |(_, tag)| tag);
    let version = tag.trim_start_matches('v').split(['-', '_']).next().unwrap_or_default();
    image.contains('@') || version.split('.').take_while(|part| part.parse::<u64>().is_ok()).count() >= 3
}

fn all_containers(pod: &PodSpec) -> impl Iterator<Item = &Container> {
    pod.containers.iter().chain(pod.init_containers.iter().flatten())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_digest_or_a_full_version_pins_an_image() {
        for image in ["a:v1.2.3", "nas:5000/a:1.2.3-alpine", "a:latest@sha256:0f", "a:2026.10.1"] {
            assert!(is_pinned(image), "{image}");
        }
        for image in ["a", "a:latest", "a:v1", "a:1.2", "192.0.2.1:5000/a", "a:1-alpine3.20.1", "a:1.2.x"] {
            assert!(!is_pinned(image), "{image}");
        }
    }
}

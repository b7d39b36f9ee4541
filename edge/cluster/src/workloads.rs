use belay_facts::{Workload, WorkloadImage};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::PodTemplateSpec;

use crate::workload_images::WorkloadImages;
use crate::{Api, ClusterError, Read};

/// The namespace of K3s' add-ons.
const ADD_ONS: &str = "kube-system";

impl Api {
    /// All Deployments, StatefulSets and DaemonSets with their numbers of desired and ready replicas, sorted by kind,
    /// namespace and name.
    pub async fn workloads(&self) -> Result<Vec<Workload>, ClusterError> {
        Ok(self.workloads_and_images().await?.0)
    }

    /// The same, and the images that they run.
    pub(crate) async fn workloads_and_images(&self) -> Result<(Vec<Workload>, Vec<WorkloadImage>), ClusterError> {
        let deployments = kube::Api::<Deployment>::all(self.client.clone());
        let stateful_sets = kube::Api::<StatefulSet>::all(self.client.clone());
        let daemon_sets = kube::Api::<DaemonSet>::all(self.client.clone());
        let (deployments, stateful_sets, daemon_sets) = tokio::try_join!(
            self.summaries(Read::Deployments, &deployments, |it| of_deployment(&it)),
            self.summaries(Read::StatefulSets, &stateful_sets, |it| of_stateful_set(&it)),
            self.summaries(Read::DaemonSets, &daemon_sets, |it| of_daemon_set(&it)),
        )?;
        let (mut found, mut images) = (Vec::new(), WorkloadImages::default());
        for summary in deployments.into_iter().chain(stateful_sets).chain(daemon_sets) {
            found.push(summary.workload);
            images.merge(summary.images);
        }
        found.sort();
        Ok((found, images.finish()))
    }
}

/// The parts that Belay keeps of a workload object, which is many times larger.
struct Summary {
    workload: Workload,
    images: WorkloadImages,
}

fn of_deployment(deployment: &Deployment) -> Summary {
    let desired = deployment.spec.as_ref().and_then(|spec| spec.replicas);
    let ready = deployment.status.as_ref().and_then(|status| status.ready_replicas);
    summary("Deployment", deployment, desired.unwrap_or(1), ready, deployment.spec.as_ref().map(|spec| &spec.template))
}

fn of_stateful_set(set: &StatefulSet) -> Summary {
    let desired = set.spec.as_ref().and_then(|spec| spec.replicas);
    let ready = set.status.as_ref().and_then(|status| status.ready_replicas);
    summary("StatefulSet", set, desired.unwrap_or(1), ready, set.spec.as_ref().map(|spec| &spec.template))
}

fn of_daemon_set(set: &DaemonSet) -> Summary {
    let desired = set.status.as_ref().map_or(0, |status| status.desired_number_scheduled);
    let ready = set.status.as_ref().map(|status| status.number_ready);
    summary("DaemonSet", set, desired, ready, set.spec.as_ref().map(|spec| &spec.template))
}

fn summary(
    kind: &str,
    object: &impl kube::ResourceExt,
    desired: i32,
    ready: Option<i32>,
    template: Option<&PodTemplateSpec>,
) -> Summary {
    let namespace = object.namespace().unwrap_or_default();
    // `Workload::images` is filled only for add-ons.
    let pods = if namespace == ADD_ONS { template.and_then(|pods| pods.spec.as_ref()) } else { None };
    let containers = pods.into_iter().flat_map(|spec| spec.init_containers.iter().flatten().chain(&spec.containers));
    let mut images: Vec<String> = containers.filter_map(|container| container.image.clone()).collect();
    images.sort();
    images.dedup();
    let workload = Workload {
        kind: kind.to_owned(),
        namespace,
        name: object.name_any(),
        desired: u32::try_from(desired).unwrap_or(0),
        ready: ready.and_then(|ready| u32::try_from(ready).ok()).unwrap_or(0),
        images,
    };
    let mut all_images = WorkloadImages::default();
    if let Some(template) = template {
        all_images.add(&workload, object.labels(), template);
    }
    Summary { workload, images: all_images }
}

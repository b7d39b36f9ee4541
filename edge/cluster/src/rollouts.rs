//! The rollouts of workloads that have not finished.

use belay_vitals::Rollout;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use kube::ResourceExt;

use crate::{Api, ClusterError, Read};

/// The annotation with the name of the Helm release that a workload belongs to.
const RELEASE: &str = "meta.helm.sh/release-name";

impl Api {
    /// All unfinished rollouts, except those that wait for a person: paused ones, and those that update only on deletion.
    pub async fn rollouts(&self) -> Result<Vec<Rollout>, ClusterError> {
        let deployments = kube::Api::<Deployment>::all(self.client.clone());
        let stateful_sets = kube::Api::<StatefulSet>::all(self.client.clone());
        let daemon_sets = kube::Api::<DaemonSet>::all(self.client.clone());
        let (deployments, stateful_sets, daemon_sets) = tokio::try_join!(
            self.list_cached(Read::Deployments, &deployments),
            self.list_cached(Read::StatefulSets, &stateful_sets),
            self.list_cached(Read::DaemonSets, &daemon_sets),
        )?;
        let sets = stateful_sets.iter().filter_map(of_stateful_set).chain(daemon_sets.iter().filter_map(of_daemon_set));
        Ok(deployments.iter().filter_map(of_deployment).chain(sets).collect())
    }
}

/// The numbers in the status of a workload.
struct PodCounts {
    observed_generation: Option<i64>,
    wanted: i32,
    all: i32,
    updated: Option<i32>,
    ready: Option<i32>,
}

fn of_deployment(it: &Deployment) -> Option<Rollout> {
    let (spec, status) = (it.spec.as_ref().filter(|spec| spec.paused != Some(true))?, it.status.as_ref()?);
    let pods = PodCounts {
        observed_generation: status.observed_generation,
        wanted: spec.replicas.unwrap_or(1),
        all: status.replicas.unwrap_or(0),
        updated: status.updated_replicas,
        ready: status.ready_replicas,
    };
    unfinished("Deployment", it, &pods)
}

fn of_stateful_set(it: &StatefulSet) -> Option<Rollout> {
    let (spec, status) = (it.spec.as_ref()?, it.status.as_ref()?);
    let waits_for_person = spec.update_strategy.as_ref().is_some_and(|strategy| {
        let partition = strategy.rolling_update.as_ref().and_then(|rolling| rolling.partition);
        strategy.type_.as_deref() == Some("OnDelete") || partition.is_some_and(|partition| partition > 0)
    });
    let pods = PodCounts {
        observed_generation: status.observed_generation,
        wanted: spec.replicas.unwrap_or(1),
        all: status.replicas,
        updated: status.updated_replicas,
        ready: status.ready_replicas,
    };
    if waits_for_person { None } else { unfinished("StatefulSet", it, &pods) }
}

fn of_daemon_set(it: &DaemonSet) -> Option<Rollout> {
    let (spec, status) = (it.spec.as_ref()?, it.status.as_ref()?);
    let waits_for_person = spec.update_strategy.as_ref().is_some_and(|it| it.type_.as_deref() == Some("OnDelete"));
    let pods = PodCounts {
        observed_generation: status.observed_generation,
        wanted: status.desired_number_scheduled,
        all: status.current_number_scheduled,
        updated: status.updated_number_scheduled,
        ready: Some(status.number_ready),
    };
    if waits_for_person { None } else { unfinished("DaemonSet", it, &pods) }
}

fn unfinished(kind: &str, object: &impl ResourceExt, pods: &PodCounts) -> Option<Rollout> {
    let is_observed = pods.observed_generation >= object.meta().generation;
    let updated = if is_observed { pods.updated.unwrap_or(0) } else { 0 };
    let old = pods.all - updated;
    // The status does not say which pods are ready. Assume that the old ones are, as they were before.
    let done = (pods.ready.unwrap_or(0) - old).clamp(0, updated.max(0));
    let namespace = object.namespace().unwrap_or_default();
    (!is_observed || old > 0 || done < pods.wanted).then(|| Rollout {
        workload: format!("{kind} {namespace}/{}", object.name_any()),
        namespace,
        release: object.annotations().get(RELEASE).cloned(),
        done,
        wanted: pods.wanted,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// How many new pods of a Deployment with one replica are ready, if its rollout is unfinished.
    fn done(observed: i64, [all, updated, ready]: [i32; 3]) -> Option<i32> {
        let deployment = json!({
            "metadata": { "name": "front", "generation": 2 },
            "spec": { "replicas": 1, "selector": {}, "template": {} },
            "status": { "observedGeneration": observed, "replicas": all, "updatedReplicas": updated, "readyReplicas": ready },
        });
        of_deployment(&serde_json::from_value(deployment).unwrap()).map(|rollout| rollout.done)
    }

    #[test]
    fn a_ready_old_pod_does_not_finish_a_rollout() {
        assert_eq!(done(1, [1, 1, 1]), Some(0), "the controller has not seen the new template");
        assert_eq!(done(2, [2, 1, 1]), Some(0), "the new pod cannot start");
        assert_eq!(done(2, [1, 1, 0]), Some(0), "the old pod ended first");
        assert_eq!(done(2, [2, 1, 2]), Some(1), "the old pod is still there");
        assert_eq!(done(2, [1, 1, 1]), None);
    }
}

//! Checks the workloads after a rollback or a restore. The health check `workloads` cannot do this, because it compares
//! with the cluster before the run, which lacks the restored workloads. Undoing the restore would not fix them, so
//! failures are only reported as unresolved.

use std::collections::BTreeMap;
use std::time::Duration;

use belay_engine::{Fault, LeftOpen, OpenKind};
use belay_facts::Facts;
use belay_vitals::{Stuck, UnreadyPod, full_name};
use tokio::time::Instant;

use crate::records::recorder::Recorder;
use crate::session::{ClusterAccess, NodeHelper};

const POLL: Duration = Duration::from_secs(1);
/// How long Belay waits after the last pod that became ready.
const WAIT_FOR_SLOW: Duration = Duration::from_secs(90);
/// The wait if every remaining pod reports an error. Such an error may resolve itself soon after a start.
const WAIT_FOR_STUCK: Duration = Duration::from_secs(20);

pub async fn unstarted_workloads(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &str,
    recorder: &Recorder,
) -> Result<Vec<LeftOpen>, Fault> {
    let mut fewest_unready = usize::MAX;
    let mut last_progress_at = Instant::now();
    loop {
        helper.renew_lease(cluster).await?;
        let pods = async { cluster.api().await?.unready_pods().await }.await;
        let pods =
            pods.map(|pods| pods.into_iter().filter(|pod| is_reported(&cluster.before, node, pod)).collect::<Vec<_>>());
        let mut limit = WAIT_FOR_SLOW;
        if let Ok(pods) = &pods {
            if pods.len() < fewest_unready {
                fewest_unready = pods.len();
                last_progress_at = Instant::now();
            }
            if pods.iter().all(|pod| pod.stuck.is_some()) {
                limit = if pods.is_empty() { Duration::ZERO } else { WAIT_FOR_STUCK };
            }
            recorder.set_activity(&format!("waiting for the restored pods: {} not ready", pods.len()));
        }
        if last_progress_at.elapsed() >= limit || recorder.halt_reason().is_some() {
            return Ok(pods.map_or_else(|error| vec![unknown(&error)], |pods| by_workload(&pods)));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Pods on a node that is down are ignored, because the report lists that node separately. So is a workload that was
/// already unhealthy, unless the kubelet cannot even create its container, for example because a volume's directory is
/// missing.
fn is_reported(facts: &Facts, node: &str, pod: &UnreadyPod) -> bool {
    let Some(before) = &facts.cluster else { return true };
    let was_not_ready = |name: &String| before.nodes.iter().any(|node| node.name == *name && !node.ready);
    let was_unhealthy =
        before.workloads.iter().flatten().any(|it| it.ready < it.desired && full_name(it) == pod.workload);
    let is_node_down = pod.node.as_ref().is_some_and(|name| name != node && was_not_ready(name));
    !is_node_down && (!was_unhealthy || matches!(pod.stuck, Some(Stuck::NoContainer { .. })))
}

fn by_workload(pods: &[UnreadyPod]) -> Vec<LeftOpen> {
    let mut shown: BTreeMap<&str, &UnreadyPod> = BTreeMap::new();
    for pod in pods {
        let first = shown.entry(&pod.workload).or_insert(pod);
        if first.stuck.is_none() {
            *first = pod;
        }
    }
    let left_open = |UnreadyPod { name, workload, stuck, .. }: &UnreadyPod| {
        let why = stuck.as_ref().map_or_else(|| format!("pod {name} is not ready yet"), |stuck| stuck.describe(name));
        let (namespace, pod) = name.split_once('/').unwrap_or_default();
        LeftOpen {
            what: OpenKind::Workload,
            name: workload.clone(),
            says: format!("{workload} is not ready: {why}"),
            next: format!("see why {workload} does not start: k3s kubectl -n {namespace} describe pod {pod}"),
        }
    };
    shown.into_values().map(left_open).collect()
}

fn unknown(error: &dyn std::fmt::Display) -> LeftOpen {
    LeftOpen {
        what: OpenKind::Workload,
        name: LeftOpen::ALL_WORKLOADS.to_owned(),
        says: format!("Belay could not check the restored workloads: {error}"),
        next: "check them: k3s kubectl get pods -A".to_owned(),
    }
}

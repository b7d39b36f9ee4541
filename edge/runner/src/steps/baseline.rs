//! The step `baseline`: runs the health checks and lists the workloads while the previous version is still running, so
//! that the health checks after the start can compare. If a health check fails, this step fails; `RunState::next` then
//! releases the node, and the run ends unchanged.

use std::sync::Arc;
use std::time::Duration;

use belay_cluster::ClusterError;
use belay_engine::{Expectation, Fault, FaultKind, GateResult, Patience};
use belay_facts::Workload;
use belay_plan::{GateName, NodePlan, Step, StepKind};
use belay_steps::{Baseline, BaselineProof, Stage, StageProof, Unsettled};
use belay_vitals::{Blame, Owners, Snapshot, find_worse, find_worse_by_release};
use jiff::Timestamp;
use tokio::task::JoinHandle;

use crate::facts::retry::retry;
use crate::gates::workloads::{known_before, list, list_from};
use crate::gates::{self, GateStates};
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{ClusterAccess, NodeInfo, Session};
use crate::steps::disturbed::list_pods;
use crate::steps::gate::expectation;
use crate::steps::helm::wait_for_helm;
use crate::steps::images::ensure_images;
use crate::steps::on_node::take_on_node;
use crate::steps::{Take, vitals};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const ATTEMPTS: u32 = 5;
/// Half of what a record of the journal can hold.
const MAX_SNAPSHOT_BYTES: usize = 4 << 20;

type Listing = JoinHandle<Result<Vec<Workload>, ClusterError>>;

/// Starts the baseline's canary pod ahead of that step, because a pod takes longer than all other health checks. This
/// is tried only once. The health check starts another pod if there is none, or if this one is too old by then.
pub async fn begin_canary_ahead(session: &mut Session, gate_states: &mut GateStates, plan: &NodePlan) {
    let needs_canary =
        plan.steps().any(|step| step.kind == StepKind::Baseline && step.gates.contains(&GateName::CanaryPod));
    if !needs_canary || gate_states.canary_pod.was_started_early {
        return;
    }
    gate_states.canary_pod.was_started_early = true;
    // The server may have renewed its certificates at its start.
    if !session.lacks_api() || session.renew_credentials().await.is_ok() {
        let _ = gate_states.canary_pod.begin(&mut session.cluster, &session.info, false).await;
    }
}

impl Take for Stage {
    async fn take(
        session: &mut Session,
        gate_states: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<StageProof> {
        // A single server is upgraded first, so its canary pod can start during staging. Any other node may wait a long
        // time for its turn.
        if !session.lacks_api() && !session.is_member() {
            begin_canary_ahead(session, gate_states, recorder.plan()).await;
        }
        take_on_node(session, step, recorder).await
    }
}

impl Take for Baseline {
    async fn take(
        session: &mut Session,
        gate_states: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<BaselineProof> {
        // The health checks must not see a partially installed chart.
        wait_for_helm(session, recorder).await?;
        ensure_images(session, recorder).await?;
        let expected = expectation(session, step, recorder, recorder.proofs_for_gates()?);
        if session.lacks_api() || session.is_member() {
            // This node was prepared before others were upgraded, so the connection to the API may be from before that.
            // If the credentials cannot be read now, the health checks report that error.
            let _ = session.renew_credentials().await;
        }
        refuse_after_loss(session, gate_states, recorder.plan(), &expected).await?;
        // The snapshot is read first, so that no change can fall between a healthy result and the snapshot.
        let snapshot =
            if expected.snapshot.is_none() { read_snapshot(&mut session.cluster, recorder).await? } else { None };
        // List the workloads while the health checks run, because the API server may take a second to return a consistent list.
        let node = session.node().to_owned();
        let is_agent = session.lacks_api();
        let listing = session.cluster.api().await.map(|api| tokio::spawn(list_from(api, node, is_agent))).ok();
        let mut proof = BaselineProof {
            snapshot: None,
            answers: gates::ask_all(session, gate_states, step, &expected, recorder).await?,
            workloads: Some(list_workloads(session, step, &expected, recorder, listing).await?),
            unsettled: if session.info.add_ons.is_some() {
                Some(read_unsettled(&mut session.cluster).await?)
            } else {
                None
            },
            owners: if expected.owners.is_none() {
                read_owners(&mut session.cluster, recorder.plan()).await?
            } else {
                None
            },
            pods: list_pods(&mut session.cluster, &session.info.name).await,
            known_errors: vitals::read_known_errors(session).await,
            counted: vitals::read_metrics(session).await,
        };
        let started = proof.counted.as_ref().and_then(|it| Timestamp::from_second(it.started.try_into().ok()?).ok());
        proof.snapshot = snapshot.map(|it| it.into_baseline(started));
        Ok(proof)
    }
}

/// Lists the applications' objects, so that the health checks can recognize what users change during the run.
/// The run continues without this snapshot, but then rolls back on any regression.
async fn read_snapshot(cluster: &mut ClusterAccess, recorder: &mut Recorder) -> StepResult<Option<Snapshot>> {
    let why = match cluster.read_snapshot().await.map(|it| it.into_baseline(None)) {
        Ok(snapshot) if serde_json::to_vec(&snapshot).is_ok_and(|it| it.len() <= MAX_SNAPSHOT_BYTES) => {
            return Ok(Some(snapshot));
        }
        Ok(_) => "the cluster has too many objects".to_owned(),
        Err(error) => error.to_string(),
    };
    recorder.note(format!(
        "Belay cannot tell your changes from the release's, so any regression causes a rollback: {why}"
    ))?;
    Ok(None)
}

fn compares_objects(plan: &NodePlan) -> bool {
    plan.steps().any(|step| step.gates.contains(&GateName::UserObjects))
}

/// Fails if users' objects were deleted with their CRD or Helm release.
/// That may have happened since the soak of the previous server. If that is unknown now, this server's soak decides.
async fn refuse_after_loss(
    session: &mut Session,
    gate_states: &mut GateStates,
    plan: &NodePlan,
    expected: &Expectation,
) -> Result<(), Fault> {
    if expected.owners.is_none() || !compares_objects(plan) {
        return Ok(());
    }
    let Session { helper, cluster, peers, info, .. } = session;
    match gates::user_objects::ask(helper, cluster, (&info.run, peers.all()), &mut gate_states.user_objects, expected)
        .await
    {
        GateResult::No { says, .. } => Err(Fault::refused(format!("{} was not upgraded: {says}", info.name))),
        _ => Ok(()),
    }
}

/// A run without the health check `user-objects` continues after an error. Its report says that nothing was compared.
async fn read_owners(cluster: &mut ClusterAccess, plan: &NodePlan) -> Result<Option<Owners>, Fault> {
    let read = async {
        let api = cluster.api().await?;
        retry(|| api.owners()).await
    };
    match read.await {
        Err(error) if compares_objects(plan) => {
            let message = format!("the CRDs and Helm releases could not be read before stopping K3s: {error}");
            Err(Fault::new(FaultKind::Inconclusive, message))
        }
        read => Ok(read.ok()),
    }
}

/// Lists the rollouts, charts and pods that are already unfinished or stuck.
/// Without this, the health checks would blame the new version for every chart and rollout that has long been stuck.
async fn read_unsettled(cluster: &mut ClusterAccess) -> Result<Unsettled, Fault> {
    let mut read = list_unsettled(cluster).await;
    for _ in 1..ATTEMPTS {
        if read.is_err() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            read = list_unsettled(cluster).await;
        }
    }
    read.map_err(|error| {
        Fault::new(FaultKind::Inconclusive, format!("the add-ons could not be read before stopping K3s: {error}"))
    })
}

async fn list_unsettled(cluster: &mut ClusterAccess) -> Result<Unsettled, ClusterError> {
    let api = cluster.api().await?;
    let (rollouts, charts, activity) = tokio::try_join!(api.rollouts(), api.chart_states(), api.pod_activity())?;
    // An earlier upgrade may have left one of the packaged K3s charts unapplied, and this upgrade must apply it.
    let is_behind = |chart: &belay_vitals::ChartState| chart.unapplied.is_some() && !chart.is_on_servers;
    let charts = charts.into_iter().filter(|chart| chart.has_old_job || chart.has_failed() || is_behind(chart));
    Ok(Unsettled {
        rollouts: rollouts.into_iter().map(|rollout| rollout.workload).collect(),
        charts: charts.map(|chart| chart.name).collect(),
        pods: activity.stuck.into_keys().collect(),
    })
}

/// Lists the workloads. Right after a boot, this waits for the API and then for the pods. If the list lacked them, the
/// health check `workloads` would pass after the start even if they never recovered.
async fn list_workloads(
    session: &mut Session,
    step: &Step,
    expected: &Expectation,
    recorder: &Recorder,
    mut listing: Option<Listing>,
) -> Result<Vec<Workload>, Fault> {
    let known = known_before(&session.cluster.before, &session.info);
    let mut patience = Patience::new(step.deadline, session.clock.since_boot());
    loop {
        let listed = finish_listing(&mut session.cluster, &session.info, listing.take()).await;
        let now = session.clock.since_boot();
        let obstacles = match &listed {
            Ok(workloads) => {
                let ready = workloads.iter().map(|workload| u64::from(workload.ready)).sum();
                patience.report_progress(now, "pods that are ready", ready);
                awaited(session, expected, &known, workloads).await.join("; ")
            }
            Err(error) => error.clone(),
        };
        if obstacles.is_empty() || patience.lasting_standstill(now).is_some() {
            let inconclusive = |error| {
                Fault::new(
                    FaultKind::Inconclusive,
                    format!("the workloads could not be listed before stopping K3s: {error}"),
                )
            };
            return listed.map_err(inconclusive);
        }
        if let Some(halt) = recorder.forward_halt_reason() {
            return Err(halt.fault("stopped waiting for the workloads"));
        }
        recorder
            .set_activity(&format!("waiting for the workloads that were ready when the plan was created: {obstacles}"));
        tokio::time::sleep(RETRY_INTERVAL).await;
        session.renew_lease().await?;
    }
}

/// The workloads that are less ready than when the plan was created, unless their owners have changed them since.
async fn awaited(session: &mut Session, expected: &Expectation, known: &[Workload], now: &[Workload]) -> Vec<String> {
    let is_agent = session.lacks_api();
    if find_worse(is_agent, known, now).is_empty() {
        return Vec::new();
    }
    let cluster = &mut session.cluster;
    let snapshot = cluster.recent_snapshot().await;
    let since_plan = Blame::new(Arc::new(snapshot.estimate_at(cluster.before.taken_at)), snapshot);
    let unchanged_in_run = find_worse_by_release(is_agent, known, now, &cluster.blame(expected).await);
    let mut awaited = find_worse_by_release(is_agent, known, now, &since_plan);
    awaited.retain(|it| unchanged_in_run.contains(it));
    awaited
}

/// Waits for the list that was already requested, or requests a new one.
async fn finish_listing(
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    listing: Option<Listing>,
) -> Result<Vec<Workload>, String> {
    let listed = match listing {
        Some(listing) => listing.await.map_err(|error| error.to_string())?,
        None => list(cluster, node).await,
    };
    listed.map_err(|error| error.to_string())
}

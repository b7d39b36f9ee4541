//! The step `arm-guard`, which arms the rollback watchdog. It also reports the progress of a node's upgrade as
//! Kubernetes Events. A run never depends on those Events.

use std::time::Duration;

use belay_cluster::NodeEvent;
use belay_engine::EndState;
use belay_plan::{Goal, Step, StepKind};
use belay_steps::{ArmGuard, ArmProof};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::drain::ensure_still_drained;
use crate::steps::gate::watch_dns;
use crate::steps::on_node::take_on_node;

const EVENT_TIMEOUT: Duration = Duration::from_secs(2);

impl Take for ArmGuard {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<ArmProof> {
        // K3s must not be stopped if the health checks lack the data to evaluate the new version.
        recorder.proofs_for_gates()?;
        watch_dns(session, recorder).await;
        ensure_still_drained(session, step, recorder).await?;
        let plan = recorder.plan();
        post_event(session, recorder, "UpgradeBegan", false, format!("Changing K3s from {} to {}", plan.from, plan.to))
            .await;
        take_on_node(session, step, recorder).await
    }

    async fn clean_up(session: &mut Session, _: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        post_end_event(session, recorder).await;
        Vec::new()
    }
}

/// Reports how the node's upgrade ended, unless it never started.
async fn post_end_event(session: &mut Session, recorder: &Recorder) {
    let plan = recorder.plan();
    let Some((state, why)) = recorder.coming_end() else { return };
    if !recorder.has_begun(StepKind::ArmGuard) {
        return;
    }
    let (reason, says) = match state {
        EndState::Committed => ("UpgradeCommitted", format!("K3s is running {}", plan.to)),
        EndState::Restored | EndState::Unchanged => ("UpgradeWentBack", format!("K3s is running {}: {why}", plan.from)),
        EndState::NeedsHuman | EndState::Abandoned => ("UpgradeNeedsHuman", why),
    };
    post_event(session, recorder, reason, state != EndState::Committed, says).await;
}

/// Posts a Kubernetes Event for the node, if the run is an upgrade. Errors are ignored.
async fn post_event(session: &mut Session, recorder: &Recorder, reason: &'static str, is_warning: bool, says: String) {
    let plan = recorder.plan();
    if plan.goal != Goal::Upgrade {
        return;
    }
    let at = session.clock.wall();
    let mut nodes = session.cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let Some(node) = nodes.find(|node| node.name == plan.node()).cloned() else { return };
    let event = NodeEvent { node, run: plan.id.clone(), reason, is_warning, says, at };
    let _ =
        tokio::time::timeout(EVENT_TIMEOUT, async { session.cluster.api().await?.post_node_event(&event).await }).await;
}

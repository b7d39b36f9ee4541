//! The steps `gate` and `soak`, which check the health of the version that was started.

use belay_engine::{Expectation, Fault, FaultKind, Proofs, first_intent};
use belay_plan::{GateName, Goal, Step, StepKind};
use belay_steps::stored::UnreadableProof;
use belay_steps::{Asked, Gate, GateProof, Impact, Op, Soak, SoakProof};
use tokio::time::Instant;

use crate::gates::{self, GateStates};
use crate::records::recorder::Recorder;
use crate::records::step_error::{StepError, StepResult};
use crate::session::{Session, link_fault};
use crate::steps::changed::add_changed;
use crate::steps::disturbed::add_disturbed;
use crate::steps::drain::may_be_cordoned;
use crate::steps::guard_charts::guard_after_start;
use crate::steps::{Take, vitals};

impl Take for Gate {
    async fn take(
        session: &mut Session,
        gate_states: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<GateProof> {
        // A node that has just booted reaches no Service yet, which says nothing of the cluster's DNS.
        if recorder.plan().goal != Goal::Reboot {
            watch_dns(session, recorder).await;
        }
        guard_after_start(session, recorder).await?;
        session.must_lift_cordon = may_be_cordoned(recorder);
        let mut expected = match recorder.proofs_for_gates() {
            Err(unreadable) if recorder.is_rolling_back() => {
                return ask_without_proofs(session, gate_states, step, recorder, &unreadable).await;
            }
            proofs => expectation(session, step, recorder, proofs?),
        };
        gates::accept_stable_restart(session, step, &mut expected, recorder).await?;
        let answers = gates::ask_all(session, gate_states, step, &expected, recorder).await;
        let mut impact = Impact::default();
        match &answers {
            Ok(_) if expected.is_rolling_back => {
                gates::wait_for_applications(session, gate_states, (step, &expected), recorder, &mut impact).await?;
                add_changed(session, &expected, &[], &mut impact).await;
                read_failed_version_log(session, recorder).await?;
            }
            // `Vouch` tells the node that the health checks have passed. Without this record, the node
            // would roll back a healthy version after a boot.
            Ok(_) => {
                let id = format!("{}.vouch", session.node());
                session.note_on_node(&id, Op::Vouch).await.map_err(|error| link_fault(&error))?;
            }
            Err(StepError::Failed(Fault { kind: FaultKind::GateNo | FaultKind::Inconclusive, .. }))
                if expected.is_rolling_back =>
            {
                read_failed_version_log(session, recorder).await?
            }
            Err(_) => {}
        }
        let answers = answers?;
        add_disturbed(session, recorder, &mut impact).await?;
        Ok(GateProof { answers, impact })
    }
}

impl Take for Soak {
    async fn take(
        session: &mut Session,
        gate_states: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<SoakProof> {
        watch_dns(session, recorder).await;
        let expected = expectation(session, step, recorder, recorder.proofs_for_gates()?);
        let begun = Instant::now();
        let metrics_at_start = vitals::read_metrics(session).await;
        let mut proof = gates::soak(session, gate_states, step, &expected, recorder).await?;
        // After a reboot there is no new version to compare.
        if recorder.plan().goal != Goal::Reboot {
            let soaked = begun.elapsed().into();
            let log = vitals::keep_log(session, expected.start_begun_since_boot, recorder).await;
            vitals::add_changes(session, recorder, (metrics_at_start, soaked), log.as_deref(), &mut proof).await?;
        }
        add_disturbed(session, recorder, &mut proof.impact).await?;
        add_changed(session, &expected, &proof.restarts, &mut proof.impact).await;
        Ok(proof)
    }

    async fn clean_up(session: &mut Session, gate_states: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        if recorder.plan().volume_class.is_none() {
            return Vec::new();
        }
        gate_states.since_start.canary_volume.cancel().await;
        let run = session.info.run.clone();
        match async { session.cluster.api().await?.remove_canary_volume(&run).await }.await {
            Ok(existed) => Vec::from_iter(existed.then(|| "removed the canary volume".to_owned())),
            Err(error) => vec![format!("the canary volume may be left: {error}")],
        }
    }
}

/// Runs only the health checks that need no baseline. A failure may still trigger a second rollback. Passing them does
/// not show that the applications have recovered.
async fn ask_without_proofs(
    session: &mut Session,
    gate_states: &mut GateStates,
    step: &Step,
    recorder: &mut Recorder,
    unreadable: &UnreadableProof,
) -> StepResult<GateProof> {
    let mut step = step.clone();
    step.gates.retain(|gate| !gate.is(Asked::AgainstBaseline));
    let expected = expectation(session, &step, recorder, Proofs::default());
    gates::ask_all(session, gate_states, &step, &expected, recorder).await?;
    let message =
        format!("{} is running again, but Belay cannot compare the applications: {unreadable}", expected.version);
    let hint = format!("check the applications yourself, then end the run: belay abandon {}", session.info.run);
    Err(Fault::new(FaultKind::Human, message).with_hint(hint).into())
}

/// Reads the failed version's log. This happens only after the rollback, because nothing may delay stopping a version
/// that failed a health check.
async fn read_failed_version_log(session: &mut Session, recorder: &mut Recorder) -> StepResult<()> {
    let start = first_intent(recorder.records(), &format!("{}.{}", session.node(), StepKind::Start));
    let begun = session.clock.boot_time_of(start);
    if start.is_some()
        && let Some(log) = vitals::keep_log(session, begun, recorder).await
    {
        vitals::note_new_errors(session.node(), recorder, &log)?;
    }
    Ok(())
}

/// Starts monitoring DNS before K3s stops. A process that resumes the run starts at its first `gate` step.
pub(super) async fn watch_dns(session: &mut Session, recorder: &Recorder) {
    if recorder.plan().steps().any(|step| step.kind == StepKind::Baseline && step.gates.contains(&GateName::Dns)) {
        session.watch_dns().await;
    }
}

/// What the health checks of this step compare the cluster with. `proofs` are the results of earlier steps.
pub(super) fn expectation(session: &Session, step: &Step, recorder: &Recorder, proofs: Proofs) -> Expectation {
    let boots = (session.clock.boot_id(), session.helper.link.identity().boot_id.as_str());
    Expectation::new(
        (recorder.plan(), step.kind),
        (recorder.state(), recorder.records()),
        proofs,
        &session.cluster.before,
        boots,
    )
}

//! The step `restart-operators`: finds out which operators start on the previous version.

use belay_cluster::Ending;
use belay_engine::{Fault, FaultKind};
use belay_plan::{Step, StepKind};
use belay_steps::{Restart, RestartOperators, RestartOutcome, RestartsProof};

use crate::facts::retry::retry;
use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::restarts::{Method, Round, Version};
use crate::session::Session;
use crate::steps::Take;
use crate::steps::route_recheck::ensure_routes_still_work;

impl Take for RestartOperators {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<RestartsProof> {
        let workloads = recorder.plan().restarts.as_ref().map(|it| it.workloads.clone()).unwrap_or_default();
        let unfinished =
            |error| Fault::new(FaultKind::Inconclusive, format!("the operators could not be tested: {error}"));
        let api = session.cluster.api().await.map_err(unfinished)?;
        // A killed process may have left restarts unfinished.
        retry(|| api.end_restarts(Ending::All)).await.map_err(unfinished)?;
        let (total, mut round) =
            (workloads.len(), Round::new(api.clone(), workloads, Method::of_plan(recorder.plan()), Version::Previous));
        while round.advance().await {
            session.renew_lease().await?;
            recorder.set_activity(&format!(
                "testing operators on the current version: {} of {total} done",
                round.done.len()
            ));
            if let Some(halt) = recorder.forward_halt_reason() {
                return Err(halt.fault("stopped testing the operators").into());
            }
        }
        if round.end().await.is_err() {
            // The rollback copy must not have a pod that is outside its ReplicaSet.
            retry(|| api.end_restarts(Ending::All)).await.map_err(unfinished)?;
        }
        for open in round.done.iter().filter_map(Restart::left_open) {
            recorder.note(open.says)?;
        }
        // `spare-pods` checks them after its own changes.
        if recorder.plan().steps().all(|it| it.kind != StepKind::SparePods) {
            ensure_routes_still_work(session, step, recorder).await?;
        }
        let started = round.done.iter().filter(|it| it.outcome == RestartOutcome::Started).count();
        Ok(RestartsProof { says: format!("{started} of {total} start on the current version"), restarts: round.done })
    }

    /// The soak's restarts end here too.
    async fn clean_up(session: &mut Session, _: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        if recorder.plan().restarts.as_ref().is_none_or(|it| it.workloads.is_empty()) {
            return Vec::new();
        }
        let ended = match session.cluster.api().await {
            Ok(api) => retry(|| api.end_restarts(Ending::All)).await,
            Err(error) => Err(error),
        };
        ended.unwrap_or_else(|error| vec![format!("pods with the label upgrade.belay/restart may be left: {error}")])
    }
}

//! Checks the Ingress routes again after Belay has started or replaced pods, so that a route which those pods broke is not blamed on the
//! new release.

use belay_engine::{Fault, FaultKind, WatchedSite};
use belay_facts::Span;
use belay_plan::Step;

use crate::gates::routes::failing_sites;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::session::short_deadlines::shortened_in_tests;
use crate::steps::gate::expectation;

const PATIENCE: Span = Span::seconds(60);

/// If routes fail, this ends an upgrade while K3s is still unchanged. It never delays a rollback.
pub(super) async fn ensure_routes_still_work(
    session: &mut Session,
    step: &Step,
    recorder: &Recorder,
) -> StepResult<()> {
    let expected = expectation(session, step, recorder, recorder.proofs_for_gates()?);
    if expected.is_earlier || expected.sites.is_empty() {
        return Ok(());
    }
    recorder.set_activity("checking the Ingress routes again");
    let failing =
        failing_sites(&session.helper.link, &mut session.cluster, &expected, shortened_in_tests(PATIENCE), false).await;
    let failing = failing.map_err(|why| {
        Fault::new(FaultKind::Inconclusive, format!("the Ingress routes could not be checked again: {why}"))
    })?;
    if failing.is_empty() {
        return Ok(());
    }
    let changes: Vec<String> = failing.iter().map(WatchedSite::describe_change).collect();
    let message = format!(
        "an Ingress route stopped working while Belay started pods, before K3s was stopped: {}",
        changes.join("; ")
    );
    let hint = "check the logs of the newest pods: k3s kubectl get pods -A --sort-by=.metadata.creationTimestamp";
    Err(Fault::refused(message).with_hint(hint).into())
}

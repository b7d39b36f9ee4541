//! The outcome of a rehearsal or a drill, and what to do next.

use belay_facts::{Rehearsal, RehearsalOutcome};

use crate::wording::NOTHING_TO_DO;
use crate::{Report, duration};

/// Returns the verdict in one or two sentences, and the next steps for the user. `result` is `None` if the run was interrupted.
pub(crate) fn verdict_and_next(result: Option<&Rehearsal>) -> (String, Vec<String>) {
    use RehearsalOutcome::{Failed, Halted, Held as Passed, NotTried};
    let Some(result) = result else {
        let verdict = "This run was interrupted, and has no result. The live K3s was not changed.";
        return (verdict.to_owned(), vec!["run the same command again.".to_owned()]);
    };
    let Rehearsal { run, to, .. } = result;
    // If the target release never became ready, the log line in which it rejected a flag explains the failure best.
    let target_became_ready = result.new.is_some();
    let why = match result.refused.first() {
        Some(rejected_flag) if !target_became_ready => rejected_flag,
        _ => &result.why,
    };
    let why = why.trim_end_matches('.');
    let fix_and_retry = "fix the cause, then run the same command again.".to_owned();
    let (verdict, next) = match result.outcome {
        Passed if !result.drill => (
            "Rehearsal passed. A clone cannot test the kubelet, pods or DNS.".to_owned(),
            format!("upgrade with `belay upgrade --to {to}`"),
        ),
        Passed => (
            format!("Rollback drill passed. The rollback took {}.", duration(result.way_back.unwrap_or_default())),
            NOTHING_TO_DO.to_owned(),
        ),
        Failed if !result.drill => (
            format!("Rehearsal failed: {why}."),
            format!("read the log of {to} with `belay logs {run}`. Fix the cause, then rehearse again."),
        ),
        Failed => (format!("Rollback drill failed: {why}."), fix_and_retry),
        NotTried if !result.drill => (format!("The upgrade could not be rehearsed: {why}."), fix_and_retry),
        NotTried => (format!("The rollback drill could not run: {why}."), fix_and_retry),
        Halted => ("The run was halted before it had a result.".to_owned(), NOTHING_TO_DO.to_owned()),
    };
    (verdict, vec![next])
}

/// Returns a failing verdict and its next step if the target release weakens a security setting, and otherwise `None`. The rehearsal
/// itself passes in that case, but in a real upgrade the health check `posture` would trigger a rollback.
pub(crate) fn would_roll_back(report: &Report) -> Option<(String, Vec<String>)> {
    let comparison = &report.posture.first()?.comparison;
    let verdict = format!(
        "Rehearsal failed. The upgrade would be rolled back, because it weakens security: {}.",
        comparison.cause()?
    );
    let accept = format!("`belay upgrade --to {} {}`", report.to, comparison.accept_options());
    Some((verdict, vec![format!("choose another release, or accept the change: {accept}")]))
}

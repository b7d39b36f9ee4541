//! The outcome of a rehearsal or a drill, and what to do next.

use belay_facts::{Rehearsal, RehearsalOutcome};

use crate::wording::NOTHING_TO_DO;
use crate::{Report, duration};

/// The result in one or two sentences, and what to do next.
pub(crate) fn verdict_and_next(result: Option<&Rehearsal>) -> (String, Vec<String>) {
    use RehearsalOutcome::{Failed, Halted, Held, NotTried};
    let Some(result) = result else {
        let verdict = "This run was interrupted, and has no result. The live K3s was not changed.";
        return (verdict.to_owned(), vec!["run the same command again.".to_owned()]);
    };
    let Rehearsal { run, to, .. } = result;
    let why = result.refused.first().filter(|_| result.new.is_none()).unwrap_or(&result.why).trim_end_matches('.');
    let again = "fix the cause, then run the same command again.".to_owned();
    let (verdict, next) = match (result.outcome, result.drill) {
        (Held, false) => (
            "Rehearsal passed. A clone cannot test the kubelet, pods or DNS.".to_owned(),
            format!("upgrade with `belay upgrade --to {to}`"),
        ),
        (Held, true) => (
            format!("Rollback drill passed. The rollback took {}.", duration(result.way_back.unwrap_or_default())),
            NOTHING_TO_DO.to_owned(),
        ),
        (Failed, false) => (
            format!("Rehearsal failed: {why}."),
            format!("read the log of {to} with `belay logs {run}`. Fix the cause, then rehearse again."),
        ),
        (Failed, true) => (format!("Rollback drill failed: {why}."), again),
        (NotTried, false) => (format!("The upgrade could not be rehearsed: {why}."), again),
        (NotTried, true) => (format!("The rollback drill could not run: {why}."), again),
        (Halted, _) => ("The run was halted before it had a result.".to_owned(), NOTHING_TO_DO.to_owned()),
    };
    (verdict, vec![next])
}

/// The verdict and the next step of a rehearsal that passed, if the health check `posture` would roll the upgrade back.
pub(crate) fn would_roll_back(report: &Report) -> Option<(String, Vec<String>)> {
    let comparison = &report.posture.first()?.comparison;
    let verdict = format!(
        "Rehearsal failed. The upgrade would be rolled back, because it weakens security: {}.",
        comparison.cause()?
    );
    let accept = format!("`belay upgrade --to {} {}`", report.to, comparison.accept_options());
    Some((verdict, vec![format!("choose another release, or accept the change: {accept}")]))
}

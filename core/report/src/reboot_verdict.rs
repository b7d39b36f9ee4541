//! The outcome of a reboot, and what to do next. K3s keeps its version, so there is no rollback.

use belay_engine::EndState;
use belay_plan::StepKind;
use belay_steps::Reboot;

use crate::model::{NodeReport, Report, StepOutcome, StepReport};
use crate::wording::NOTHING_TO_DO;
use crate::{count, names};

fn step_of(report: &NodeReport, kind: StepKind) -> Option<&StepReport> {
    report.steps.iter().find(|step| step.kind == Some(kind) && step.state != StepOutcome::NotReached)
}

/// What the run of one node has done to its system, such as `updated and rebooted`.
#[must_use]
pub fn what_was_done(report: &NodeReport) -> &'static str {
    let has_rebooted = report.steps.iter().find_map(|step| step.proof_of::<Reboot>()?.boot_id).is_some();
    match (step_of(report, StepKind::Update).map(|step| step.state == StepOutcome::Done), has_rebooted) {
        (Some(true), true) => "updated and rebooted",
        (Some(true), false) => "updated without a reboot",
        (Some(false), _) => "possibly partly updated",
        (None, true) => "rebooted",
        (None, false) => "not rebooted",
    }
}

/// The result of one node. `None` if the general headline applies.
pub(crate) fn headline(report: &NodeReport) -> Option<String> {
    let (node, done) = (&report.node, what_was_done(report));
    Some(match report.state()? {
        EndState::Committed => format!("{node} was {done}, and passed all health checks."),
        EndState::Unchanged => format!("The run ended early. {node} was {done}, and Belay did not stop K3s there."),
        EndState::NeedsHuman if has_finished_reboot(report) => {
            format!("{node} needs manual intervention. It was {done}, and is not healthy. Belay cannot undo that.")
        }
        EndState::NeedsHuman if step_of(report, StepKind::Reboot).is_some() => {
            format!("{node} needs manual intervention. It did not come up in time after the reboot.")
        }
        EndState::NeedsHuman => {
            format!("{node} needs manual intervention. It was {done}, and the run could not finish.")
        }
        EndState::Restored | EndState::Abandoned => return None,
    })
}

fn has_finished_reboot(report: &NodeReport) -> bool {
    step_of(report, StepKind::Reboot).is_some_and(|step| step.state == StepOutcome::Done)
}

/// The state of all nodes.
pub(crate) fn tally(report: &Report) -> String {
    let (done, rest): (Vec<_>, Vec<_>) =
        report.nodes.iter().partition(|node| node.state() == Some(EndState::Committed));
    let untouched =
        rest.iter().filter(|node| node.state() == Some(EndState::Unchanged) && node.work_duration().is_none());
    let untouched: Vec<String> = untouched.map(|node| node.node.clone()).collect();
    let gates = if rest.is_empty() { ", and all health checks passed" } else { "" };
    let untouched = if untouched.is_empty() { String::new() } else { format!(" Not started: {}.", names(&untouched)) };
    format!(
        "`belay reboot` has finished {} of {}{gates}.{untouched}",
        done.len(),
        count(report.nodes.len(), "node", "nodes")
    )
}

/// What the user should do next. `None` if the general advice applies.
pub(crate) fn next(report: &NodeReport) -> Option<Vec<String>> {
    let (run, failed) = (&report.run, report.steps.iter().rev().find_map(StepReport::fault));
    let advice = match report.state() {
        None if step_of(report, StepKind::Reboot).is_some() => vec![format!("continue with `belay resume {run}`")],
        Some(EndState::Committed) => return Some(vec![NOTHING_TO_DO.to_owned()]),
        Some(EndState::Unchanged) => vec![retry_advice(report)],
        Some(EndState::NeedsHuman) => vec![
            format!("when {} is up again, rerun its health checks: `belay resume {run}`", report.node),
            format!("or end the run without them: `belay abandon {run}`"),
        ],
        _ => return None,
    };
    Some(failed.and_then(|fault| fault.hint.clone()).into_iter().chain(advice).collect())
}

/// How to continue after a run that has left nodes out.
fn retry_advice(worst: &NodeReport) -> String {
    let is_at_fault = worst.turn.as_ref().is_some_and(|turn| turn.step.is_some() && turn.halted.is_none());
    format!("{}run the same `belay reboot` again.", if is_at_fault { "fix the cause, then " } else { "to continue, " })
}

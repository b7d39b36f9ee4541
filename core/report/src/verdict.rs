//! The outcome of a run on one node, and its cause.

use belay_engine::{EndState, FaultKind, Verdict};
use belay_facts::CopyKind;
use belay_plan::{GateName, Goal, Reached, RollbackMode, StepKind};
use belay_steps::{Impact, Stop};
use serde::Deserialize as _;

use crate::model::{GateReport, NodeReport, RollbackReport, StepOutcome, StepReport};
use crate::wording::{capitalised, sentence, uncapitalised};
use crate::{count, duration, reboot_verdict};

/// Such as `Upgrade to v1.36.3+k3s1`.
pub(crate) fn operation(report: &NodeReport) -> String {
    let is_backup = report.restore.as_ref().is_some_and(|source| source.what == CopyKind::Backup);
    match report.goal {
        Goal::Upgrade => format!("Upgrade to {}", report.to),
        Goal::Restore if is_backup => format!("Restore of the backup ({})", report.to),
        Goal::Restore => format!("Rollback to {}", report.to),
        Goal::Backup => "Backup".to_owned(),
        Goal::Reboot => "Reboot".to_owned(),
        Goal::Rehearse => "Rehearsal".to_owned(),
        Goal::Drill => "Drill".to_owned(),
    }
}

/// The outcome, and the state in which it leaves the node.
pub(crate) fn headline(report: &NodeReport) -> String {
    let (node, from, to, operation) = (&report.node, &report.from, &report.to, operation(report));
    let Some(state) = report.state() else { return interrupted(report) };
    if report.goal == Goal::Reboot
        && let Some(headline) = reboot_verdict::headline(report)
    {
        return headline;
    }
    match state {
        EndState::Committed if report.goal == Goal::Backup => backup_headline(report),
        EndState::Committed if !report.left_open.is_empty() => {
            format!("{operation} finished, but needs your attention. {node} runs {to}.")
        }
        EndState::Committed => format!("{operation} succeeded. {node} passed all health checks."),
        EndState::Restored => format!("{operation} {}. {}", how_it_was_undone(report), state_after_rollback(report)),
        EndState::Unchanged if report.goal == Goal::Backup && report.begun(StepKind::CopyBackup).is_some() => {
            format!("Backup of {node} is verified, but its copy {}.", how_it_ended(report))
        }
        EndState::Unchanged if report.goal == Goal::Backup => {
            format!("Backup of {node} {}. K3s was not changed.", how_it_ended(report))
        }
        EndState::Unchanged if has_unverified_restart(report) => format!(
            "{operation} {} before it replaced anything on {node}. Belay restarted K3s there, but did not wait for it to be ready.",
            how_it_ended(report)
        ),
        EndState::Unchanged if ended_after_stop(report) => format!(
            "{operation} {} before it replaced anything on {node}. Belay began to stop K3s there, and it may still be down.",
            how_it_ended(report)
        ),
        EndState::Unchanged => {
            format!("{operation} {} before it changed {node}, which still runs {from}.", how_it_ended(report))
        }
        EndState::NeedsHuman => {
            let failed = match (&report.turn, report.goal) {
                (_, Goal::Backup) => "failed",
                (Some(_), Goal::Restore) => "could not be finished or undone",
                (Some(_), _) => "did not finish, and its rollback failed",
                (None, _) => "failed, and was not rolled back",
            };
            format!("{node} needs manual intervention. {operation} {failed}.")
        }
        EndState::Abandoned => format!("{operation} on {node} was abandoned. Belay takes no further action."),
    }
}

/// Whether the run ended after a stop of K3s without running any health check. An interrupted stop counts even if it seems to have had
/// no effect, because the node restarts K3s when it loses contact with Belay.
pub(crate) fn ended_after_stop(report: &NodeReport) -> bool {
    report.state() == Some(EndState::Unchanged)
        && report.turn.as_ref().is_some_and(|turn| turn.reached == Reached::Stopped)
}

/// Whether K3s was restarted without health checks. A restore that ends between its stop and its first change does that, because the
/// cluster may have been unhealthy before. A stop without an invocation ID found no running K3s, as on a new machine.
fn has_unverified_restart(report: &NodeReport) -> bool {
    let stop = report.steps.iter().find_map(StepReport::proof_of::<Stop>);
    report.way_back.class == RollbackMode::Aside && stop.is_some_and(|stop| !stop.invocation.is_empty())
}

fn backup_headline(report: &NodeReport) -> String {
    let receipt = report.receipt.as_ref();
    let path = receipt.and_then(|receipt| receipt.path.as_deref()).unwrap_or("an unknown place");
    let verified = if receipt.is_some_and(|it| it.level.is_some()) { "verified" } else { "not verified" };
    let copied = report.copied.as_ref().map_or_else(String::new, |copied| format!(" and in {copied}"));
    let boots =
        if receipt.is_some_and(|it| it.level.as_deref() == Some("boots")) { ": K3s starts from it" } else { "" };
    format!("Backup of {} succeeded and is {verified}{boots}. It is stored in {path}{copied}.", report.node)
}

fn how_it_ended(report: &NodeReport) -> &'static str {
    match &report.turn {
        Some(turn) if turn.asked || turn.halted.is_some() => "was stopped",
        Some(turn) if turn.is_without_fault() => "was interrupted",
        _ => "failed",
    }
}

/// Completes "Upgrade to … ".
pub(crate) fn how_it_was_undone(report: &NodeReport) -> String {
    let undone = if report.goal == Goal::Restore { "undone" } else { "rolled back" };
    match &report.turn {
        Some(turn) if turn.asked => format!("was {undone}, as requested"),
        _ => format!("{} and was {undone}", how_it_ended(report)),
    }
}

pub(crate) fn state_after_rollback(report: &NodeReport) -> String {
    let (node, from) = (&report.node, &report.from);
    match remaining_problem(report) {
        Some(problem) => sentence(&format!("{node} runs {from}, but the cluster is not healthy yet: {problem}")),
        // A rollback does not repeat the application checks, because no other version could help if they failed.
        None if report.turn.iter().flat_map(|turn| &turn.gates).any(|gate| gate.answer.name == GateName::Checks) => {
            format!("{node} runs {from} and is healthy, but your application checks were not repeated.")
        }
        None => format!("{node} runs {from} and is healthy."),
    }
}

/// What is still wrong after a rollback.
fn remaining_problem(report: &NodeReport) -> Option<String> {
    if let [first, more @ ..] = unavailable_routes(report).as_slice() {
        return Some(match more.len() {
            0 => format!("{first} is still down"),
            others => format!("{first} and {} are still down", count(others, "other route", "other routes")),
        });
    }
    let rollback_steps = report.steps.iter().filter(|step| step.back);
    let impacts = rollback_steps.filter_map(|step| Impact::deserialize(step.proof()?).ok());
    let unfinished = impacts.filter_map(|impact| impact.unfinished.or(impact.routes_problem)).next_back();
    unfinished.or_else(|| Some(report.left_open.iter().find(|it| it.is_about_health())?.says.clone()))
}

/// The routes that responded before the run, and failed their last probe.
pub(crate) fn unavailable_routes(report: &NodeReport) -> Vec<String> {
    report.sites.iter().filter(|site| site.is_worse()).map(ToString::to_string).collect()
}

/// Why the run did not reach its goal, in sentences. `None` if it did.
pub(crate) fn cause(report: &NodeReport) -> Option<String> {
    let rollback_cause = report.turn.as_ref().map(|turn| cause_of_rollback(report, turn));
    match (report.state(), rollback_cause) {
        (Some(EndState::Committed), _) => None,
        (Some(EndState::NeedsHuman), rollback_cause) => {
            // What is wrong now matters more than what started the rollback.
            let last_cause = last_failure(report);
            let was_automatic = report.turn.as_ref().is_some_and(|turn| !turn.asked);
            Some(match rollback_cause {
                Some(rollback_cause) if was_automatic && rollback_cause != last_cause => {
                    format!("{last_cause} Reason for the rollback: {rollback_cause}")
                }
                _ => last_cause,
            })
        }
        (Some(EndState::Unchanged | EndState::Restored), None) if report.turn.is_none() => {
            Some(sentence(&capitalised(report.why())))
        }
        (_, rollback_cause) if report.fall.is_some() && report.state() == Some(EndState::Restored) => {
            rollback_cause.map(|rollback_cause| format!("{rollback_cause} {}", cause_of_fallback(report)))
        }
        (_, rollback_cause) => rollback_cause,
    }
}

fn cause_of_fallback(report: &NodeReport) -> String {
    match report.fall.as_ref().and_then(|fall| fall.fault.as_ref()) {
        Some(fault) if fault.kind == FaultKind::Refused => {
            sentence(&format!("The rollback copy was restored, because {}", fault.message))
        }
        _ => "The binary-only rollback failed, so the datastore was restored.".to_owned(),
    }
}

fn cause_of_rollback(report: &NodeReport, turn: &RollbackReport) -> String {
    if let Some(halted) = &turn.halted {
        return sentence(&format!("The run was {halted}"));
    }
    if turn.asked {
        return format!("The rollback was requested ({}).", turn.why);
    }
    let step = turn.step.as_ref().and_then(|id| report.steps.iter().find(|step| step.id == *id));
    match (step, &turn.fault) {
        (Some(step), Some(fault)) => failure(step, turn.gates.first(), &fault.message),
        (Some(step), None) => failure(step, turn.gates.first(), step.fault().map_or(&turn.why, |it| &it.message)),
        (None, _) => sentence(&capitalised(&turn.why)),
    }
}

/// The fault that ended the run, or another reason, such as too many resumes.
fn last_failure(report: &NodeReport) -> String {
    // After a failed forward step, the recorded reason also explains why there is no rollback.
    let failed = report.latest_step().filter(|step| step.back && step.state == StepOutcome::Failed);
    let Some((step, fault)) = failed.and_then(|step| Some((step, step.fault()?))) else {
        return sentence(&capitalised(report.why()));
    };
    let started = step.attempts.last().map(|attempt| attempt.started);
    let last_gate = report.gates.iter().rfind(|gate| gate.step == step.id && Some(gate.at) >= started);
    let is_of_gate = matches!(fault.kind, FaultKind::GateNo | FaultKind::Inconclusive);
    failure(step, last_gate.filter(|gate| is_of_gate && gate.answer.verdict != Verdict::Yes), &fault.message)
}

/// What a step could not do, and why. Most messages already say both.
#[must_use]
pub fn step_failure(title: &str, message: &str) -> String {
    let first_clause = message.split(": ").next().unwrap_or(message);
    if ["could not", "did not"].iter().any(|words| first_clause.contains(words)) {
        return capitalised(message);
    }
    format!("Could not {}: {message}", uncapitalised(title))
}

fn gate_message(gate: &GateReport) -> &str {
    gate.answer.says.trim_end_matches('.')
}

/// `message` is the step's fault. After a failed health check it may add K3s' last error to that check's result.
fn failure(step: &StepReport, gate: Option<&GateReport>, message: &str) -> String {
    let Some(gate) = gate else {
        return sentence(&step_failure(step.title(), message));
    };
    let when = match step.kind {
        _ if step.back => "After the rollback".to_owned(),
        Some(StepKind::Baseline) => "Before K3s was stopped".to_owned(),
        Some(StepKind::Soak) => match step.attempts.last() {
            Some(attempt) => format!("{} into the soak", duration(crate::quantity::between(attempt.started, gate.at))),
            None => "In the soak".to_owned(),
        },
        Some(StepKind::Gate) => "After K3s started".to_owned(),
        _ => step.title().to_owned(),
    };
    let timed_out = match gate.answer.verdict {
        Verdict::Inconclusive => format!(", the health check \"{}\" timed out", gate.answer.name.title()),
        Verdict::Yes | Verdict::No => String::new(),
    };
    let added = message.split_once(gate_message(gate)).map_or("", |(_, rest)| rest.trim_start_matches(['.', ' ']));
    sentence(format!("{when}{timed_out}: {} {added}", sentence(&gate.answer.says)).trim_end())
}

fn interrupted(report: &NodeReport) -> String {
    let last = report.steps.iter().rfind(|step| step.state != StepOutcome::NotReached);
    let position = match last {
        None => "before its first step".to_owned(),
        Some(step) if step.state == StepOutcome::Done => format!("after the step \"{}\"", step.title()),
        Some(step) => format!("at the step \"{}\"", step.title()),
    };
    let during = if report.turn.is_some() { ", during its rollback" } else { "" };
    format!("{} was interrupted on {} {position}{during}. It is not finished.", operation(report), report.node)
}

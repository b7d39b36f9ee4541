//! The wording and symbols for individual fields of a record.

use belay_engine::{EndState, Fault, GateAnswer, ProbeState, Record, Unknown, Verdict};
use belay_report::{Mark, duration};

pub(super) fn with_detail(head: &str, detail: &str) -> String {
    if detail.is_empty() { head.to_owned() } else { format!("{head}: {detail}") }
}

pub(super) fn fault_text(fault: Option<&Fault>) -> String {
    match fault {
        Some(Fault { message, hint: Some(hint), .. }) => format!("{} ({hint})", message.trim_end_matches('.')),
        Some(Fault { message, .. }) => message.clone(),
        None => String::new(),
    }
}

/// Describes a record written by a later version of Belay. Its kind and step have the same format in every version.
pub(super) fn unknown_record_text(record: &Unknown) -> String {
    let step = record.step().map_or_else(String::new, |step| format!("{step} "));
    format!("{step}{} (from a later Belay; --output json shows its content)", record.name())
}

pub(super) fn gate_text(answer: &GateAnswer) -> String {
    let (name, result) = (answer.name, verdict(answer.verdict).1);
    format!("health check {name} {result} after {}. {}", duration(answer.after), answer.says)
}

pub(super) fn failed_check_text(answer: &GateAnswer) -> String {
    format!("Health check \"{}\" {}: {}", answer.name.title(), verdict(answer.verdict).1, answer.says)
}

pub(super) const fn verdict(verdict: Verdict) -> (Mark, &'static str) {
    match verdict {
        Verdict::Yes => (Mark::Yes, "passed"),
        Verdict::No => (Mark::No, "failed"),
        Verdict::Inconclusive => (Mark::Unsure, "timed out"),
    }
}

pub(super) const fn probe_result(state: ProbeState) -> (Mark, &'static str) {
    match state {
        ProbeState::Done => (Mark::Yes, "was already done"),
        ProbeState::NotDone => (Mark::Unsure, "was not done"),
        ProbeState::Partial => (Mark::Unsure, "was partly done"),
    }
}

/// Whether this is the outcome of a step that succeeded, although the cluster is not completely healthy.
pub(super) fn leaves_problem(record: &Record) -> bool {
    record.impact().is_some_and(|impact| impact.has_problem())
}

pub(super) fn done_mark(record: &Record) -> Mark {
    if leaves_problem(record) { Mark::Unsure } else { Mark::Yes }
}

pub(super) const fn end_mark(state: EndState) -> Mark {
    match state {
        EndState::Committed => Mark::Yes,
        EndState::Restored | EndState::Unchanged | EndState::Abandoned => Mark::Back,
        EndState::NeedsHuman => Mark::No,
    }
}

use belay_engine::{FaultKind, ProbeState};
use belay_report_model::{Attempt, NodeReport, StepOutcome, StepReport, planned_duration};
use maud::{Markup, html};

use super::{section, value};
use crate::{clock, duration};

pub(super) fn steps(report: &NodeReport) -> Markup {
    let lead = "Belay writes every step to its journal before it starts, and again with its result. Open one to see its evidence.";
    let content = html! {
        div.steps {
            @for step in report.steps.iter().filter(|step| !step.back) { (row(step)) }
            @if report.steps.iter().any(|step| step.back) {
                p.divider { span { "↩ Rollback to " (report.from) } }
                @for step in report.steps.iter().filter(|step| step.back) { (row(step)) }
            }
        }
    };
    section("steps", "Steps", lead, Some(content))
}

/// The CSS class for the colour of a state, and its sign.
pub(super) const fn sign(state: StepOutcome) -> (&'static str, &'static str) {
    match state {
        StepOutcome::Done => ("good", "✓"),
        StepOutcome::Failed => ("bad", "✗"),
        StepOutcome::Unknown => ("back", "?"),
        StepOutcome::NotDone | StepOutcome::Partial => ("back", "!"),
        StepOutcome::NotReached => ("none", "·"),
    }
}

fn row(step: &StepReport) -> Markup {
    let (class, sign) = sign(step.state);
    let line = html! {
        span.sign { (sign) }
        span.name { (step.title()) @if let Some(length) = step.length { " " span.quiet { (planned_duration(length)) } } }
        span.says { @if step.says.is_empty() { (step.state.name()) } @else { (step.says) } }
        span.at { @if let Some(at) = step.started { (clock(at)) } }
        span.took { @if let Some(took) = step.took { (duration(took)) } }
    };
    html! {
        @if step.attempts.is_empty() {
            div.row.(class) { (line) }
        } @else {
            details.row.(class) {
                summary { (line) }
                div.inside {
                    p.quiet {
                        code { (step.id) }
                        @if let Some(deadline) = step.deadline { " · deadline " (planned_duration(deadline)) }
                    }
                    @for attempt in &step.attempts { (attempt_details(step, attempt)) }
                }
            }
        }
    }
}

fn attempt_details(step: &StepReport, attempt: &Attempt) -> Markup {
    html! {
        @if step.attempts.len() > 1 || attempt.state != StepOutcome::Done || !attempt.found.is_empty() {
            p.attempt {
                b { "Attempt " (attempt.number) } ", " (attempt.state.name()) ": started at " (clock(attempt.started))
                @if let Some(took) = attempt.took { ", took " (duration(took)) }
                " (generation " (attempt.generation) ")"
            }
        }
        @if let Some(fault) = &attempt.fault {
            p.fault { b { (fault_name(fault.kind)) ": " } (fault.message) }
            @if let Some(hint) = &fault.hint { p.hint { "Hint: " (with_code(hint)) } }
        }
        @if !attempt.proof.is_null() { (value::value(&attempt.proof)) }
        @for found in &attempt.found {
            p.attempt {
                b { "Checked at " (clock(found.at)) ": " (probe_text(found.state)) ". " } (found.says)
            }
            @if !found.proof.is_null() { (value::value(&found.proof)) }
        }
    }
}

pub(super) const fn fault_name(kind: FaultKind) -> &'static str {
    match kind {
        FaultKind::Refused => "refused",
        FaultKind::Stale => "stale",
        FaultKind::Failed => "failed",
        FaultKind::Deadline => "timed out",
        FaultKind::GateNo => "health check failed",
        FaultKind::Inconclusive => "inconclusive",
        FaultKind::Fenced => "fenced",
        FaultKind::Space => "no space",
        FaultKind::Io => "I/O error",
        FaultKind::Channel => "connection lost",
        FaultKind::Human => "needs manual intervention",
    }
}

const fn probe_text(state: ProbeState) -> &'static str {
    match state {
        ProbeState::Done => "it was done",
        ProbeState::NotDone => "it was not done",
        ProbeState::Partial => "it was partly done",
    }
}

/// A text in which parts between backticks are formatted as code.
pub(super) fn with_code(text: &str) -> Markup {
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

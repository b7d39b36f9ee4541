use belay_engine::Verdict;
use belay_facts::{RehearsalOutcome, Span};
use belay_plan::{Reached, StepKind};
use belay_report_model::{GateReport, NodeReport, RollbackReport};
use maud::{Markup, html};

use super::{section, steps, value};
use crate::{clock, date_and_time, duration};

/// Why the run was rolled back.
pub(super) fn turn(report: &NodeReport, rehearsal: Option<&belay_facts::Rehearsal>) -> Markup {
    // A rehearsal always rolls back after its last step, so that rollback has no cause to show.
    let is_planned = |turn: &RollbackReport| {
        turn.asked && rehearsal.is_some_and(|result| result.outcome != RehearsalOutcome::Halted)
    };
    let content = report.turn.as_ref().filter(|turn| !is_planned(turn)).map(|turn| {
        html! {
            (decision(turn))
            @if let Some(fall) = &report.fall { h3 { "Why the datastore was restored too" } (decision(fall)) }
        }
    });
    section("turn", "Why it was rolled back", "", content)
}

/// A decision to roll back, or to switch to another rollback mode.
fn decision(turn: &RollbackReport) -> Markup {
    html! {
            // Omit the reason if it only repeats the result of a health check.
            @if turn.gates.is_empty() { p.why { (turn.why) } }
            @for gate in &turn.gates {
                div.decisive {
                    p { span.sign { (sign(gate).1) } " " b { (gate.answer.name.title()) } ": " (gate.answer.says) }
                    (value::value(&gate.answer.evidence))
                }
            }
            @if let Some(fault) = &turn.fault {
                @if !turn.why.ends_with(&fault.message) && turn.gates.is_empty() {
                    p.fault { b { (steps::fault_name(fault.kind)) ": " } (fault.message) }
                }
                @if let Some(hint) = &fault.hint { p.hint { "Hint: " (steps::with_code(hint)) } }
            }
            p.quiet {
                "Decided at " (date_and_time(turn.at))
                @if let Some(step) = &turn.step { ", at " code { (step) } }
                @if turn.is_by_user() { ", by a user" } @else { ", automatically" }
                ". " (reached(turn.reached))
                @if let Some(after) = turn.back_after { " The health checks of the old version finished after " (duration(after)) "." }
            }
    }
}

const fn reached(reached: Reached) -> &'static str {
    match reached {
        Reached::Prepared => "K3s had not been changed.",
        Reached::Stopped => "K3s had been stopped, but the new version had not run.",
        Reached::Started => "The new version had been started.",
        Reached::SwappedBack => "The previous binary had been restored, and ran on the data of the new version.",
    }
}

pub(super) fn gates(report: &NodeReport) -> Markup {
    let mut order: Vec<&str> = Vec::new();
    for gate in &report.gates {
        if !order.contains(&gate.step.as_str()) {
            order.push(&gate.step);
        }
    }
    let content = (!order.is_empty()).then(|| {
        html! {
            @for step in order {
                @let answers: Vec<&GateReport> = report.gates.iter().filter(|gate| gate.step == step).collect();
                h3 { (step_title(report, step)) " " span.quiet { (tally(&answers)) } }
                div.steps.gates { @for gate in answers { (answer(gate)) } }
            }
        }
    });
    let lead = "Every health check must pass before the next step. Open one to see its evidence.";
    section("gates", "Health checks", lead, content)
}

fn step_title<'a>(report: &NodeReport, id: &'a str) -> &'a str {
    match report.steps.iter().find(|step| step.id == id).map(|step| (step.back, step.kind)) {
        Some((true, _)) => "After the rollback",
        Some((_, Some(StepKind::Baseline))) => "Before the stop",
        Some((_, Some(StepKind::Gate))) => "After the start",
        Some((_, Some(StepKind::Soak))) => "In the soak",
        _ => id,
    }
}

fn tally(answers: &[&GateReport]) -> String {
    let number_of = |verdict| answers.iter().filter(|gate| gate.answer.verdict == verdict).count();
    let mut parts = vec![format!("{} passed", number_of(Verdict::Yes))];
    if number_of(Verdict::No) > 0 {
        parts.push(format!("{} failed", number_of(Verdict::No)));
    }
    if number_of(Verdict::Inconclusive) > 0 {
        parts.push(format!("{} timed out", number_of(Verdict::Inconclusive)));
    }
    parts.join(", ")
}

const fn sign(gate: &GateReport) -> (&'static str, &'static str) {
    match gate.answer.verdict {
        Verdict::Yes => ("good", "✓"),
        Verdict::No => ("bad", "✗"),
        Verdict::Inconclusive => ("back", "?"),
    }
}

fn answer(gate: &GateReport) -> Markup {
    let (class, sign) = sign(gate);
    let took = if gate.answer.after == Span::ZERO { "0 s".to_owned() } else { duration(gate.answer.after) };
    let line = html! {
        span.sign { (sign) }
        span.name title=(gate.answer.name) { (gate.answer.name.title()) }
        span.says { (gate.answer.says) }
        span.at { (clock(gate.at)) }
        span.took { (took) }
    };
    html! {
        @if gate.answer.evidence.is_null() {
            div.row.(class) { (line) }
        } @else {
            details.row.(class) open[gate.answer.verdict != Verdict::Yes] {
                summary { (line) }
                div.inside { (value::value(&gate.answer.evidence)) }
            }
        }
    }
}

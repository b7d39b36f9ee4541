use belay_engine::Verdict;
use belay_facts::{RehearsalOutcome, Span};
use belay_plan::Reached;
use maud::{Markup, html};

use super::{section, steps, value};
use crate::model::{GateReport, NodeReport, TurnReport};
use crate::{clock, date_and_time, duration};

/// Why the run went back.
pub(super) fn turn(report: &NodeReport, rehearsal: Option<&belay_facts::Rehearsal>) -> Markup {
    // A rehearsal goes back by plan after its last step, so nobody decided that.
    let is_planned =
        |turn: &TurnReport| turn.asked && rehearsal.is_some_and(|result| result.outcome != RehearsalOutcome::Halted);
    let content = report.turn.as_ref().filter(|turn| !is_planned(turn)).map(|turn| {
        html! {
            (decision(turn))
            @if let Some(fall) = &report.fall { h3 { "Why the stopped copy was put back" } (decision(fall)) }
        }
    });
    section("turn", "Why it went back", "", content)
}

/// A decision to go back, or to go back in another way.
fn decision(turn: &TurnReport) -> Markup {
    html! {
            // The reason is left out if it only repeats the answer of a gate.
            @if !turn.gates.iter().any(|gate| turn.why.ends_with(&gate.answer.says)) { p.why { (turn.why) } }
            @for gate in &turn.gates {
                div.decisive {
                    p { span.sign { (sign(gate).1) } " " b { (gate.answer.name) } ": " (gate.answer.says) }
                    (value::value(&gate.answer.evidence))
                }
            }
            @if let Some(fault) = &turn.fault {
                @if !turn.why.ends_with(&fault.message) {
                    p.fault { b { (steps::fault_name(fault.kind)) ": " } (fault.message) }
                }
                @if let Some(hint) = &fault.hint { p.hint { "Hint: " (steps::with_code(hint)) } }
            }
            p.quiet {
                "Decided at " (date_and_time(turn.at))
                @if let Some(step) = &turn.step { ", at " code { (step) } }
                @if turn.is_by_user() { ", by a user" } @else { ", by Belay itself" }
                ". " (reached(turn.reached))
                @if let Some(after) = turn.back_after { " The gates of the old version had answered after " (duration(after)) "." }
            }
    }
}

const fn reached(reached: Reached) -> &'static str {
    match reached {
        Reached::Prepared => "K3s had not been changed.",
        Reached::Stopped => "K3s had been stopped, but the new version had not run.",
        Reached::Started => "The new version had been started.",
        Reached::SwappedBack => "The old version had been put back and used the data of the new one.",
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
                h3 { (step) " " span.quiet { (tally(&answers)) } }
                div.steps.gates { @for gate in answers { (answer(gate)) } }
            }
        }
    });
    let lead =
        "A gate is a question that must be answered with yes before the next step. Open one to see the evidence.";
    section("gates", "Gates", lead, content)
}

fn tally(answers: &[&GateReport]) -> String {
    let number_of = |verdict| answers.iter().filter(|gate| gate.answer.verdict == verdict).count();
    let mut parts = vec![format!("{} yes", number_of(Verdict::Yes))];
    if number_of(Verdict::No) > 0 {
        parts.push(format!("{} no", number_of(Verdict::No)));
    }
    if number_of(Verdict::Inconclusive) > 0 {
        parts.push(format!("{} without answer", number_of(Verdict::Inconclusive)));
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
    let took = if gate.answer.after == Span::ZERO { "at once".to_owned() } else { duration(gate.answer.after) };
    let line = html! {
        span.sign { (sign) }
        span.name { (gate.answer.name) }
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

//! The report of a run on one screen.

use belay_engine::{EndState, Verdict};
use belay_plan::{Goal, StepKind, WayClass};
use belay_vitals::Changes;
use serde_json::Value;

use crate::advisories_text::{advisories_text, in_effect};
use crate::changes_text::{changes_text, worse_changes_text};
use crate::cluster_verdict::BEFORE_COMMAND;
use crate::dns_text::dns_sentence;
use crate::model::{GateReport, Lost, NodeReport, PortReport, Report, StepOutcome, StepReport, TurnReport};
use crate::posture_text::posture_text;
use crate::quantity::planned_duration;
use crate::rehearsal_text::{both_starts, rehearsal_text};
use crate::since_text::follow_ups_text;
use crate::sites_text::sites_text;
use crate::{Mark, Style, count, date_and_time, duration, nodes_text, verdict};

/// Shows the steps, why the run went back if it did, and the result. `place` is the path of the HTML report, if one was
/// written.
#[must_use]
pub fn text(report: &Report, style: Style, place: Option<&str>) -> String {
    let steps = report.single_server().filter(|_| !report.goal.is_on_clone()).map(|own| finished_steps(own, style));
    head(report, style) + &steps.unwrap_or_default() + &outcome(report, style, place, changes_text)
}

/// The same without the title and the steps, for somebody who has just seen those. It has only the figures that have grown much.
#[must_use]
pub fn outcome_text(report: &Report, style: Style, place: Option<&str>) -> String {
    outcome(report, style, place, worse_changes_text)
}

fn outcome(report: &Report, style: Style, place: Option<&str>, changes_text: fn(&Changes, Style) -> String) -> String {
    let mut out = String::new();
    if report.goal.is_on_clone() {
        return out + &rehearsal_text(report, style, place) + &next_steps(report, style);
    }
    if let Some(own) = report.single_server() {
        out.push_str(&trouble(own, style));
    } else {
        out.push_str(&nodes_text::table(report, style));
        out.extend(nodes_text::with_trouble(report).map(|own| trouble(own, style)));
    }
    out.extend(both_starts(report).map(|says| style.paragraph(Mark::Known, &says)));
    let lost_questions = report.dns.is_some_and(|dns| dns.failed > 0);
    out.extend(
        dns_sentence(report).map(|says| style.paragraph(if lost_questions { Mark::Unsure } else { Mark::Yes }, &says)),
    );
    out.push_str(&sites_text(report, style));
    out.extend(crate::approval_text::approval_sentence(report).map(|says| style.paragraph(Mark::Yes, &says)));
    out.extend(
        crate::host_text::hook_lines(report).iter().map(|says| style.paragraph(Mark::Known, &format!("hook {says}"))),
    );
    out.push_str(&posture_text(report, style));
    out.extend(in_effect(report).map(|balance| advisories_text(balance, style)));
    out.push_str(
        &report
            .nodes
            .first()
            .and_then(|own| own.changes.as_ref())
            .map(|changes| changes_text(changes, style))
            .unwrap_or_default(),
    );
    out.extend(report.nodes.iter().map(|own| shortages(own, style)));
    out.push_str(&match report.single_server() {
        Some(own) => result(own, &report.verdict, style, place),
        None => nodes_text::result(report, style, place),
    });
    out.push_str(&lost_objects(report.lost().filter(|lost| lost.given_up), style));
    if let Some(unsound) = report.unsound() {
        out.push_str(&style.paragraph(Mark::No, &format!("the journal is not valid: {unsound}")));
    }
    out + &next_steps(report, style) + &follow_ups_text(&report.follow_ups, style)
}

/// Why a node went back and how, or the step at which it failed.
fn trouble(report: &NodeReport, style: Style) -> String {
    match (&report.turn, report.steps.iter().rfind(|step| step.state == StepOutcome::Failed)) {
        (Some(turn), _) => why_it_turned(report, turn, style) + &going_back(report, turn, style),
        (None, Some(failed)) => failure(failed, style),
        (None, None) => String::new(),
    }
}

/// What the node was short of while the run worked on it.
fn shortages(report: &NodeReport, style: Style) -> String {
    let long = report.loads.iter().flat_map(|load| load.short.long());
    let lines = long.map(|(what, time)| {
        let says = format!("programs on {} waited for the {what} for {}", report.node, duration(time));
        style.paragraph(Mark::Unsure, &says)
    });
    lines.collect()
}

fn head(report: &Report, style: Style) -> String {
    let title = report.title();
    let at = report.started.map_or_else(String::new, |at| format!(" · {}", date_and_time(at)));
    let resumed = match report.resumes.len() {
        0 => String::new(),
        1 => " · resumed once".to_owned(),
        n => format!(" · resumed {}", count(n, "time", "times")),
    };
    format!("{}{}\n\n", style.bold(&title), style.dim(&format!(" · run {}{at}{resumed}", report.run)))
}

/// The finished steps of the way forward with their durations, in one paragraph.
fn finished_steps(report: &NodeReport, style: Style) -> String {
    let parts: Vec<String> = report
        .steps
        .iter()
        .filter(|step| !step.back && step.state == StepOutcome::Done)
        .map(|step| {
            let took = step.took.map_or_else(String::new, |took| format!(" {}", duration(took)));
            let tries =
                if step.attempts.len() > 1 { format!(" ({} attempts)", step.attempts.len()) } else { String::new() };
            format!("{}{took}{tries}", step.name()).replace(' ', "\u{a0}")
        })
        .collect();
    if parts.is_empty() { String::new() } else { style.paragraph(Mark::Yes, &parts.join(" · ")) }
}

/// Why the run went back: a user's request, else the gates that did not say yes with their evidence, else the fault of
/// the step.
fn why_it_turned(report: &NodeReport, turn: &TurnReport, style: Style) -> String {
    if turn.asked {
        return style.paragraph(Mark::Unsure, &format!("asked to go back: {}", turn.why));
    }
    if turn.halted.is_some() {
        return style.paragraph(Mark::Unsure, &turn.why);
    }
    if turn.gates.is_empty() {
        let step = turn.step.as_ref().and_then(|id| report.steps.iter().find(|step| step.id == *id && !step.back));
        return match (step.filter(|step| step.fault().is_some()), &turn.fault) {
            (Some(step), _) => failure(step, style),
            (None, _) => style.paragraph(Mark::No, &turn.why),
        };
    }
    turn.gates.iter().map(|gate| failed_gate(report, gate, style)).collect()
}

/// A gate that did not say yes, with its evidence.
fn failed_gate(report: &NodeReport, gate: &GateReport, style: Style) -> String {
    let node = report.steps.iter().find(|step| step.id == gate.step).map_or(gate.step.as_str(), |step| &step.node);
    let (mark, verdict) = match gate.answer.verdict {
        Verdict::Yes => (Mark::Yes, "yes"),
        Verdict::No => (Mark::No, "no"),
        Verdict::Inconclusive => (Mark::Unsure, "no answer in time"),
    };
    let says = &gate.answer.says;
    let mut out = style.paragraph(mark, &format!("{node} gate {}: {verdict}. {says}", gate.answer.name));
    let evidence = evidence(&gate.answer.evidence);
    if !evidence.is_empty() {
        out.push_str(&style.paragraph(Mark::Plain, &evidence));
    }
    out
}

fn failure(step: &StepReport, style: Style) -> String {
    let message = step.fault().map_or("its outcome is not known", |fault| fault.message.as_str());
    style.paragraph(Mark::No, &format!("{} {}: {message}", step.node, step.name()))
}

/// Writes evidence in one or two lines: `lease_renewed: false · since: 30s`. Nested values are left to the HTML page and to
/// JSON, because the gate's own sentence says what matters of them.
fn evidence(value: &Value) -> String {
    const MAX_LENGTH: usize = 320;
    let short = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Array(items) => items.iter().map(Value::as_str).collect::<Option<Vec<_>>>().map(|all| all.join(", ")),
        Value::Object(_) | Value::Null => None,
        other => Some(other.to_string()),
    };
    let line = match value {
        Value::Object(map) => {
            let named =
                map.iter().filter_map(|(name, value)| Some((name, short(value).filter(|text| !text.is_empty())?)));
            named.map(|(name, text)| format!("{name}: {text}")).collect::<Vec<_>>().join(" · ")
        }
        other => short(other).unwrap_or_default(),
    };
    if line.chars().count() <= MAX_LENGTH {
        return line;
    }
    format!("{} … (the report has all of it)", line.chars().take(MAX_LENGTH).collect::<String>())
}

/// The steps of the way back, and what became of the objects that the new version wrote.
fn going_back(report: &NodeReport, turn: &TurnReport, style: Style) -> String {
    let back: Vec<&StepReport> = report.steps.iter().filter(|step| step.back).collect();
    if back.iter().all(|step| matches!(step.kind, Some(StepKind::Release))) {
        // K3s was never changed, so there was nothing to do except to remove Belay's own files.
        let failed = back.iter().find(|step| step.state == StepOutcome::Failed);
        return failed.map_or_else(String::new, |step| failure(step, style));
    }
    let is_reached = |step: &&&StepReport| step.state != StepOutcome::NotReached;
    let changes_node = |step: &&&StepReport| !matches!(step.kind, Some(StepKind::Gate | StepKind::Release));
    let steps: Vec<&str> = back.iter().filter(changes_node).filter(is_reached).map(|step| step.name()).collect();
    let passed_gates =
        back.iter().rfind(|step| step.kind == Some(StepKind::Gate)).filter(|step| step.state == StepOutcome::Done);
    let mut line = format!(
        "going back to {}: {}",
        report.from,
        if steps.is_empty() { "started".to_owned() } else { steps.join(", ") }
    );
    match (passed_gates, turn.back_after) {
        (Some(_), Some(after)) => {
            line.push_str(&format!(" … gates all yes after {}.", duration(after).replace(' ', "\u{a0}")))
        }
        (Some(_), None) => line.push_str(" … gates all yes."),
        (None, _) => line.push_str(" …"),
    }
    if report.went_back_by == Some(WayClass::Binary) {
        line.push_str(" Class binary: the data stay as they are, and nothing is lost.");
    }
    if report.fall.is_some() {
        line.push_str(" Class binary failed, so the stopped copy was put back (class keep).");
    }
    if let Some(lost) = &report.lost {
        let n = lost.objects.len() + usize::try_from(lost.unlisted).unwrap_or(usize::MAX);
        match (lost.complete, n) {
            (true, 0) => line.push_str(" Only heartbeats were written after the swap."),
            (true, _) => line.push_str(&format!(
                " Written after the swap, and set aside: {}.", lost.counted()
            )),
            (false, _) => line.push_str(&format!(
                " Everything written after the swap is set aside in {}. It could not be read completely, so the list in the report ({n}) is incomplete.",
                lost.abandoned
            )),
        }
    }
    let mut out = style.paragraph(Mark::Back, &line);
    out.push_str(&lost_objects(report.lost.as_ref(), style));
    for step in back.iter().filter(|step| step.state == StepOutcome::Failed) {
        let gates: Vec<&GateReport> =
            report.gates.iter().filter(|gate| gate.step == step.id && gate.answer.verdict != Verdict::Yes).collect();
        if gates.is_empty() {
            out.push_str(&failure(step, style));
        }
        // Each attempt asks the gates again. The last two answers are enough here.
        for gate in gates.iter().rev().take(2).rev() {
            out.push_str(&failed_gate(report, gate, style));
        }
    }
    out
}

/// Names the first objects that are no longer in the cluster.
fn lost_objects(lost: Option<&Lost>, style: Style) -> String {
    const MAX_OBJECTS: usize = 8;
    let (mut named, more) = lost.map(|lost| lost.first(MAX_OBJECTS)).unwrap_or_default();
    if named.is_empty() {
        return String::new();
    }
    if more > 0 {
        named.push(format!("and {more} more"));
    }
    style.paragraph(Mark::Plain, &named.join(" · "))
}

/// The result and the API gap.
fn result(report: &NodeReport, verdict: &str, style: Style, place: Option<&str>) -> String {
    let mut parts: Vec<String> = Vec::new();
    let mut mark = Mark::Plain;
    match report.state() {
        Some(EndState::Committed) if report.goal == Goal::Backup => {
            mark = Mark::Yes;
            parts.push(verdict.to_owned());
            parts.extend(report.receipt.as_ref().map(|receipt| {
                let field = |value: &Option<String>| value.clone().unwrap_or_else(|| "unknown".to_owned());
                let number = |value: Option<u64>| value.map_or_else(|| "unknown".to_owned(), |n| n.to_string());
                format!(
                    "Receipt: integrity {}, {} keys at revision {}, datastore {}, root {}.",
                    field(&receipt.integrity),
                    number(receipt.keys),
                    number(receipt.revision),
                    field(&receipt.digest),
                    field(&receipt.root)
                )
            }));
        }
        Some(EndState::Committed) => {
            mark = if report.left_open.is_empty() { Mark::Yes } else { Mark::Unsure };
            parts.push(verdict.to_owned());
            parts.extend(report.lost.as_ref().and_then(Lost::given_up_sentence));
            parts.push(format!("Took {}.", report.took.map(duration).unwrap_or_default()));
            let expected = planned_duration(report.expect.api_gap);
            parts.push(match report.way_back.class.is_of_member() {
                true => format!("API gap of {} alone {}.", report.node, report.api.sentence()),
                false => format!("API gap {} (expected about {expected}).", report.api.sentence()),
            });
            parts.extend(report.api.on_node.as_ref().map(PortReport::sentence));
        }
        Some(EndState::Restored) => {
            parts.push(format!("The cluster is {}.", verdict::as_it_was(report)));
            parts.push(format!("API gap {}.", report.api.sentence()));
            parts.extend(report.api.on_node.as_ref().map(PortReport::sentence));
        }
        Some(EndState::Unchanged) if report.goal == Goal::Reboot => parts.push(verdict.to_owned()),
        Some(EndState::Unchanged) => {
            parts.push(format!("Nothing was changed: {} still runs {}.", report.node, report.from));
        }
        Some(EndState::NeedsHuman) => {
            mark = Mark::No;
            parts.push(verdict.to_owned());
            // The reason is usually the fault of a step, which is already shown above. Another one, such as too many
            // resumes, is added here.
            let is_shown = |why: &str| {
                report.steps.iter().filter_map(StepReport::fault).any(|fault| why.ends_with(&fault.message))
            };
            if let Some(end) = report.end.as_ref().filter(|end| !is_shown(&end.why)) {
                parts.push(format!("Reason: {}.", end.why.trim_end_matches('.')));
            }
            parts.push(format!("API gap {}.", report.api.sentence()));
            parts.extend(report.api.on_node.as_ref().map(PortReport::sentence));
        }
        Some(EndState::Abandoned) | None => {
            mark = Mark::Unsure;
            parts.push(verdict.to_owned());
        }
    }
    parts.extend(place.map(|place| format!("Report: {place}")));
    style.paragraph(mark, &parts.join(" "))
}

fn next_steps(report: &Report, style: Style) -> String {
    let mut out = String::new();
    let mut first = true;
    for step in &report.next {
        let label = if first { "Next: " } else { "      " };
        // A command that is broken over two lines cannot be copied.
        let command = report.lost().and_then(|lost| lost.saved.as_ref()).map(|saved| saved.command.as_str());
        let command = command.filter(|it| !it.is_empty() && step.ends_with(it));
        let command = command.or_else(|| step.split_once(BEFORE_COMMAND).map(|(_, command)| command));
        let words = style.wrap(step.trim_end_matches(command.unwrap_or("\n")), style.width.saturating_sub(8));
        for (index, line) in words.into_iter().chain(command.map(|it| style.plain(it))).enumerate() {
            out.push_str(&format!("  {}{line}\n", if index == 0 { label } else { "      " }));
        }
        first = false;
    }
    out
}

//! The report of a run as text: its summary, and then the details.

use belay_engine::Verdict;
use belay_plan::StepKind;
use belay_report_model::{GateReport, Lost, NodeReport, Report, StepOutcome, StepReport};
use serde_json::Value;

use crate::advisories_text::{advisories_text, in_effect};
use crate::changes_text::changes_text;
use crate::dns_text::dns_sentence;
use crate::posture_text::posture_text;
use crate::rehearsal_text::{both_starts, rehearsal_text};
use crate::routes_text::sites_text;
use crate::since_text::follow_ups_text;
use crate::summary_text::{next_text, summary_text};
use crate::{Mark, Style, count, date_and_time, duration, nodes_text};

/// `html_path` is the path of the HTML report, if one was written.
#[must_use]
pub fn text(report: &Report, style: Style, html_path: Option<&str>) -> String {
    if report.goal.is_on_clone() {
        return outcome_text(report, style, html_path) + "\n" + &head(report, style);
    }
    format!("{}\n{}{}", summary_text(report, style, html_path, false), head(report, style), details(report, style))
}

/// Only the summary, for the end of a run.
#[must_use]
pub fn outcome_text(report: &Report, style: Style, html_path: Option<&str>) -> String {
    if report.goal.is_on_clone() {
        return rehearsal_text(report, style, html_path) + &next_text(report, style);
    }
    summary_text(report, style, html_path, true)
}

fn details(report: &Report, style: Style) -> String {
    let mut out = match report.single_server() {
        Some(node) => finished_steps(node, false, style) + &trouble(node, true, style),
        None => {
            let troubles = nodes_text::with_trouble(report).map(|node| trouble(node, false, style));
            std::iter::once(nodes_text::table(report, style)).chain(troubles).collect()
        }
    };
    out.push_str(&lost_objects(report.lost(), style));
    let discarded = report.lost().filter(|lost| !lost.is_from_restore && (!lost.complete || !lost.objects.is_empty()));
    out.extend(
        discarded.map(|lost| {
            style.paragraph(Mark::Known, &format!("The discarded datastore is kept in {}", lost.abandoned))
        }),
    );
    if !style.brief
        && let Some(sentence) = report.single_server().and_then(api_sentence)
    {
        out.push_str(&style.paragraph(Mark::Known, &sentence));
    }
    out.extend(both_starts(report).map(|says| style.paragraph(Mark::Known, &says)));
    let port = report.single_server().and_then(|node| node.api.on_node.as_ref());
    out.extend(port.map(|port| style.paragraph(Mark::Known, &port.sentence())));
    let dns_mark = if report.dns.is_some_and(|dns| dns.failed > 0) { Mark::Unsure } else { Mark::Yes };
    out.extend(dns_sentence(report).map(|says| style.paragraph(dns_mark, &says)));
    out.push_str(&sites_text(report, style));
    out.extend(crate::approval_text::approval_sentence(report).map(|says| style.paragraph(Mark::Yes, &says)));
    out.extend(
        crate::host_text::hook_lines(report).iter().map(|says| style.paragraph(Mark::Known, &format!("hook {says}"))),
    );
    out.push_str(&posture_text(report, style));
    out.extend(in_effect(report).map(|balance| advisories_text(balance, style)));
    out.extend(report.nodes.first().and_then(|node| node.changes.as_ref()).map(|changes| changes_text(changes, style)));
    out.extend(report.nodes.iter().map(|node| shortages(node, style)));
    out + &follow_ups_text(&report.follow_ups, style)
}

/// The failed steps, and the steps of the rollback. `is_summarised` means that the summary already has this node's cause.
fn trouble(report: &NodeReport, is_summarised: bool, style: Style) -> String {
    let failures = |back| -> String {
        let failed = report.steps.iter().filter(|step| step.back == back && step.state == StepOutcome::Failed);
        failed.map(|step| failure(report, step, is_summarised, style)).collect()
    };
    failures(false) + &finished_steps(report, true, style) + &failures(true)
}

/// Each part of the downtime, beside the plan's estimate.
fn api_sentence(report: &NodeReport) -> Option<String> {
    if report.begun(StepKind::Stop).is_none() || report.end.is_none() {
        return None;
    }
    let expected = crate::planned_duration(report.expect.api_gap);
    Some(format!("API downtime {} (expected about {expected} per restart)", report.api.sentence()))
}

/// The resources that were scarce on the node during the run.
fn shortages(report: &NodeReport, style: Style) -> String {
    let long = report.loads.iter().flat_map(|load| load.short.long());
    let lines = long.map(|(what, time)| {
        style.paragraph(Mark::Unsure, &format!("{} was under {what} pressure for {}", report.node, duration(time)))
    });
    lines.collect()
}

fn head(report: &Report, style: Style) -> String {
    let at = report.started.map(date_and_time);
    let took =
        report.end.as_ref().and(report.took).map(|took| format!("took\u{a0}{}", duration(took).replace(' ', "\u{a0}")));
    let resumed = match report.resumes.len() {
        0 => None,
        1 => Some("resumed once".to_owned()),
        n => Some(format!("resumed {}", count(n, "time", "times"))),
    };
    let about: Vec<String> = [Some(format!("run {}", report.run)), at, took, resumed].into_iter().flatten().collect();
    let about = style.wrap(&about.join(" · "), style.width).into_iter().map(|line| style.dim(&line) + "\n");
    std::iter::once(style.bold(&report.title()) + "\n").chain(about).collect()
}

/// The finished steps of the run or of its rollback, in one paragraph. `--details` shows their ids.
fn finished_steps(report: &NodeReport, back: bool, style: Style) -> String {
    let describe = |step: &StepReport| {
        let took = step.took.map_or_else(String::new, |took| format!(" {}", duration(took)));
        let tries =
            if step.attempts.len() > 1 { format!(" ({} attempts)", step.attempts.len()) } else { String::new() };
        let id = if style.brief { String::new() } else { format!(" [{}]", step.name()) };
        format!("{}{id}{took}{tries}", step.title()).replace(' ', "\u{a0}")
    };
    let done = report.steps.iter().filter(|step| step.back == back && step.state == StepOutcome::Done);
    // A brief report must fit on one screen, and this step takes negligible time.
    let done = done.filter(|step| !style.brief || step.kind != Some(StepKind::ArmGuard));
    let is_cleanup = done.clone().all(|step| step.kind == Some(StepKind::Cleanup));
    let steps = done.map(describe).collect::<Vec<_>>().join(" · ");
    match back {
        _ if is_cleanup => String::new(),
        false => style.paragraph(Mark::Yes, &steps),
        true => style.paragraph(Mark::Back, &format!("Rollback of {} to {}: {steps}", report.node, report.from)),
    }
}

/// The health checks that failed in a step, or else the step's error.
fn failure(report: &NodeReport, step: &StepReport, is_summarised: bool, style: Style) -> String {
    let is_failed = |gate: &&GateReport| gate.step == step.id && gate.answer.verdict != Verdict::Yes;
    let mut gates: Vec<&GateReport> = report.gates.iter().filter(is_failed).collect();
    // Each attempt repeats the health checks. Only the last result of each counts.
    gates.reverse();
    gates.sort_by_key(|gate| gate.answer.name);
    gates.dedup_by_key(|gate| gate.answer.name);
    if gates.is_empty() {
        let message = step.fault().map_or("its outcome is not known", |fault| fault.message.as_str());
        let failure = crate::step_failure(step.title(), message);
        let is_in_summary = is_summarised && report.cause.as_ref().is_some_and(|cause| cause.contains(&failure));
        return if is_in_summary {
            String::new()
        } else {
            style.paragraph(Mark::No, &format!("{}: {failure}", step.node))
        };
    }
    gates.iter().map(|gate| failed_gate(&step.node, gate, style)).collect()
}

fn failed_gate(node: &str, gate: &GateReport, style: Style) -> String {
    let (mark, result) = match gate.answer.verdict {
        Verdict::Inconclusive => (Mark::Unsure, "timed out"),
        Verdict::Yes | Verdict::No => (Mark::No, "failed"),
    };
    let (name, says) = (gate.answer.name, &gate.answer.says);
    let id = if style.brief { String::new() } else { format!(" [{name}]") };
    let line = style.paragraph(mark, &format!("{node}: health check \"{}\"{id} {result}: {says}", name.title()));
    line + &style.paragraph(Mark::Plain, &evidence(&gate.answer.evidence))
}

/// Writes evidence in one or two lines: `lease_renewed: false · since: 30s`. Nested values are left to the HTML page and to
/// JSON, because the health check's own message already summarises them.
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
    format!("{} … (--output json has all of it)", line.chars().take(MAX_LENGTH).collect::<String>())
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
    let what = if lost.is_some_and(|lost| lost.is_from_restore) { "Your objects" } else { "Discarded writes" };
    style.paragraph(Mark::Unsure, &format!("{what}: {}", named.join(" · ")))
}

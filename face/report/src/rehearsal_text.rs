//! What a rehearsal or a drill has found, in words.

use belay_checks::Severity;
use belay_facts::{Facts, K3sVersion, Rehearsal, RehearsalOutcome, RehearsedStart, Span};
use belay_plan::{LastDrill, StepKind};
use belay_steps::Start;

use crate::posture_text::directed;
use crate::{Mark, Report, Style, date_and_time, duration, size};

/// How many entries of a list the screen shows. The HTML and JSON reports have all of them.
const SHOWN: usize = 3;
const LABEL_WIDTH: usize = 10;

/// The report of a run on a clone, without its title and next steps.
pub(crate) fn rehearsal_text(report: &Report, style: Style, html_path: Option<&str>) -> String {
    let width = style.width.saturating_sub(LABEL_WIDTH + 2);
    let mut rows = report.rehearsal.as_ref().map(|result| rows(result, SHOWN)).unwrap_or_default();
    for comparison in report.posture.iter().map(|node| &node.comparison) {
        rows.push(("security", format!("{}; a clone has no kubelet", comparison.summary())));
        let changes: Vec<String> = directed(comparison).map(|(how, change)| format!("{how}: {change}")).collect();
        add_list(&mut rows, "", &changes, SHOWN);
    }
    for finding in report.findings.iter().filter(|finding| finding.severity == Severity::Warn) {
        rows.push(("warn", format!("{} ({})", finding.title, finding.rule)));
        add_list(&mut rows, "", &finding.evidence, SHOWN);
    }
    let mut out =
        style.paragraph(if report.exit_code == Some(0) { Mark::Yes } else { Mark::No }, &report.verdict) + "\n";
    for (label, text) in rows {
        for (index, line) in style.wrap(&style.cut(&text, 2 * width), width).iter().enumerate() {
            let label = format!("{:LABEL_WIDTH$}", if index == 0 { label } else { "" });
            out.push_str(&format!("  {}{line}\n", style.dim(&label)));
        }
    }
    out.extend(html_path.map(|html_path| style.row("report", LABEL_WIDTH, html_path)));
    out
}

/// Each row has a label, or continues the previous row. Lists are truncated after `shown` entries.
pub(crate) fn rows(result: &Rehearsal, shown: usize) -> Vec<(&'static str, String)> {
    let Rehearsal { from, to, objects, .. } = result;
    let time = |millis| duration(Span::millis(millis));
    let ready = |version, start: &RehearsedStart| format!("{version} ready after {}", time(start.ready_ms));
    let mut rows = Vec::new();
    rows.extend(result.old.as_ref().map(|old| ("old", format!("{}, started from the backup", ready(from, old)))));
    if let (Some(old), Some(new)) = (&result.old, &result.new) {
        let sizes = [
            ("datastore", old.datastore, new.datastore),
            ("memory", old.memory, new.memory),
            ("disk", old.disk, new.disk),
        ];
        let known = sizes.iter().filter(|(_, old, new)| *old > 0 && *new > 0);
        let sizes: Vec<String> =
            known.map(|(what, old, new)| format!("{what} {} → {}", size(*old), size(*new))).collect();
        rows.extend([("new", ready(to, new)), ("", sizes.join(", "))]);
        if new.read_ms > 0 {
            let read = format!("read in {} → {}", time(old.read_ms), time(new.read_ms));
            rows.push(("objects", format!("{} of {} are served, {read}", objects.served, objects.stored)));
        }
    }
    let gone: Vec<String> = objects.gone.iter().map(|gone| gone.api.clone()).collect();
    for (label, list) in [
        ("unserved", &objects.unserved),
        ("rejects", &result.refused),
        ("removed", &gone),
        ("writes", &objects.written),
        ("RBAC", &objects.rights),
        ("logs", &result.warnings),
        ("note", &result.notes),
    ] {
        add_list(&mut rows, label, list, shown);
    }
    let restored = if result.way_back.is_some() { ", all objects intact" } else { "" };
    rows.extend(result.back.as_ref().map(|back| ("rollback", format!("{}{restored}", ready(from, back)))));
    rows
}

fn add_list(rows: &mut Vec<(&'static str, String)>, label: &'static str, list: &[String], shown: usize) {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    rows.extend(labels.zip(list.iter().take(shown).cloned()));
    if list.len() > shown {
        rows.push(("", format!("and {} more", list.len() - shown)));
    }
}

/// How long the new version took to start in an upgrade, and in its rehearsal.
pub(crate) fn both_starts(report: &Report) -> Option<String> {
    let start = report.nodes.first()?.steps.iter().find(|step| step.kind == Some(StepKind::Start) && !step.back)?;
    let real = start.proof_of::<Start>()?.took;
    Some(format!(
        "{} was ready after {}, and after {} in the rehearsal.",
        report.to,
        duration(real),
        duration(report.rehearsed_start?)
    ))
}

/// The time and result of the last rollback drill.
pub(crate) fn last_drill(drill: Option<&LastDrill>) -> String {
    let Some(LastDrill { run, at, held, took }) = drill else {
        return "never; `belay drill` tests a rollback on a clone".to_owned();
    };
    let result = if *held {
        format!("passed; the rollback took {}", duration(took.unwrap_or_default()))
    } else {
        "failed".to_owned()
    };
    format!("{}: {result} (run {run})", date_and_time(*at))
}

/// Mentions the last rehearsal, and with `drill` also the last drill.
#[must_use]
pub fn past_rehearsals_text(facts: &Facts, to: Option<&K3sVersion>, drill: bool, style: Style) -> String {
    let applicable = to.and_then(|to| facts.rehearsal_of(to));
    let rehearsal = applicable.or_else(|| facts.rehearsals.iter().rfind(|past| !past.drill)).map(|past| {
        let result = match past.outcome {
            RehearsalOutcome::Held => "passed",
            RehearsalOutcome::Failed => "failed",
            RehearsalOutcome::NotTried | RehearsalOutcome::Halted => "has no result",
        };
        let caveat = match (to, applicable) {
            (Some(_), None) => {
                ". It does not apply here: a rehearsal is valid for 7 days, for the same target, binary and configuration"
            }
            _ => "",
        };
        format!(
            "last rehearsal: {}: {} → {} {result} (run {}){caveat}",
            date_and_time(past.at),
            past.from,
            past.to,
            past.run
        )
    });
    let drill = drill.then(|| format!("last drill: {}", last_drill(facts.last_drill().map(LastDrill::of).as_ref())));
    rehearsal.iter().chain(&drill).map(|says| style.paragraph(Mark::Known, says)).collect()
}

use std::fmt::Write as _;

use belay_facts::without_mentions;
use belay_report_model::{NodeReport, Report, StepOutcome};

use crate::advisories_text::{advisories_sentence, in_effect};
use crate::summary_text::summary_rows;
use crate::{date_and_time, duration, nodes_text};

/// How many lost objects are named. The HTML and JSON reports have all.
const MAX_OBJECTS: usize = 20;

/// A short report in Markdown for a pull request or a ticket.
#[must_use]
pub fn markdown(report: &Report) -> String {
    let mut out = String::new();
    // Writing to a String cannot fail.
    let _ = writeln!(out, "## {}\n", cell(&report.title()));
    let _ = writeln!(out, "{}\n", cell(&report.headline));
    if !report.goal.is_on_clone() {
        for (label, text) in summary_rows(report) {
            let _ = writeln!(out, "- **{label}:** {}", cell(&text.replace('\u{a0}', " ")));
        }
        out.push('\n');
    }
    let about = [report.started.map(date_and_time), report.took.map(|took| format!("took {}", duration(took)))];
    let _ = writeln!(
        out,
        "Run `{}`{}\n",
        report.run,
        about.iter().flatten().fold(String::new(), |all, it| all + " · " + it)
    );
    out.extend(crate::dns_text::dns_sentence(report).map(|says| format!("{}.\n\n", says.replace('\u{a0}', " "))));
    out.extend(in_effect(report).map(|balance| format!("{}\n\n", cell(&advisories_sentence(balance)))));
    if let Some(node) = report.single_server() {
        out.push_str(&steps(node));
    } else {
        out.push_str(&nodes(report));
        out.extend(nodes_text::with_trouble(report).map(|node| format!("\n{}", steps(node))));
    }
    let mut notes = crate::posture_text::posture_lines(report);
    notes.extend(crate::approval_text::approval_sentence(report));
    notes.extend(crate::host_text::hook_lines(report).iter().map(|says| format!("hook {says}")));
    if !notes.is_empty() {
        out.push('\n');
        out.extend(notes.iter().map(|line| format!("- {}\n", cell(line))));
    }
    if let Some(lost) = report.lost() {
        let (named, more) = lost.first(MAX_OBJECTS);
        let what = if lost.is_from_restore { "Your objects that changed" } else { "Discarded writes to your objects" };
        let none = if named.is_empty() && more == 0 { " none" } else { "" };
        let _ = writeln!(out, "\n{what}:{none}\n");
        for object in named {
            let _ = writeln!(out, "- {}", cell(&object));
        }
        if more > 0 {
            let _ = writeln!(out, "- and {more} more, in the report as HTML or JSON");
        }
    }
    for (index, next) in report.next.iter().enumerate() {
        let lead = if index == 0 { "Next: " } else { "" };
        let _ = write!(out, "\n{lead}{}\n", cell(next));
    }
    out
}

fn steps(report: &NodeReport) -> String {
    let rows = report.steps.iter().filter(|step| step.state != StepOutcome::NotReached).map(|step| {
        let took = step.took.map(duration).unwrap_or_default();
        format!(
            "| {} | {} | {took} | {} |\n",
            cell(&format!("{}{}: {}", step.node, if step.back { ", rollback" } else { "" }, step.title())),
            step.state.name(),
            cell(&step.says)
        )
    });
    std::iter::once("| step | state | took | |\n|---|---|--:|---|\n".to_owned()).chain(rows).collect()
}

fn nodes(report: &Report) -> String {
    let rows = report.nodes.iter().map(|node| {
        let (name, took) = (cell(&node.node), node.work_duration().map(duration).unwrap_or_default());
        format!("| {name} | {} | {} | {} | {took} |\n", node.from, node.to, node.result_name())
    });
    std::iter::once("| node | from | to | result | took |\n|---|---|---|---|--:|\n".to_owned()).chain(rows).collect()
}

/// Makes any text safe inside a Markdown table: on one line, and without cells, HTML, links or mentions of its own.
pub(crate) fn cell(text: &str) -> String {
    without_mentions(&text.replace(['\n', '\r'], " ").replace('&', "&amp;").replace('<', "&lt;").replace('|', "\\|"))
}

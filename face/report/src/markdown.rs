use std::fmt::Write as _;

use crate::model::{Report, StepOutcome};
use crate::{date_and_time, duration};

/// How many lost objects are named. The HTML and JSON reports have all.
const MAX_OBJECTS: usize = 20;

/// A short report in Markdown for a pull request or a ticket.
#[must_use]
pub fn markdown(report: &Report) -> String {
    let mut out = String::new();
    // Writing to a String cannot fail.
    let _ = writeln!(out, "## {}\n", cell(&report.title()));
    let _ = writeln!(out, "{}\n", cell(&report.verdict));
    let state = report.state().map_or("open", |state| state.name());
    let at = report.started.map(date_and_time).unwrap_or_default();
    let _ = writeln!(
        out,
        "Run `{}` · {state}{} · {at} · API gap {}\n",
        report.run,
        report.went_back_by.map(|class| format!(" by class {class}")).unwrap_or_default(),
        report.api.sentence().replace('\u{a0}', " ")
    );
    out.extend(crate::dns_text::dns_sentence(report).map(|says| format!("{}.\n\n", says.replace('\u{a0}', " "))));
    let _ = writeln!(out, "| step | state | took | |\n|---|---|--:|---|");
    for step in report.steps.iter().filter(|step| step.state != StepOutcome::NotReached) {
        let took = step.took.map(duration).unwrap_or_default();
        let _ = writeln!(out, "| {} | {} | {took} | {} |", cell(&step.id), step.state.name(), cell(&step.says));
    }
    if let Some(lost) = &report.lost {
        let (named, more) = lost.first(MAX_OBJECTS);
        let what = if lost.given_up { "Given up" } else { "Set aside" };
        let none = if named.is_empty() && more == 0 { " nothing but heartbeats" } else { "" };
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

/// Makes any text safe inside a Markdown table: on one line, and without table cells or HTML of its own.
pub(crate) fn cell(text: &str) -> String {
    text.replace(['\n', '\r'], " ").replace('&', "&amp;").replace('<', "&lt;").replace('|', "\\|")
}

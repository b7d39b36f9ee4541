//! The report of a run as JUnit XML, so that a CI can show it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use belay_engine::{EndState, Verdict};
use belay_facts::Span;

use crate::model::{GateReport, Report, StepOutcome, StepReport};

/// Writes a test case for each step, for each gate of a step (with its last answer), and for the end of the run.
///
/// Steps and gates that were not reached, and gates that were not asked, are `skipped`. A gate without an answer in
/// time is a failure of type `inconclusive`. A step with an unknown outcome is an `error`.
#[must_use]
pub fn junit(report: &Report) -> String {
    let mut nodes: Vec<&Report> = report.per_node.iter().map(|node| &node.report).collect();
    if nodes.is_empty() {
        nodes.push(report);
    }
    let suites = [
        Suite { name: "steps", cases: nodes.iter().flat_map(|own| &own.steps).map(step_case).collect() },
        Suite { name: "gates", cases: nodes.iter().flat_map(|own| gates(own)).collect() },
        Suite { name: "run", cases: vec![end_case(report)] },
    ];
    let mut out = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let cases = || suites.iter().flat_map(|suite| &suite.cases);
    // Writing to a String cannot fail.
    let _ = writeln!(
        out,
        "<testsuites name=\"{}\" {} time=\"{}\">",
        text(&format!("belay {}", report.run)),
        counts(cases()),
        seconds(report.took)
    );
    for suite in &suites {
        suite.write(&mut out, report);
    }
    out.push_str("</testsuites>\n");
    out
}

struct Suite {
    name: &'static str,
    cases: Vec<Case>,
}

struct Case {
    /// The node, followed by `back` for steps of the way back.
    class: String,
    name: String,
    took: Option<Span>,
    result: CaseResult,
}

enum CaseResult {
    Passed,
    Skipped(String),
    Failed { kind: &'static str, message: String },
    Error(String),
}

impl Suite {
    fn write(&self, out: &mut String, report: &Report) {
        let at = report.started.map(|at| format!(" timestamp=\"{}\"", at.strftime("%Y-%m-%dT%H:%M:%S")));
        let total = seconds(Some(self.cases.iter().filter_map(|case| case.took).sum()));
        let _ = writeln!(
            out,
            "  <testsuite name=\"{}\" {} time=\"{total}\"{}>",
            self.name,
            counts(self.cases.iter()),
            at.unwrap_or_default()
        );
        let properties = [
            ("run", report.run.as_str()),
            ("cluster", report.cluster.as_str()),
            ("from", &report.from.to_string()),
            ("to", &report.to.to_string()),
            ("plan", &report.plan.to_string()),
        ]
        .map(|(name, value)| format!("      <property name=\"{name}\" value=\"{}\"/>\n", text(value)));
        let _ = write!(out, "    <properties>\n{}    </properties>\n", properties.concat());
        for case in &self.cases {
            case.write(out);
        }
        out.push_str("  </testsuite>\n");
    }
}

impl Case {
    fn write(&self, out: &mut String) {
        let _ = write!(
            out,
            "    <testcase classname=\"{}\" name=\"{}\" time=\"{}\"",
            text(&self.class),
            text(&self.name),
            seconds(self.took)
        );
        let _ = match &self.result {
            CaseResult::Passed => writeln!(out, "/>"),
            CaseResult::Skipped(why) => writeln!(out, "><skipped message=\"{}\"/></testcase>", text(why)),
            CaseResult::Failed { kind, message } => {
                writeln!(out, "><failure type=\"{kind}\" message=\"{}\"/></testcase>", text(message))
            }
            CaseResult::Error(message) => {
                writeln!(out, "><error type=\"unknown\" message=\"{}\"/></testcase>", text(message))
            }
        };
    }
}

fn step_case(step: &StepReport) -> Case {
    let message_or = |default: &str| if step.says.is_empty() { default.to_owned() } else { step.says.clone() };
    let result = match step.state {
        StepOutcome::Done => CaseResult::Passed,
        StepOutcome::NotReached => CaseResult::Skipped("not reached".to_owned()),
        StepOutcome::Failed => CaseResult::Failed { kind: "failed", message: message_or("failed") },
        StepOutcome::NotDone | StepOutcome::Partial | StepOutcome::Unknown => {
            CaseResult::Error(message_or("its outcome is not known"))
        }
    };
    Case { class: class(&step.node, step.back), name: step.name().to_owned(), took: step.took, result }
}

/// A case for each gate of each step: with its last answer, or `skipped` if the gate was not asked.
fn gates(report: &Report) -> Vec<Case> {
    let mut cases = Vec::new();
    for step in &report.steps {
        let mut last: BTreeMap<_, &GateReport> = BTreeMap::new();
        for gate in report.gates.iter().filter(|gate| gate.step == step.id) {
            last.insert(gate.answer.name, gate);
        }
        let class = class(&step.node, step.back);
        let name = |gate: &belay_plan::GateName| format!("{} {gate}", step.name());
        cases.extend(last.iter().map(|(gate, answered)| {
            let answer = &answered.answer;
            let failed = |kind| CaseResult::Failed { kind, message: answer.says.clone() };
            let result = match answer.verdict {
                Verdict::Yes => CaseResult::Passed,
                Verdict::No => failed("no"),
                Verdict::Inconclusive => failed("inconclusive"),
            };
            Case { class: class.clone(), name: name(gate), took: Some(answer.after), result }
        }));
        cases.extend(step.not_asked.iter().map(|gate| Case {
            class: class.clone(),
            name: name(gate),
            took: None,
            result: CaseResult::Skipped("not asked: it gave no answer when the plan was made".to_owned()),
        }));
    }
    cases
}

/// The case for the end of the run. A run that went back by itself has failed, even if every step of the way back
/// succeeded.
fn end_case(report: &Report) -> Case {
    let asked = report.exit_code == Some(0);
    let result = match report.state() {
        Some(EndState::Committed) => CaseResult::Passed,
        Some(EndState::Restored | EndState::Unchanged) if asked => CaseResult::Passed,
        Some(state) => CaseResult::Failed { kind: state.name(), message: report.verdict.clone() },
        None => CaseResult::Error(report.verdict.clone()),
    };
    Case { class: class(&report.subject(), false), name: "end".to_owned(), took: report.took, result }
}

fn class(node: &str, back: bool) -> String {
    if back { format!("belay.{node}.back") } else { format!("belay.{node}") }
}

fn counts<'a>(cases: impl Iterator<Item = &'a Case>) -> String {
    let (mut tests, mut failures, mut errors, mut skipped) = (0, 0, 0, 0);
    for case in cases {
        tests += 1;
        match case.result {
            CaseResult::Passed => {}
            CaseResult::Skipped(_) => skipped += 1,
            CaseResult::Failed { .. } => failures += 1,
            CaseResult::Error(_) => errors += 1,
        }
    }
    format!("tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" skipped=\"{skipped}\"")
}

fn seconds(span: Option<Span>) -> String {
    let millis = span.map_or(0, Span::as_millis);
    format!("{}.{:03}", millis / 1000, millis % 1000)
}

/// Escapes any text for an XML attribute. Most control characters are replaced, because XML 1.0 cannot contain them
/// even in escaped form.
pub(crate) fn text(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\n' => out.push_str("&#10;"),
            '\t' => out.push_str("&#9;"),
            '\u{a0}' => out.push(' '),
            c if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') => out.push('\u{fffd}'),
            c => out.push(c),
        }
    }
    out
}

//! The lines that the display prints for the records of a journal.
//!
//! `plain` prints every record with its time. `live` and a brief log show only finished steps, retries, and health checks that did not
//! pass. Step results, times and titles are formatted by `belay_report`, so that the screen and the report agree.

use std::collections::BTreeMap;

use belay_engine::{EndState, Event, Fault, Outage, Record, RollbackCause, Verdict};
use belay_facts::Span;
use belay_plan::{Goal, NodePlan, Reached, RollbackMode, StepKind};
use belay_report::{
    Mark, Style, clock, count, duration, end_name, planned_duration, proof_summary, step_failure, title,
};
use belay_runner::Progress;
use belay_steps::Declaration;

use super::current::current_step_line;
use super::phrases::{
    done_mark, end_mark, failed_check_text, fault_text, gate_text, leaves_problem, probe_result, unknown_record_text,
    verdict, with_detail,
};

/// The width of the column for step names, which fits the longest.
const NAME_WIDTH: usize = 14;

/// Converts records to lines. Tracks the current step and the results of its health checks.
pub(super) struct RecordLines {
    style: Style,
    title: String,
    goal: Goal,
    node: String,
    /// Whether every line names the node.
    names_node: bool,
    /// Whether a cluster report follows. A run on a single agent also has one.
    pub is_in_cluster: bool,
    /// The width of the column for names of steps.
    column: usize,
    end: Option<EndState>,
    /// Whether clients lose the API when this node is down.
    pub is_the_api: bool,
    /// The text that announces a rollback.
    rollback_heading: String,
    /// The plan's rollback mode.
    rollback_mode: RollbackMode,
    /// The kind and the time limit of each step, by its id.
    steps: BTreeMap<String, (StepKind, Span)>,
    current: Option<String>,
    /// The latest result of each health check of the current step.
    gates: BTreeMap<&'static str, Verdict>,
    /// The message of the last health check that did not pass.
    last_failure: String,
}

impl RecordLines {
    pub fn new(plan: &NodePlan, style: Style) -> Self {
        let rollback_steps = Reached::ALL.into_iter().flat_map(|reached| plan.inverse(reached));
        Self {
            style,
            node: plan.node().to_owned(),
            names_node: false,
            is_in_cluster: false,
            goal: plan.goal,
            column: if style.brief { Declaration::TITLE_WIDTH } else { NAME_WIDTH },
            end: None,
            is_the_api: !plan.way_back.class.has_shared_datastore() || plan.expect.api_gap != Span::ZERO,
            title: title(plan.goal, &plan.from, &plan.to, plan.node()),
            rollback_heading: if plan.goal == Goal::Reboot {
                "Ending without a reboot".to_owned()
            } else {
                format!("Rolling back to {}", plan.from)
            },
            rollback_mode: plan.way_back.class,
            steps: plan
                .steps()
                .cloned()
                .chain(rollback_steps)
                .map(|step| (step.id, (step.kind, step.deadline)))
                .collect(),
            current: None,
            gates: BTreeMap::new(),
            last_failure: String::new(),
        }
    }

    /// Names the node in every line, because other nodes have lines on the same screen. `longest` is the length of the
    /// longest name.
    pub fn with_node_names(self, longest: usize) -> Self {
        Self { names_node: true, column: self.column + longest + if self.style.brief { 2 } else { 1 }, ..self }
    }

    /// A step as the live lines show it: its title, or with `--details` its id.
    fn label(&self, id: &str, title: &str) -> String {
        match (self.style.brief, self.names_node) {
            (true, true) => format!("{}: {title}", self.node),
            (true, false) => title.to_owned(),
            (false, true) => id.to_owned(),
            (false, false) => id.strip_prefix(&format!("{}.", self.node)).unwrap_or(id).to_owned(),
        }
    }

    /// The current step as the line at the bottom shows it; `None` between steps.
    pub fn current_line(&self, progress: Option<&Progress>) -> Option<String> {
        let step = self.current_step()?;
        Some(current_step_line(self.style, &self.label(step, self.step_title(step)), self.column, progress))
    }

    /// The name of this node's current step in a log; `None` for any other step, and where the log has ids.
    pub fn progress_label(&self, id: &str) -> Option<String> {
        (self.style.brief && self.current_step() == Some(id)).then(|| self.label(id, self.step_title(id)))
    }

    /// The end state of this node's run.
    pub const fn end(&self) -> Option<EndState> {
        self.end
    }

    /// The line for a node of a multi-node run while it has no step in progress.
    pub fn idle_line(&self) -> String {
        let (mark, says) = match self.end {
            Some(end) => (end_mark(end), end_name(end, self.goal)),
            None => (Mark::Known, "waiting"),
        };
        let name = format!("{:column$}", self.node, column = self.column);
        format!("{} {} {}", self.style.mark(mark), self.style.plain(&name), self.style.dim(says))
    }

    /// The step that is in progress.
    pub fn current_step(&self) -> Option<&str> {
        self.current.as_deref()
    }

    /// The lines for output that is not a terminal. Brief output uses titles instead of IDs, and prints each cause once.
    pub fn logged(&mut self, record: &Record) -> Vec<String> {
        let shorter = match &record.event {
            _ if !self.style.brief => return self.plain(record),
            Event::Intent { attempt: ..=1, .. } | Event::Measured { .. } => None,
            Event::Intent { step, attempt } => Some((Mark::Known, self.retry_text(step, *attempt))),
            Event::Gate { answer, .. } if answer.verdict == Verdict::Yes => None,
            Event::Gate { answer, .. } => Some((verdict(answer.verdict).0, failed_check_text(answer))),
            Event::Outcome { step, ok: true, took, .. } => {
                let done = with_detail(self.done_title(record, step), &self.step_result(record, step));
                Some((done_mark(record), format!("{done} ({})", duration(*took))))
            }
            Event::Outcome { fault, .. } if self.has_failed_check() => Some(self.added_to_check(fault.as_ref()))
                .filter(|added| !added.is_empty())
                .map(|added| (Mark::Plain, added)),
            Event::Outcome { step, fault, .. } => {
                Some((Mark::No, step_failure(self.step_title(step), &fault_text(fault.as_ref()))))
            }
            Event::Probed { step, state, says, .. } => {
                let (mark, result) = probe_result(*state);
                Some((mark, with_detail(&format!("{}: {result}", self.step_title(step)), says)))
            }
            Event::Turn { reached, cause } => {
                Some((Mark::Back, self.rollback_text(*reached, self.cause_to_print(cause))))
            }
            // The summary follows.
            Event::End { .. } if !self.names_node => None,
            Event::End { state, .. } => Some((end_mark(*state), end_name(*state, self.goal).to_owned())),
            _ => return self.plain(record),
        };
        self.update_current(record);
        shorter.map(|(mark, text)| self.with_time(record, mark, text)).into_iter().collect()
    }

    fn has_failed_check(&self) -> bool {
        self.gates.values().any(|verdict| *verdict != Verdict::Yes)
    }

    /// The part of a step's error that the failed health check has not already reported, such as K3s' last error.
    fn added_to_check(&self, fault: Option<&Fault>) -> String {
        let whole = fault_text(fault);
        whole.split_once(&self.last_failure).map_or(&*whole, |(_, rest)| rest.trim_start_matches(['.', ' '])).to_owned()
    }

    fn retry_text(&self, step: &str, attempt: u32) -> String {
        format!("{}: retrying, attempt {attempt}", self.step_title(step))
    }

    /// The title of a step, or the id of one that the plan does not have.
    fn step_title<'a>(&self, id: &'a str) -> &'a str {
        self.steps.get(id).map_or(id, |(kind, _)| kind.declaration().title)
    }

    fn done_title<'a>(&self, record: &Record, id: &'a str) -> &'a str {
        match self.steps.get(id) {
            Some((StepKind::Soak, _)) if leaves_problem(record) => "Finished the soak",
            Some((kind, _)) => kind.declaration().done,
            None => id,
        }
    }

    /// The record as a log line with its time.
    pub fn plain(&mut self, record: &Record) -> Vec<String> {
        let (mark, text) = match &record.event {
            Event::Open { by, belay, .. } => {
                (Mark::Plain, format!("{}: run {} by {by}, Belay {belay}", self.title, record.run))
            }
            Event::Resumed { by, belay, .. } => {
                (Mark::Plain, format!("{}: run {} resumed by {by}, Belay {belay}", self.title, record.run))
            }
            Event::Intent { step, attempt } => {
                let again = if *attempt > 1 { format!(", attempt {attempt}") } else { String::new() };
                let limit = self
                    .steps
                    .get(step)
                    .map_or_else(String::new, |(_, limit)| format!(" (at most {}{again})", planned_duration(*limit)));
                (Mark::Plain, format!("{step} … {}{limit}", self.step_title(step)))
            }
            Event::Outcome { step, ok: true, took, .. } => (
                done_mark(record),
                with_detail(&format!("{step} {}", duration(*took)), &self.step_result(record, step)),
            ),
            Event::Outcome { step, fault, took, .. } => {
                (Mark::No, with_detail(&format!("{step} {}", duration(*took)), &fault_text(fault.as_ref())))
            }
            Event::Probed { step, state, says, .. } => {
                (probe_result(*state).0, with_detail(&format!("{step} {}", probe_result(*state).1), says))
            }
            Event::Gate { step, answer } => (verdict(answer.verdict).0, format!("{step} {}", gate_text(answer))),
            Event::Turn { reached, cause } => (Mark::Back, self.rollback_text(*reached, &cause.why)),
            Event::Measured { probes: 0, .. } => (Mark::Plain, "API downtime not measured".to_owned()),
            Event::Measured { outages, probes, .. } => {
                let gaps: Vec<String> = Outage::downtimes(outages).map(duration).collect();
                let gaps = if gaps.is_empty() { "none".to_owned() } else { gaps.join(" + ") };
                let remark = if outages.iter().any(Outage::is_unseen) { " (incomplete)" } else { "" };
                (
                    Mark::Plain,
                    format!(
                        "API downtime {gaps}{remark}, in {}",
                        count(usize::try_from(*probes).unwrap_or(usize::MAX), "probe", "probes")
                    ),
                )
            }
            Event::Note { says } => (Mark::Known, says.clone()),
            Event::Superseded { says } => (Mark::No, format!("superseded: {says}")),
            Event::End { state, why } => (end_mark(*state), format!("{}: {why}", end_name(*state, self.goal))),
            Event::Unknown(record) => (Mark::Known, unknown_record_text(record)),
        };
        self.update_current(record);
        vec![self.with_time(record, mark, text)]
    }

    fn with_time(&self, record: &Record, mark: Mark, text: String) -> String {
        // The name of a step begins with that of its node.
        let begins_with_node = text.starts_with(&format!("{}.", self.node));
        let text = if self.names_node && !begins_with_node { format!("{}: {text}", self.node) } else { text };
        format!("{} {} {}", self.style.dim(&clock(record.at)), self.style.mark(mark), self.style.plain(&text))
    }

    /// The lines that stay above the current step: finished steps, and every health check result that is not a pass.
    pub fn live(&mut self, record: &Record) -> Vec<String> {
        let style = self.style;
        let node = if self.names_node { format!("{}: ", self.node) } else { String::new() };
        let paragraph = |mark, text: &str| paragraph(style, mark, &format!("{node}{text}"));
        let lines = match &record.event {
            // The node's own line already shows normal progress.
            Event::Open { .. }
            | Event::Resumed { .. }
            | Event::Outcome { ok: true, .. }
            | Event::End { .. }
            | Event::Turn { reached: Reached::Prepared, cause: RollbackCause { step: None, .. } }
                if self.names_node =>
            {
                Vec::new()
            }
            Event::Open { .. } => vec![self.title(&format!(" · run {}", record.run)), String::new()],
            Event::Resumed { by, .. } => {
                vec![self.title(&format!(" · run {} resumed by {by}", record.run)), String::new()]
            }
            Event::Outcome { step, ok: true, took, .. } => {
                vec![self.finished_step(
                    done_mark(record),
                    &self.label(step, self.done_title(record, step)),
                    Some(*took),
                    &self.step_result(record, step),
                )]
            }
            Event::Outcome { step, took, fault, .. } => {
                let label = self.label(step, self.step_title(step));
                let mut lines = vec![self.finished_step(Mark::No, &label, Some(*took), "failed")];
                // A failed health check has its own line above.
                let why = if self.has_failed_check() {
                    self.added_to_check(fault.as_ref())
                } else {
                    fault_text(fault.as_ref())
                };
                if !why.is_empty() {
                    lines.extend(paragraph(Mark::Plain, &why));
                }
                lines
            }
            Event::Probed { step, state, says, .. } => {
                let (mark, result) = probe_result(*state);
                vec![self.finished_step(
                    mark,
                    &self.label(step, self.step_title(step)),
                    None,
                    &with_detail(result, says),
                )]
            }
            Event::Gate { answer, .. } if answer.verdict == Verdict::Yes => Vec::new(),
            Event::Gate { answer, .. } if style.brief => {
                paragraph(verdict(answer.verdict).0, &failed_check_text(answer))
            }
            Event::Gate { answer, .. } => paragraph(verdict(answer.verdict).0, &gate_text(answer)),
            Event::Turn { reached, cause } => {
                paragraph(Mark::Back, &self.rollback_text(*reached, self.cause_to_print(cause)))
            }
            Event::Note { says } => paragraph(Mark::Known, says),
            Event::Superseded { says } => paragraph(Mark::No, says),
            Event::Unknown(record) => paragraph(Mark::Known, &unknown_record_text(record)),
            Event::Intent { step, attempt: attempt @ 2.. } => paragraph(Mark::Known, &self.retry_text(step, *attempt)),
            Event::Intent { .. } | Event::Measured { .. } => Vec::new(),
            // The report follows on standard output. A blank line separates it from the steps.
            Event::End { .. } => vec![String::new()],
        };
        self.update_current(record);
        lines
    }

    fn update_current(&mut self, record: &Record) {
        self.end = if let Event::End { state, .. } = record.event { Some(state) } else { None };
        match &record.event {
            Event::Intent { step, .. } => {
                self.current = Some(step.clone());
                self.gates.clear();
            }
            Event::Gate { answer, .. } => {
                self.gates.insert(answer.name.name(), answer.verdict);
                if answer.verdict != Verdict::Yes {
                    answer.says.trim_end_matches('.').clone_into(&mut self.last_failure);
                }
            }
            Event::Outcome { .. } | Event::Turn { .. } | Event::Superseded { .. } | Event::End { .. } => {
                self.current = None;
                self.gates.clear();
            }
            _ => {}
        }
    }

    fn title(&self, rest: &str) -> String {
        format!("{}{}", self.style.bold(&self.title), self.style.dim(rest))
    }

    /// The cause of a rollback, or nothing if it is shown elsewhere. A failed step or health check has its own line above, and a cluster
    /// report shows the cause both for the node and in the result.
    fn cause_to_print<'a>(&self, cause: &'a RollbackCause) -> &'a str {
        let is_step_failure = cause.step.is_some();
        if is_step_failure || self.is_in_cluster { "" } else { &cause.why }
    }

    fn rollback_text(&self, reached: Reached, why: &str) -> String {
        let how = match (reached, self.rollback_mode) {
            (Reached::Prepared, _) if self.goal != Goal::Reboot => {
                return with_detail("Cleaning up; K3s was not changed", why);
            }
            (Reached::Started, RollbackMode::Binary) => " (only the binary; the data is kept)",
            (Reached::SwappedBack, _) => " with the datastore, because the binary-only rollback failed",
            _ => "",
        };
        with_detail(&format!("{}{how}", self.rollback_heading), why)
    }

    /// A finished step, cut to one line of the terminal.
    fn finished_step(&self, mark: Mark, name: &str, took: Option<Span>, result: &str) -> String {
        let column = self.column;
        let name = format!("{name:column$}");
        let took = format!("{:>9}", took.map(duration).unwrap_or_default());
        let room = self.style.width.saturating_sub(column + 15);
        let result = self.style.cut(result, room);
        let line = format!("{} {} {took}  {}", self.style.mark(mark), self.style.plain(&name), self.style.dim(&result));
        line.trim_end().to_owned()
    }

    /// The result of a successful step: a summary of its `proof`, or else the number of health checks that passed.
    fn step_result(&self, record: &Record, step: &str) -> String {
        let Event::Outcome { proof, .. } = &record.event else { return String::new() };
        if leaves_problem(record) {
            return "a problem remains".to_owned();
        }
        let summary =
            self.steps.get(step).map_or_else(String::new, |(kind, _)| proof_summary(*kind, proof, !self.style.brief));
        let passed = self.gates.values().filter(|verdict| **verdict == Verdict::Yes).count();
        if summary.is_empty() && passed > 0 {
            count(passed, "health check passed", "health checks passed")
        } else {
            summary
        }
    }
}

fn paragraph(style: Style, mark: Mark, text: &str) -> Vec<String> {
    style.paragraph(mark, text).lines().map(str::to_owned).collect()
}

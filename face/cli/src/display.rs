//! Shows a run on standard error while it is active. The report goes to standard output.
//!
//! All results on the screen come from journal records. On a terminal, each finished step has a line, followed by the progress of the
//! current step and the state of the API. With several nodes, each node has one line that is updated in place, and only problems are
//! printed above them. Without a terminal, there is a plain line for each step, or for each record with `--details`.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write};
use std::time::{Duration, Instant};

use belay_engine::{EndState, Record};
use belay_facts::Span;
use belay_plan::Plan;
use belay_runner::{NodeRecord, Progress, Sink};

use crate::output;

mod api;
mod current;
pub mod follow;
mod live;
pub mod meter;
mod phrases;
mod record_lines;

#[cfg(test)]
mod tests;

use api::ApiWatch;
use live::Live;
use record_lines::RecordLines;

/// How long a step may run without output before the plain display prints what it is doing.
const QUIET: Duration = Duration::from_secs(30);

/// Up to this many nodes keep their line while they wait and after they finish. More do not fit on a terminal.
const MAX_IDLE_LINES: usize = 20;

/// The sink that shows the records and the progress of a run.
pub struct Display {
    /// The lines of each node, by its name.
    lines: BTreeMap<String, RecordLines>,
    screen: Screen,
    api: ApiWatch,
    began: Instant,
    /// When the plain display last printed a line.
    written: Instant,
}

enum Screen {
    Live(Live),
    /// Boxed, so that a test can capture the lines.
    Plain(Box<dyn Write + Send>),
}

impl Display {
    /// Creates a display on standard error.
    #[must_use]
    pub fn new(plan: &Plan) -> Self {
        // Debug log output would garble the live lines.
        let live = std::io::stderr().is_terminal() && !log::log_enabled!(log::Level::Debug);
        let style = output::style();
        let screen = if live && !style.ascii {
            Screen::Live(Live::new(style))
        } else {
            // A console without cursor movement or Unicode, such as a serial line or `TERM=dumb`, gets plain lines as
            // well.
            Screen::Plain(Box::new(anstream::stderr()))
        };
        Self::with_screen(plan, style, screen)
    }

    fn with_screen(plan: &Plan, mut style: belay_report::Style, screen: Screen) -> Self {
        if matches!(screen, Screen::Live(_)) {
            // The live display is written by indicatif, not `anstream`, so it has to honour `NO_COLOR` itself.
            style.color = anstream::AutoStream::choice(&std::io::stderr()) != anstream::ColorChoice::Never;
        }
        let began = Instant::now();
        let mut display =
            Self { lines: lines_of_nodes(plan, style), screen, api: ApiWatch::default(), began, written: began };
        if plan.nodes.len() > 1 {
            if let Screen::Live(live) = &display.screen {
                let title = format!("{} nodes to {}", plan.nodes.len(), plan.to);
                live.print(&[
                    format!("{}{}", style.bold(&title), style.dim(&format!(" · run {}", plan.id))),
                    String::new(),
                ]);
            }
            plan.nodes.iter().for_each(|node| display.show_node(node.node(), None));
        }
        display
    }

    /// Shows the line of a node on a terminal.
    fn show_node(&mut self, node: &str, progress: Option<&Progress>) {
        let (Screen::Live(live), Some(lines)) = (&mut self.screen, self.lines.get(node)) else { return };
        match (lines.current_line(progress), self.lines.len()) {
            (Some(line), _) => live.show_step(node, line),
            // The line stays between two steps, so that the one below it does not move.
            (None, 1) => live.show_step(node, String::new()),
            (None, ..=MAX_IDLE_LINES) => live.show_idle(node, lines.idle_line()),
            (None, _) => live.hide(node),
        }
    }

    fn show_status(&self) {
        if let Screen::Live(live) = &self.screen {
            live.show_status(&self.status_line());
        }
    }

    /// The state of the API, and how many nodes have committed if the run has several.
    fn status_line(&self) -> String {
        let all = self.lines.len();
        let done = self.lines.values().filter(|lines| lines.end() == Some(EndState::Committed)).count();
        let api = self.api.status_line();
        let nodes = if all > 1 { format!("{done} of {all} nodes done") } else { String::new() };
        [nodes, api].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" · ")
    }
}

fn lines_of_nodes(plan: &Plan, style: belay_report::Style) -> BTreeMap<String, RecordLines> {
    let longest = plan.nodes.iter().map(|node| node.node().chars().count()).max().unwrap_or(0);
    let lines = plan.nodes.iter().map(|node| {
        let mut lines = RecordLines::new(node, style);
        lines.is_in_cluster = !plan.is_single_server();
        (node.node().to_owned(), if plan.nodes.len() > 1 { lines.with_node_names(longest) } else { lines })
    });
    lines.collect()
}

/// The records of a run as lines with their times, as on a plain screen.
#[must_use]
pub fn journal_lines(plan: &Plan, records: &[NodeRecord], style: belay_report::Style) -> Vec<String> {
    let mut lines = lines_of_nodes(plan, style);
    let shown = records.iter().flat_map(|record| {
        let lines = lines.get_mut(record.node_in(plan));
        lines.map(|lines| lines.plain(&record.record)).unwrap_or_default()
    });
    shown.collect()
}

impl Sink for Display {
    fn event(&mut self, node: &str, record: &Record) {
        let Some(lines) = self.lines.get_mut(node) else { return };
        match &mut self.screen {
            Screen::Live(live) => live.print(&lines.live(record)),
            Screen::Plain(output) => {
                for line in lines.logged(record) {
                    // If standard error is closed, the run continues without a display.
                    let _ = writeln!(output, "{line}");
                    self.written = Instant::now();
                }
                let _ = output.flush();
            }
        }
        self.show_node(node, None);
        self.show_status();
    }

    fn progress(&mut self, progress: &Progress) {
        let active_node = self.lines.iter().find(|(_, lines)| lines.current_step() == Some(progress.step.as_str()));
        if let Some((node, is_the_api)) = active_node.map(|(node, lines)| (node.clone(), lines.is_the_api)) {
            if let Some(up) = progress.api.filter(|_| is_the_api) {
                self.api.record_probe(up, Span::from(self.began.elapsed()));
            }
            self.show_node(&node, Some(progress));
        }
        if let Screen::Plain(to) = &mut self.screen
            && self.written.elapsed() >= QUIET
        {
            self.written = Instant::now();
            let doing = if progress.doing.is_empty() { "in progress" } else { &progress.doing };
            let step = self.lines.values().find_map(|lines| lines.progress_label(&progress.step));
            let _ = writeln!(to, "{:11}{} … {doing}", "", step.as_ref().unwrap_or(&progress.step));
        }
        self.show_status();
    }
}

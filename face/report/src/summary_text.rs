//! The outcome of a run with its cause, downtime, data and next step.

use belay_engine::EndState;
use belay_report_model::{BEFORE_COMMAND, REJOIN_COMMAND, Report, capitalised, data_impact};

use crate::{Mark, Style, advisories_text, count, impact_text};

/// The end of a run must fit on a phone.
const MAX_LINES: usize = 10;
const LABEL_WIDTH: usize = 10;

/// The facts below the headline, each with its label.
pub(crate) fn summary_rows(report: &Report) -> Vec<(&'static str, String)> {
    let invalid = report.unsound().map(|why| format!("The journal is not valid: {why}"));
    let rows = [
        ("Cause", report.cause.clone()),
        ("Left open", report.left_open_sentence()),
        ("Warning", invalid),
        ("Downtime", Some(impact_text::downtime(report))),
        ("Data", Some(data_impact(report))),
        ("Effects", report.consequences()),
    ];
    rows.into_iter().filter_map(|(label, text)| Some((label, text?))).collect()
}

/// The regressions that did not fail a health check.
fn noticed(report: &Report) -> Option<String> {
    let changes = || report.nodes.iter().filter_map(|node| node.changes.as_ref());
    let errors = changes().map(|it| it.new_errors.len()).max().filter(|kinds| *kinds > 0);
    let opened = advisories_text::in_effect(report).map(|it| it.opens.len()).filter(|opened| *opened > 0);
    let short =
        report.nodes.iter().find_map(|node| node.loads.iter().find_map(|load| load.short.long().into_iter().next()));
    let parts = [
        errors.map(|kinds| format!("{} in K3s' log", count(kinds, "new kind of error", "new kinds of errors"))),
        opened.map(|opened| count(opened, "new security advisory", "new security advisories")),
        short.map(|(what, _)| format!("{what} pressure during the run")),
    ];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join(" · ")).filter(|all| !all.is_empty())
}

pub(crate) fn outcome_mark(report: &Report) -> Mark {
    match report.worst_node().and_then(crate::NodeReport::state).filter(|_| report.end.is_some()) {
        Some(EndState::Committed) if report.left_open.is_empty() && !report.has_vanished_objects() => Mark::Yes,
        Some(EndState::Restored) => Mark::Back,
        Some(EndState::NeedsHuman) => Mark::No,
        Some(EndState::Unchanged) if report.exit_code != Some(0) => Mark::No,
        _ => Mark::Unsure,
    }
}

/// The lines that belong to one label.
struct Block {
    label: &'static str,
    lines: Vec<String>,
    /// The block reports data loss, or the command that recovers from it. It is never shortened, even if the summary gets too long.
    is_protected: bool,
}

fn length(blocks: &[Block]) -> usize {
    blocks.iter().map(|block| block.lines.len()).sum()
}

fn next_blocks(report: &Report, style: Style) -> Vec<Block> {
    let block = |(index, step): (usize, &String)| {
        // A command that is broken over two lines cannot be copied.
        let command = report.reapply_commands().chain([REJOIN_COMMAND]).find(|it| step.ends_with(it));
        let is_protected = command.is_some();
        let command = command.or_else(|| step.split_once(BEFORE_COMMAND).map(|(_, command)| command));
        let words = capitalised(step.trim_end_matches(command.unwrap_or("\n")));
        let lines: Vec<String> = wrapped(&words, style).into_iter().chain(command.map(|it| style.plain(it))).collect();
        Block { label: if index == 0 { "Next" } else { "" }, lines, is_protected }
    };
    report.next.iter().enumerate().map(block).collect()
}

fn wrapped(text: &str, style: Style) -> Vec<String> {
    style.wrap(text, style.width.saturating_sub(LABEL_WIDTH + 2))
}

fn print(blocks: &[Block], style: Style) -> String {
    let labelled = |block: &Block| {
        let labels = std::iter::once(block.label).chain(std::iter::repeat(""));
        let line = |(label, line)| format!("  {}{line}\n", style.dim(&format!("{label:LABEL_WIDTH$}")));
        labels.zip(&block.lines).map(line).collect::<String>()
    };
    blocks.iter().map(labelled).collect()
}

/// Only the next steps, for the report of a run on a clone.
pub(crate) fn next_text(report: &Report, style: Style) -> String {
    print(&next_blocks(report, style), style)
}

/// `html_path` is the path of the HTML report. With `is_limited`, the text has at most ten lines, and refers to `belay report`
/// for what does not fit.
pub(crate) fn summary_text(report: &Report, style: Style, html_path: Option<&str>, is_limited: bool) -> String {
    let block = |label, text: &str| Block { label, lines: wrapped(text, style), is_protected: label == "Effects" };
    let headline = style.paragraph(outcome_mark(report), &report.headline);
    let mut facts: Vec<Block> = summary_rows(report).iter().map(|(label, text)| block(label, text)).collect();
    let mut next = next_blocks(report, style);
    let room = if is_limited { MAX_LINES.saturating_sub(headline.lines().count()) } else { usize::MAX };
    let noticed = if is_limited { noticed(report).map(|text| block("Noticed", &text)) } else { None };
    if length(&facts) + length(&next) + length(noticed.as_slice()) > room {
        // An unfinished run must keep its first three next steps. For any other run, the cause matters more.
        let essential = if matches!(report.state(), None | Some(EndState::NeedsHuman)) { 3 } else { 1 };
        shorten(&mut facts, &mut next, essential, room.saturating_sub(1), style);
        next.push(block("More", &format!("`belay report {}`", report.run)));
    } else {
        facts.extend(noticed);
        if let Some(path) = html_path
            && length(&facts) + length(&next) < room
        {
            next.push(Block { label: "Report", lines: vec![style.plain(path)], is_protected: false });
        }
    }
    let gap = if length(&facts) + length(&next) < room { "\n" } else { "" };
    format!("{headline}{gap}{}{}", print(&facts, style), print(&next, style))
}

/// Removes lines until the summary fits. First it drops the next steps after the `essential` ones, then it truncates the facts (the cause
/// last), and finally it drops all next steps but the first.
fn shorten(facts: &mut [Block], next: &mut Vec<Block>, essential: usize, room: usize, style: Style) {
    let drop_steps = |facts: &[Block], next: &mut Vec<Block>, kept: usize| {
        while length(facts) + length(next) > room
            && let Some(last) = next.iter().rposition(|it| !it.is_protected).filter(|last| *last >= kept)
        {
            next.remove(last);
        }
    };
    drop_steps(facts, next, essential);
    let mut excess = (length(facts) + length(next)).saturating_sub(room);
    for block in facts.iter_mut().rev().filter(|it| !it.is_protected) {
        let least = if block.label == "Cause" { 2 } else { 1 };
        let removed = block.lines.len().saturating_sub(least).min(excess);
        if removed > 0 {
            let rest = block.lines.split_off(block.lines.len() - removed - 1);
            block.lines.push(style.cut(&rest.join(" "), style.width.saturating_sub(LABEL_WIDTH + 2)));
            excess -= removed;
        }
    }
    drop_steps(facts, next, 1);
}

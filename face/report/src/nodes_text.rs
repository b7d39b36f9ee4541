//! The parts of the text report that only a run on several nodes has.

use belay_engine::EndState;
use belay_plan::Goal;
use belay_report_model::{NodeReport, Report, what_was_done};

use crate::{Mark, Style, duration};

/// The maximum number of nodes whose rollback the text explains. The table and the HTML report have all of them.
const MAX_EXPLAINED: usize = 3;

fn mark(node: &NodeReport) -> Mark {
    match node.state() {
        Some(EndState::Committed) => Mark::Yes,
        Some(EndState::NeedsHuman) => Mark::No,
        Some(EndState::Restored | EndState::Unchanged) => Mark::Back,
        Some(EndState::Abandoned) | None => Mark::Unsure,
    }
}

/// A line for each node.
pub(crate) fn table(report: &Report, style: Style) -> String {
    let width = report.nodes.iter().map(|node| node.node.chars().count()).max().unwrap_or_default();
    let line = |node: &NodeReport| {
        // `paragraph` would collapse ordinary spaces.
        let name = format!("{:width$} ", node.node).replace(' ', "\u{a0}");
        let change = match node.state() {
            Some(EndState::Committed | EndState::Unchanged) if report.goal == Goal::Reboot => {
                what_was_done(node).to_owned()
            }
            _ if report.goal == Goal::Reboot => "reboot".to_owned(),
            _ => format!("{} → {}", node.from, node.to),
        };
        let mut parts = vec![format!("{name} {change}"), node.result_name().to_owned()];
        parts.extend(node.work_duration().map(duration));
        parts.extend(
            node.disturbed
                .as_ref()
                .map(|found| format!("{} of {} pods restarted or replaced", found.count(), found.pods)),
        );
        style.paragraph(mark(node), &parts.join(" · "))
    };
    report.nodes.iter().map(line).collect()
}

/// The reports of the nodes whose problems the text explains, worst first.
pub(crate) fn with_trouble(report: &Report) -> impl Iterator<Item = &NodeReport> {
    let mut nodes: Vec<&NodeReport> = report.nodes.iter().filter(|node| node.has_trouble()).collect();
    nodes.sort_by_key(|node| std::cmp::Reverse(node.urgency()));
    nodes.into_iter().take(MAX_EXPLAINED)
}

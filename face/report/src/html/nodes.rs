//! The sections of a run on several nodes.

use belay_engine::EndState;
use belay_facts::RehearsalOutcome;
use belay_plan::Goal;
use belay_report_model::{NodeReport, Report};
use maud::{Markup, PreEscaped, html};

use super::{class_and_name, course, journal, section};
use crate::{clock, duration};

pub(super) fn table(report: &Report) -> Markup {
    let content = html! {
        div.scroll { table {
            thead { tr { th { "node" } th { "from" } th { "to" } th { "result" } th { "took" } th { "API downtime of this node" } th { "pods restarted or replaced" } } }
            tbody { @for (index, node) in report.nodes.iter().enumerate() { (row(index, node)) } }
        } }
    };
    section("nodes", "Nodes", "", Some(content))
}

fn row(index: usize, node: &NodeReport) -> Markup {
    html! {
        tr {
            td { a href={ "#node" (index) } { b { (node.node) } } } td { (node.from) } td { (node.to) }
            td.(class_and_name(node.state()).0) { span.sign { (node.result_name()) } }
            td { @if let Some(took) = node.work_duration() { (duration(took)) } }
            td { @if node.api.probes > 0 { (node.api.parts().0) } }
            td { @if let Some(found) = &node.disturbed { (found.count()) " of " (found.pods) } }
        }
    }
}

/// The sections of each node, collapsed. Those of the worst node are expanded if it had a problem.
pub(super) fn details(report: &Report) -> Markup {
    let open = report.worst_node().filter(|node| node.has_trouble()).map(|node| &node.node);
    let content = html! {
        @for (index, node) in report.nodes.iter().enumerate() {
            @let own = html! { (course(node, None)) (journal::journal(node)) }.into_string();
            details.node.(class_and_name(node.state()).0) id={ "node" (index) } open[open == Some(&node.node)] {
                summary { b { (node.node) } " " span.sign { (node.result_name()) } " " span.says { (node.cause.as_deref().unwrap_or_default()) } }
                // IDs must be unique within a page. Escaped text contains no `<`, so this matches only our own tags.
                (PreEscaped(own.replace("<section id=\"", &format!("<section id=\"node{index}-"))))
            }
        }
    };
    section("each-node", "Each node", "Open a node to see its steps, health checks and log.", Some(content))
}

/// The notes from after the end of the run, which belong to no node.
pub(super) fn later_notes(report: &Report) -> Markup {
    let notes = &report.later_notes;
    let content = html! { ul.log { @for note in notes { li { time { (clock(note.at)) } " " (note.says) } } } };
    section("notes", "Notes", "", (!notes.is_empty()).then_some(content))
}

/// The CSS class and the name of the overall state of all nodes.
pub(super) fn class_and_name_of_all(report: &Report) -> (&'static str, &'static str) {
    match report.rehearsal.as_ref().map(|result| result.outcome) {
        Some(RehearsalOutcome::Held) => ("good", "passed"),
        Some(RehearsalOutcome::Failed) => ("bad", "failed"),
        Some(RehearsalOutcome::NotTried | RehearsalOutcome::Halted) => ("calm", "no result"),
        None if report.is_halted() => ("back", "halted"),
        None if report.goal == Goal::Restore && report.state() == Some(EndState::Restored) => ("back", "undone"),
        None => class_and_name(report.worst_node().map_or(report.state(), |node| node.state())),
    }
}

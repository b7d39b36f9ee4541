use belay_engine::EndState;
use belay_facts::RehearsalOutcome;
use maud::{Markup, html};

use super::{class_and_name, section, value};
use crate::duration;
use crate::model::{NodeReport, Report};

/// A table of the nodes, if the run has several. All other sections are about the first one.
pub(super) fn nodes(report: &Report) -> Markup {
    let first = report.subject();
    let content = (!report.per_node.is_empty()).then(|| {
        html! {
            div.scroll { table.facts {
                thead { tr { th { "node" } th { "from" } th { "to" } th { "result" } th { "time" } th { "pods disturbed" } } }
                tbody { @for node in &report.per_node { (row(node)) } }
            } }
        }
    });
    section("nodes", "Nodes", &format!("The sections below are about {first}."), content)
}

fn row(node: &NodeReport) -> Markup {
    html! {
        tr {
            td { b { (node.node) } } td { (node.from) } td { (node.to) }
            td { (class_and_name(node.result).1) @if node.result != Some(EndState::Committed) { " " (value::text(&node.why)) } }
            td { @if let Some(took) = node.took { (duration(took)) } }
            td { @if let Some(found) = &node.disturbed { (found.count()) " of " (found.pods) } }
        }
    }
}

/// The CSS class and the name of the state of all nodes together.
pub(super) fn class_and_name_of_all(report: &Report) -> (&'static str, &'static str) {
    if let Some(result) = &report.rehearsal {
        return match result.outcome {
            RehearsalOutcome::Held => ("good", "held"),
            RehearsalOutcome::Failed => ("bad", "failed"),
            RehearsalOutcome::NotTried | RehearsalOutcome::Halted => ("calm", "no result"),
        };
    }
    let mut ends = report.per_node.iter().map(|node| node.result);
    let Some(first) = ends.next() else { return class_and_name(report.state()) };
    let other = |end: &Option<EndState>| *end != first;
    match report.per_node.iter().map(|node| node.result).find(|end| matches!(end, None | Some(EndState::NeedsHuman))) {
        Some(open) => class_and_name(open),
        None if ends.any(|end| other(&end)) => ("back", "halted"),
        None => class_and_name(first),
    }
}

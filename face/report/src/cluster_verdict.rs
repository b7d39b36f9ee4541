//! The sentences about a run on several nodes. They follow the node that fared worst.

use belay_engine::EndState;
use belay_plan::Goal;

use crate::model::{NodeReport, Report, TurnReport};
use crate::verdict::{cause, next_for_node, next_for_sites, not_well_yet, on_same_nodes, where_to_look};
use crate::{count, names, reboot_text};

/// Says what happened to the worst node, and then how all nodes stand.
pub(crate) fn verdict(report: &Report) -> String {
    let Some(worst) = report.worst_node() else { return String::new() };
    let others = report.nodes.iter().filter(|node| node.has_trouble() && node.node != worst.node);
    let others: Vec<String> = others.map(|node| format!("{} ({})", node.node, node.result_name())).collect();
    let sentences = [
        about_node(worst),
        (!others.is_empty()).then(|| format!("See also {}.", names(&others))),
        Some(if report.goal == Goal::Reboot { reboot_text::tally(report) } else { tally(report) }),
        (!report.without.is_empty()).then(|| format!("Left out: {}.", names(&report.without))),
    ];
    sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// The verdict of one node, without its claims about the cluster. `None` if it has committed.
fn about_node(node: &NodeReport) -> Option<String> {
    let name = &node.node;
    let cause = node.turn.as_ref().map_or_else(|| node.why().to_owned(), cause);
    let back = not_well_yet(node).map_or_else(String::new, |wrong| format!(", but the cluster is {wrong}"));
    Some(match node.state() {
        Some(EndState::Committed) => return None,
        Some(EndState::Restored)
            if node.is_at_fault() && !node.turn.as_ref().is_some_and(TurnReport::is_before_start) =>
        {
            format!("{} failed on {name}: {cause}. {name} is back on {}{back}.", node.to, node.from)
        }
        Some(EndState::Restored) => format!("{name} went back: {cause}. It runs {}{back}.", node.from),
        _ => node.verdict.clone(),
    })
}

fn tally(report: &Report) -> String {
    let nodes = &report.nodes;
    let done = nodes.iter().filter(|node| node.state() == Some(EndState::Committed)).count();
    let is_same = nodes.iter().all(|node| node.to == report.to);
    let version = if is_same { report.to.to_string() } else { "the version from before the upgrade".to_owned() };
    let gates = if done == nodes.len() && report.passed_every_gate() { ", and every gate said yes" } else { "" };
    match (done, nodes.as_slice()) {
        (1, [only]) => format!("{} runs {version}{gates}.", only.node),
        (0, [_]) => "No other node was part of this run.".to_owned(),
        (0, _) => format!("No node has committed to {version}."),
        _ => format!("{done} of {} run {version}{gates}.", count(nodes.len(), "node", "nodes")),
    }
}

/// A command follows these words, and ends the sentence.
pub(crate) const BEFORE_COMMAND: &str = "goes on with the rest: ";

/// What the user should do next, in order.
pub(crate) fn next(report: &Report) -> Vec<String> {
    let Some(worst) = report.worst_node() else { return Vec::new() };
    let completed = |next| on_same_nodes(&report.nodes, report.ssh.as_ref(), &report.without, next);
    if !report.is_halted() || report.goal == Goal::Reboot {
        return completed(next_for_node(worst));
    }
    let command = match &worst.restore {
        Some(source) => format!("belay rollback {}", source.run),
        None => format!("belay upgrade --to {}", report.to),
    };
    let turn = worst.turn.as_ref();
    let when =
        if turn.is_some_and(|turn| turn.asked || turn.halted.is_some()) { "" } else { "when the cause is mended, " };
    let hint = turn.and_then(|turn| turn.fault.as_ref()?.hint.clone());
    let go_on = format!(
        "{when}the same command, with all options that you gave it, {BEFORE_COMMAND}{}",
        completed(vec![command]).concat()
    );
    let log = where_to_look(worst).filter(|_| !when.is_empty());
    [next_for_sites(worst), hint, log, Some(go_on)].into_iter().flatten().collect()
}

//! The verdict of a run on several nodes. It is based on the node with the worst result.

use belay_engine::EndState;
use belay_plan::Goal;

use crate::model::{NodeReport, Report};
use crate::next_steps::{VERIFY_K3S, next_for_node, next_for_unavailable_route, on_same_nodes, where_to_look};
use crate::verdict::{ended_after_stop, how_it_was_undone, operation, state_after_rollback};
use crate::{count, names, reboot_verdict};

/// What happened to the worst node, and then the state of all nodes.
pub(crate) fn headline(report: &Report) -> String {
    let Some(worst) = report.worst_node() else { return String::new() };
    let others = report.nodes.iter().filter(|node| node.has_trouble() && node.node != worst.node);
    let others: Vec<String> = others.map(|node| format!("{} ({})", node.node, node.result_name())).collect();
    let unverified = report.nodes.iter().filter(|node| ended_after_stop(node) && node.node != worst.node);
    let unverified: Vec<String> = unverified.map(|node| node.node.clone()).collect();
    let sentences = [
        outcome(report, worst),
        (!others.is_empty()).then(|| format!("Also affected: {}.", names(&others))),
        (!unverified.is_empty())
            .then(|| format!("Belay has not verified that K3s is ready again on {}.", names(&unverified))),
        Some(if report.goal == Goal::Reboot { reboot_verdict::tally(report) } else { tally(report) }),
        (!report.without.is_empty()).then(|| format!("Left out: {}.", names(&report.without))),
    ];
    sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// A sentence about the node with the worst result. `None` after a successful reboot, for which the tally is enough.
fn outcome(report: &Report, worst: &NodeReport) -> Option<String> {
    let operation = operation(worst);
    Some(match worst.state() {
        Some(EndState::Committed) if report.goal == Goal::Reboot => return None,
        Some(EndState::Committed) if report.left_open.is_empty() => format!("{operation} succeeded."),
        Some(EndState::Committed) => format!("{operation} finished, but needs your attention."),
        Some(EndState::Restored) => {
            format!(
                "On {}, the {} {}. {}",
                worst.node,
                crate::wording::uncapitalised(&operation),
                how_it_was_undone(worst),
                state_after_rollback(worst)
            )
        }
        _ => worst.headline.clone(),
    })
}

/// A sentence about how many nodes run the target version.
fn tally(report: &Report) -> String {
    let nodes = &report.nodes;
    let done = nodes.iter().filter(|node| node.state() == Some(EndState::Committed)).count();
    let is_same = nodes.iter().all(|node| node.to == report.to);
    let version = if is_same { report.to.to_string() } else { "the version from before the upgrade".to_owned() };
    let healthy = if done == nodes.len() && report.passed_every_gate() { " and passed all health checks" } else { "" };
    match (done, nodes.as_slice()) {
        (1, [only]) => format!("{} runs {version}{healthy}.", only.node),
        (0, [_]) => "No other node was part of this run.".to_owned(),
        (0, _) => format!("No node has committed to {version}."),
        (1, _) => format!("1 of {} nodes runs {version}.", nodes.len()),
        _ => format!("{done} of {} run {version}{healthy}.", count(nodes.len(), "node", "nodes")),
    }
}

/// The text that introduces a command at the end of a sentence.
pub const BEFORE_COMMAND: &str = "with the same options as before: ";

/// What the user should do next, in order.
pub(crate) fn next(report: &Report) -> Vec<String> {
    let rest = next_for_worst_node(report).into_iter().filter(|line| line != VERIFY_K3S);
    // An unfinished run must be resumed first.
    let must_verify = report.end.is_some() && report.nodes.iter().any(ended_after_stop);
    let mut next = Vec::new();
    if must_verify {
        next.push(VERIFY_K3S.to_owned());
    }
    next.extend(rest);
    next
}

fn next_for_worst_node(report: &Report) -> Vec<String> {
    let Some(worst) = report.worst_node() else { return Vec::new() };
    let with_node_options = |next| on_same_nodes(&report.nodes, report.ssh.as_ref(), &report.without, next);
    if !report.is_halted() || report.goal == Goal::Reboot {
        return with_node_options(next_for_node(worst));
    }
    let command = match &worst.restore {
        Some(source) => format!("belay rollback {}", source.run),
        None => format!("belay upgrade --to {}", report.to),
    };
    let turn = worst.turn.as_ref();
    let was_stopped_on_purpose = turn.is_some_and(|turn| turn.asked || turn.halted.is_some());
    let when = if was_stopped_on_purpose { "" } else { "fix the cause, then " };
    let hint = turn.and_then(|turn| turn.fault.as_ref()?.hint.clone());
    let continue_step = format!("{when}continue, {BEFORE_COMMAND}{}", with_node_options(vec![command]).concat());
    let log = if was_stopped_on_purpose { None } else { where_to_look(worst) };
    [next_for_unavailable_route(worst), hint, log, Some(continue_step)].into_iter().flatten().collect()
}

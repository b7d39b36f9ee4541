//! A multi-node plan as text: the order of the nodes, followed by the plan of the first node.

use std::fmt::Write as _;

use belay_facts::Span;
use belay_plan::{Goal, Group, NodePlan, Plan, RollbackMode, StepKind};
use belay_report_model::planned_duration;

use crate::host_text::{host_rows, storage_row};
use crate::restarts_text::{restart_rows, restarts_among_servers};
use crate::{Mark, Style, count, names, plan_text};

/// Formats a plan for users. A single-server plan is formatted by `plan_text`.
#[must_use]
pub fn cluster_plan_text(plan: &Plan, style: Style) -> String {
    let Some(first) = plan.nodes.first() else { return String::new() };
    if plan.is_single_server() {
        return plan_text(first, style);
    }
    let nodes = count(plan.nodes.len(), "node", "nodes");
    let is_reboot = plan.goal() == Goal::Reboot;
    let title = if is_reboot { format!("reboot of {nodes}") } else { format!("{nodes} to {}", plan.to) };
    let mut text = format!("{}\n\n", style.bold(&title));
    let receivers = plan.nodes.iter().filter(|node| node.steps().any(|step| step.kind == StepKind::ReceiveBackup));
    let receivers: Vec<&str> = receivers.map(NodePlan::node).collect();
    if !receivers.is_empty() {
        let _ = writeln!(text, "  Belay copies the backup to {}.", receivers.join(", "));
    }
    if !is_reboot {
        let _ = writeln!(text, "  The binary is staged on every node before the first one stops. Then:");
    }
    for (position, group) in plan.order.iter().enumerate() {
        text.push_str(&style.row(&format!("{}.", position + 1), 3, &describe_group(plan, group, style)));
    }
    if !plan.without.is_empty() {
        let consequence = if is_reboot { "" } else { " They keep their version." };
        let _ = writeln!(text, "  Left out: {}.{consequence}", plan.without.join(", "));
    }
    for sentence in about_several_servers(plan).into_iter().chain(restarts_among_servers(plan)) {
        text.push_str(&style.paragraph(Mark::Plain, &sentence));
    }
    if is_reboot {
        let _ = writeln!(text, "  If a node is unhealthy after its reboot, no further node is rebooted.");
    } else if !first.is_restored_together() {
        let _ = writeln!(text, "  If a node fails a health check, it is rolled back and the run stops.");
    }
    let _ = write!(text, "\n{}", plan_text(first, style));
    // Etcd-only servers are upgraded first, and restart no operators.
    let restarts =
        if first.restarts.is_none() { plan.nodes.iter().find_map(|node| node.restarts.as_ref()) } else { None };
    let of_cluster = restarts.into_iter().flat_map(restart_rows).chain(storage_row(plan));
    for (label, says) in of_cluster.chain(plan.nodes.iter().skip(1).flat_map(host_rows)) {
        text.push_str(&style.row(label, 12, &says));
    }
    text
}

/// Describes how an upgrade of several servers affects the API, and where its point of no return is.
fn about_several_servers(plan: &Plan) -> Vec<String> {
    let members = || plan.nodes.iter().filter(|node| node.way_back.class.has_shared_datastore());
    let all_run_api_and_etcd = members().all(|node| node.has_api() && node.way_back.class != RollbackMode::External);
    // An agent may host the database, so rebooting it can take the API down too.
    let may_affect_api = |node: &&NodePlan| node.way_back.class.has_shared_datastore() || node.goal == Goal::Reboot;
    let with_downtime: Vec<&NodePlan> =
        plan.nodes.iter().filter(may_affect_api).filter(|node| node.expect.api_gap != Span::ZERO).collect();
    let gap = with_downtime.iter().map(|node| node.expect.api_gap).max().map(planned_duration);
    let precondition = match members().any(|node| node.way_back.class != RollbackMode::External) {
        true if all_run_api_and_etcd => "Belay verifies that etcd keeps its quorum",
        true => "Belay verifies that etcd and the API keep working without it",
        false => "the API of another server must be ready",
    };
    let api = match gap {
        _ if members().next().is_none() => return Vec::new(),
        None => format!("The API stays up: before a server is stopped, {precondition}."),
        Some(gap) if all_run_api_and_etcd => {
            format!(
                "The API is down for about {gap} per server, because etcd loses its quorum when one of two members stops."
            )
        }
        Some(gap) => {
            let with_downtime: Vec<String> = with_downtime.iter().map(|node| node.node().to_owned()).collect();
            format!(
                "The API is down for about {gap} while {} restarts, because no other server can take over.",
                names(&with_downtime)
            )
        }
    };
    let upgrades_etcd_only_minor = members().any(|node| node.has_only_etcd() && node.from.minor < node.to.minor);
    let etcd_only_note = upgrades_etcd_only_minor.then(|| {
        "If no API server keeps the new version, the etcd-only servers are rolled back too, as long as etcd allows it."
            .to_owned()
    });
    let last = members().find(|node| node.way_back.class == RollbackMode::LastMember);
    let last = last.map(|node| {
        format!("Once {} has started, no server can be rolled back: it is {}.", node.node(), node.way_back.why)
    });
    std::iter::once(api).chain(etcd_only_note).chain(last).collect()
}

fn describe_group(plan: &Plan, group: &Group, style: Style) -> String {
    let nodes: Vec<String> = group
        .nodes
        .iter()
        .map(|name| {
            plan.node(name)
                .filter(|node| node.goal != Goal::Reboot)
                .map_or_else(|| name.clone(), |node| format!("{name} from {}", node.from))
        })
        .collect();
    let lengths = group.nodes.iter().filter_map(|name| plan.node(name)).map(|node| node.expect.duration);
    let longest = planned_duration(lengths.max().unwrap_or(Span::ZERO));
    let how = match (group.nodes.len(), group.at_once) {
        (1, _) => "alone".to_owned(),
        (_, 1) => "one after another".to_owned(),
        (_, at_once) => format!("{at_once} at once"),
    };
    let soaks = if group.overlaps { "; each soaks while the next ones are upgraded" } else { "" };
    let drains = group.at_once > 1
        && group.nodes.iter().filter_map(|name| plan.node(name)).any(|node| node.host.drain.is_some());
    let drains =
        if drains { "; a drain waits for another if they share a budget, or all replicas of a workload" } else { "" };
    let each = if group.nodes.len() > 1 { " each" } else { "" };
    format!(
        "{}: {}, {how}, about {longest}{each}{soaks}{drains}",
        group.name,
        if style.brief { names(&nodes) } else { nodes.join(", ") }
    )
}

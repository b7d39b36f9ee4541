//! The rows of a plan that describe operator restarts.

use std::collections::BTreeMap;

use belay_plan::{Plan, Restarts};

/// The rows of a plan, each with its label.
pub(crate) fn restart_rows(restarts: &Restarts) -> Vec<(&'static str, String)> {
    let short = |workload: &str| workload.trim_start_matches("Deployment ").to_owned();
    let restarted = (!restarts.workloads.is_empty()).then(|| {
        let names: Vec<String> = restarts.workloads.iter().map(|it| short(it)).collect();
        let names = names.join(", ");
        let text = if restarts.copies {
            format!(
                "a copy of each starts before the stop, and again in the soak: {names}. Their pods are left alone. A copy \
                 gets no traffic, and does not show a crash after becoming the leader"
            )
        } else {
            format!("one pod of each is replaced before the stop, and again in the soak: {names}. Their local files are lost")
        };
        ("operators", text)
    });
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    restarts.skipped.iter().for_each(|(workload, why)| by_reason.entry(why).or_default().push(short(workload)));
    let label = if restarts.copies { "no copy" } else { "no restart" };
    let skipped = by_reason.into_iter().map(|(why, names)| (label, format!("{}: {why}", names.join(", "))));
    restarted.into_iter().chain(skipped).collect()
}

/// Describes when operators are tested against the new version, if the cluster has several servers.
pub(crate) fn restarts_among_servers(plan: &Plan) -> Option<String> {
    let first = plan.api_servers().next()?;
    let restarts = first.restarts.as_ref().filter(|it| !it.workloads.is_empty())?;
    let last = &restarts.last_server;
    let nodes_in_order = || plan.order.iter().flat_map(|group| &group.nodes).filter_map(|name| plan.node(name));
    let is_too_late = |server: &str| {
        let mut until_then = nodes_in_order().rev().skip_while(|node| node.node() != server);
        until_then.any(|node| node.way_back.point_of_no_return.is_some())
    };
    let late_note = |server| if is_too_late(server) { ", which is past the point of no return" } else { "" };
    if first.node() == last {
        return is_too_late(last)
            .then(|| format!("The operators are tested in the soak of {last}{}.", late_note(last)));
    }
    let again = if restarts.copies { "Another copy is started" } else { "The operators themselves are restarted" };
    Some(format!(
        "A copy of each operator is started against the new API server in the soak of {}{}. {again} \
         in the soak of {last}{}.",
        first.node(),
        late_note(first.node()),
        late_note(last)
    ))
}

//! The current state and what to run next, on one screen.

use belay_engine::{NodeState, NodeStatus, Proven, Status};
use belay_facts::Life;

use crate::{Mark, Style, count, date_and_time};

/// How many nodes fit on the screen. If there are more, those that are not ready come first.
const MAX_NODES: usize = 8;

#[must_use]
pub fn status_text(status: &Status, style: Style) -> String {
    let advice = status.advice();
    let row = |label, text: &str| style.row(label, 9, text);
    let mark = match (advice.well, status.run.as_ref().and_then(|run| run.open)) {
        (true, _) => Mark::Yes,
        (false, Some(Life::Lives)) => Mark::Known,
        (false, _) => Mark::No,
    };
    let mut text = style.paragraph(mark, &advice.verdict) + "\n";
    let mut nodes: Vec<&NodeStatus> = status.nodes.iter().collect();
    let shown = if style.brief { MAX_NODES } else { nodes.len() };
    if nodes.len() > shown {
        nodes.sort_by_key(|node| node.state == NodeState::Ready);
    }
    let longest = nodes.iter().take(shown).map(|node| node.name.chars().count()).max().unwrap_or(0);
    let is_in_run = status.run.as_ref().is_some_and(|run| run.open.is_some());
    for node in nodes.iter().take(shown) {
        let role = if node.is_server { "server" } else { "agent" };
        let (mark, state) = describe(node.state, is_in_run);
        let version = node.version.as_ref().map_or_else(|| "?".to_owned(), ToString::to_string);
        let line = format!("{:longest$}  {role:6}  {version:14}  {state}", node.name);
        text += &format!("{} {}\n", style.mark(mark), style.plain(&line));
    }
    if nodes.len() > shown {
        text += &format!("  and {}; --details lists all\n", count(nodes.len() - shown, "other node", "other nodes"));
    }
    let last_result = |last: &Option<Proven>, success_word: &str| match last {
        Some(last) => {
            format!(
                "{}, {} (run {})",
                date_and_time(last.at),
                if last.held { success_word } else { "failed" },
                last.run
            )
        }
        None => "none yet".to_owned(),
    };
    text += "\n";
    text += &row(
        "run",
        &status.run.as_ref().map_or("none yet".to_owned(), |it| format!("{}: {}", it.run, style.cut(&it.says, 400))),
    );
    text.extend(
        status.left_open.iter().take(shown.max(MAX_NODES)).map(|open| row("warning", &style.cut(&open.says, 240))),
    );
    text.extend(status.worse.iter().take(shown.max(MAX_NODES)).map(|worse| row("degraded", &style.cut(worse, 240))));
    text += &row("backup", &last_result(&status.backup, "verified"));
    text.extend(status.backup_trouble.iter().map(|trouble| row("", &style.cut(trouble, 400))));
    text += &match &status.drill_error {
        Some(error) => row("drill", &format!("unknown: {}", style.cut(error, 400))),
        None => row("drill", &last_result(&status.drill, "passed")),
    };
    text += &row(
        "policy",
        &style.cut(status.policy.as_ref().map_or("not enabled on this machine", |policy| &policy.says), 240),
    );
    format!("{text}\n{} {}\n", style.bold("Next:"), style.plain(&advice.next))
}

const fn describe(state: NodeState, is_in_run: bool) -> (Mark, &'static str) {
    match state {
        NodeState::Ready => (Mark::Yes, "ready"),
        NodeState::NotReady => (Mark::No, "not ready"),
        NodeState::NoApi => (Mark::No, "API is unavailable"),
        NodeState::Stopped => (Mark::No, "K3s is stopped"),
        // For an unfinished run, the facts do not say whether the marker file exists.
        NodeState::HeldDown if is_in_run => (Mark::No, "K3s is down (unfinished run)"),
        NodeState::HeldDown => (Mark::No, "K3s is blocked from starting"),
        NodeState::DatastoreDamaged => (Mark::No, "datastore is damaged"),
        NodeState::DatabaseAway => (Mark::No, "cannot read its database"),
        NodeState::DatabaseDamaged => (Mark::No, "database has no data"),
        NodeState::Unknown => (Mark::Unsure, "unknown: the API is unavailable"),
    }
}

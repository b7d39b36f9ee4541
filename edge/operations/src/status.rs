//! Reads the current status of the cluster. It never waits, so that it also works while K3s is down.

use belay_engine::{ClosingTask, ClusterEnd, EndState, LeftOpen, NodeStatus, PolicyLine, Proven, RunStatus, Status};
use belay_facts::{Facts, Life, NodeFacts, RehearsalOutcome, Retention, choose_backups};
use belay_node::Restorable;
use belay_plan::Goal;
use belay_policy::{BackupMemory, State};
use belay_report_model::NodeReport;
use belay_runner::{Clock, Holding, RunDir, gather, regressions_since_run, timer};

use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::plan_inputs::judge::running_version;
use crate::readers::report::read_report;
use crate::readers::upload::upload_failure;
use crate::root::ensure_root;
use crate::runs::closing::{last_with_pending_tasks, pending_tasks};
use crate::runs::since::has_committed;

pub async fn status(context: &Context) -> Result<Status, Error> {
    ensure_root(context.node())?;
    let mut link = open_link(context.node()).await?;
    let gathered = gather(&mut link, &Clock::of_this_machine(), None).await?;
    let facts = &gathered.facts;
    let copies = link.restorables().await?;
    let this_node = facts.asked_node().filter(|node| node.unit.is_some());
    let Some(this_node) = this_node else {
        return Err(running_version(facts).err().unwrap_or(belay_plan::Refusal::Facts.into()));
    };
    // Without an API, take the other nodes from the last run on this node.
    let all = context.state.runs()?;
    let mut runs = all.iter().rev().filter(|run| !run.is_routine()).chain(all.last()).cloned();
    let last = runs
        .find_map(|run| Some((run.facts("facts.json").filter(|then| is_same_cluster(facts, this_node, then))?, run)));
    let cluster = facts.cluster.as_ref().or(last.as_ref().and_then(|(then, _)| then.cluster.as_ref()));
    let others = cluster.iter().flat_map(|it| &it.nodes).filter(|node| node.name != this_node.name);
    let others = others.map(|node| NodeStatus::from_api(node, facts.cluster.is_some()));
    let backups = Restorable::backups_among(&copies);
    let choice = choose_backups(&backups, Retention::All);
    let earlier = facts.cluster.as_ref().and_then(|present| choice.of_earlier_cluster(&present.id));
    let backup = earlier.or(choice.good.first().copied());
    let scheduled_backups = Some(context.state.auto())
        .filter(|auto| context.node().is_none() && auto.are_scheduled_runs_enabled())
        .and_then(|auto| auto.memory().backups);
    let (drill, drill_error) = match cluster.map(|cluster| context.state.rehearsals_of(&cluster.id)) {
        Some(Ok(rehearsals)) => (rehearsals.into_iter().rfind(|past| past.drill), None),
        Some(Err(error)) => (None, Some(error.to_string())),
        None => (None, None),
    };
    let (left_open, worse) = since_last_change(context, facts).unwrap_or_default();
    let is_running = this_node.unit.as_ref().is_some_and(|unit| unit.active_state == "active");
    Ok(Status {
        nodes: std::iter::once(NodeStatus::from_facts(this_node, facts)).chain(others).collect(),
        ssh: context.node().cloned(),
        unit: this_node.unit.as_ref().map(|unit| unit.name.trim_end_matches(".service").to_owned()).unwrap_or_default(),
        run: run_status(context, gathered.holding.as_ref(), last.as_ref().map(|(_, run)| run)),
        is_started_mid_rollback: is_running && gathered.holding.as_ref().is_some_and(|it| it.is_replacing_data),
        left_open,
        worse,
        backup: backup.map(|backup| Proven { run: backup.run.clone(), at: backup.taken_at, held: true }),
        another_cluster: earlier.is_some(),
        backup_trouble: scheduled_backups
            .and_then(|it| BackupMemory { upload_failure: None, ..it }.trouble(Clock::of_this_machine().wall())),
        upload_trouble: if context.node().is_none() { upload_failure() } else { None },
        drill: drill.map(|drill| Proven {
            run: drill.run,
            at: drill.at,
            held: drill.outcome == RehearsalOutcome::Held,
        }),
        drill_error,
        policy: if context.node().is_none() { policy_line(context) } else { None },
    })
}

/// The issues left by the last run that changed the K3s version, without those that no longer apply. If that run was an upgrade,
/// also returns what else is less healthy than before it.
fn since_last_change(context: &Context, facts: &Facts) -> Option<(Vec<LeftOpen>, Vec<String>)> {
    let now = facts.cluster.as_ref()?;
    let has_touched_k3s = |run: &RunDir| {
        run.first_node_plan()
            .is_ok_and(|plan| plan.cluster.id == now.id && matches!(plan.goal, Goal::Upgrade | Goal::Restore))
            && !matches!(run.end(), Ok(Some(ClusterEnd::Whole(EndState::Unchanged))))
    };
    let run = context.state.runs().ok()?.into_iter().rfind(has_touched_k3s)?;
    let mut report = read_report(&run).ok()?;
    let after_run = run.facts("facts-after.json").and_then(|facts| facts.cluster);
    report.left_open.retain(|open| !open.is_over(after_run.as_ref(), now, &report.to));
    if let Some(latest) = report.follow_ups.last() {
        report.left_open.retain(|open| open.what != belay_engine::OpenKind::Changed);
        report.left_open.extend(latest.changed.iter().map(LeftOpen::changed));
    }
    if matches!(report.nodes.as_slice(), [only] if only.ssh.is_none()) {
        let is_gone = |directory: &str| matches!(std::fs::exists(directory), Ok(false));
        report.left_open.retain(|open| open.what != belay_engine::OpenKind::History || !is_gone(&open.name));
    }
    let already_listed: Vec<&str> = report.left_open.iter().map(|open| open.name.as_str()).collect();
    let worse = if has_committed(&run) { regressions_since_run(&run, now, &already_listed) } else { Ok(Vec::new()) }
        .unwrap_or_else(|error| vec![format!("unknown: {error}")]);

    Some((report.left_open, worse))
}

fn is_same_cluster(now: &Facts, this_node: &NodeFacts, then: &Facts) -> bool {
    match (&now.cluster, &then.cluster) {
        (Some(now), Some(then)) => now.id == then.id,
        _ => then.nodes.iter().any(|node| node.name == this_node.name),
    }
}

/// The run that the node holds takes precedence, because another machine may have started it.
fn run_status(context: &Context, held: Option<&Holding>, last: Option<&RunDir>) -> Option<RunStatus> {
    let dir = match held {
        Some(held) if !context.state.run(&held.run).plan_path().is_file() => {
            return Some(RunStatus {
                run: held.run.clone(),
                says: held.to_string(),
                open: Some(held.life),
                by: held.by.clone(),
                needs_human: false,
            });
        }
        Some(held) => context.state.run(&held.run),
        None => {
            let last = last?;
            let cluster = |run: &RunDir| run.first_node_plan().ok().map(|plan| plan.cluster);
            last_with_pending_tasks(context).filter(|run| cluster(run) == cluster(last)).unwrap_or_else(|| last.clone())
        }
    };
    let end = dir.end();
    let needs_human = matches!(end, Ok(Some(ClusterEnd::Whole(EndState::NeedsHuman))));
    let untried_tasks = pending_tasks(context, &dir, false).unwrap_or_default();
    let open =
        (held.is_some() || !untried_tasks.is_empty() || needs_human || matches!(end, Ok(None))).then(|| dir.holding());
    let is_interrupted = open.as_ref().is_some_and(|holding| holding.life == Life::Gone);
    let says = match read_report(&dir) {
        Ok(report) if is_interrupted && report.end.is_none() && !report.goal.is_on_clone() => {
            let guard = report.nodes.iter().find_map(NodeReport::watchdog_warning);
            [report.verdict.clone()]
                .into_iter()
                .chain(guard)
                .chain([report.data_sentence()])
                .collect::<Vec<_>>()
                .join(" ")
        }
        Ok(report) => report.verdict,
        Err(error) => error.message,
    };
    // A reconciliation retries a failed withdrawal, and the policy's status line reports that.
    let (mut listed_tasks, says) = match pending_tasks(context, &dir, true) {
        Ok(listed_tasks) => (listed_tasks, says),
        Err(error) => (
            Vec::new(),
            format!(
                "{says} Belay cannot read the pending tasks of this run: {}.",
                [vec![error.message], error.hints].concat().join("; ")
            ),
        ),
    };
    listed_tasks.retain(|task| untried_tasks.contains(task) || *task == ClosingTask::RollBackEtcd);
    let says = listed_tasks.iter().fold(says, |says, task| format!("{says} Belay has yet to {task}."));
    Some(RunStatus {
        run: dir.id(),
        says,
        open: open.as_ref().map(|it| it.life),
        by: open.and_then(|it| it.by),
        needs_human,
    })
}

/// The result of the last reconciliation. `belay auto status` evaluates the policy again instead.
fn policy_line(context: &Context) -> Option<PolicyLine> {
    let auto = context.state.auto();
    let (says, needs_user) = match auto.memory().last_pass.map(|pass| pass.status) {
        _ if !auto.are_scheduled_runs_enabled() => return None,
        _ if !timer::is_on() => ("on, but belay.timer is not active".to_owned(), true),
        Some(status) => (status.says, status.state.is_stalled() || status.state == State::NeedsApproval),
        None => ("on, but not reconciled yet".to_owned(), false),
    };
    Some(PolicyLine { says, needs_user })
}

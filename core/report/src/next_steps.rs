//! What the user should do after a run on one node.

use belay_engine::EndState;
use belay_facts::{DatastoreKind, Destination};
use belay_plan::{Goal, Reached, RollbackMode, StepKind, etcd_restore_commands};
use belay_steps::{ExchangeRows, ProveBackup, SaveRollbackCopy, Swap};

use crate::model::{NodeReport, RollbackReport, StepOutcome, StepReport};
use crate::reboot_verdict;
use crate::verdict::{ended_after_stop, unavailable_routes};
use crate::wording::NOTHING_TO_DO;

/// How to verify that K3s is up. Listing the nodes is not enough, because a Node stays Ready for a while after its K3s has stopped.
pub(crate) const VERIFY_K3S: &str = "verify that K3s is ready: run `k3s kubectl get --raw /readyz` on each control plane node, then `k3s kubectl get nodes`";

/// What the user should do next, in order.
pub(crate) fn next(report: &NodeReport) -> Vec<String> {
    on_same_nodes(std::slice::from_ref(report), report.ssh.as_ref(), &[], next_for_node(report))
}

/// Adds `--node`, `--without` and `--drain` to the suggested commands. Without them, a command would act on this machine, include a
/// node that was left out, or skip the drain. A command that takes a run ID reads these options from the run's plan.
pub(crate) fn on_same_nodes(
    nodes: &[NodeReport],
    server: Option<&Destination>,
    without: &[String],
    next: Vec<String>,
) -> Vec<String> {
    let node = server.map(|ssh| format!(" --node {ssh}")).unwrap_or_default();
    let without: String = without.iter().flat_map(|name| [" --without ", name]).collect();
    let mut steps = nodes.iter().flat_map(|node| &node.steps);
    let drain = steps.find(|step| step.kind == Some(StepKind::Drain)).and_then(|step| step.deadline);
    let drain = drain.map(|within| format!(" --drain={within}")).unwrap_or_default();
    // Commands are quoted with backticks. The text between them is left unchanged.
    let with_options =
        |part: &str| match part.strip_prefix("belay ").map(|rest| rest.split_once(' ').unwrap_or((rest, ""))) {
            Some(("backup" | "prune" | "restore", "")) => format!("{part}{node}"),
            Some(("restore", _)) => format!("{part}{node}{without}"),
            Some(("plan" | "upgrade", _)) => format!("{part}{node}{without}{drain}"),
            _ => part.to_owned(),
        };
    next.iter().map(|line| line.split('`').map(with_options).collect::<Vec<_>>().join("`")).collect()
}

pub(crate) fn next_for_node(report: &NodeReport) -> Vec<String> {
    let mut next = next_for_run(report);
    if ended_after_stop(report) {
        next.insert(0, VERIFY_K3S.to_owned());
    }
    next.extend(next_for_external_datastore(report));
    if let Some(route_advice) = next_for_unavailable_route(report) {
        // After a rollback that the user requested, the usual advice is that nothing is left to do. That is wrong while a route is down.
        if report.turn.as_ref().is_some_and(|turn| turn.asked) {
            next.clear();
        }
        next.insert(0, route_advice);
    }
    next
}

/// The tasks that Belay leaves to the user: restoring an external etcd, and dropping the rows that a restore has kept in a database.
fn next_for_external_datastore(report: &NodeReport) -> Option<String> {
    if let Some(path) = snapshot_of_external_etcd(report) {
        let commands = etcd_restore_commands(&format!("{path}/{}", DatastoreKind::ExternalEtcd.stored_name()));
        let may_need_backup = matches!(report.state(), Some(EndState::Committed | EndState::NeedsHuman));
        return may_need_backup.then(|| format!("if you ever need the backup: {commands}."));
    }
    if report.state() != Some(EndState::Committed) {
        return None;
    }
    let table = report.steps.iter().find_map(StepReport::proof_of::<ExchangeRows>)?.before;
    Some(format!("when the cluster is healthy, drop the table with the replaced rows: `DROP TABLE {table};`"))
}

fn snapshot_of_external_etcd(report: &NodeReport) -> Option<&str> {
    report.receipt.as_ref().filter(|receipt| receipt.kind.as_deref() == Some("external-etcd"))?.path.as_deref()
}

/// What to do about a route that is still down after the rollback.
pub(crate) fn next_for_unavailable_route(report: &NodeReport) -> Option<String> {
    if report.state() != Some(EndState::Restored) {
        return None;
    }
    let site = unavailable_routes(report).into_iter().next()?;
    Some(format!("find out why {site} is down. Start with `k3s kubectl get pods -A`"))
}

fn next_for_run(report: &NodeReport) -> Vec<String> {
    if report.goal == Goal::Reboot
        && let Some(next) = reboot_verdict::next(report)
    {
        return next;
    }
    let run = &report.run;
    let Some(state) = report.state() else {
        let mut next = vec![if report.turn.is_some() {
            format!("finish the rollback: `belay resume {run}`")
        } else {
            format!("continue with `belay resume {run}`, or roll back with `belay rollback {run}`")
        }];
        if may_be_down(report) {
            next.push("K3s may be down until then. Do not start it by hand.".to_owned());
        }
        next.extend(report.watchdog_warning());
        return next;
    };
    let hint = report.turn.as_ref().and_then(|turn| turn.fault.as_ref()).and_then(|fault| fault.hint.clone());
    let to = &report.to;
    match state {
        EndState::Committed if report.goal == Goal::Backup && snapshot_of_external_etcd(report).is_some() => {
            vec![NOTHING_TO_DO.to_owned()]
        }
        EndState::Committed if report.goal == Goal::Backup => {
            vec![format!("{NOTHING_TO_DO} `belay restore` lists all backups.")]
        }
        EndState::Committed if report.way_back.class == RollbackMode::Aside => {
            // The datastore that K3s created after losing its data is not worth restoring, and may not know all servers.
            let is_lost = report.lost.as_ref().is_some_and(|lost| lost.present_lost);
            let undo_hint = if report.receipt.is_some() && !is_lost {
                format!(" To undo this restore: `belay restore {}`", report.run)
            } else {
                String::new()
            };
            vec![format!("{NOTHING_TO_DO}{undo_hint}")]
        }
        // Offer a preview, but promise no rollback: with several servers, only `belay rollback` can tell whether one is still possible.
        EndState::Committed if report.left_open.is_empty() && can_roll_back_later(report) => {
            vec![format!("{NOTHING_TO_DO} To preview a rollback: `belay rollback {run}`")]
        }
        EndState::Committed => vec![NOTHING_TO_DO.to_owned()],
        EndState::Restored | EndState::Unchanged if report.turn.as_ref().is_some_and(RollbackReport::is_without_fault) => {
            let halted = report.turn.as_ref().is_some_and(|turn| turn.halted.is_some());
            let untested = (!halted && report.goal == Goal::Upgrade).then(|| "it is not known whether the release works.".to_owned());
            untested.into_iter().chain([how_to_repeat(report)]).collect()
        }
        EndState::Restored | EndState::Unchanged if report.goal == Goal::Restore => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.extend(where_to_look(report));
            next.push("`belay restore` lists what can be restored.".to_owned());
            next
        }
        EndState::Restored | EndState::Unchanged if report.turn.as_ref().is_some_and(|turn| turn.asked) => {
            vec![format!("{NOTHING_TO_DO} To try again: `belay upgrade --to {to}`")]
        }
        EndState::Restored => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.extend(where_to_look(report));
            next.push(format!("fix the cause, then try again: `belay upgrade --to {to}`"));
            next
        }
        EndState::Unchanged if report.goal == Goal::Backup => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.push("fix the cause, then run `belay backup` again.".to_owned());
            next
        }
        EndState::Unchanged => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.push(format!("fix the cause, then try again: `belay upgrade --to {to}`"));
            next
        }
        EndState::NeedsHuman => repair(report),
        EndState::Abandoned => vec![
            "the run's files are still on the node. `belay restore` lists the backups, and `belay prune` removes the rest.".to_owned(),
        ],
    }
}

/// Whether the run is known to have kept what a manual rollback needs.
fn can_roll_back_later(report: &NodeReport) -> bool {
    let mode = report.way_back.class;
    mode == RollbackMode::Keep || (mode == RollbackMode::Binary && report.goal == Goal::Upgrade)
}

/// How to read K3s' log for the time of the run, if the run has stopped K3s. The pattern matches every unit name that K3s' installer
/// uses.
pub(crate) fn where_to_look(report: &NodeReport) -> Option<String> {
    report.begun(StepKind::Stop)?;
    if report.steps.iter().any(|step| step.kind == Some(StepKind::Start) && !step.back && step.started.is_some()) {
        return Some(format!("read K3s' log: `belay logs {}`", report.run));
    }
    let since = report.started.map_or_else(String::new, |at| format!(" --since '{}'", crate::date_and_time(at)));
    Some(format!("read K3s' log on {}: `journalctl -u 'k3s*'{since}`", report.node))
}

/// How to repeat a run that ended early although nothing failed.
fn how_to_repeat(report: &NodeReport) -> String {
    let to = &report.to;
    match report.goal {
        Goal::Upgrade => format!(
            "to try again, run `belay upgrade --to {to}` with the same options. `belay apply` needs a new plan."
        ),
        Goal::Rehearse | Goal::Drill | Goal::Reboot => "to try again, run the same command.".to_owned(),
        Goal::Backup => "to try again, run `belay backup`.".to_owned(),
        Goal::Restore => "to try again, run the same command. `belay restore` lists what can be restored.".to_owned(),
    }
}

/// What to do after a run that needs manual intervention.
fn repair(report: &NodeReport) -> Vec<String> {
    let failed = report.steps.iter().rev().find_map(|step| step.fault());
    let mut next: Vec<String> = failed.and_then(|fault| fault.hint.clone()).into_iter().collect();
    let node = &report.node;
    let run = &report.run;
    let what = if report.turn.is_some() { " the rollback" } else { "" };
    next.push(format!("fix the cause on {node}, then retry{what}: `belay resume {run}`"));
    next.push(match backup_to_restore(report) {
        Some(backup) => format!("or restore the backup: `belay abandon {run}`, then `belay restore {backup}`"),
        None => format!("or end the run, so that others can start: `belay abandon {run}`"),
    });
    next.push(format!("K3s may be down on {node}. Read its log there: `journalctl -u 'k3s*'`"));
    let kept: Vec<String> = report.steps.iter().filter_map(file_needed_for_repair).collect();
    if !kept.is_empty() {
        next.push(format!("do not delete these until K3s is healthy: {}.", kept.join(", ")));
    }
    next
}

/// The run whose backup the user can restore: this one, or, if it made no backup, the one that it restored.
fn backup_to_restore(report: &NodeReport) -> Option<&str> {
    if report.receipt.is_some() && snapshot_of_external_etcd(report).is_none() {
        return Some(report.run.as_str());
    }
    report.restore.as_ref().map(|source| source.run.as_str())
}

/// The path of a file that a step left on the node and that a repair may need: the backup, the rollback copy or the
/// other binary.
fn file_needed_for_repair(step: &StepReport) -> Option<String> {
    let backup = step.proof_of::<ProveBackup>().map(|proof| proof.receipt.path);
    backup.or_else(|| Some(step.proof_of::<SaveRollbackCopy>()?.path)).or_else(|| Some(step.proof_of::<Swap>()?.slot))
}

/// Whether K3s was stopped and has not been started successfully since.
fn may_be_down(report: &NodeReport) -> bool {
    use StepKind::{Start, Stop};
    let last = report
        .steps
        .iter()
        .rfind(|step| matches!(step.kind, Some(Start | Stop)) && step.state != StepOutcome::NotReached);
    let never_stopped_k3s = report.turn.as_ref().is_some_and(|turn| turn.reached == Reached::Prepared);
    !never_stopped_k3s && last.is_some_and(|step| !(step.kind == Some(Start) && step.state == StepOutcome::Done))
}

//! The sentences of a report: how the run ended, why it went back, and what the user should do next.

use belay_engine::{EndState, Verdict};
use belay_facts::{DatastoreKind, Destination};
use belay_plan::{Goal, Reached, StepKind, WayClass, etcd_restore_commands};
use belay_steps::{ExchangeRows, Impact, Keep, ProveBackup, Swap};
use serde::Deserialize as _;

use crate::model::{NodeReport, StepOutcome, StepReport, TurnReport};
use crate::{count, reboot_text};

/// Describes the result of the run in one or two sentences.
pub(crate) fn verdict(report: &NodeReport) -> String {
    let (node, from, to) = (&report.node, &report.from, &report.to);
    let Some(end) = &report.end else { return interrupted(report) };
    if report.goal == Goal::Reboot
        && let Some(verdict) = reboot_text::verdict(report)
    {
        return verdict;
    }
    let turn = report.turn.as_ref();
    match end.state {
        EndState::Committed if report.goal == Goal::Backup => {
            let receipt = report.receipt.as_ref();
            let path = receipt.and_then(|receipt| receipt.path.as_deref()).unwrap_or("an unknown place");
            let level =
                receipt.and_then(|receipt| receipt.level.as_deref()).map_or("not proven", crate::proof::level_words);
            let copied = report.copied.as_ref().map_or_else(String::new, |copied| format!(" and in {copied}"));
            format!("{node} is backed up in {path}{copied}; proven: {level}.")
        }
        EndState::Committed if !report.left_open.is_empty() => format!("{node} runs {to}."),
        EndState::Committed => format!("{node} runs {to}, and every gate said yes through the soak."),
        EndState::Restored if turn.is_some_and(|turn| turn.asked) => {
            format!("{node} is back on {from}, as asked. The cluster is {}.", as_it_was(report))
        }
        // The release was not at fault, or was not tested yet.
        EndState::Restored if turn.is_some_and(|turn| turn.is_without_fault() || turn.is_before_start()) => {
            let cause = turn.map_or_else(String::new, cause);
            format!("{node} is back on {from}: {cause}. The cluster is {}.", as_it_was(report))
        }
        EndState::Restored => {
            let cause = turn.map_or_else(|| end.why.clone(), cause);
            format!(
                "{to} failed on {node}: {cause}. Belay went back to {from}, and the cluster is {}.",
                as_it_was(report)
            )
        }
        EndState::Unchanged if turn.is_some_and(|turn| turn.asked) => {
            format!("The run was stopped, as asked, before it changed K3s on {node}. {node} still runs {from}.")
        }
        EndState::Unchanged => {
            let cause = turn.map_or_else(|| end.why.clone(), cause);
            format!("The run ended before it changed K3s on {node}: {cause}. {node} still runs {from}.")
        }
        EndState::NeedsHuman => {
            let tried = if turn.is_some() {
                format!("neither {to} nor {from} could be shown to work")
            } else {
                format!("{to} could not be shown to work")
            };
            format!("{node} needs a human: {tried}, and Belay tries nothing more.")
        }
        EndState::Abandoned => format!("The run on {node} was abandoned: Belay does nothing more for it."),
    }
}

/// What is still wrong after a way back.
pub(crate) fn not_well_yet(report: &NodeReport) -> Option<String> {
    if let [first, more @ ..] = sites_away(report).as_slice() {
        let others = if more.is_empty() {
            String::new()
        } else {
            format!(", like {}", count(more.len(), "other site", "other sites"))
        };
        return Some(format!("not well yet: {first} is still away{others}"));
    }
    let back = report.steps.iter().filter(|step| step.back);
    let unfinished = back.filter_map(|step| Impact::deserialize(step.proof()?).ok()?.unfinished).next_back();
    Some(format!("not well yet: {}", unfinished.or(report.left_open.first().map(|it| it.says.clone()))?))
}

/// Completes "the cluster is …" for a run that went back.
pub(crate) fn as_it_was(report: &NodeReport) -> String {
    if let Some(wrong) = not_well_yet(report) {
        return wrong;
    }
    match (&report.fall, report.went_back_by) {
        (Some(fall), _) => {
            let (why, to) = (cause(fall), &report.to);
            format!("as it was before the swap: with the data of {to}, {why}, so the stopped copy was put back")
        }
        (None, Some(WayClass::Binary)) => "as it was, with everything that was written meanwhile".to_owned(),
        (None, _) => "as it was".to_owned(),
    }
}

/// The sites that answered before the run, and did not when they were last asked.
fn sites_away(report: &NodeReport) -> Vec<String> {
    report.sites.iter().filter(|site| site.is_worse()).map(ToString::to_string).collect()
}

/// Why the run went back, as a clause.
pub(crate) fn cause(turn: &TurnReport) -> String {
    if turn.asked {
        return "a user asked for it".to_owned();
    }
    if let Some(halted) = &turn.halted {
        return format!("it was {halted}");
    }
    match (turn.gates.first(), &turn.step) {
        (Some(gate), _) if gate.answer.verdict == Verdict::No => format!("the gate {} said no", gate.answer.name),
        (Some(gate), _) => format!("the gate {} gave no answer in time", gate.answer.name),
        (None, Some(step)) => format!("the step {step} failed"),
        (None, None) => turn.why.clone(),
    }
}

/// Says where a run was interrupted.
fn interrupted(report: &NodeReport) -> String {
    let node = &report.node;
    let last = report.steps.iter().rfind(|step| step.state != StepOutcome::NotReached);
    let place = match (&report.turn, last) {
        (_, None) => "before its first step".to_owned(),
        (None, Some(step)) => format!("at {}", step.id),
        (Some(turn), Some(step)) if step.back => format!("at {}, while it went back because {}", step.id, cause(turn)),
        (Some(turn), Some(_)) => format!("before it could go back because {}", cause(turn)),
    };
    format!("This run has not ended: it was interrupted on {node} {place}.")
}

/// What the user should do next, in order.
pub(crate) fn next(report: &NodeReport) -> Vec<String> {
    on_same_nodes(std::slice::from_ref(report), report.ssh.as_ref(), &[], next_for_node(report))
}

/// Adds the options without which a command would act on this machine, on a node that was left out, or without its drain. A command
/// that takes a run finds them in its plan.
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
    let complete = |part: &str| match part.strip_prefix("belay ").map(|rest| rest.split_once(' ').unwrap_or((rest, "")))
    {
        Some(("backup" | "prune" | "restore", "")) => format!("{part}{node}"),
        Some(("restore", _)) => format!("{part}{node}{without}"),
        Some(("plan" | "upgrade", _)) => format!("{part}{node}{without}{drain}"),
        _ => part.to_owned(),
    };
    next.iter().map(|line| line.split('`').map(complete).collect::<Vec<_>>().join("`")).collect()
}

pub(crate) fn next_for_node(report: &NodeReport) -> Vec<String> {
    let mut next = next_for_run(report);
    next.extend(next_for_external_datastore(report));
    if let Some(look) = next_for_sites(report) {
        if report.turn.as_ref().is_some_and(|turn| turn.asked) {
            next.clear();
        }
        next.insert(0, look);
    }
    next
}

/// What Belay leaves to people: the restore of an external etcd, and the rows that a restore has kept in a database.
fn next_for_external_datastore(report: &NodeReport) -> Option<String> {
    if let Some(path) = snapshot_of_external_etcd(report) {
        let commands = etcd_restore_commands(&format!("{path}/{}", DatastoreKind::ExternalEtcd.stored_name()));
        let is_of_use = matches!(report.state(), Some(EndState::Committed | EndState::NeedsHuman));
        return is_of_use.then(|| format!("if you ever need the backup: {commands}."));
    }
    let table = report.steps.iter().find_map(StepReport::proof_of::<ExchangeRows>).map(|proof| proof.before);
    let table = table.filter(|_| report.state() == Some(EndState::Committed))?;
    Some(format!("when all is well, remove the table of the earlier rows: `DROP TABLE {table};`"))
}

fn snapshot_of_external_etcd(report: &NodeReport) -> Option<&str> {
    report.receipt.as_ref().filter(|receipt| receipt.kind.as_deref() == Some("external-etcd"))?.path.as_deref()
}

/// What to do about a site that the way back did not bring back.
pub(crate) fn next_for_sites(report: &NodeReport) -> Option<String> {
    let site = sites_away(report).into_iter().next().filter(|_| report.state() == Some(EndState::Restored))?;
    Some(format!("find out why {site} is away. Begin with: k3s kubectl get pods -A"))
}

fn next_for_run(report: &NodeReport) -> Vec<String> {
    if report.goal == Goal::Reboot
        && let Some(next) = reboot_text::next(report)
    {
        return next;
    }
    let run = &report.run;
    let Some(state) = report.state() else {
        let mut next = vec![if report.turn.is_some() {
            format!("`belay resume {run}` finishes going back.")
        } else {
            format!("`belay resume {run}` continues it, `belay rollback {run}` goes back.")
        }];
        if may_be_down(report) {
            next.push("K3s may be down until then. Do not start it by hand.".to_owned());
        }
        next.extend(report.guard_sentence());
        return next;
    };
    let hint = report.turn.as_ref().and_then(|turn| turn.fault.as_ref()).and_then(|fault| fault.hint.clone());
    let to = &report.to;
    match state {
        EndState::Committed if report.goal == Goal::Backup && snapshot_of_external_etcd(report).is_some() => {
            vec!["nothing.".to_owned()]
        }
        EndState::Committed if report.goal == Goal::Backup => {
            vec!["nothing. `belay restore` lists this backup with the others; `belay prune` never removes the last good one.".to_owned()]
        }
        EndState::Committed if report.way_back.class == WayClass::Aside => {
            // What K3s has begun after the loss of its data is no state to return to, and may not know all servers.
            let is_lost = report.lost.as_ref().is_some_and(|lost| lost.present_lost);
            let back = report
                .receipt
                .as_ref()
                .filter(|_| !is_lost)
                .map(|_| format!(" `belay restore {}` shows the way to the state before.", report.run));
            vec![format!("nothing.{}", back.unwrap_or_default())]
        }
        EndState::Committed => {
            vec!["nothing. The files that allow a rollback stay on the node until the next run commits.".to_owned()]
        }
        EndState::Restored | EndState::Unchanged if report.turn.as_ref().is_some_and(TurnReport::is_without_fault) => {
            let halted = report.turn.as_ref().is_some_and(|turn| turn.halted.is_some());
            let cause = report.turn.as_ref().map_or_else(String::new, cause);
            let meaning = match halted {
                true => format!("nothing was at fault: {cause}."),
                false => "it is not known whether the release works.".to_owned(),
            };
            vec![meaning, how_to_repeat(report)]
        }
        EndState::Restored | EndState::Unchanged if report.goal == Goal::Restore => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.extend(where_to_look(report));
            next.push("the present data were kept; `belay restore` lists what can be restored.".to_owned());
            next
        }
        EndState::Restored | EndState::Unchanged if report.turn.as_ref().is_some_and(|turn| turn.asked) => {
            vec![format!("nothing. This plan cannot be applied again; `belay plan --to {to}` makes a new one.")]
        }
        EndState::Restored => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.extend(where_to_look(report));
            next.push(format!(
                "when the cause is mended, `belay upgrade --to {to}` makes a new plan; this one cannot be applied again."
            ));
            next
        }
        EndState::Unchanged if report.goal == Goal::Backup => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.push("fix the cause, then run `belay backup` again.".to_owned());
            next
        }
        EndState::Unchanged => {
            let mut next: Vec<String> = hint.into_iter().collect();
            next.push(format!(
                "fix the cause, then make a new plan with `belay plan --to {to}`; this one cannot be applied again."
            ));
            next
        }
        EndState::NeedsHuman => repair(report),
        EndState::Abandoned => vec![
            "its files stay on the node: `belay restore` lists the backups, `belay prune` removes the rest.".to_owned(),
        ],
    }
}

/// Leads to K3s' log of the time of the run, if the run has stopped K3s. The pattern fits every name that K3s' installer gives a unit.
pub(crate) fn where_to_look(report: &NodeReport) -> Option<String> {
    report.begun(StepKind::Stop)?;
    let since = report.started.map_or_else(String::new, |at| format!(" --since '{}'", crate::date_and_time(at)));
    Some(format!("read K3s' log on {}: `journalctl -u 'k3s*'{since}`", report.node))
}

/// How to do the same again, after a run that was not at fault.
fn how_to_repeat(report: &NodeReport) -> String {
    let to = &report.to;
    match report.goal {
        Goal::Upgrade => format!(
            "you can run `belay upgrade --to {to}` again with the same options. A plan can be applied only once, so `belay apply` needs a new one."
        ),
        Goal::Rehearse | Goal::Drill | Goal::Reboot => "you can run the same command again.".to_owned(),
        Goal::Backup => "you can run `belay backup` again.".to_owned(),
        Goal::Restore => "you can run the same command again; `belay restore` lists what can be restored.".to_owned(),
    }
}

/// What to do after a run that needs a human.
fn repair(report: &NodeReport) -> Vec<String> {
    let failed = report.steps.iter().rev().find_map(|step| step.fault());
    let mut next: Vec<String> = failed.and_then(|fault| fault.hint.clone()).into_iter().collect();
    let node = &report.node;
    next.push(format!("look at the unit on {node} with `systemctl status` and `journalctl -u`: K3s may be down, or run without having passed its gates."));
    let run = &report.run;
    next.push(format!("when the cause is fixed, `belay resume {run}` tries again."));
    let abandon = format!("or abandon the run with `belay abandon {run}`. After that ");
    next.push(match backup_to_restore(report) {
        Some(backup) => {
            format!("{abandon}`belay restore {backup}` restores the backup, and other runs can start.")
        }
        None => format!("{abandon}other runs can start."),
    });
    let kept: Vec<String> = report.steps.iter().filter_map(kept_for_way_back).collect();
    if !kept.is_empty() {
        next.push(format!("keep these until K3s works again: {}.", kept.join(", ")));
    }
    next
}

/// The run whose backup the user can restore: this one, or, if it made no backup, the one that it restored.
fn backup_to_restore(report: &NodeReport) -> Option<&str> {
    let own =
        report.receipt.as_ref().filter(|_| snapshot_of_external_etcd(report).is_none()).map(|_| report.run.as_str());
    own.or_else(|| report.restore.as_ref().map(|source| source.run.as_str()))
}

/// The path of a file that a step left on the node and that a repair may need: the backup, the stopped copy or the
/// other binary.
fn kept_for_way_back(step: &StepReport) -> Option<String> {
    let backup = step.proof_of::<ProveBackup>().map(|proof| proof.receipt.path);
    backup.or_else(|| Some(step.proof_of::<Keep>()?.path)).or_else(|| Some(step.proof_of::<Swap>()?.slot))
}

/// Whether K3s was stopped and has not been started successfully since.
fn may_be_down(report: &NodeReport) -> bool {
    use StepKind::{Start, Stop};
    let last = report
        .steps
        .iter()
        .rfind(|step| matches!(step.kind, Some(Start | Stop)) && step.state != StepOutcome::NotReached);
    let restored = report.turn.as_ref().is_some_and(|turn| turn.reached == Reached::Prepared);
    !restored && last.is_some_and(|step| !(step.kind == Some(Start) && step.state == StepOutcome::Done))
}

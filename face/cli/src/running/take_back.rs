//! Goes back to an earlier state of a server: `rollback` after a commit, and `restore`.
//!
//! First lists the objects that were written since then. Replaces the present only after the user has confirmed that
//! loss with `--discard-writes-since`. The new run itself is made by `belay_plan::restore_plan`.

use std::io::IsTerminal as _;

use belay_facts::{CopyKind, Destination, Facts};
use belay_node::{Difference, Restorable};
use belay_plan::{ClusterPlan, Plan, Refusal, RestoreRequest, Server, Unread, plan_rollback, restore_plan};
use belay_report::{LostObject, Mark, count, sorted_by_author};

use crate::args::{DiscardArgs, NodesArgs, OutputFormat};
use crate::context::{Context, today};
use crate::error::CommandError;
use crate::gathering::facts::gather_facts;
use crate::output;
use crate::planning::make::print_plan_json;
use crate::reaching::link::open_link;
use crate::running::binaries_back::{BinariesBack, RunOfCluster};
use crate::running::confirm::confirm;
use crate::running::earlier_copy::{restore_source, taken_at};
use crate::running::held::ensure_no_open_run_on_node;
use crate::running::present;
use crate::running::run::{Prepared, run_plan};
use crate::running::several_servers::Whole;

/// How many lost objects the screen lists. JSON output has all of them.
const MAX_SHOWN: usize = 20;

/// The earlier state to go back to.
pub struct Earlier<'a> {
    pub what: CopyKind,
    /// The run that made the copy.
    pub run: String,
    /// The time that the user types to confirm the loss, if it is not when the copy was made. For a rollback it is the
    /// commit.
    pub since: Option<jiff::Timestamp>,
    /// The facts from that run, since the cluster's API may no longer answer.
    pub facts_then: Option<Facts>,
    /// The run, if it had agents that go back as well.
    pub of_cluster: Option<RunOfCluster<'a>>,
    /// How to reach the other nodes, if several servers can be restored.
    pub nodes: Option<&'a NodesArgs>,
}

/// Replaces the present state with an earlier one, if the user has confirmed the loss of later writes. Otherwise lists
/// those writes and returns an error.
pub async fn take_back(
    context: &Context,
    node: Option<Destination>,
    earlier: Earlier<'_>,
    args: &DiscardArgs,
    backup_to: Option<String>,
) -> Result<u8, CommandError> {
    if !args.dry_run {
        ensure_no_open_run_on_node(context, node.as_ref()).await?;
    }
    let mut facts = gather_facts(node.as_ref()).await?.facts;
    let server = Server { name: name_of_first(&facts), ssh: node.clone() };
    let BinariesBack { servers, of_servers, agents } = match &earlier.of_cluster {
        Some(run) => run.plan_binaries(&mut facts, node.as_ref(), args.soak).await?,
        None => BinariesBack { servers: vec![server.clone()], of_servers: Vec::new(), agents: Vec::new() },
    };
    if let Some(run) = &earlier.of_cluster
        && !run.server_goes_back(&facts)?
    {
        if agents.is_empty() && of_servers.is_empty() {
            let (run, next) = (run.dir.id(), "see what the run did: belay report");
            return Err(CommandError::refused(format!(
                "no node has a version from run {run} that could be taken back"
            ))
            .with_hint(format!("{next} {run}")));
        }
        let plan = plan_rollback(servers, of_servers, agents, 1, today())?;
        // No write is lost here, so nobody has typed a time. Scripts have never been asked.
        if !args.dry_run && !args.yes && args.discard_writes_since.is_none() && std::io::stdin().is_terminal() {
            output::print_note(&belay_report::cluster_plan_text(&plan, output::style()));
            confirm(&format!("Restart K3s on {} with {}?", count(plan.nodes.len(), "node", "nodes"), plan.to))?;
        }
        return carry_out(context, args, plan, facts).await;
    }
    let mut link = open_link(node.as_ref()).await?;
    let copies = link.restorables().await?;
    let found = copies.iter().find(|copy| copy.what == earlier.what && copy.run == earlier.run).cloned();
    let found = found.ok_or_else(|| missing_copy(&earlier, &copies))?;
    let server_then = link.earlier(earlier.what, &earlier.run).await?;
    let node_now = facts.nodes.first().cloned();
    let whole = if Whole::is_needed(node_now.as_ref(), &server_then) {
        let nodes = earlier.nodes.ok_or_else(|| several_servers_refusal(&earlier.run))?;
        let backup = (found.clone(), server_then.clone(), earlier.facts_then.clone());
        Some(Whole::reach(facts.clone(), backup, node.as_ref(), nodes, args.soak).await?)
    } else {
        None
    };
    let unread = node_now.as_ref().and_then(|now| present::why_unreadable(now, &found));
    let go_back: Vec<&str> = agents.iter().map(Plan::node).chain([server.name.as_str()]).collect();
    if whole.is_none() {
        present::ensure_no_newer_agents(&facts, &go_back, &found.version)?;
    }
    let taken_at = taken_at(&found);
    // In whole seconds, since the user types the time as Belay has printed it.
    let since = jiff::Timestamp::from_second(earlier.since.unwrap_or(taken_at).as_second()).unwrap_or(taken_at);
    let typed = args.discard_writes_since.map(jiff::Timestamp::as_second);
    // If K3s is down and its data cannot be read, no confirmation is needed: Belay keeps what is left as files.
    let loses_writes = unread.is_none() || node_now.as_ref().is_some_and(present::k3s_is_active);
    if typed != Some(since.as_second()) && !args.dry_run && loses_writes {
        let lost = link.difference(earlier.what, &earlier.run).await?;
        return refuse_with_lost_writes(context, &found, since, typed.is_some(), lost);
    }
    drop(link);
    if let Some(whole) = whole {
        return restore_whole(context, args, &whole, backup_to).await;
    }
    if let (Some(why), Some(now)) = (&unread, &node_now) {
        present::ensure_same_name_and_addresses(now, &server_then)?;
        let set_aside = format!("{why}; Belay sets aside the remaining data as files");
        for note in [Some(set_aside), present::changed_address_note(now, &server_then)].into_iter().flatten() {
            output::print_note(output::style().paragraph(Mark::Unsure, &note).trim_end());
        }
    }
    let facts = present::with_earlier_cluster(facts, &server_then, earlier.facts_then);
    let unread = unread.and_then(|why| Some(Unread { why, earlier_k3s: present::earlier_node(&found)? }));
    let request = RestoreRequest {
        to: found.version.clone(),
        datastore: found.datastore,
        source: restore_source(found),
        ssh: node,
        backup_to,
        soak: args.soak,
        date: today(),
        unread,
    };
    let plan = restore_plan(&facts.of_node(&server.name).ok_or(Refusal::Facts)?, request)?;
    carry_out(context, args, plan_rollback(servers, vec![plan], agents, 1, today())?, facts).await
}

/// The error if only the data of one of several servers would go back. It would forget what it has promised to the others.
fn several_servers_refusal(run: &str) -> CommandError {
    CommandError::refused("this server is one of several that share one etcd, so its data cannot go back alone")
        .with_hint(format!("restore all servers, from the backup of this one: belay restore {run}"))
}

/// Restores several servers, after a backup of the present.
async fn restore_whole(
    context: &Context,
    args: &DiscardArgs,
    whole: &Whole,
    backup_to: Option<String>,
) -> Result<u8, CommandError> {
    let plan = whole.plan().await?;
    if args.dry_run {
        return carry_out(context, args, plan, whole.facts().clone()).await;
    }
    let present = match whole.back_up_present(context, backup_to).await? {
        Ok(present) => present,
        Err(code) => return Ok(code),
    };
    whole.share_backup(context).await?;
    let code = carry_out(context, args, plan, whole.facts().clone()).await?;
    if let Some(run) = present {
        output::print_note(&format!("To return to the state before this restore: belay restore {run}"));
    }
    if let Some(lost) = whole.describe_lost() {
        output::print_note(output::style().paragraph(Mark::Unsure, &lost).trim_end());
    }
    Ok(code)
}

/// The server is the first node in its facts.
fn name_of_first(facts: &Facts) -> String {
    facts.nodes.first().map(|node| node.name.clone()).unwrap_or_default()
}

/// Runs the plan, or with `--dry-run` only shows it.
async fn carry_out(context: &Context, args: &DiscardArgs, plan: ClusterPlan, facts: Facts) -> Result<u8, CommandError> {
    if !args.dry_run {
        return run_plan(
            context,
            Prepared { plan, facts, findings: Vec::new(), preview: None, follow_ups: Vec::new(), allowance: None },
        )
        .await;
    }
    match context.format {
        OutputFormat::Json => print_plan_json(&plan)?,
        OutputFormat::Text => {
            output::print(&belay_report::cluster_plan_text(&plan, output::style()));
            output::print("\nNothing was changed (--dry-run).\n");
        }
    }
    Ok(0)
}

/// Lists the writes that would be lost. The error names the command that confirms the loss.
fn refuse_with_lost_writes(
    context: &Context,
    found: &Restorable,
    since: jiff::Timestamp,
    typed: bool,
    lost: Difference,
) -> Result<u8, CommandError> {
    let objects: Vec<LostObject> = lost.objects.iter().map(report_object).collect();
    let n = objects.len() + usize::try_from(lost.unlisted).unwrap_or(usize::MAX);
    let (verb, moment) = match found.what {
        CopyKind::Kept => ("rollback", "commit"),
        CopyKind::Backup => ("restore", "backup"),
    };
    let wrong_time =
        if typed { format!("the time that you typed is not that of the {moment}; ") } else { String::new() };
    let what = match &lost.unread {
        Some(unread) => format!("everything written since then, which Belay cannot list: {unread}"),
        None => format!("{} written since then", count(n, "object", "objects")),
    };
    let error = CommandError::refused(format!(
        "{wrong_time}going back to {} as of {} loses {what}",
        found.version,
        taken_at(found)
    ))
    .with_hint(format!(
        "to go back and lose them, type the time of the {moment}: belay {verb} {} --discard-writes-since {since}",
        found.run
    ))
    .with_hint("Belay backs up the present first, and returns to it by itself if the earlier version is not well");
    match context.format {
        OutputFormat::Text => {
            print_lost_objects(&objects, n, lost.complete);
            Err(error)
        }
        // One JSON document, which contains the error.
        OutputFormat::Json => {
            let (complete, uncounted) = (lost.complete, &lost.uncounted);
            let message = serde_json::json!({ "message": error.message, "next": error.hints });
            let model = serde_json::json!({
                "error": message, "earlier": found, "discard-writes-since": since,
                "lost": objects, "lost-complete": complete, "uncounted": uncounted,
            });
            output::json(&model)?;
            Ok(error.exit_code())
        }
    }
}

fn print_lost_objects(objects: &[LostObject], n: usize, complete: bool) {
    let style = output::style();
    for object in sorted_by_author(objects).into_iter().take(MAX_SHOWN) {
        let line = format!("{:13} {}", object.change.replace('-', " "), object.display());
        output::print(&style.paragraph(Mark::Plain, &line));
    }
    if n > MAX_SHOWN {
        output::print(&style.paragraph(Mark::Plain, &format!("and {} more; --output json lists all", n - MAX_SHOWN)));
    }
    if !complete && n > 0 {
        let unsure = "The datastore no longer has all changes, so this list may be incomplete.";
        output::print(&style.paragraph(Mark::Unsure, unsure));
    }
}

fn report_object(lost: &belay_node::LostObject) -> LostObject {
    let change = serde_json::to_value(lost.change).ok().and_then(|value| value.as_str().map(str::to_owned));
    LostObject {
        resource: lost.resource.clone(),
        namespace: lost.namespace.clone(),
        name: lost.name.clone(),
        change: change.unwrap_or_default(),
        key: lost.key.clone(),
    }
}

/// The error if the node no longer has the copy. It names what else leads back.
fn missing_copy(earlier: &Earlier, copies: &[Restorable]) -> CommandError {
    match earlier.what {
        CopyKind::Kept => {
            let why = format!(
                "the node no longer has the data from before run {}: the next run that commits removes them, and so does \
                 `belay prune`",
                earlier.run
            );
            let other = hint_for_other_rollback(copies, &earlier.run);
            let error = other.into_iter().fold(CommandError::refused(why), CommandError::with_hint);
            error.with_hint("list the backups, which may include one of this run: belay restore")
        }
        CopyKind::Backup => CommandError::refused(format!("the node has no proven backup of run {}", earlier.run))
            .with_hint("list the backups: belay restore"),
    }
}

/// The command for the newest other run that can still be rolled back.
pub fn hint_for_other_rollback(copies: &[Restorable], run: &str) -> Option<String> {
    let other = copies.iter().rfind(|one| one.what == CopyKind::Kept && one.run != run)?;
    Some(format!("run {0} can still be rolled back, to {1}: belay rollback {0}", other.run, other.version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_names_the_newest_other_run_with_a_way_back() {
        let copy = |what, run: &str| Restorable {
            what,
            run: run.to_owned(),
            version: "v1.35.4+k3s1".parse().unwrap(),
            datastore: belay_facts::DatastoreKind::Sqlite,
            taken_at_unix: 0,
            revision: 1,
            path: String::new(),
            binary: String::new(),
            binary_digest: belay_facts::Digest::of(b""),
            binary_size: 0,
            of: None,
        };
        let copies = [copy(CopyKind::Backup, "r1"), copy(CopyKind::Kept, "r1"), copy(CopyKind::Backup, "r2")];
        let hint = hint_for_other_rollback(&copies, "r2").unwrap();
        assert!(hint.contains("v1.35.4+k3s1") && hint.ends_with("belay rollback r1"), "{hint}");
        assert_eq!(hint_for_other_rollback(&copies, "r1"), None);
        assert_eq!(hint_for_other_rollback(&copies[2..], "r1"), None);
    }
}

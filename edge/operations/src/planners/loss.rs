//! Shows what a rollback or a restore discards. Belay replaces the current data only after the user confirms.

use belay_facts::{CopyKind, Destination, ErrorCode, Span};
use belay_node::{Difference, LinkError, Restorable};
use belay_plan::RollbackPlanner;
use belay_report_model::{describe_consequences, rejoin_step, restore_effects};
use jiff::Timestamp;

use super::volumes::read_volume_effects;
use crate::context::Context;
use crate::error::{Detail, Error, LostWrites};
use crate::logins::link::open_link;
use crate::request::{Mode, RollbackOptions};

/// Enough to read two complete datastores from a slow disk, and to take a snapshot of etcd first.
const COMPARE: Span = Span::seconds(300);
/// Once the user has confirmed, a broken datastore must not delay its own restore.
const COMPARE_AGAIN: Span = Span::seconds(20);
/// How many files, volumes and other effects are listed individually. JSON output includes all of them.
const MAX_SHOWN: usize = 20;

/// Warns of files, volumes and other effects. Lists the writes that would be lost, unless the user has given the time `since`. The error names
/// the command that continues.
pub async fn ensure_loss_is_confirmed(
    context: &Context,
    planner: &RollbackPlanner,
    (copy, since): (&Restorable, Timestamp),
    options: &RollbackOptions,
    mode: Mode,
) -> Result<(), Error> {
    planner.warnings.iter().for_each(|warning| log::warn!("{warning}"));
    // Compare whole seconds, since the user enters the time as Belay printed it.
    let confirmed_second = options.discard_writes_since.map(Timestamp::as_second);
    let needs_confirmation =
        confirmed_second != Some(since.as_second()) && mode != Mode::DryRun && planner.loses_writes(copy);
    let server = planner.facts.asked_node().and_then(|node| planner.ssh.get(&node.name));
    let lost = read_difference(server, copy, if needs_confirmation { COMPARE } else { COMPARE_AGAIN }).await;
    let volumes = read_volume_effects(context, planner, &options.nodes, &lost.volumes).await;
    let since = Timestamp::from_second(since.as_second()).unwrap_or(since);
    let loss = LostWrites { earlier: copy.clone(), since, lost, volumes };
    warn_of_effects(&loss);
    if !needs_confirmation {
        return Ok(());
    }
    let (verb, moment, state) = match copy.what {
        CopyKind::Kept => ("rollback", "commit", format!("from before run {}", copy.run)),
        CopyKind::Backup => ("restore", "backup", format!("from the backup of {since}")),
    };
    let wrong_time = confirmed_second
        .map(|_| format!(" The time that you specified is not the time of the {moment}."))
        .unwrap_or_default();
    let what = match &loss.lost.unread {
        Some(unread) => format!("all later writes are discarded, and they could not be listed: {unread}"),
        None => restore_effects(&loss.objects(), loss.lost.unlisted, loss.lost.present_lost),
    };
    let node = server.filter(|_| copy.what == CopyKind::Backup).map(|ssh| format!(" --node {ssh}")).unwrap_or_default();
    let without = options.nodes.without.iter().fold(String::new(), |all, node| all + " --without " + node);
    let command = format!("belay {verb} {} --discard-writes-since {since}{node}{without}", copy.run);
    let effect = format!("If you confirm, Belay restores {} and the datastore {state}. Then {what}.", copy.version);
    Err(Error::refused(
        ErrorCode::ConfirmationRequired,
        format!("Nothing was changed yet: this {verb} needs your confirmation.{wrong_time} {effect}"),
    )
    .with_hint(format!("to confirm, run: {command}"))
    .with_hint("Belay backs up the current state first, if it is readable. To see the plan, add --dry-run")
    .with_detail(Detail::LostWrites(Box::new(loss))))
}

/// A failed comparison does not prevent a rollback. The user then confirms a loss of unknown size.
async fn read_difference(server: Option<&Destination>, copy: &Restorable, within: Span) -> Difference {
    let read = async || open_link(server).await?.difference(copy.what, &copy.run, within).await;
    let read = match read().await {
        Err(error) if error.is_transient() && !matches!(error, LinkError::Silent { .. }) => read().await,
        read => read,
    };
    read.unwrap_or_else(|error| Difference {
        unread: Some(error.to_string()),
        notes: vec![format!("the local volumes and the files in server/ could not be compared: {error}")],
        ..Difference::default()
    })
}

fn warn_of_effects(loss: &LostWrites) {
    let LostWrites { lost, volumes, .. } = loss;
    let objects = loss.objects();
    let files = lost.reverted_files.iter().map(|path| format!("{path} is reverted to its earlier state"));
    for (lines, what) in [
        (files.collect(), "files"),
        (volumes.iter().map(ToString::to_string).collect::<Vec<_>>(), "volumes"),
        (describe_consequences(&objects), "effects"),
    ] {
        lines.iter().take(MAX_SHOWN).for_each(|line| log::warn!("{line}"));
        if lines.len() > MAX_SHOWN {
            log::warn!("and {} more {what}; --output json lists all", lines.len() - MAX_SHOWN);
        }
    }
    rejoin_step(&objects).iter().for_each(|step| log::warn!("afterwards, {step}"));
    lost.notes.iter().for_each(|note| log::warn!("{note}"));
}

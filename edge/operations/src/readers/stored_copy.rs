//! Finds the backup copies and binaries that earlier runs left for a rollback or a restore.

use belay_engine::{ClusterEnd, EndState};
use belay_facts::{BackupOrigin, BackupReason, CopyKind, Digest, ErrorCode, KnownBackup, Retention, choose_backups};
use belay_plan::RollbackPlanner;
use belay_report_model::date_and_time;
use belay_runner::{Identities, StoredCopy};
use belay_steps::Backup;

use crate::context::Context;
use crate::error::Error;
use crate::given_file::read_given;
use crate::logins::link::open_link;
use crate::request::Copies;

/// Finds a copy that `--backup-to` made: that of this run, or else the last good one.
pub fn find_copy(context: &Context, from: &Copies, run: Option<&str>) -> Result<StoredCopy, Error> {
    let shown = from.path.display();
    let keys = from.identity.as_deref().map(read_identities).transpose()?.unwrap_or_default();
    let copies = StoredCopy::find_in(&from.path, &keys).map_err(|error| {
        Error::refused(ErrorCode::of_io(&error), format!("{shown} could not be read: {error}"))
            .with_hint("mount the disk or share, and specify the same directory as with --backup-to")
    })?;
    let chosen = match run {
        Some(run) => copies.iter().find(|copy| copy.run == run),
        None => last_good(context, &copies, from)?,
    };
    let Some(copy) = chosen else {
        let run_ids: Vec<&str> = copies.iter().map(|copy| copy.run.as_str()).collect();
        return Err(match (run, run_ids.as_slice()) {
            (Some(run), [_, ..]) => {
                Error::refused(ErrorCode::NotFound, format!("there is no backup of run {run} in {shown}"))
                    .with_hint(format!("the directory has backups of these runs: {}", run_ids.join(", ")))
            }
            _ => Error::refused(ErrorCode::NotFound, format!("there is no complete backup in {shown}")).with_hint(
                "specify the same directory as with --backup-to; each backup there has a receipt.json, or \
                    ends in .tar.age",
            ),
        });
    };
    copy.ensure_opens()
        .map_err(|why| Error::refused(ErrorCode::InvalidInput, &why).with_hint(why.hint()).with_file(&copy.path))?;
    let mut copy = copy.clone();
    copy.journalled = journalled_manifests(context, &copy.run);
    if copy.journalled.is_empty() {
        // Anyone with write access to the directory could bypass the verification against the journals by using a new name.
        let known = copies.iter().rfind(|other| run.is_none() && !journalled_manifests(context, &other.run).is_empty());
        if let Some(known) = known {
            let why = format!("no journal on this machine has a record of the newest copy, {}", copy.path.display());
            return Err(Error::refused(ErrorCode::ConfirmationRequired, why)
                .with_hint(format!("if you trust its origin, specify it: --backup {}", copy.path.display()))
                .with_hint(format!(
                    "or use the newest copy that a journal has recorded: --backup {}",
                    known.path.display()
                )));
        }
        log::warn!(
            "no journal on this machine has a record of the copy of run {}; anyone with write access to that directory \
             could have created it",
            copy.run
        );
    }
    Ok(copy)
}

/// Refuses to choose among copies of several clusters, because the newest may be of one that K3s initialized on an empty disk.
fn last_good<'a>(context: &Context, copies: &'a [StoredCopy], from: &Copies) -> Result<Option<&'a StoredCopy>, Error> {
    // If the newest copy cannot be opened, select it anyway so that the user sees the error.
    if copies.len() < 2 || copies.last().is_some_and(|newest| newest.ensure_opens().is_err()) {
        return Ok(copies.last());
    }
    let mut known: Vec<KnownBackup> = copies.iter().map(|copy| as_known(context, copy)).collect();
    // A copy does not record that the cluster was restored from it, so look that up in the runs.
    for run in context.state.runs().unwrap_or_default() {
        let Some(source) = run.first_node_plan().ok().and_then(|plan| plan.restore) else { continue };
        let (Ok(Some(ClusterEnd::Whole(EndState::Committed))), Ok((_, Some(at)))) = (run.end(), run.replayed()) else {
            continue;
        };
        known
            .iter_mut()
            .filter(|it| it.run == source.run)
            .for_each(|it| it.origin.note_restore(at.as_second().unsigned_abs().saturating_sub(1)));
    }
    let copy_of = |it: &KnownBackup| copies.iter().rfind(|copy| copy.run == it.run);
    let good = choose_backups(&known, Retention::All).good;
    let (why, choices) = match good.as_slice() {
        [] => ("has only backups of states that a restore or a rollback has since replaced", known.iter().collect()),
        [first, rest @ ..]
            if first.origin.cluster.is_empty()
                || rest
                    .iter()
                    .all(|it| it.origin.cluster.is_empty() || it.origin.unconfirmed && !first.origin.unconfirmed) =>
        {
            return Ok(copy_of(first));
        }
        _ => ("has backups of several clusters", good),
    };
    let hint = |it: &KnownBackup| {
        let copy = copy_of(it)?;
        let objects = copy.objects.map(|n| format!(" with {n} objects")).unwrap_or_default();
        Some(format!("for the backup of {}{objects}: --backup {}", date_and_time(it.taken_at), copy.path.display()))
    };
    Err(Error::refused(ErrorCode::ConfirmationRequired, format!("{} {why}", from.path.display()))
        .with_hints(choices.into_iter().filter_map(hint)))
}

/// For a copy from an earlier Belay version, the cluster is taken from its path, and the reason from the plan of its run.
fn as_known(context: &Context, copy: &StoredCopy) -> KnownBackup {
    let origin = copy.origin.clone().unwrap_or_else(|| {
        let plan = context.state.run(&copy.run).first_node_plan().ok();
        let is_uid = |name: &&str| name.len() == 36 && name.matches('-').count() == 4;
        let folder = copy.path.iter().rev().take(3).filter_map(|name| name.to_str()).find(is_uid).unwrap_or_default();
        BackupOrigin {
            reason: plan.as_ref().map_or(BackupReason::Unknown, belay_plan::NodePlan::backup_reason),
            cluster: plan.map_or_else(|| folder.to_owned(), |plan| plan.cluster.id),
            order: copy.taken_at_unix,
            unconfirmed: false,
        }
    });
    let taken_at = jiff::Timestamp::from_second(copy.taken_at_unix.cast_signed()).unwrap_or_default();
    KnownBackup { run: copy.run.clone(), taken_at, origin, is_pinned: false }
}

fn read_identities(file: &std::path::Path) -> Result<Identities, Error> {
    const FORM: &str =
        "specify the file that age-keygen wrote. If it has a passphrase: age -d FILE | belay … --identity /dev/stdin";
    let text = read_given(file, "the secret key", FORM)?;
    Identities::read(&text).map_err(|why| Error::usage(why).with_hint(FORM).with_file(file))
}

/// The digests of the manifests of the backups that a run has made, one for each server.
fn journalled_manifests(context: &Context, run: &str) -> Vec<Digest> {
    let states = context.state.find(Some(run)).and_then(|dir| dir.states()).unwrap_or_default();
    // The step results of Belay 0.1 have no manifest.
    states.iter().filter_map(|(node, state)| Some(state.proof::<Backup>(node).ok()??.manifest)).collect()
}

/// Finds the binary that a run has left on each of these nodes.
pub async fn add_binaries(planner: &mut RollbackPlanner, nodes: &[impl AsRef<str>], run: &str) -> Result<(), Error> {
    for node in nodes.iter().map(AsRef::as_ref) {
        let copies = open_link(planner.ssh.get(node)).await?.restorables().await?;
        let kept = copies.into_iter().find(|one| one.what == CopyKind::Kept && one.run == run).ok_or_else(|| {
            Error::refused(ErrorCode::NotFound, format!(
                "{node} no longer has its binary from before run {run}: the next committed run there removes it, and \
                 so does `belay prune`"
            ))
            .with_hint(format!("install the earlier version there manually, or exclude {node}: --without {node}"))
        })?;
        planner.binaries.insert(node.to_owned(), kept);
    }
    Ok(())
}

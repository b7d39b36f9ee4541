//! The policy's automatic cleanup: of each node, of the backup copies that this machine wrote, and of this machine's own files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use belay_engine::{EndState, RunState};
use belay_facts::{BackupOrigin, BackupReason, Destination, K3sVersion, KnownBackup, Retention, choose_backups};
use belay_plan::{Goal, NodePlan};
use belay_runner::{RunDir, folder_of_copies, name_of_copy};
use belay_steps::ProveBackup;
use belay_system::share;

use super::{Item, cached_files};
use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::plan_inputs::backup_place::ensure_mounted;

/// How many runs of scheduled backups and reboots are kept after their backups are gone.
const RECENT_RUNS: usize = 3;
/// How many upgrades keep their K3s logs and HTML reports. `belay report` can regenerate a report.
const RECENT_UPGRADES: usize = 3;
/// A download that is unused for this long belongs to a release that was rolled back, or is no longer wanted.
const UNUSED_DAYS: u64 = 45;

/// One node's part of a run in this machine's cluster.
struct NodeRun {
    dir: RunDir,
    plan: NodePlan,
    state: RunState,
}

/// Returns the number of removed items. A node that does not answer is cleaned up next time.
pub async fn clean_up(context: &Context, keep: Retention) -> Result<usize, Error> {
    let mut local_items = cached_files(context)?;
    let runs = own_runs(context)?;
    let last = runs.iter().rfind(|run| run.has_changed_k3s()).map(|run| &run.plan.to);
    local_items =
        local_items.into_iter().flat_map(|item| unused_part(item, last)).chain(removable_copies(&runs, keep)).collect();
    let mut removed = remove_each(&local_items);

    // A node that the last run did not see in the cluster has left it.
    let is_member = |run: &&NodeRun| {
        runs.last().is_some_and(|last| last.plan.preconditions.nodes.iter().any(|it| it == run.plan.node()))
    };
    let others: BTreeMap<&str, &Destination> =
        runs.iter().filter(is_member).filter_map(|run| Some((run.plan.node(), run.plan.ssh.as_ref()?))).collect();
    let (count, on_this_node) = clean_node(None, keep).await?;
    removed += count;
    for (name, destination) in others {
        match clean_node(Some(destination), keep).await {
            Ok((count, _)) => removed += count,
            Err(error) => log::warn!("Belay could not clean up {name}: {}", error.message),
        }
    }
    if matches!(keep, Retention::Periods { .. }) {
        removed += remove_each(&old_records(&runs, &on_this_node));
    }
    Ok(removed)
}

fn remove_each(items: &[Item]) -> usize {
    let mut removed = 0;
    for item in items {
        match item.remove() {
            Ok(()) => removed += 1,
            Err(error) => log::warn!("{}", error.message),
        }
    }
    removed
}

/// Returns the number of removed items, and the runs whose backups remain.
async fn clean_node(node: Option<&Destination>, keep: Retention) -> Result<(usize, BTreeSet<String>), Error> {
    let mut link = open_link(node).await?;
    let paths = link.leftovers(Some(keep)).await?.into_iter().map(|left| left.path).collect();
    let removed = link.prune(Some(keep), paths).await?.len();
    Ok((removed, link.restorables().await?.into_iter().map(|copy| copy.run).collect()))
}

/// Oldest first. A run that cannot be read is omitted, so none of its files are removed.
fn own_runs(context: &Context) -> Result<Vec<NodeRun>, Error> {
    let of_run = |dir: RunDir| {
        let (plan, mut states) = (dir.plan().ok().filter(|it| context.server_of(it).is_none())?, dir.states().ok()?);
        Some(plan.nodes.into_iter().filter_map(move |plan| {
            Some(NodeRun { dir: dir.clone(), state: states.remove(plan.node()).filter(RunState::is_over)?, plan })
        }))
    };
    Ok(context.state.runs()?.into_iter().filter_map(of_run).flatten().collect())
}

/// The removable parts of a downloaded release. The running release keeps its small files, which describe its components.
fn unused_part(release: Item, running: Option<&K3sVersion>) -> Vec<Item> {
    let path = Path::new(&release.path);
    let tag = path.file_name().and_then(|name| name.to_str()?.parse::<K3sVersion>().ok());
    let age = path.metadata().ok().and_then(|meta| meta.modified().ok()?.elapsed().ok()).unwrap_or_default();
    match tag.as_ref().zip(running) {
        Some((tag, running)) if tag == running => {
            let files = std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
            let large = files.filter(|file| file.extension().is_none_or(|it| it != "json" && it != "txt"));
            large.map(|file| Item::new(release.what, &file, None)).collect()
        }
        Some((tag, running)) if tag < running => vec![release],
        _ if age.as_secs() > UNUSED_DAYS * 24 * 60 * 60 => vec![release],
        _ => Vec::new(),
    }
}

pub(super) fn spare_copies(context: &Context, keep: Retention) -> Result<Vec<Item>, Error> {
    Ok(removable_copies(&own_runs(context)?, keep))
}

/// Returns the backup copies that are incomplete, or that the retention `keep` no longer covers.
///
/// Belay removes only the copies that a journal on this machine records. Each location keeps its own good backups.
fn removable_copies(runs: &[NodeRun], keep: Retention) -> Vec<Item> {
    if !matches!(keep, Retention::Periods { .. }) {
        return Vec::new();
    }
    // For each location and node: its intact backups, and their paths by run.
    let mut by_location: BTreeMap<_, (Vec<_>, BTreeMap<_, _>)> = BTreeMap::new();
    let mut spare = Vec::new();
    let changes = || runs.iter().rev().filter(|run| run.has_changed_k3s());
    let last_upgrade = changes().find(|run| run.plan.goal == Goal::Upgrade).map(|run| &run.plan.id);
    let restored = changes().next().and_then(|run| Some(&run.plan.restore.as_ref()?.run));
    for run in runs {
        let is_pinned = [last_upgrade, restored].contains(&Some(&run.plan.id));
        for (location, path) in run.copies() {
            let partial = PathBuf::from(format!("{}.partial", path.display()));
            let (copy, partial_copy) = (path.clone(), partial.clone());
            let found = share::access(location.map_or(&path, Path::new), move |_| {
                let receipt = copy.join("receipt.json");
                let lacks_receipt = copy.is_dir() && matches!(receipt.try_exists(), Ok(false));
                Ok((copy.is_file() || receipt.is_file(), lacks_receipt, partial_copy.exists()))
            });
            // Copies on a share that does not respond are kept.
            let Ok((is_intact, lacks_receipt, has_partial)) = found else { continue };
            // Only an interrupted removal leaves a copy without its verification record.
            let is_half_removed = run.plan.backup_reason().is_routine() && lacks_receipt;
            if has_partial {
                spare.push(Item::new("incomplete", &partial, Some(run.plan.id.clone())));
            }
            if is_half_removed {
                spare.push(Item::new("incomplete", &path, Some(run.plan.id.clone())));
            }
            if is_intact && let Some(backup) = run.backup(is_pinned) {
                let (backups, paths) = by_location.entry((location, run.plan.node())).or_default();
                paths.insert(backup.run.clone(), path);
                backups.push(backup);
            }
        }
    }
    for (backups, paths) in by_location.values() {
        let chosen = choose_backups(backups, keep).spare.into_iter();
        spare.extend(chosen.filter_map(|it| Some(Item::new("older copy", paths.get(&it.run)?, Some(it.run.clone())))));
    }
    spare
}

/// The runs of scheduled backups and reboots that have no backup left, and the large files of old upgrades. A journal is needed
/// to verify its copies, so it is kept while their share is unavailable.
fn old_records(runs: &[NodeRun], on_this_node: &BTreeSet<String>) -> Vec<Item> {
    let is_gone = |(location, path): (Option<&str>, PathBuf)| {
        location.is_none_or(|to| ensure_mounted(to.as_ref()).is_ok())
            && matches!(share::access(&path, Path::try_exists), Ok(false))
    };
    let has_no_backup_left = |run: &NodeRun| {
        matches!(run.plan.backup_reason(), BackupReason::Regular | BackupReason::Reboot)
            && !on_this_node.contains(&run.plan.id)
            && run.copies().all(is_gone)
    };
    let by_run = || runs.chunk_by(|one, other| one.plan.id == other.plan.id).rev();
    let obsolete =
        by_run().filter(|nodes| nodes.iter().all(has_no_backup_left)).filter_map(<[_]>::first).skip(RECENT_RUNS);
    let upgrades = by_run().filter_map(<[_]>::first).filter(|run| run.plan.goal == Goal::Upgrade).skip(RECENT_UPGRADES);
    let large = upgrades.flat_map(|NodeRun { dir, .. }| {
        let logs = dir.log_files().unwrap_or_default().into_iter().map(|(_, path)| path);
        logs.chain(["html", "json"].map(|form| dir.report_path(form))).filter(|path| path.exists())
    });
    obsolete
        .map(|run| run.dir.path().to_owned())
        .chain(large)
        .map(|path| Item::new("old record", &path, None))
        .collect()
}

impl NodeRun {
    fn has_changed_k3s(&self) -> bool {
        matches!(self.plan.goal, Goal::Upgrade | Goal::Restore) && self.state.end() == Some(EndState::Committed)
    }

    /// The possible locations of the run's backup copies, each with its `backupTo` directory, or `None` for this machine's own.
    fn copies(&self) -> impl Iterator<Item = (Option<&str>, PathBuf)> {
        let plan = &self.plan;
        let on_share = plan
            .backup_to
            .as_deref()
            .map(|to| (Some(to), Path::new(to).join(folder_of_copies(plan)).join(name_of_copy(plan))));
        on_share.into_iter().chain(self.dir.backup_copy(plan).filter(|_| plan.ssh.is_some()).map(|path| (None, path)))
    }

    fn backup(&self, is_pinned: bool) -> Option<KnownBackup> {
        let receipt = self.state.proof::<ProveBackup>(self.plan.node()).ok()??.receipt;
        let order = receipt.taken_at_unix;
        let by_plan = || BackupOrigin {
            reason: self.plan.backup_reason(),
            cluster: self.plan.cluster.id.clone(),
            order,
            unconfirmed: false,
        };
        let origin = receipt.origin.unwrap_or_else(by_plan);
        Some(KnownBackup {
            run: self.plan.id.clone(),
            taken_at: jiff::Timestamp::from_second(order.cast_signed()).ok()?,
            origin,
            is_pinned,
        })
    }
}

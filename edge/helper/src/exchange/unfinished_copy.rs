//! The rollback copy before it is complete: `pre-copy` starts it while K3s runs, and `keep` finishes it (ADR 0050).

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use belay_wire::Fault;

use crate::datastore::home::{beside, copy_datastore, is_old_etcd};
use crate::datastore::mark;
use crate::facts::history::History;
use crate::files::blocks::Mode;
use crate::files::tree::{files_below, partial_path, remove_tree};
use crate::files::tree_copy::{Copied, TreeCopy};
use crate::node::step::Step;

const REPORT_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct UnfinishedCopy {
    /// The copy of `server`.
    pub server: PathBuf,
    /// The copy of a datastore that is not in `server`. It is beside that datastore, because only paths in one file system
    /// can be exchanged.
    pub datastore: Option<PathBuf>,
}

impl UnfinishedCopy {
    pub(crate) fn of(step: &Step<'_>) -> Self {
        let datastore = step.relocated_dir().map(|dir| beside(&dir, &step.mutation.run, ".partial"));
        Self { server: partial_path(&step.rollback_copy_path()), datastore }
    }

    pub(crate) fn exists(&self) -> bool {
        self.server.exists() || self.datastore.as_deref().is_some_and(Path::exists)
    }

    /// How many bytes it has in the file system of the datastore.
    pub(crate) fn size(&self) -> u64 {
        unshared_size(self.datastore.as_ref().unwrap_or(&self.server), &|_| false)
    }

    /// How many bytes it will have there.
    pub(crate) fn expected_size(&self, step: &Step<'_>) -> u64 {
        if self.datastore.is_some() { relocated_size(step) } else { server_size(step) }
    }

    pub(crate) fn remove(&self) -> Result<(), Fault> {
        self.datastore.iter().chain([&self.server]).try_for_each(|path| remove_tree(path))
    }

    /// Makes it equal to the original, and durable. `bytes` counts only the files of `server`.
    pub(crate) fn update(&self, step: &mut Step<'_>, mode: Mode, doing: &str) -> Result<Copied, Fault> {
        let (server, home, kind, left_out) = (step.server(), step.home(), step.target().datastore, left_out(step));
        let total = server_size(step) + if self.datastore.is_some() { relocated_size(step) } else { 0 };
        let (mut done, mut last_report) = (0, None::<Instant>);
        let mut progress = |bytes| {
            done += bytes;
            // Every report wakes the coordinator, which may share these CPUs.
            if last_report.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
                last_report = Some(Instant::now());
                step.channel.progress(doing, done.min(total), total);
            }
        };
        let relocated_copy = self.datastore.as_ref().map(|to| copy_datastore(&home, kind, to, mode, &mut progress));
        let relocated_copy = relocated_copy.transpose()?;
        let mut copy = TreeCopy::new(&is_old_etcd, &mut progress);
        (copy.mode, copy.left_out) = (mode, &left_out);
        copy.copied = Copied { bytes: 0, ..relocated_copy.unwrap_or_default() };
        copy.update(&server, &self.server)?;
        Ok(copy.copied)
    }
}

/// Audit logs, etcd snapshots and mount points stay where they are.
fn left_out(step: &Step<'_>) -> impl Fn(&Path) -> bool + use<> {
    let history = History::of_unit(step.places, &step.target().unit, &step.server());
    let mounts = if step.relocated_dir().is_some() { step.home().mounted(step.places) } else { Vec::new() };
    move |name| history.contains(name) || mounts.iter().any(|mount| Path::new(mount) == name)
}

fn server_size(step: &Step<'_>) -> u64 {
    unshared_size(&step.server(), &left_out(step))
}

/// The size without the files that a copy shares through hard links. Only the progress and the reserved space depend on these sizes, so a
/// directory that cannot be listed counts as empty.
fn unshared_size(dir: &Path, left_out: &dyn Fn(&Path) -> bool) -> u64 {
    files_below(dir, &|name| is_old_etcd(name) || left_out(name)).map_or(0, |sizes| sizes.values().sum())
}

fn relocated_size(step: &Step<'_>) -> u64 {
    mark::size(&step.home(), step.target().datastore).unwrap_or(0)
}

//! The context of one request that changes or probes the node.
//!
//! This file owns the paths that a run uses, and how a step writes to the journal. The steps themselves are in
//! `steps/`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use belay_facts::{Digest, RollbackMode};
use belay_journal::durable;
use belay_steps::Proof;
use belay_steps::{Start, SwapBack};
use belay_wire::{Fault, FaultKind, Mutation, NodeTarget, Op};

use crate::datastore::home::Home;
use crate::facts::unit::Unit;
use crate::files::clock::Now;
use crate::files::digests::DigestCache;
use crate::files::fault::{Attempt as _, failed};
use crate::files::node_paths::NodePaths;
use crate::node::channel::Channel;
use crate::node::journal::NodeJournal;
use crate::node::record::{NodeEvent, NodeRecord};
use crate::node::run::NodeRun;

/// The file that reserves disk space for K3s itself, in the file system that K3s writes to. It is removed just before K3s starts during a
/// rollback, and by the boot unit.
pub(crate) fn start_reserve(target: &NodeTarget, run: &str) -> PathBuf {
    Path::new(&target.data_dir).join(format!(".belay-start-reserve-{run}"))
}

/// Whether K3s has data on this node that another version could change. An agent has none, so nothing is backed up there.
pub(crate) fn has_own_data(target: &NodeTarget) -> bool {
    target.way_back != RollbackMode::Swap
}

/// Whether K3s needs other nodes to become ready: an agent needs a server, and one of several servers needs a quorum. Such a node is rolled
/// back by restoring only the previous binary, without a copy of the data.
pub(crate) fn needs_others(target: &NodeTarget) -> bool {
    target.way_back == RollbackMode::Swap || target.way_back.has_shared_datastore()
}

/// One request in progress: what it asks for, the node's state of its run, and the channel to the coordinator.
pub(crate) struct Step<'a> {
    pub places: &'a NodePaths,
    pub mutation: &'a Mutation,
    pub channel: &'a mut dyn Channel,
    /// `None` for a probe, which never changes anything.
    pub journal: Option<NodeJournal>,
    /// The state of the run when no journal is open.
    pub remembered: NodeRun,
    pub begun: Instant,
    /// What this process has already hashed.
    pub digests: DigestCache,
    /// Why the journal cannot be written, if this request is part of a rollback and may continue without records.
    pub journal_fault: Option<Fault>,
    /// At boot, the start of K3s is queued and waits for the boot unit. So a queued start does not mean that K3s runs.
    pub at_boot: bool,
    /// The unit's state as this request last saw it. Every query to systemd prolongs the downtime.
    pub seen: Option<Unit>,
}

impl Step<'_> {
    /// The same request with the paths of another node. It can write no journal there.
    pub(crate) fn on_other_node<'a>(&'a mut self, places: &'a NodePaths, mutation: &'a Mutation) -> Step<'a> {
        Step {
            places,
            mutation,
            channel: self.channel,
            journal: None,
            remembered: NodeRun::default(),
            begun: self.begun,
            digests: self.digests.clone(),
            journal_fault: None,
            at_boot: false,
            seen: None,
        }
    }

    pub(crate) fn run(&self) -> &NodeRun {
        self.journal.as_ref().map_or(&self.remembered, |journal| &journal.run)
    }

    /// Where K3s extracts its binaries and keeps the links to them.
    pub(crate) fn program_dir(&self) -> PathBuf {
        self.target().program_dir.as_ref().map_or_else(|| self.data_dir(), PathBuf::from)
    }

    pub(crate) fn target(&self) -> &NodeTarget {
        &self.mutation.target
    }

    pub(crate) fn append(&mut self, event: NodeEvent) -> Result<(), Fault> {
        let fault = match (&mut self.journal, &self.journal_fault) {
            (Some(journal), _) => {
                match journal
                    .append(self.places, event.clone())
                    .attempt(|| "a record could not be written to the node's journal")
                {
                    Ok(()) => return Ok(()),
                    Err(fault) => fault,
                }
            }
            (None, Some(fault)) => fault.clone(),
            (None, None) => return Err(failed("a probe cannot write to the journal")),
        };
        if fault.kind != FaultKind::Io || !self.may_skip_record(&event) {
            return Err(fault);
        }
        if let Some(journal) = self.journal.take() {
            self.remembered = journal.run;
        }
        let (now, run) = (self.now(), self.mutation.run.clone());
        let (generation, wall, up) = (self.mutation.generation, now.wall, now.uptime.as_millis());
        let (boot, belay) = (now.boot_id, String::new());
        self.remembered.add(&NodeRecord { run, generation, wall, up, boot, belay, ev: event });
        self.journal_fault = Some(fault);
        Ok(())
    }

    /// Whether the step may continue when the disk rejects writes. While K3s is down, a full or broken disk must not prevent the old
    /// version from starting: that start changes nothing that would need a record to be undone, and its preconditions are checked as usual.
    /// A `swap-back` that finds the old binary already installed has nothing to do either.
    fn may_skip_record(&self, event: &NodeEvent) -> bool {
        match self.mutation.op {
            Op::Start(Start) => !self.run().expects_new(),
            Op::SwapBack(SwapBack) => matches!(event, NodeEvent::Outcome { .. }),
            _ => false,
        }
    }

    pub(super) fn outcome(&mut self, proof: Proof) -> Result<(), Fault> {
        self.append(NodeEvent::Outcome { step: self.mutation.step.clone(), proof: Box::new(proof) })
    }

    /// Syncs an effect that a probe found already applied: the process that applied it may have died before the sync, or the sync failed.
    pub(super) fn sync_found_effect(&self, proof: &Proof) -> Result<(), Fault> {
        let folder_of = |path: PathBuf| path.parent().map(Path::to_path_buf);
        let (data, interlock) = (self.data_dir(), self.places.interlock(&self.target().unit));
        let programs = self.program_dir().join("data");
        let dirs =
            [folder_of(self.binary()), folder_of(self.server()), folder_of(interlock), Some(programs), Some(data)];
        for dir in dirs.into_iter().flatten().filter(|dir| dir.is_dir()) {
            let synced = durable::sync_dir(&dir).attempt(|| format!("{} could not be synced to disk", dir.display()));
            let event = || NodeEvent::Outcome { step: self.mutation.step.clone(), proof: Box::new(proof.clone()) };
            match synced {
                Err(fault) if fault.kind != FaultKind::Io || !self.may_skip_record(&event()) => return Err(fault),
                _ => {}
            }
        }
        Ok(())
    }

    pub(crate) fn now(&self) -> Now {
        Now::read(self.places)
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        PathBuf::from(&self.mutation.target.data_dir)
    }

    pub(crate) fn binary(&self) -> PathBuf {
        PathBuf::from(&self.mutation.target.binary)
    }

    /// The staged or previous binary: `.k3s.belay-<run>` next to the K3s binary, with all links resolved.
    pub(crate) fn slot(&self) -> PathBuf {
        self.binary().with_file_name(format!(".k3s.belay-{}", self.mutation.run))
    }

    /// K3s' `server` directory with all links resolved. An exchange acts on this path.
    pub(crate) fn server(&self) -> PathBuf {
        let server = self.data_dir().join("server");
        fs::canonicalize(&server).unwrap_or(server)
    }

    /// K3s' `server` directory together with the location of its datastore.
    pub(crate) fn home(&self) -> Home {
        Home::live(self.server(), self.target().database.as_deref())
    }

    /// The directory of the datastore, if it is outside `server` and is exchanged together with it.
    pub(crate) fn relocated_dir(&self) -> Option<PathBuf> {
        self.home().relocated_dir(self.places, self.target().datastore)
    }

    /// The path of the rollback copy: next to `server`, in the same file system.
    pub(crate) fn rollback_copy_path(&self) -> PathBuf {
        self.server().with_file_name(format!("server.belay-{}", self.mutation.run))
    }

    /// Where an earlier state is rebuilt before it is exchanged with `server`.
    pub(crate) fn rebuilt(&self) -> PathBuf {
        self.server().with_file_name(format!("server.belay-{}.restore", self.mutation.run))
    }

    /// The file with which `fence` reserves space for the rollback copy, in the file system of the datastore.
    pub(crate) fn reserve(&self) -> PathBuf {
        self.relocated_dir().unwrap_or_else(|| self.data_dir()).join(format!(".belay-reserve-{}", self.mutation.run))
    }

    /// The scratch data directory for the extraction. It is in the file system of the real one, so that its content can be moved there.
    pub(crate) fn extraction_scratch(&self) -> PathBuf {
        self.program_dir().join(format!(".belay-extract-{}", self.mutation.run))
    }

    /// Where an air-gap archive is stored while it is imported. In `agent/images`, K3s would import it again at every start.
    pub(crate) fn image_archive(&self) -> PathBuf {
        self.data_dir().join(format!(".belay-images-{}", self.mutation.run))
    }

    /// A small space reservation next to the journal. Freeing it lets the journal and a rollback work on a full disk.
    pub(crate) fn second_reserve(&self) -> PathBuf {
        self.run_dir().join("reserve")
    }

    pub(crate) fn free_second_reserve(&self) {
        // If this fails as well, the record that follows reports it.
        let _ = durable::remove(&self.second_reserve());
    }

    /// The file that lists every object that is discarded when the rollback copy is restored.
    pub(crate) fn lost_list(&self) -> PathBuf {
        self.run_dir().join("lost.json")
    }

    /// The file that lists every object that a restore discards.
    pub(crate) fn restore_lost_list(&self) -> PathBuf {
        self.run_dir().join("left.json")
    }

    /// The marker file. The start interlock keeps K3s from starting while it exists.
    pub(crate) fn marker(&self) -> PathBuf {
        self.data_dir().join(belay_wire::MARKER)
    }

    pub(crate) fn run_dir(&self) -> PathBuf {
        self.places.run_dir(&self.mutation.run)
    }

    pub(crate) fn is_late(&self) -> bool {
        self.begun.elapsed() >= self.mutation.deadline.duration()
    }

    /// Whether the existing server could not be read. The run then moves its data aside, reads nothing from it, and never rolls back to it.
    pub(crate) fn is_aside_mode(&self) -> bool {
        self.target().way_back == RollbackMode::Aside
    }

    /// The digest of the file at the binary's path.
    pub(crate) fn binary_digest(&self) -> Result<Digest, Fault> {
        let path = self.binary();
        self.digests.digest(&path).attempt(|| format!("{} could not be read", path.display()))
    }

    /// The digest of the staged or previous binary; `None` if there is none.
    pub(crate) fn slot_digest(&self) -> Result<Option<Digest>, Fault> {
        let path = self.slot();
        if !path.exists() {
            return Ok(None);
        }
        let digest = self.digests.digest(&path);
        digest.map(Some).attempt(|| format!("{} could not be read", path.display()))
    }
}

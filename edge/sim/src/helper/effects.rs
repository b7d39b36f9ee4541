//! The effects of the steps on the simulated node, made with the real durable functions.
//!
//! The files that they change are described in `places.rs`.

use std::io;
use std::path::{Path, PathBuf};

use belay_engine::{Fault, FaultKind};
use belay_facts::{Mutant, mutated};
use belay_journal::{Disk as _, DiskFile as _, Durable};

use super::{Helper, fault, on_disk, write_fence};
use crate::datastore::Datastore;
use crate::node_run::{Kept, Op, Proof};
use crate::world::Version;
use crate::{Invariant, places};

impl Helper<'_> {
    pub(super) fn act(&mut self, op: Op) -> Result<Proof, Fault> {
        // The work itself takes some time.
        let longest = if self.world.dice.once_in(4) { self.world.longest_step } else { 20_000 };
        let takes = self.world.dice.below(longest);
        self.world.advance_quietly(takes);
        match op {
            Op::Fence => self.fence(),
            Op::Stage => {
                self.write_new(places::SLOT, places::NEW).map_err(|error| on_disk(&error))?;
                Ok(Proof::Staged)
            }
            Op::Backup => self.back_up(),
            Op::ProveBackup => {
                let receipt = self.snapshot(places::BACKUP).map(|data| data.revision);
                let revision = receipt.ok_or_else(|| fault(FaultKind::Failed, "the stored backup does not open"))?;
                let text = format!("{{\"revision\":{revision}}}");
                let receipt = Path::new(places::RECEIPT);
                Durable(&self.disk).replace(receipt, text.as_bytes(), 0o600).map_err(|error| on_disk(&error))?;
                Ok(Proof::Proven)
            }
            Op::Rebuild => self.rebuild(),
            Op::PreCopy => self.pre_copy().map_err(|error| {
                let _ = self.remove_tree(places::PARTIAL);
                on_disk(&error)
            }),
            Op::ArmGuard { lease } => {
                self.arm(lease)?;
                Ok(Proof::Armed { lease })
            }
            Op::Stop => self.stop(),
            Op::SaveRollbackCopy => {
                let kept = self.save_rollback_copy();
                if kept.is_err() {
                    for path in [places::PARTIAL, places::KEEP] {
                        let _ = self.remove_tree(path);
                    }
                }
                kept
            }
            Op::Swap => self.swap(),
            Op::Restore { .. } => {
                let plan =
                    self.run.restore_plan.clone().ok_or_else(|| fault(FaultKind::Failed, "nothing was decided"))?;
                self.put_back(&plan)?;
                Ok(Proof::Restored)
            }
            Op::Start => self.start(),
            Op::SwapBack => self.swap_back(),
            Op::PutBack { .. } if self.has_only_marker() => self.drop_marker().map(|()| Proof::PutBack),
            Op::PutBack { .. } => {
                let plan = self.run.put_back_plan.clone();
                let plan = plan.ok_or_else(|| fault(FaultKind::Failed, "nothing was decided"))?;
                self.put_back(&plan)?;
                Ok(Proof::PutBack)
            }
            Op::Cleanup { commit } => self.clean_up(commit),
            Op::Vouch | Op::Turn { .. } | Op::StandDown => Err(fault(FaultKind::Failed, "this is a note")),
        }
    }

    pub(super) fn write_new(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let path = Path::new(path);
        Durable(&self.disk).remove(path)?;
        let mut file = self.disk.create_new(path)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        Durable(&self.disk).sync_parent(path)
    }

    fn fence(&mut self) -> Result<Proof, Fault> {
        write_fence(&self.disk, (self.generation, self.channel))?;
        self.install_interlock()?;
        if self.run.turned.is_none() {
            let _ = self.write_new(places::SECOND_RESERVE, b"");
        }
        Ok(Proof::Fenced { generation: self.generation })
    }

    pub(super) fn install_interlock(&mut self) -> Result<(), Fault> {
        for path in [places::INTERLOCK, places::BOOT_UNIT] {
            if !self.world.exists(path) {
                let written = Durable(&self.disk).replace(Path::new(path), b"[Unit]\n", 0o644);
                written.map_err(|error| on_disk(&error))?;
            }
        }
        Ok(())
    }

    pub(super) fn snapshot(&self, dir: &str) -> Option<Datastore> {
        Datastore::read(&self.world.node.borrow(), Path::new(dir))
    }

    /// Creates a directory with a datastore. It gets its name only when it is complete.
    fn create_dir_atomically(&self, partial: &str, path: &str, files: &[(&str, Vec<u8>)]) -> Result<(), Fault> {
        let made = (|| {
            if partial != places::PARTIAL || !self.run.pre_copied || self.run.keep_attempts > 1 {
                self.remove_tree(partial)?;
            }
            self.remove_tree(path)?;
            self.fill(partial, files)?;
            Durable(&self.disk).rename(Path::new(partial), Path::new(path))
        })();
        made.map_err(|error| on_disk(&error))
    }

    /// Gives a directory these files, in place of any with their names.
    fn fill(&self, dir: &str, files: &[(&str, Vec<u8>)]) -> io::Result<()> {
        if !self.world.exists(dir) {
            Durable(&self.disk).create_dir(Path::new(dir), 0o700)?;
        }
        for (name, bytes) in files {
            if self.world.exists(&format!("{dir}/{name}")) {
                self.disk.remove_file(&Path::new(dir).join(name))?;
            }
            let mut file = self.disk.create_new(&Path::new(dir).join(name))?;
            file.write_all(bytes)?;
            file.sync_all()?;
        }
        self.disk.sync_dir(Path::new(dir))
    }

    fn pre_copy(&self) -> io::Result<Proof> {
        self.remove_tree(places::PARTIAL)?;
        let read = |name| Ok((name, self.disk.read(&Path::new(places::SERVER).join(name))?));
        self.fill(places::PARTIAL, &["db", "wal"].map(read).into_iter().collect::<io::Result<Vec<_>>>()?)?;
        Ok(Proof::PreCopied)
    }

    pub(super) fn remove_tree(&self, path: &str) -> io::Result<()> {
        if !self.world.exists(path) {
            let parent = Path::new(path).parent().and_then(Path::to_str);
            return if parent.is_some_and(|dir| self.world.exists(dir)) {
                Durable(&self.disk).sync_parent(Path::new(path))
            } else {
                Ok(())
            };
        }
        let names = self.world.node.borrow().list(Path::new(path));
        for name in names {
            self.disk.remove_file(&Path::new(path).join(name))?;
        }
        self.disk.remove_file(Path::new(path))?;
        Durable(&self.disk).sync_parent(Path::new(path))
    }

    fn back_up(&mut self) -> Result<Proof, Fault> {
        let data = self.world.datastore(places::SERVER);
        let data = data.ok_or_else(|| fault(FaultKind::Failed, "the datastore could not be read"))?;
        let dir = Path::new("/state/backups");
        Durable(&self.disk).create_dir(dir, 0o700).map_err(|error| on_disk(&error))?;
        self.create_dir_atomically(places::BACKUP_PARTIAL, places::BACKUP, &[("db", data.snapshot())])?;
        Ok(Proof::BackedUp)
    }

    fn rebuild(&mut self) -> Result<Proof, Fault> {
        let data = self.snapshot(places::EARLIER);
        let data = data.ok_or_else(|| fault(FaultKind::Failed, "the earlier state could not be read"))?;
        let files = [("db", data.snapshot()), ("wal", Vec::new())];
        self.create_dir_atomically(places::REBUILT_PARTIAL, places::REBUILT, &files)?;
        let inode = self.world.inode(places::REBUILT).unwrap_or_default();
        Ok(Proof::Rebuilt { inode, objects: data.objects.into_iter().collect(), revision: data.revision })
    }

    fn stop(&mut self) -> Result<Proof, Fault> {
        let (ended, boot) = (self.world.invocation_id, self.world.boot);
        let forward = self.run.turned.is_none();
        if forward && self.orphaned {
            return Err(fault(FaultKind::Failed, "the coordinator went away before the unit was stopped"));
        }
        self.beat()?;
        self.world.stops += 1;
        self.world.log_trace(|| "K3s is stopped".to_owned());
        self.world.k3s = None;
        self.beat()?;
        Ok(Proof::Stopped { invocation: ended, boot })
    }

    /// Whether the guard's timer runs now and will run after a boot.
    pub(super) fn is_armed(&self) -> bool {
        self.world.exists(places::GUARD) && self.world.lease.is_some()
    }

    pub(super) fn arm(&mut self, lease: u64) -> Result<(), Fault> {
        let written = Durable(&self.disk).replace(Path::new(places::GUARD), b"[Timer]\n", 0o644);
        written.map_err(|error| on_disk(&error))?;
        self.beat()?;
        self.world.lease_length = lease;
        self.world.arm();
        self.beat()
    }

    fn save_rollback_copy(&mut self) -> Result<Proof, Fault> {
        let unreadable = || fault(FaultKind::Failed, "the datastore could not be read");
        let read = |name: &str| self.disk.read(&Path::new(places::SERVER).join(name));
        let (mut db, log) = (read("db").map_err(|e| on_disk(&e))?, read("wal").map_err(|e| on_disk(&e))?);
        let mut log = if mutated(Mutant::LeaveStaleWal) { Vec::new() } else { log };
        if mutated(Mutant::BackupWithoutKeep) {
            (db, log) = (self.snapshot(places::BACKUP).ok_or_else(unreadable)?.snapshot(), Vec::new());
        }
        self.create_dir_atomically(places::PARTIAL, places::KEEP, &[("db", db), ("wal", log)])?;
        // This deliberate bug takes the backup for the live data.
        let source_dir = if mutated(Mutant::BackupWithoutKeep) { places::SERVER } else { places::KEEP };
        let data = self.world.datastore(source_dir).ok_or_else(unreadable)?;
        let (Some(server), Some(copy)) = (self.world.inode(places::SERVER), self.world.inode(places::KEEP)) else {
            return Err(fault(FaultKind::Failed, "the copy vanished"));
        };
        let invocation = self.run.stopped.map_or(0, |(ended, _)| ended);
        let kept = Kept {
            server,
            copy,
            boot: self.world.boot,
            invocation,
            revision: data.revision,
            objects: data.objects.len(),
            schema: data.schema,
        };
        if self.world.k3s.is_some() || !self.matches_copy(places::SERVER, &kept) && !mutated(Mutant::LeaveStaleWal) {
            return Err(fault(FaultKind::Stale, "the datastore was written while it was copied"));
        }
        Ok(Proof::Kept(kept))
    }

    pub(super) fn exchange_binary(&self) -> Result<(), Fault> {
        let (slot, path) = (Path::new(places::SLOT), Path::new(places::BINARY));
        Durable(&self.disk).exchange(slot, path).map_err(|error| on_disk(&error))
    }

    pub(super) fn set_link(&self, to: &str) -> Result<(), Fault> {
        if self.link() == to {
            return Ok(());
        }
        let link = [(PathBuf::from(places::LINK), Path::new(to))];
        Durable(&self.disk).replace_links(&link).map_err(|error| on_disk(&error))
    }

    fn exchange_under_marker(&mut self) -> Result<(), Fault> {
        let kept = self.run.kept.clone().ok_or_else(|| fault(FaultKind::Refused, "there is no stopped copy"))?;
        self.set_marker()?;
        self.verify_copy_is_current(&kept).map_err(|why| fault(FaultKind::Stale, why))?;
        self.exchange_binary()
    }

    fn swap(&mut self) -> Result<Proof, Fault> {
        if self.world.version_at(places::BINARY) == Some(Version::Old) {
            if self.run.kept.is_none() {
                self.world.violate(Invariant::WayBackStays, "a swap without a stopped copy");
            }
            let exchanged = self.exchange_under_marker();
            self.drop_marker()?;
            exchanged?;
        } else {
            self.sync_parent(places::BINARY)?;
            self.drop_marker()?;
        }
        self.set_link("new")?;
        Ok(Proof::Swapped)
    }

    fn start(&mut self) -> Result<Proof, Fault> {
        self.beat()?;
        let started = self.world.start_k3s();
        self.beat()?;
        if !started {
            return Err(fault(FaultKind::Failed, "the unit did not start"));
        }
        if mutated(Mutant::DropKeepEarly) && self.run.expects_new() {
            let _ = self.remove_tree(places::KEEP);
        }
        Ok(Proof::Started { invocation: self.world.invocation_id })
    }

    fn clean_up(&mut self, commit: bool) -> Result<Proof, Fault> {
        let installed_version = self.world.version_at(places::BINARY);
        let committed = match self.run.rebuilt {
            Some(_) => self.run.restored && !self.run.put_back,
            None => installed_version == Some(Version::New),
        };
        if !commit && (!committed || self.run.checks_passed) {
            Durable(&self.disk).remove(Path::new(places::SLOT)).map_err(|error| on_disk(&error))?;
            if self.run.put_back_plan.is_none() && self.world.inode(places::KEEP) != self.world.inode(places::SERVER) {
                self.remove_tree(places::KEEP).map_err(|error| on_disk(&error))?;
            }
        }
        for path in [places::REBUILT, places::REBUILT_PARTIAL, places::PARTIAL] {
            self.remove_tree(path).map_err(|error| on_disk(&error))?;
        }
        let removes_guard = !(commit && mutated(Mutant::CommitLeavesGuard));
        let mut files = vec![places::SECOND_RESERVE];
        if removes_guard {
            files.push(places::GUARD);
        }
        files.extend([places::BOOT_UNIT, places::INTERLOCK]);
        for path in files {
            Durable(&self.disk).remove(Path::new(path)).map_err(|error| on_disk(&error))?;
        }
        if removes_guard {
            self.world.lease = None;
        }
        self.end(committed)?;
        Ok(Proof::Released)
    }
}

impl crate::World {
    /// Advances the time within a step. Only clients act during that time.
    pub(crate) fn advance_quietly(&mut self, milliseconds: u64) {
        let late = std::mem::take(&mut self.late);
        let lease = self.lease.take();
        self.advance(milliseconds);
        (self.late, self.lease) = (late, lease);
    }
}

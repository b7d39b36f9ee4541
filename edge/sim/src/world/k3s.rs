//! K3s on the simulated node: what it does at a start, and what its clients write.

use std::path::Path;

use belay_plan::Goal;

use super::{Acknowledged, Life, Release, Version, World};
use crate::datastore::Schema;
use crate::platter::Inode;
use crate::{Invariant, places};

impl World {
    /// Starts K3s like systemd, which refuses that while the marker exists and the interlock is installed.
    pub fn start_k3s(&mut self) -> bool {
        if self.k3s.is_some() {
            return true;
        }
        let has_marker = self.exists(places::MARKER);
        if has_marker && self.exists(places::INTERLOCK) {
            self.log_trace(|| "K3s is kept down by the marker".to_owned());
            return false;
        }
        let Some(version) = self.version_at(places::BINARY) else {
            self.violate(Invariant::AtomicSwap, "the binary's path names no whole version");
            return false;
        };
        let (Some(server), Some(data)) = (self.inode(places::SERVER), self.datastore(places::SERVER)) else {
            self.violate(Invariant::NoHalfRestored, "K3s started without a datastore: an empty cluster");
            return false;
        };
        self.invocations += 1;
        self.invocation_id = self.invocations;
        if has_marker {
            self.violate(Invariant::NoHalfRestored, "K3s started while the marker was set");
        }
        let restores = self.shape.restores_data();
        let data_fits_version = match (version, data.schema) {
            (Version::Old, Schema::Before) => true,
            (Version::New, Schema::Earlier) => restores,
            (Version::New, Schema::Before) => !restores && (self.is_binary_only() || server == self.original),
            (Version::New, Schema::Migrated) => true,
            (Version::Old, _) => false,
        };
        if !data_fits_version {
            self.violate(
                Invariant::NoHalfRestored,
                format!("{version:?} started on data of another side ({:?})", data.schema),
            );
        }
        if data.revision < self.seen {
            let what = format!("a start at revision {}, clients have seen {}", data.revision, self.seen);
            self.violate(Invariant::RevisionsRise, what);
        }
        if version == Version::New && self.release == Release::NoStart {
            self.log_trace(|| "K3s starts and ends at once".to_owned());
            // K3s had already opened the datastore.
            self.migrate(server);
            return false;
        }
        self.k3s = Some(Life { invocation: self.invocations, version, server });
        self.log_trace(|| format!("K3s {version:?} starts"));
        if version == Version::New {
            self.migrate(server);
        }
        true
    }

    fn migrate(&mut self, server: Inode) {
        self.new_ran_on = Some(server);
        if self.shape.migrates && self.shape.plan.goal == Goal::Upgrade {
            self.log("schema 1\n");
        }
    }

    /// Appends a line to the log of the live datastore and syncs it, as K3s does before it answers.
    fn log(&mut self, line: &str) {
        let mut node = self.node.borrow_mut();
        if let Some(log) = node.find(Path::new(places::SERVER_LOG)) {
            // Cut off a line that a crash has torn before anything is appended.
            let whole = node.read(Path::new(places::SERVER_LOG)).map(|log| crate::datastore::whole_lines(log).len());
            node.cut(log, whole.unwrap_or(0));
            node.write(log, line.as_bytes());
            node.sync_file(log);
        }
    }

    /// A client writes an object, and K3s acknowledges the write.
    pub fn write(&mut self) {
        let Some(life) = self.k3s else { return };
        if life.version == Version::New && self.release == Release::NeverWell && self.dice.once_in(2) {
            return;
        }
        self.objects += 1;
        let object = self.objects;
        self.log(&format!("put {object}\n"));
        let after_new = self.new_ran_on == Some(life.server);
        self.acknowledged.push(Acknowledged { object, server: life.server, after_new });
        self.seen = self.seen.max(self.datastore(places::SERVER).map_or(0, |data| data.revision));
    }
}

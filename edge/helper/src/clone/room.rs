//! Refuses to create a clone if it could not run, or if it would take resources that the live K3s needs.

use std::path::Path;

use belay_facts::{DatastoreKind, ErrorCode, why_no_room};
use belay_wire::Fault;

use crate::backups::restorable::path_in_backup;
use crate::clone::Original;
use crate::datastore::etcd::SEGMENT;
use crate::facts::disk::disk_facts;
use crate::facts::memory::memory;
use crate::facts::process::process_facts;
use crate::files::fault::{Attempt as _, refused};
use crate::files::tree::size_of;
use crate::node::step::Step;

/// Settings with which K3s does not start without the outside world.
const IMPOSSIBLE: [(&str, &str); 3] = [
    ("vpn-auth", "it makes K3s join a VPN at startup, and a clone has no network"),
    ("vpn-auth-file", "it makes K3s join a VPN at startup, and a clone has no network"),
    ("disable-etcd", "this server has no datastore of its own"),
];

/// The minimum memory that a server without pods uses. It applies if there is no running K3s to compare with.
const USUAL_MEMORY: u64 = 500_000_000;

/// The files that a clone will have.
pub(crate) struct Needs {
    /// The sizes of K3s' binary and of its datastore.
    pub binary: u64,
    pub datastore: u64,
    /// How many versions are unpacked.
    pub versions: u64,
    /// How many copies of the datastore are made.
    pub copies: u64,
}

impl Needs {
    /// For one start of a stored backup.
    pub(crate) fn of_backup(step: &Step<'_>, backup: &Path) -> Self {
        let binary = size_of(&path_in_backup(backup, &step.binary()));
        Self { binary, datastore: size_of(&backup.join(step.target().datastore.stored_name())), versions: 1, copies: 1 }
    }

    /// K3s extracts binaries of about 2.8 times its own size, and writes up to one more copy of the datastore when it starts.
    fn bytes(&self, kind: DatastoreKind) -> u64 {
        let segments = if kind == DatastoreKind::Etcd { 2 * SEGMENT } else { 0 };
        let data = self.datastore.saturating_add(segments).saturating_mul(self.copies).saturating_add(self.datastore);
        self.binary.saturating_mul(4 * self.versions).saturating_add(data)
    }
}

pub(crate) fn ensure_room(step: &Step<'_>, original: &Original, needs: &Needs) -> Result<(), Fault> {
    let target = step.target();
    if matches!(target.datastore, DatastoreKind::External | DatastoreKind::ExternalEtcd) {
        return Err(refused("the backup cannot be booted: its datastore is neither embedded etcd nor a kine table"));
    }
    let found = &original.found;
    for (key, why) in IMPOSSIBLE {
        if found.config.last(key).is_some_and(|value| !value.is_empty() && value != "false") {
            return Err(refused(format!("the backup cannot be booted with the setting `{key}`: {why}")));
        }
    }
    if let Some(word) = found.unit.exec.iter().find(|word| word.contains("$(") || word.contains('`')) {
        return Err(refused(format!(
            "the backup cannot be booted: `{word}` in the unit's command line needs shell expansion"
        )));
    }
    let memory = memory(step.places).map(|memory| memory.available);
    let used = process_facts(step.places, found.unit.main_pid).map_or(USUAL_MEMORY, |process| process.resident);
    if let Some(free) = memory
        && free < used
    {
        return Err(refused(format!(
            "there is not enough memory to boot the backup: {} MB are free, and K3s uses {} MB",
            free / 1_000_000,
            used / 1_000_000
        )));
    }
    ensure_disk(&step.places.state, needs.bytes(target.datastore))
}

/// Refuses to write so many bytes below a directory if that would harm the live K3s.
pub(crate) fn ensure_disk(dir: &Path, needed: u64) -> Result<(), Fault> {
    let disk = disk_facts(dir, false).attempt(|| format!("the disk usage of {} could not be read", dir.display()))?;
    why_no_room(&disk, needed).map_or(Ok(()), |why| {
        Err(refused(format!("there is not enough disk space for a clone in {}: {why}", dir.display()))
            .with_code(ErrorCode::DiskFull))
    })
}

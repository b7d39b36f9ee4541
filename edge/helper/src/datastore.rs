//! One type for the datastore of a K3s server: SQLite, or one etcd member. A copy of an external datastore uses one of these formats.

pub(crate) mod bootstrap;
pub(crate) mod damage;
pub(crate) mod etcd;
pub(crate) mod external;
pub(crate) mod facts;
pub(crate) mod growth;
pub(crate) mod helm;
pub(crate) mod home;
pub(crate) mod live;
pub(crate) mod lost;
pub(crate) mod mark;
pub(crate) mod snapshots;
pub(crate) mod sqlite;
pub(crate) mod volumes;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use belay_facts::{DatastoreKind, Digest, RollbackMode};
use belay_journal::durable;
use belay_objects::{Field, Object};
use belay_wire::{Fault, NodeTarget};
use rustix::fs::{FlockOperation, fcntl_lock, flock};

use crate::datastore::bootstrap::Row;
use crate::datastore::etcd::{Founders, Store, StoreError};
use crate::datastore::home::{Home, SQLITE};
use crate::datastore::live::datastore_kind;
use crate::datastore::sqlite::{Database, DatabaseError};
use crate::facts::credentials::address;
use crate::facts::discovery::Installation;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::files::tree_copy::copy_file;

/// An error from an operation on a datastore.
#[derive(Debug, thiserror::Error)]
pub enum DatastoreError {
    #[error(transparent)]
    Sqlite(#[from] DatabaseError),
    #[error(transparent)]
    Etcd(#[from] StoreError),
    #[error("{path} could not be copied: {source}", path = .path.display())]
    Copy { path: PathBuf, source: std::io::Error },
    #[error("an external datastore is not on this node")]
    External,
}

/// The embedded datastore of K3s. This is the only place that distinguishes its two formats.
#[derive(Debug)]
pub(crate) enum Datastore {
    Sqlite(Database),
    Etcd(Store),
}

use Datastore::{Etcd, Sqlite};

impl Datastore {
    /// Opens the datastore of a `server` directory for reading. SQLite may be in use by K3s, but etcd must be stopped.
    pub(crate) fn of_home(home: &Home, kind: DatastoreKind) -> Result<Self, DatastoreError> {
        match kind {
            DatastoreKind::Sqlite => Ok(Sqlite(Database::read_only(&home.at(SQLITE))?)),
            DatastoreKind::Etcd => Ok(Etcd(Store::of_server(home.server())?)),
            _ => Err(DatastoreError::External),
        }
    }

    /// Opens a standalone copy, and verifies its checksum if it is an etcd snapshot.
    pub(crate) fn stored(path: &Path, kind: DatastoreKind) -> Result<Self, DatastoreError> {
        if kind.stored_as() == DatastoreKind::Etcd {
            etcd::check_trailer(path)?;
        }
        Self::unproven(path, kind)
    }

    /// Opens a standalone copy without verifying its checksum, which would take most of the reading time. Do not use this for a restore.
    pub(crate) fn unproven(path: &Path, kind: DatastoreKind) -> Result<Self, DatastoreError> {
        match kind.stored_as() {
            DatastoreKind::Sqlite => Ok(Sqlite(Database::read_only(path)?)),
            DatastoreKind::Etcd => Ok(Etcd(Store::open(path)?)),
            _ => Err(DatastoreError::External),
        }
    }

    /// The highest revision that was ever assigned.
    pub(crate) fn revision(&self) -> Result<u64, DatastoreError> {
        Ok(match self {
            Sqlite(database) => database.revision()?,
            Etcd(store) => store.revision()?,
        })
    }

    /// The revision up to which the history was compacted.
    pub(crate) fn compacted(&self) -> Result<u64, DatastoreError> {
        Ok(match self {
            Sqlite(database) => database.compacted()?,
            Etcd(store) => store.compacted()?,
        })
    }

    /// Number of live keys, without the datastore's own.
    pub(crate) fn keys(&self) -> Result<u64, DatastoreError> {
        Ok(match self {
            Sqlite(database) => database.keys()?,
            Etcd(store) => store.keys()?,
        })
    }

    /// A digest of all live keys and values in key order, each prefixed with its length.
    pub(crate) fn root(&self) -> Result<Digest, DatastoreError> {
        Ok(match self {
            Sqlite(database) => database.root()?,
            Etcd(store) => store.root()?,
        })
    }

    /// Calls `each` with every key that still has a record, the revision of its last change, and whether it is live.
    pub(crate) fn latest(&self, each: impl FnMut(String, u64, bool)) -> Result<(), DatastoreError> {
        match self {
            Sqlite(database) => database.latest(each)?,
            Etcd(store) => store.latest(each)?,
        }
        Ok(())
    }

    /// Calls `each` with every live key and its value, in no particular order. For etcd, ignores the write-ahead log.
    pub(crate) fn each_live(&self, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), DatastoreError> {
        match self {
            Sqlite(database) => database.each_newest(each)?,
            Etcd(store) => store.each_live(each)?,
        }
        Ok(())
    }

    /// Every live key under `prefix`, which ends with `/`, with its value. For etcd, ignores the write-ahead log.
    pub(crate) fn below(&self, prefix: &str) -> Result<Vec<Row>, DatastoreError> {
        Ok(match self {
            Sqlite(database) => database.below(prefix)?,
            Etcd(store) => store.keys_and_below(prefix)?.1,
        })
    }

    /// The live value of one key.
    pub(crate) fn value(&self, key: &str) -> Result<Option<Vec<u8>>, DatastoreError> {
        Ok(match self {
            Sqlite(database) => database.value(key)?,
            Etcd(store) => store.value(key.as_bytes())?,
        })
    }

    /// Calls `each` with those of `keys` that are live, and their values.
    pub(crate) fn values(&self, keys: &[String], each: &mut dyn FnMut(&str, &[u8])) -> Result<(), DatastoreError> {
        match self {
            Sqlite(database) => {
                for key in keys {
                    database.value(key)?.inspect(|value| each(key, value));
                }
            }
            Etcd(store) => store.values(keys, each)?,
        }
        Ok(())
    }

    /// The UID of the namespace kube-system; empty if there is none.
    pub(crate) fn cluster_id(&self) -> Result<String, DatastoreError> {
        let value = self.value("/registry/namespaces/kube-system")?.unwrap_or_default();
        let uid = Object::decode(&value).ok().and_then(|it| it.body().at(&[Field(1, "metadata"), Field(5, "uid")]));
        Ok(uid.map(|uid| uid.text().into_owned()).unwrap_or_default())
    }

    /// False if some writes could not be read.
    pub(crate) fn is_complete(&self) -> bool {
        match self {
            Sqlite(_) => true,
            Etcd(store) => store.is_complete(),
        }
    }

    /// Returns `ok` or the first errors, or `None` if the check exceeds `within`.
    pub(crate) fn integrity_check(&self, within: Duration) -> Result<Option<String>, DatastoreError> {
        match self {
            Sqlite(database) => Ok(database.integrity_check(within)?),
            Etcd(store) => match store.check() {
                Ok(verdict) => Ok(Some(verdict)),
                Err(StoreError::Bolt(error @ etcd::BoltError::Damaged { .. })) => Ok(Some(error.to_string())),
                Err(error) => Err(error.into()),
            },
        }
    }
}

/// Makes the next revision of a stopped datastore follow `revision`. Does nothing when it is that high already.
pub(crate) fn raise_revision(home: &Home, kind: DatastoreKind, revision: u64) -> Result<(), DatastoreError> {
    match kind {
        DatastoreKind::Sqlite => Ok(Database::writable(&home.at(SQLITE))?.raise_revision(revision)?),
        DatastoreKind::Etcd => Ok(etcd::raise_revision(home.server(), revision)?),
        _ => Err(DatastoreError::External),
    }
}

/// Fails if a stored copy cannot become the datastore of the server whose directory is `live`. `founders` lists the servers that are
/// restored together, if there are several.
pub(crate) fn refuse_foreign(
    stored: &Path,
    live: &Path,
    kind: DatastoreKind,
    founders: Option<Founders<'_>>,
) -> Result<(), DatastoreError> {
    match kind {
        DatastoreKind::Etcd => Ok(etcd::RestoredMember::of(stored, live, founders).map(|_| ())?),
        _ => Ok(()),
    }
}

/// Creates the datastore of a new `server` directory from a stored copy. The directory's `db` must exist and be empty.
pub(crate) fn make(
    stored: &Path,
    live: &Path,
    server: &Path,
    kind: DatastoreKind,
    founders: Option<Founders<'_>>,
) -> Result<(), DatastoreError> {
    match kind {
        DatastoreKind::Sqlite => {
            let database = server.join("db/state.db");
            copy_file(stored, &database)
                .and_then(|()| File::open(&database)?.sync_all())
                .and_then(|()| durable::sync_parent(&database))
                .map_err(|source| DatastoreError::Copy { path: stored.into(), source })
        }
        DatastoreKind::Etcd => Ok(etcd::RestoredMember::of(stored, live, founders)?.write(server)?),
        _ => Err(DatastoreError::External),
    }
}

/// Writes a consistent copy of the running server's datastore to a new file. `name` becomes part of the name of the temporary K3s snapshot.
/// `progress` gets the number of rows received from an external database.
pub(crate) fn save_online(
    places: &NodePaths,
    target: &NodeTarget,
    name: &str,
    to: &Path,
    within: Duration,
    progress: &mut dyn FnMut(u64),
) -> Result<(), Fault> {
    let found = Installation::of_unit(places, &target.unit)?;
    let home = Home::live(Path::new(&target.data_dir).join("server"), target.database.as_deref());
    save((places, &found), &home, (target.datastore, Path::new(&target.binary)), name, to, within, progress)
}

/// Like `save_online`, for callers that have no plan for the node.
pub(crate) fn save(
    (places, found): (&NodePaths, &Installation),
    home: &Home,
    (kind, binary): (DatastoreKind, &Path),
    name: &str,
    to: &Path,
    within: Duration,
    progress: &mut dyn FnMut(u64),
) -> Result<(), Fault> {
    match kind {
        DatastoreKind::Sqlite => Database::read_only(&home.at(SQLITE))
            .and_then(|database| database.copy_to(to, within))
            .attempt(|| "the datastore could not be backed up"),
        // The K3s command sends a request to the server, which does not answer while it is down or in a crash loop.
        DatastoreKind::Etcd if found.unit.active_state != "active" => etcd::save_stopped(home.server(), to)
            .unwrap_or_else(|| etcd::save((binary, &etcd::SnapshotDirs::of(found)), &address(found), name, to, within)),
        DatastoreKind::Etcd => etcd::save((binary, &etcd::SnapshotDirs::of(found)), &address(found), name, to, within),
        _ => external::save(places, (found, kind), to, within, progress),
    }
}

/// The file that K3s reads soon after it starts, relative to `server`.
pub(crate) fn hot_file(kind: DatastoreKind) -> &'static str {
    match kind {
        DatastoreKind::Etcd => etcd::DATABASE,
        _ => "db/state.db",
    }
}

/// The files that the datastore locks while it is open, relative to `server`, each with the kind of lock.
pub(crate) fn locks(kind: DatastoreKind) -> Vec<(PathBuf, Lock)> {
    match kind {
        DatastoreKind::Sqlite => vec![("db/state.db".into(), Lock::Fcntl), ("db/state.db-shm".into(), Lock::Fcntl)],
        DatastoreKind::Etcd => vec![(etcd::DATABASE.into(), Lock::Flock)],
        _ => Vec::new(),
    }
}

/// The kind of file lock that a datastore uses.
#[derive(Clone, Copy)]
pub(crate) enum Lock {
    /// SQLite's byte-range lock.
    Fcntl,
    /// bbolt's whole-file lock.
    Flock,
}

impl Lock {
    /// Takes the lock, which is held for as long as `file` is open.
    pub(crate) fn take(self, file: &File) -> rustix::io::Result<()> {
        match self {
            Self::Fcntl => fcntl_lock(file, FlockOperation::NonBlockingLockExclusive),
            Self::Flock => flock(file, FlockOperation::NonBlockingLockExclusive),
        }
    }
}

/// Refuses a server that does not share its datastore as the plan says.
pub(crate) fn refuse_other_sharing(found: &Installation, server: &Path, target: &NodeTarget) -> Result<(), Fault> {
    let (kind, mode) = (target.datastore, target.way_back);
    if !kind.is_embedded() {
        let is_known = kind != DatastoreKind::External || found.config.unmasked().is_on("disable-etcd");
        let matches_plan = is_known
            && datastore_kind(found) == kind
            && matches!(mode, RollbackMode::External | RollbackMode::Untouched);
        return if matches_plan {
            Ok(())
        } else {
            Err(refused("the external datastore of this server does not match the plan"))
        };
    }
    let members = match kind {
        // A backup works the same for one of several servers as for a single server.
        _ if mode == RollbackMode::Untouched => return Ok(()),
        DatastoreKind::Etcd => {
            let read = etcd::basic_facts(server);
            read.map_err(|error| refused(format!("the etcd member list could not be read: {error}")))?.members.len()
        }
        _ => 1,
    };
    match (members, mode) {
        (2.., RollbackMode::Member | RollbackMode::LastMember) => Ok(()),
        (2.., _) => Err(refused(format!("etcd has {members} members, but the plan was made for a single server"))),
        // Servers that run only the control plane may be using this server's etcd.
        (_, RollbackMode::Member | RollbackMode::LastMember) if kind == DatastoreKind::Etcd => Ok(()),
        _ if mode.has_shared_datastore() => {
            Err(refused("this server does not share its datastore, but the plan was made for several servers"))
        }
        _ => Ok(()),
    }
}

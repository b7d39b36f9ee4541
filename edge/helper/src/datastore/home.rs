//! Locates the datastore of a `server` directory: in its own `db`, or elsewhere through a link, a mount or `datastore-endpoint`.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use belay_facts::{DatastoreKind, Mutant, mutated};
use belay_journal::durable;
use belay_wire::{Fault, RelocatedDatastoreCopy};

use crate::files::blocks::Mode;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::files::optional::text_or_empty;
use crate::files::tree_copy::{Copied, TreeCopy};

/// The paths of SQLite's file and etcd's directory under `server`.
pub(crate) const SQLITE: &str = "db/state.db";
pub(crate) const ETCD: &str = "db/etcd";
/// The suffixes of the files of a SQLite database. `-shm` is only an index of the log, and SQLite recreates it.
const SQLITE_PARTS: [&str; 3] = ["", "-wal", "-shm"];

/// The location of the datastore of a `server` directory, either the live one or a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Home {
    server: PathBuf,
    /// The path of SQLite's file, if it is not the default.
    file: Option<PathBuf>,
}

impl Home {
    /// A directory whose datastore is at `db`, possibly through links and mounts.
    pub(crate) fn of(server: impl Into<PathBuf>) -> Self {
        Self { server: server.into(), file: None }
    }

    /// The live directory. `file` is the path that `datastore-endpoint` names.
    pub(crate) fn live(server: impl Into<PathBuf>, file: Option<&str>) -> Self {
        Self { server: server.into(), file: file.map(PathBuf::from) }
    }

    /// A copy that a run has made at `path`.
    pub(crate) fn copied(path: &str, apart: Option<&RelocatedDatastoreCopy>) -> Self {
        Self::of(apart.map_or(path, |apart| apart.path.as_str()))
    }

    pub(crate) fn server(&self) -> &Path {
        &self.server
    }

    /// The actual path of the datastore file whose default path under `server` is `name`. If SQLite's file is a link, SQLite keeps its log
    /// and the log's index next to the link's target.
    pub(crate) fn at(&self, name: impl AsRef<Path>) -> PathBuf {
        let name = name.as_ref();
        let Some(part) = name.to_str().and_then(|name| name.strip_prefix(SQLITE)) else {
            return self.server.join(name);
        };
        let file = self.file.clone().unwrap_or_else(|| self.server.join(SQLITE));
        with_part(&if mutated(Mutant::LogBesideLink) { file } else { behind_links(file) }, part)
    }

    /// The path of the database with links resolved, whether or not it exists.
    fn database(&self, kind: DatastoreKind) -> Option<PathBuf> {
        let path = match kind {
            DatastoreKind::Sqlite => self.at(SQLITE),
            DatastoreKind::Etcd => self.at(ETCD),
            _ => return None,
        };
        let beside = || Some(fs::canonicalize(path.parent()?).ok()?.join(path.file_name()?));
        Some(fs::canonicalize(&path).ok().or_else(beside).unwrap_or(path))
    }

    /// The directory that contains the datastore, if exchanging `server` would not exchange the datastore too.
    pub(crate) fn relocated_dir(&self, places: &NodePaths, kind: DatastoreKind) -> Option<PathBuf> {
        let database = self.database(kind)?;
        let mounts = mounts(places);
        let is_inside_server =
            database.starts_with(&self.server) && !self.mounts_below(&mounts).any(|at| database.starts_with(at));
        if is_inside_server {
            return None;
        }
        // A mount point cannot be exchanged, and its parent is in another file system.
        if kind == DatastoreKind::Etcd && mounts.contains(&database) {
            return Some(database);
        }
        database.parent().map(Path::to_path_buf)
    }

    fn mounts_below<'a>(&self, mounts: &'a [PathBuf]) -> impl Iterator<Item = &'a PathBuf> {
        let server = self.server.clone();
        mounts.iter().filter(move |at| at.starts_with(&server))
    }

    /// The mount points under `server`, relative to it. All of them hold the datastore, because any others were refused.
    pub(crate) fn mounted(&self, places: &NodePaths) -> Vec<String> {
        let mounts = mounts(places);
        let below = self.mounts_below(&mounts).filter_map(|at| at.strip_prefix(&self.server).ok());
        let mut below: Vec<String> = below.map(|at| at.to_string_lossy().into_owned()).collect();
        below.sort_unstable();
        below
    }

    /// Why this server could not be rolled back exactly. `None` if it can.
    pub(crate) fn rollback_blocker(&self, places: &NodePaths, kind: DatastoreKind) -> Option<String> {
        let mounts = match read_mounts(places) {
            Ok(mounts) => mounts,
            Err(error) => return Some(format!("the mounts of this node could not be read: {error}")),
        };
        let holds_datastore = |at: &Path| match kind {
            DatastoreKind::Sqlite => self.server.join("db") == at,
            DatastoreKind::Etcd => [self.server.join("db"), self.server.join(ETCD)].iter().any(|path| path == at),
            _ => false,
        };
        if let Some(point) = self.mounts_below(&mounts).find(|at| !holds_datastore(at)) {
            return Some(format!("{} is a mount point, and cannot be exchanged", point.display()));
        }
        if let Some(file) = self.database(kind).filter(|file| kind == DatastoreKind::Sqlite && mounts.contains(file)) {
            return Some(format!("{} is itself a mount point, and cannot be exchanged", file.display()));
        }
        if let Some(file) = self.file.as_ref().filter(|file| file.starts_with(&self.server)) {
            return Some(format!(
                "the database {} is stored in the K3s server directory under a non-default name",
                file.display()
            ));
        }
        // A copy of such a link would point to the live database.
        let link = self.server.join(SQLITE);
        let is_beside = |target: PathBuf| target.components().all(|part| matches!(part, Component::Normal(_)));
        if kind == DatastoreKind::Sqlite
            && fs::read_link(&link).is_ok_and(|target| !is_beside(target))
            && self.relocated_dir(places, kind).is_none()
            && link.exists()
        {
            return Some(format!("the link {} points into the K3s server directory", link.display()));
        }
        let device = |path: &Path| fs::metadata(path).ok().map(|meta| meta.dev());
        if device(&self.server).is_some() && device(&self.server) != self.server.parent().and_then(device) {
            return Some(format!("{} is not on the same file system as its parent", self.server.display()));
        }
        None
    }
}

/// Refuses a server whose directories could not be exchanged.
pub(crate) fn refuse_mounts(places: &NodePaths, home: &Home, kind: DatastoreKind) -> Result<(), Fault> {
    home.rollback_blocker(places, kind).map_or(Ok(()), |why| Err(refused(why)))
}

/// The path for the copy of a relocated datastore: next to the datastore, with the run in its name.
pub(crate) fn beside(dir: &Path, run: &str, what: &str) -> PathBuf {
    dir.join(format!(".belay-{run}{what}"))
}

/// Whether an entry in a datastore's directory is not part of the datastore: one of Belay's copies, or `lost+found`.
pub(crate) fn is_not_of_datastore(name: &str) -> bool {
    name.starts_with(".belay-") || name == "lost+found"
}

/// Whether a path below `server` is in an old directory of etcd, as K3s leaves it when it restores a snapshot or rejoins a
/// cluster (pkg/etcd/etcd.go in K3s' source). It is large and never written again, so a copy shares its files by hard links.
pub(crate) fn is_old_etcd(name: &Path) -> bool {
    ["db/etcd-old-", "db/etcd-backup-"].iter().any(|beginning| name.to_string_lossy().starts_with(beginning))
}

/// Copies the datastore's own files below `to`, as `db/…`, or updates such a copy, and makes it durable.
pub(crate) fn copy_datastore(
    home: &Home,
    kind: DatastoreKind,
    to: &Path,
    mode: Mode,
    progress: &mut dyn FnMut(u64),
) -> Result<Copied, Fault> {
    let what = || format!("the datastore could not be copied to {}", to.display());
    durable::create_dir(&to.join("db"), 0o700).attempt(what)?;
    let mut copy = TreeCopy::new(&|_| false, progress);
    copy.mode = mode;
    copy.left_out = &|name| name.to_str().is_some_and(is_not_of_datastore);
    let names = match kind {
        DatastoreKind::Sqlite => vec![SQLITE.to_owned(), format!("{SQLITE}-wal")],
        DatastoreKind::Etcd => vec![ETCD.to_owned()],
        _ => Vec::new(),
    };
    for name in names {
        // Follow links, to copy the database rather than the link.
        let (from, to) = (home.at(&name), to.join(&name));
        let updated = fs::canonicalize(&from).attempt(what).and_then(|from| copy.update(&from, &to));
        // SQLite has no log after its last connection has closed, which can happen during a pre-copy.
        let is_gone = || kind == DatastoreKind::Sqlite && from.try_exists().is_ok_and(|exists| !exists);
        match updated {
            Err(_) if is_gone() => durable::remove(&to).attempt(what)?,
            updated => updated?,
        }
    }
    Ok(copy.copied)
}

/// The live files of a relocated datastore, each with the path of its copy under `copy`.
pub(crate) fn pairs(home: &Home, kind: DatastoreKind, copy: &Path) -> Vec<(PathBuf, PathBuf)> {
    let Some(live) = home.database(kind) else { return Vec::new() };
    match kind {
        DatastoreKind::Sqlite => {
            let copied = copy.join(SQLITE);
            SQLITE_PARTS.map(|part| (with_part(&live, part), with_part(&copied, part))).into()
        }
        // The directory is a mount point, so its entries are exchanged instead.
        DatastoreKind::Etcd if copy.starts_with(&live) => {
            let copied = copy.join(ETCD);
            let names = names_in(&live).into_iter().chain(names_in(&copied));
            let mut names: Vec<OsString> =
                names.filter(|name| !name.to_str().is_some_and(is_not_of_datastore)).collect();
            names.sort_unstable();
            names.dedup();
            names.into_iter().map(|name| (live.join(&name), copied.join(&name))).collect()
        }
        DatastoreKind::Etcd => vec![(live, copy.join(ETCD))],
        _ => Vec::new(),
    }
}

pub(crate) fn names_in(dir: &Path) -> Vec<OsString> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.file_name()).collect()
}

/// The target of a link, even if only the target's directory exists, because SQLite would create the file there.
fn behind_links(file: PathBuf) -> PathBuf {
    let mut path = file.clone();
    // As many links in a row as Linux follows.
    for _ in 0..40 {
        let Ok(target) = fs::read_link(&path) else { return path };
        let target = path.with_file_name("").join(target);
        let in_real_dir = || Some(fs::canonicalize(target.parent()?).ok()?.join(target.file_name()?));
        let Some(next) = in_real_dir() else { break };
        path = next;
    }
    file
}

fn with_part(file: &Path, part: &str) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(part);
    name.into()
}

/// Every mount point that this process sees.
fn read_mounts(places: &NodePaths) -> std::io::Result<Vec<PathBuf>> {
    let mounts = text_or_empty(&places.proc.join("self/mountinfo"))?;
    Ok(mounts.lines().filter_map(|line| line.split(' ').nth(4)).map(crate::files::node_paths::mount_point).collect())
}

/// Like `read_mounts`, but empty on error. [`Home::rollback_blocker`] refuses a run before it relies on mounts that cannot be read.
fn mounts(places: &NodePaths) -> Vec<PathBuf> {
    read_mounts(places).unwrap_or_default()
}

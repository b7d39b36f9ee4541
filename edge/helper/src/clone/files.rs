//! The files of a clone, made from a backup.
//!
//! K3s finds them at the paths of the live files, because the clone's unit mounts them there.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use belay_facts::DatastoreKind;
use belay_journal::durable;
use belay_steps::MultiServerRestore;
use belay_wire::{BackupReceipt, Fault};

use crate::backups::restorable::{path_in_backup, server_dir_in_backup};
use crate::clone::Original;
use crate::datastore::etcd::{Founders, peer_addresses};
use crate::datastore::home::{Home, SQLITE, names_in};
use crate::datastore::{Datastore, make};
use crate::files::fault::Attempt as _;
use crate::files::tree_copy::{TreeCopy, copy_file};
use crate::node::step::Step;

pub(crate) struct CloneFiles {
    /// K3s' data directory in the clone.
    data: PathBuf,
    /// Each directory of the clone, with the live directory over which it is mounted.
    pub mounts: Vec<(PathBuf, PathBuf)>,
    /// Each file that the clone gets to read, with the path at which it is mounted.
    pub named: Vec<(PathBuf, PathBuf)>,
    pub binary: PathBuf,
    pub kind: DatastoreKind,
    /// The address of this server's member of etcd. K3s does not start with another one.
    pub member_address: Option<String>,
    /// The path of SQLite's file in the clone, if `datastore-endpoint` names one.
    file: Option<String>,
}

impl CloneFiles {
    /// Copies everything that K3s reads from the backup, and nothing else: what the backup lacks would also be missing on
    /// the day when somebody restores it.
    pub(crate) fn make(
        step: &mut Step<'_>,
        original: &Original,
        name: &str,
        receipt: &BackupReceipt,
    ) -> Result<Self, Fault> {
        step.channel.progress("creating a clone of the backup", 0, 0);
        let (root, backup) = (step.places.clone_dir(), Path::new(&receipt.path));
        let what = || format!("the clone could not be created in {}", root.display());
        let (live_target, clone_target) = (step.target(), step.places.clone_target(step.target()));
        let etc = step.places.etc.join("rancher");
        let mut mounts =
            vec![(PathBuf::from(&clone_target.data_dir), step.data_dir()), (root.join("etc"), etc.clone())];
        mounts.extend(clone_target.program_dir.as_ref().map(|dir| (PathBuf::from(dir), step.program_dir())));
        // `datastore-endpoint` can name a file of SQLite.
        let folder = |file: &Option<String>| Some(Path::new(file.as_ref()?).parent()?.to_owned());
        mounts.extend(folder(&clone_target.database).zip(folder(&live_target.database)));
        let mounted: Vec<&Path> = mounts.iter().map(|(_, at)| at.as_path()).collect();
        let files = Self {
            data: clone_target.data_dir.into(),
            binary: clone_target.binary.into(),
            kind: receipt.kind.stored_as(),
            member_address: None,
            file: clone_target.database,
            named: original.named_files(step, receipt, &mounted),
            mounts,
        };
        for dir in std::iter::once(&root).chain(files.mounts.iter().map(|(dir, _)| dir)) {
            durable::create_dir(dir, 0o700).attempt(what)?;
        }
        copy(&server_dir_in_backup(backup, &step.data_dir())?, &files.data.join("server"))?;
        let stored_etc = path_in_backup(backup, &etc);
        for name in names_in(&stored_etc) {
            copy(&stored_etc.join(&name), &root.join("etc").join(&name))?;
        }
        let files = files.with_datastore(step, original, name, backup)?;
        copy_file(&path_in_backup(backup, &step.binary()), &files.binary).attempt(what)?;
        fs::set_permissions(&files.binary, fs::Permissions::from_mode(0o700)).attempt(what)?;
        Ok(files)
    }

    fn with_datastore(
        mut self,
        step: &Step<'_>,
        original: &Original,
        name: &str,
        backup: &Path,
    ) -> Result<Self, Fault> {
        let what = || "the datastore of the clone could not be created";
        let (server, stored) = (self.data.join("server"), backup.join(self.kind.stored_name()));
        durable::create_dir(&server.join("db"), 0o700).attempt(what)?;
        let own = name.to_owned();
        let members = if self.kind == DatastoreKind::Etcd { peer_addresses(&stored) } else { Vec::new() };
        let member = members.iter().find(|(name, _)| *name == own).or(members.first());
        self.member_address = member.map(|(_, address)| address.clone());
        // If etcd had several members, this one runs as the only member in the clone.
        let together = (members.len() > 1).then(|| MultiServerRestore {
            backup_of: own.clone(),
            servers: vec![own.clone()],
            own,
            revision: 0,
        });
        let founders = together.as_ref().map(|together| Founders { together, run: &step.mutation.run });
        let live = if original.is_live { step.server() } else { server.clone() };
        make(&stored, &live, &server, self.kind, founders).attempt(what)?;
        if let Some(file) = &self.file {
            durable::rename(&server.join(SQLITE), Path::new(file)).attempt(what)?;
        }
        Ok(self)
    }

    /// The datastore, while no K3s uses it.
    pub(crate) fn datastore(&self) -> Result<Datastore, Fault> {
        let home = Home::live(self.data.join("server"), self.file.as_deref());
        Datastore::of_home(&home, self.kind).attempt(super::unreadable_datastore)
    }
}

fn copy(from: &Path, to: &Path) -> Result<(), Fault> {
    if from.is_file() {
        return copy_file(from, to).attempt(|| format!("{} could not be copied", from.display()));
    }
    TreeCopy::new(&|_| false, &mut |_| {}).copy(from, to)
}

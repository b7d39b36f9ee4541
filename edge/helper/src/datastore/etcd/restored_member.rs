//! Creates the files of an etcd member that is restored from a snapshot, alone or together with other servers.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use belay_journal::durable;
use belay_steps::MultiServerRestore;
use sha1::{Digest as _, Sha1};

use super::commit;
use super::members::{Member, identity};
use super::segment::{BEGINNING, FIRST, LENGTH, Segment};
use super::snapshot::{TRAILER, check_trailer};
use super::store::{DATABASE, LOG, Store, StoreError};

/// The paths under `server/` at which K3s keeps the member's name (`pkg/etcd`, `setName`) and etcd's configuration.
pub(super) const NAME: &str = "db/etcd/name";
const CONFIG: &str = "db/etcd/config";

/// The servers that form a new cluster from one snapshot in this run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Founders<'a> {
    pub together: &'a MultiServerRestore,
    pub run: &'a str,
}

/// An etcd member that is restored from a snapshot.
///
/// The result matches that of `etcdutl snapshot restore`, except that each member keeps its ID and name. The snapshot's database already
/// includes every entry of the old log. It therefore gets a new log that contains only the members, and those entries are marked as
/// applied. No `.snap` file is needed, because a member that has written only this log has none either (etcd 3.5 to 3.7,
/// `bootstrapClusterWithWAL`).
///
/// A single-member cluster also keeps its cluster ID. Several members get a new one: a server of the old cluster may have kept its data,
/// and etcd rejects all messages from another cluster.
pub(crate) struct RestoredMember {
    snapshot: PathBuf,
    name: String,
    config: Option<Vec<u8>>,
    cluster: u64,
    node: u64,
    /// The ids of all members, each with the member as etcd stores it.
    members: Vec<(u64, Vec<u8>)>,
    /// The keys of the members in the snapshot that do not take part.
    dropped: Vec<Vec<u8>>,
}

/// A member in a snapshot.
struct Stored {
    key: Vec<u8>,
    json: Vec<u8>,
    member: Member,
}

impl RestoredMember {
    /// Reads the member's identity from the snapshot. `live` is the current `server` directory, which may be in any state or missing. If
    /// its log is still that of a sole member, the cluster keeps its ID.
    ///
    /// # Errors
    /// If the snapshot cannot be read, or its members do not match the servers that are being restored.
    pub(crate) fn of(snapshot: &Path, live: &Path, founders: Option<Founders<'_>>) -> Result<Self, StoreError> {
        let refused = |why| StoreError::Member { path: snapshot.into(), why };
        let (participants, dropped): (Vec<Stored>, Vec<Stored>) =
            stored_members(snapshot)?.into_iter().partition(|stored| takes_part(&stored.member, founders));
        let local_member = match founders {
            None if participants.len() != 1 => {
                return Err(refused(format!("it is from a cluster with {} members, not one", participants.len())));
            }
            None => participants.first(),
            Some(Founders { together, .. }) => {
                let is_participant =
                    |name: &&String| participants.iter().any(|stored| node_of(&stored.member) == name.as_str());
                if let Some(missing) = together.servers.iter().find(|name| !is_participant(name)) {
                    return Err(refused(format!("{missing} was not yet a member of its cluster")));
                }
                participants.iter().find(|stored| node_of(&stored.member) == together.own)
            }
        };
        let local_member = local_member.ok_or_else(|| refused("this server is not part of the restore".to_owned()))?;
        if let Some(Stored { member, .. }) = participants.iter().find(|stored| stored.member.learner) {
            return Err(refused(format!("its member {} is a learner", member.name)));
        }
        let (node, name) = (local_member.member.id, local_member.member.name.clone());
        let members: Vec<(u64, Vec<u8>)> =
            participants.into_iter().map(|stored| (stored.member.id, stored.json)).collect();
        let cluster = match founders {
            Some(founders) => new_cluster(founders.run, &members),
            None => {
                let same = identity(&live.join(LOG)).filter(|(_, live)| *live == node);
                same.map_or_else(|| cluster_of(node), |(cluster, _)| cluster)
            }
        };
        let config = fs::read(live.join(CONFIG)).ok();
        let dropped = dropped.into_iter().map(|stored| stored.key).collect();
        Ok(Self { snapshot: snapshot.into(), name, config, cluster, node, members, dropped })
    }

    /// Writes the member's `db/etcd` under `server`, where it must not exist yet, and makes it durable.
    ///
    /// # Errors
    /// If the snapshot is not intact, or a file cannot be written. Files that were already written remain.
    pub(crate) fn write(&self, server: &Path) -> Result<(), StoreError> {
        check_trailer(&self.snapshot)?;
        let (database, log) = (server.join(DATABASE), server.join(LOG));
        let make =
            |path: &Path, made: io::Result<()>| made.map_err(|source| StoreError::Write { path: path.into(), source });
        for dir in [database.parent().unwrap_or(server), &log] {
            make(dir, durable::create_dir(dir, 0o700))?;
        }
        make(&database, self.copy_database(&database))?;
        // `commit::set` also reads the whole database and syncs it.
        let applied = self.members.len() as u64;
        let meta = [(b"consistent_index".as_slice(), applied), (b"term", BEGINNING)];
        commit::set(&database, b"meta", &meta.map(|(key, value)| (key, Some(value.to_be_bytes().to_vec()))))?;
        if !self.dropped.is_empty() {
            let dropped: Vec<(&[u8], Option<Vec<u8>>)> =
                self.dropped.iter().map(|key| (key.as_slice(), None)).collect();
            commit::set(&database, b"members", &dropped)?;
        }
        // Read the values back: in a damaged page, they may have been written where etcd does not look for them.
        if Store::open(&database)?.consistent_index()? != applied
            || stored_members(&database)?.len() != self.members.len()
        {
            let why = "its `meta` or `members` is damaged: data written there cannot be read back";
            return Err(StoreError::Snapshot { path: self.snapshot.clone(), why });
        }
        let segment = log.join(FIRST);
        make(&segment, self.write_log(&segment))?;
        let small = [(NAME, Some(self.name.as_bytes())), (CONFIG, self.config.as_deref())];
        for (name, content) in small {
            let path = server.join(name);
            make(&path, content.map_or(Ok(()), |content| durable::replace(&path, content, 0o600)))?;
        }
        make(&database, durable::sync_parent(&database))
    }

    fn copy_database(&self, to: &Path) -> io::Result<()> {
        let from = File::open(&self.snapshot)?;
        let length = from.metadata()?.len().saturating_sub(TRAILER);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(to)?;
        io::copy(&mut from.take(length), &mut file).map(|_| ())
    }

    fn write_log(&self, to: &Path) -> io::Result<()> {
        let segment = Segment::of_new_cluster(self.cluster, self.node, &self.members);
        durable::replace(to, &segment.into_bytes(), 0o600)?;
        let file = OpenOptions::new().write(true).open(to)?;
        file.set_len(LENGTH)?;
        file.sync_all()
    }
}

/// The members of a snapshot's cluster, by their ids.
fn stored_members(snapshot: &Path) -> Result<Vec<Stored>, StoreError> {
    let store = Store::open(snapshot)?;
    let mut found = Vec::new();
    if let Some(bucket) = store.bolt().bucket(b"members")? {
        store.bolt().walk(&bucket, &mut |leaf| found.push((leaf.key.clone(), leaf.value.clone())))?;
    }
    let read = |(key, json): (Vec<u8>, Vec<u8>)| match serde_json::from_slice(&json) {
        Ok(member) => Ok(Stored { key, json, member }),
        Err(error) => {
            let why = format!("one of its members has a format that this version cannot read: {error}");
            Err(StoreError::Member { path: snapshot.into(), why })
        }
    };
    let mut members: Vec<Stored> = found.into_iter().map(read).collect::<Result<_, _>>()?;
    members.sort_unstable_by_key(|stored| stored.member.id);
    Ok(members)
}

fn takes_part(member: &Member, founders: Option<Founders<'_>>) -> bool {
    founders.is_none_or(|founders| founders.together.servers.iter().any(|name| *name == node_of(member)))
}

/// The node of a member. K3s builds a member's name from the node name, a dash and eight random digits (`pkg/etcd`, `setName`).
fn node_of(member: &Member) -> &str {
    member.name.rsplit_once('-').map_or(member.name.as_str(), |(node, _)| node)
}

/// The id that etcd gives a cluster of this one member (`membership.RaftCluster`, `genID`).
fn cluster_of(member: u64) -> u64 {
    id_of(&member.to_be_bytes())
}

/// The ID of the cluster that these members form in this run. Every member computes the same ID.
fn new_cluster(run: &str, members: &[(u64, Vec<u8>)]) -> u64 {
    let ids = members.iter().flat_map(|(id, _)| id.to_be_bytes());
    id_of(&run.bytes().chain(ids).collect::<Vec<u8>>())
}

fn id_of(bytes: &[u8]) -> u64 {
    super::be_u64(&Sha1::digest(bytes), 0).unwrap_or(1)
}

/// The node and the address of each member in a snapshot. K3s does not start on a machine that lacks the address of its
/// member (`pkg/etcd`, `Test`).
pub(crate) fn peer_addresses(snapshot: &Path) -> Vec<(String, String)> {
    let members = stored_members(snapshot).unwrap_or_default();
    members.iter().filter_map(|one| Some((node_of(&one.member).to_owned(), one.member.address()?))).collect()
}

#[cfg(test)]
mod tests;

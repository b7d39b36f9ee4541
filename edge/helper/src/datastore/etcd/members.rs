//! Reads the members, alarms and content of etcd from its database file. etcd may be running, so a read is repeated if a write overlapped
//! it.

use std::fs;
use std::path::Path;

use belay_facts::{EtcdFacts, EtcdMember};
use serde::Deserialize;

use super::bolt::BoltError;
use super::health::{healthy, metrics};
use super::store::{DATABASE, LOG, Store, StoreError};
use super::{message, wal};
use crate::datastore::bootstrap;

/// Members and alarms take only a few pages, which can be read between two transactions of a busy etcd.
const TRIES: usize = 50;
/// Reading all pages takes longer than that, so more attempts would only add load.
const FULL_READ_TRIES: usize = 3;
/// Larger databases are not read completely for facts; `prove-backup` reads the snapshot instead.
const MAX_FULL_READ_BYTES: u64 = 256 * 1024 * 1024;

/// Reads the members and the state of etcd from the files under `server`, and from its health endpoint if it is running.
///
/// # Errors
/// When the database cannot be read.
pub(crate) fn basic_facts(server: &Path) -> Result<EtcdFacts, StoreError> {
    let path = server.join(DATABASE);
    let mut facts = between_writes(&path, TRIES, facts_in_database)?;
    facts.cluster = identity(&server.join(LOG)).map(|(cluster, _)| format!("{cluster:x}"));
    facts.healthy = healthy();
    Ok(facts)
}

/// Like [`basic_facts`], but adds versions and sizes from the metrics.
///
/// # Errors
/// When the database cannot be read.
pub(crate) fn facts(server: &Path) -> Result<EtcdFacts, StoreError> {
    let mut facts = basic_facts(server)?;
    if let Some(etcd_metrics) = metrics() {
        facts.server = etcd_metrics.label("etcd_server_version", "server_version");
        let flag = |name| etcd_metrics.value(name).map(|value| value > 0.0);
        facts.leader = flag("etcd_server_has_leader");
        facts.leads = flag("etcd_server_is_leader");
        facts.learns = flag("etcd_server_is_learner");
        facts.applied = etcd_metrics.value("etcd_server_proposals_applied_total").map(|value| value as u64);
        let bytes = |name| etcd_metrics.value(name).map(|value| value as u64);
        facts.quota = bytes("etcd_server_quota_backend_bytes").filter(|quota| *quota > 0);
        facts.in_use = bytes("etcd_mvcc_db_total_size_in_use_in_bytes");
        facts.sync_99 = etcd_metrics.quantile("etcd_disk_wal_fsync_duration_seconds", 0.99);
    }
    Ok(facts)
}

/// What a live database holds.
pub(crate) struct Content {
    pub revision: u64,
    pub keys: u64,
    /// `None` unless all pages were read.
    pub integrity: Option<String>,
    /// The bootstrap rows, which hold the CAs and keys of K3s, with their names.
    pub bootstrap: Vec<bootstrap::Row>,
}

/// Reads the database file of an etcd that cannot be queried. `None` if the file is too large or changes too often.
///
/// # Errors
/// When it cannot be read.
pub(crate) fn content(server: &Path) -> Result<Option<Content>, StoreError> {
    let path = server.join(DATABASE);
    if fs::metadata(&path).is_ok_and(|meta| meta.len() > MAX_FULL_READ_BYTES) {
        return Ok(None);
    }
    let content = between_writes(&path, FULL_READ_TRIES, |store| {
        let integrity = match store.check() {
            Ok(verdict) => verdict,
            // A page that was overwritten during the read also looks damaged. In that case, the whole read is retried.
            Err(StoreError::Bolt(error @ BoltError::Damaged { .. })) => error.to_string(),
            Err(error) => return Err(error),
        };
        let (keys, bootstrap) = store.keys_and_below(bootstrap::PREFIX)?;
        Ok(Content { revision: store.revision()?, keys, integrity: Some(integrity), bootstrap })
    });
    match content {
        Err(StoreError::Bolt(BoltError::Written { .. })) => Ok(None),
        content => content.map(Some),
    }
}

/// Calls `read` until it completes without a concurrent commit, at most `tries` times.
pub(super) fn between_writes<T>(
    path: &Path,
    tries: usize,
    read: impl Fn(&Store) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let mut last_error = None;
    for _ in 0..tries {
        let attempt = Store::open(path).and_then(|store| {
            let result = read(&store);
            // Check for a concurrent write first: a page that etcd has reused looks like damage.
            store.bolt().unchanged()?;
            result
        });
        match attempt {
            Ok(value) => return Ok(value),
            Err(error) => last_error = Some(error),
        }
    }
    Err(last_error.unwrap_or(StoreError::Foreign { path: path.into(), why: "it was not read" }))
}

/// The facts that the database itself holds: versions, members and alarms. All other fields are `None`.
pub(crate) fn facts_in_database(store: &Store) -> Result<EtcdFacts, StoreError> {
    let bolt = store.bolt();
    let mut facts = EtcdFacts {
        cluster: None,
        server: None,
        cluster_version: None,
        storage: store.storage_version()?,
        members: Vec::new(),
        alarms: Vec::new(),
        healthy: None,
        leader: None,
        leads: None,
        learns: None,
        applied: None,
        quota: None,
        in_use: None,
        sync_99: None,
    };
    if let Some(cluster) = bolt.bucket(b"cluster")? {
        facts.cluster_version = bolt.get(&cluster, b"clusterVersion")?.and_then(|value| String::from_utf8(value).ok());
    }
    if let Some(members) = bolt.bucket(b"members")? {
        bolt.walk(&members, &mut |leaf| facts.members.push(member(&leaf.key, &leaf.value)))?;
    }
    if let Some(alarms) = bolt.bucket(b"alarm")? {
        // etcd `api/etcdserverpb/rpc.proto`, AlarmMember.
        bolt.walk(&alarms, &mut |leaf| {
            let name = match message::number(&leaf.key, 2) {
                1 => "NOSPACE".to_owned(),
                2 => "CORRUPT".to_owned(),
                other => format!("alarm {other}"),
            };
            facts.alarms.push(name);
        })?;
    }
    Ok(facts)
}

/// A member as etcd stores it (`server/storage/schema/membership.go`), keyed by its ID in hexadecimal.
#[derive(Default, Deserialize)]
pub(super) struct Member {
    #[serde(default)]
    pub id: u64,
    #[serde(default)]
    pub name: String,
    #[serde(default, rename = "isLearner")]
    pub learner: bool,
    #[serde(default, rename = "peerURLs")]
    pub peers: Vec<String>,
}

impl Member {
    /// The host of its first peer URL.
    pub(super) fn address(&self) -> Option<String> {
        let host = self.peers.first()?.strip_prefix("https://")?.rsplit_once(':')?.0;
        Some(host.trim_start_matches('[').trim_end_matches(']').to_owned())
    }
}

fn member(id: &[u8], json: &[u8]) -> EtcdMember {
    let stored_member: Member = serde_json::from_slice(json).unwrap_or_default();
    let address = stored_member.address();
    EtcdMember {
        id: String::from_utf8_lossy(id).into_owned(),
        name: stored_member.name,
        learner: stored_member.learner,
        address,
    }
}

/// The IDs of the cluster and of the local member. The cluster ID is stored only in the log.
pub(super) fn identity(log: &Path) -> Option<(u64, u64)> {
    let mut segments: Vec<_> = fs::read_dir(log).ok()?.flatten().map(|entry| entry.path()).collect();
    segments.retain(|path| wal::first_entry(path).is_some());
    segments.sort_unstable();
    let content = start_of(segments.last()?)?;
    wal::identity(&content)
}

/// The first 64 KiB of a file.
fn start_of(path: &Path) -> Option<Vec<u8>> {
    use std::io::Read as _;
    let mut content = Vec::new();
    fs::File::open(path).ok()?.take(64 * 1024).read_to_end(&mut content).ok()?;
    Some(content)
}

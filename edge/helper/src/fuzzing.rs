//! Entry points to private parsers, only for the fuzz targets in `fuzz/` (feature `fuzzing`).

use std::path::Path;

use belay_config::{ConfigFile, Merged, masked_argv};
use belay_facts::{EtcdFacts, MemoryFacts, ProcessFacts};
use belay_wire::BackupReceipt;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::backups::manifest::Manifest;
use crate::datastore::etcd;
use crate::datastore::etcd::{Store, StoreError};
use crate::datastore::lost::Lost;
use crate::facts::process::{K3sRole, data_root};
use crate::facts::unit::Unit;
use crate::facts::{listeners, process};
use crate::files::clock::Now;
use crate::files::node_paths::NodePaths;
use crate::node::holder::Holder;
use crate::node::lease::Lease;
use crate::requests::resolve;

/// Key and line of each entry of a `config.yaml`; `None` when K3s does not start with it.
#[must_use]
pub fn config_entries(text: &str) -> Option<Vec<(String, u32)>> {
    let mut merged = Merged::default();
    merged.add(&ConfigFile { name: "config.yaml".into(), text: text.to_owned() }).ok()?;
    Some(merged.keys(&mut Vec::new()).into_iter().map(|key| (key.key, key.line)).collect())
}

/// Each word of the arguments as they may be shown, with the one after it, from the output of `systemctl show`.
#[must_use]
pub fn shown_argv(text: &str) -> Vec<(String, Option<String>)> {
    let words = masked_argv(&Unit::parse("k3s.service", text).exec);
    let next = words.iter().skip(1).cloned().map(Some).chain([None]);
    words.iter().cloned().zip(next).collect()
}

/// A bbolt file with the checksums of its meta pages corrected.
#[must_use]
pub fn sealed_bolt(mut bytes: Vec<u8>) -> Vec<u8> {
    etcd::seal(&mut bytes);
    bytes
}

/// Makes the next revision of the database below `server` follow `revision`.
///
/// # Errors
/// When it cannot be read or written.
pub fn raise_revision(server: &Path, revision: u64) -> Result<(), StoreError> {
    etcd::raise_revision(server, revision)
}

/// How many kinds of file [`kept_file`] knows.
pub const KEPT_FILES: usize = 5;

/// Parses and serializes one of the helper's small files, then repeats that on the result; `None` if the bytes are not such a file. `kind`
/// selects the fence, the lease, a backup's manifest or verification record, or the list of lost objects.
#[must_use]
pub fn kept_file(kind: usize, bytes: &[u8]) -> Option<[Option<Vec<u8>>; 2]> {
    match kind % KEPT_FILES {
        0 => again::<Holder>(bytes),
        1 => again::<Lease>(bytes),
        2 => again::<Manifest>(bytes),
        3 => again::<BackupReceipt>(bytes),
        _ => again::<Lost>(bytes),
    }
}

fn again<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<[Option<Vec<u8>>; 2]> {
    let written = |bytes: &[u8]| serde_json::to_vec(&serde_json::from_slice::<T>(bytes).ok()?).ok();
    let first = serde_json::to_vec(&serde_json::from_slice::<T>(bytes).ok()?).ok();
    let second = first.as_deref().and_then(written);
    Some([first, second])
}

/// Describes who last took over the node, given the bytes of a fence file.
#[must_use]
pub fn held_since(bytes: &[u8]) -> Option<String> {
    let by = serde_json::from_slice::<Holder>(bytes).ok()?.by?;
    Some(format!("{by} since {}", by.since()))
}

/// The addresses and response code in a DNS response to the query with the ID 0x0102.
#[must_use]
pub fn dns_answer(bytes: &[u8]) -> Option<(Vec<String>, String)> {
    resolve::read_answer([1, 2], bytes)
}

/// Parses what etcd reports over HTTP: its health, and the value and the label `a` of the metric `name`.
#[must_use]
pub fn etcd_told(text: &str, name: &str) -> (Option<bool>, Option<f64>, Option<String>) {
    etcd::told(text, name)
}

/// Members and alarms in etcd's database.
///
/// # Errors
/// When it is damaged.
pub fn etcd_members(store: &Store) -> Result<EtcdFacts, StoreError> {
    etcd::facts_in_database(store)
}

/// What the helper reads from `/proc`.
#[derive(Debug)]
pub struct ProcReadings {
    /// The number of processes. `k3s` lists those that belong to the K3s in the data directory.
    pub processes: usize,
    pub k3s: Vec<K3sRole>,
    pub facts: Option<ProcessFacts>,
    pub listeners: Vec<(u16, u64)>,
    /// `None`: no table could be read.
    pub listened_on: Option<bool>,
    pub memory: Option<MemoryFacts>,
    pub now: Now,
}

/// Reads everything that the helper reads from `/proc`, for the process `pid` and the port 6443.
#[must_use]
pub fn read_proc(places: &NodePaths, data_dir: &Path, pid: u32) -> ProcReadings {
    let k3s =
        process::k3s_processes(&process::processes(places).unwrap_or_default(), data_dir, "/system.slice/k3s.service");
    ProcReadings {
        processes: process::processes(places).map_or(0, |found| found.len()),
        k3s: k3s.into_iter().map(|(_, role)| role).collect(),
        facts: process::process_facts(places, pid),
        listeners: listeners::listeners(&places.proc, &[6443]),
        listened_on: listeners::is_listened_on(&places.proc, 6443).ok(),
        memory: crate::facts::memory::memory(places),
        now: Now::read(places),
    }
}

/// The name of the extracted version that a path is in.
#[must_use]
pub fn version_of(data_dir: &Path, exe: &str) -> Option<String> {
    data_root(exe).filter(|(root, _)| root == data_dir).map(|(_, hash)| hash)
}

//! Estimates the free disk space that a run needs on a node.

use std::collections::BTreeMap;

use belay_facts::{DatastoreFacts, DatastoreKind, NodeFacts, NodeRole};
use serde::Serialize;

const MIB: u64 = 1 << 20;

/// K3s extracts about 290 MB of binaries under `data/<hash>` for each version.
const EXTRACTED: u64 = 300 * MIB;

/// Space for the files that `server/` usually contains besides the datastore: tls, cred, manifests, charts.
const SERVER_FILES: u64 = 16 * MIB;

/// The step `fence` reserves this much, plus space for a copy of the database, so that etcd can restart on a full disk. At
/// startup, etcd fills one segment of its log and allocates the next (`server/storage/wal/file_pipeline.go`); each is 64 MB.
const ETCD_START: u64 = 128_000_000;

/// The bytes that a run needs on the file systems of a node, by role, with a margin of 20 %. If several roles are on one device,
/// each of them shows the sum.
///
/// - `binary`: the staged binary next to the installed one. Both are assumed to be the same size.
/// - `data`: the extracted release, the rollback copy of `server/`, and space for another copy of the datastore. K3s releases from
///   March 2026 on rewrite an SQLite datastore at their first start (`VACUUM` in kine). etcd also needs space to start during a
///   rollback.
/// - `state`: the backup, which contains `server/` and the old binary.
/// - `datastore`: the copy and the rewritten file, if the datastore is not in `server/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Space(pub BTreeMap<String, u64>);

impl Space {
    /// Returns `None` if the size of the binary or of the datastore is not known.
    #[must_use]
    pub fn needed_on(node: &NodeFacts) -> Option<Self> {
        let binary = node.binary.as_ref()?.size;
        let bytes_by_role = match &node.datastore {
            Some(datastore) => needs_of_server(binary, datastore),
            // An agent has nothing to back up or to copy.
            None if node.role == NodeRole::Agent => vec![("binary", binary), ("data", EXTRACTED), ("state", 0)],
            None => return None,
        };
        let device = |role: &str| node.disks.get(role).map(|disk| disk.device);
        let total_for_role = |role: &str| {
            let role_device = device(role)?;
            let on_same_device =
                bytes_by_role.iter().filter(|(other, _)| device(other) == Some(role_device)).map(|(_, bytes)| *bytes);
            let bytes = on_same_device.fold(0_u64, u64::saturating_add);
            Some((role.to_owned(), bytes.saturating_add(bytes / 5)))
        };
        Some(Self(bytes_by_role.iter().filter_map(|(role, _)| total_for_role(role)).collect()))
    }
}

fn needs_of_server(binary: u64, datastore: &DatastoreFacts) -> Vec<(&'static str, u64)> {
    let server_directory = datastore.size.saturating_add(SERVER_FILES);
    if !datastore.kind.is_embedded() {
        return vec![("binary", binary), ("data", EXTRACTED), ("state", server_directory.saturating_add(binary))];
    }
    let etcd_startup = match datastore.kind {
        DatastoreKind::Etcd => datastore.size.saturating_add(ETCD_START),
        _ => 0,
    };
    let extra_files = datastore.other_files.unwrap_or(0).saturating_sub(SERVER_FILES);
    vec![
        ("datastore", datastore.size.saturating_mul(2).saturating_add(etcd_startup)),
        ("binary", binary),
        (
            "data",
            EXTRACTED
                .saturating_add(server_directory.saturating_mul(2))
                .saturating_add(etcd_startup)
                .saturating_add(extra_files),
        ),
        ("state", server_directory.saturating_add(binary).saturating_add(extra_files)),
    ]
}

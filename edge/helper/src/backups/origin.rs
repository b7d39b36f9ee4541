//! Why each backup of this node was taken, and of which cluster.

use std::fs;
use std::path::Path;

use belay_facts::{BackupOrigin, BackupReason, DatastoreKind};
use belay_journal::durable;
use belay_wire::BackupReceipt;

use crate::datastore::Datastore;
use crate::files::node_paths::NodePaths;
use crate::node::run::NodeRun;
use crate::node::runs::all_runs;

/// The file in a run's directory that holds the origin of its backup, if the verification record lacks it or a restore has changed it.
const FILE: &str = "origin.json";

pub(crate) fn origin_of(places: &NodePaths, run: &NodeRun, receipt: &BackupReceipt) -> BackupOrigin {
    let noted = fs::read(places.run_dir(&run.id).join(FILE)).ok().and_then(|json| serde_json::from_slice(&json).ok());
    noted.or_else(|| receipt.origin.clone()).unwrap_or_else(|| {
        let cluster = cluster_in(&places.backup_dir(&run.id), receipt.kind);
        let order = last_restore_of(places, &run.id).unwrap_or_default().max(receipt.taken_at_unix);
        let origin = BackupOrigin { reason: reason_by_journal(run), cluster, order, unconfirmed: false };
        // Cache the result: with etcd, finding the cluster ID reads the whole datastore.
        if !origin.cluster.is_empty() {
            save_origin(places, &run.id, &origin);
        }
        origin
    })
}

/// When the backup of this run was last restored. Earlier versions recorded that only in the restore's journal.
fn last_restore_of(places: &NodePaths, source: &str) -> Option<u64> {
    let has_restored = |run: &NodeRun| {
        run.ended.as_deref() == Some("committed") && run.rebuilt_from.as_ref().is_some_and(|(_, from)| from == source)
    };
    all_runs(places)
        .into_iter()
        .filter(has_restored)
        .map(|run| run.proven.map_or(run.last_wall / 1000, |own| own.taken_at_unix))
        .max()
}

/// Ignores errors: a full disk must not prevent listing or restoring backups.
pub(crate) fn save_origin(places: &NodePaths, run: &str, origin: &BackupOrigin) {
    let _ = serde_json::to_vec(origin).map(|json| durable::replace(&places.run_dir(run).join(FILE), &json, 0o600));
}

/// The ID of the cluster in a backup; empty if it cannot be determined.
pub(crate) fn cluster_in(backup: &Path, kind: DatastoreKind) -> String {
    let stored = Datastore::unproven(&backup.join(kind.stored_name()), kind);
    stored.and_then(|stored| stored.cluster_id()).unwrap_or_default()
}

/// Infers the reason for a backup if the coordinator did not state it. An imported backup has no journal on this node.
pub(crate) fn reason_by_journal(run: &NodeRun) -> BackupReason {
    match run {
        _ if run.records == 0 || run.why_untouchable().is_some() => BackupReason::Unknown,
        NodeRun { stages_earlier: true, .. } | NodeRun { rebuilt_from: Some(_), .. } => BackupReason::Restore,
        NodeRun { tag: Some(_), .. } => BackupReason::Upgrade,
        NodeRun { reboot_asked_in: Some(_), .. } => BackupReason::Reboot,
        _ => BackupReason::ByHand,
    }
}

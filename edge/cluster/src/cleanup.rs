//! Removes the temporary objects that a run may have left in the cluster.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ListParams};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};

use crate::{Api, CanaryTime, ClusterError, canary_pod, write_read};

/// The objects that were removed from the cluster, and the error that ended the cleanup early.
#[derive(Debug, Default)]
pub struct Cleaned {
    pub removed: Vec<String>,
    /// The first read or deletion that failed. Nothing was attempted after it.
    pub stopped: Option<ClusterError>,
}

impl Api {
    /// Removes objects that this run may have left in the cluster after a crash or because of a full disk, and returns
    /// their names.
    pub async fn cleanup(&self, run: &str) -> Cleaned {
        let mut cleaned = Cleaned::default();
        cleaned.stopped = self.remove_leftovers(run, &mut cleaned.removed).await.err();
        cleaned
    }

    async fn remove_leftovers(&self, run: &str, removed: &mut Vec<String>) -> Result<(), ClusterError> {
        let maps = kube::Api::<ConfigMap>::namespaced(self.client.clone(), "kube-system");
        let map = write_read::name(run);
        if self.delete_write(&maps, &map, None).await? {
            removed.push(format!("ConfigMap kube-system/{map}"));
        }
        for when in CanaryTime::ALL {
            let pod = canary_pod::name((run, when));
            if self.remove_canary(&pod).await? {
                removed.push(format!("Pod kube-system/{pod}"));
            }
        }
        self.remove_failed_snapshots(run, removed).await
    }

    /// Removes K3s' records of snapshots that this run requested and K3s could not write. K3s keeps such a record for a
    /// day (`errorTTL` in `pkg/etcd/snapshot.go` of K3s), and its own command does not delete a record without a file.
    /// Records of existing files are left to K3s.
    async fn remove_failed_snapshots(&self, run: &str, removed: &mut Vec<String>) -> Result<(), ClusterError> {
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("k3s.cattle.io", "v1", "ETCDSnapshotFile"));
        let records = kube::Api::<DynamicObject>::all_with(self.client.clone(), &kind);
        // Read from the cache, because with kine a consistent list waits up to a second (ADR 0015). K3s before 1.28
        // does not have this kind.
        let action = "listing the etcd snapshot records";
        let found = match self.ask_for(action, records.list(&ListParams::default().match_any())).await {
            // This may be the first request for the kind since K3s has started. A list with a limit needs no cache.
            Err(ClusterError::Status { status: 429, .. }) => {
                self.ask_for(action, records.list(&ListParams::default().limit(500))).await?
            }
            found => found?,
        };
        for record in found.into_iter().flatten().filter(|record| is_failed(record, run)) {
            let name = record.metadata.name.unwrap_or_default();
            let action = format!("deleting the failed snapshot's record {name}");
            if self.ask_for(&action, records.delete(&name, &DeleteParams::default())).await?.is_some() {
                removed.push(format!("ETCDSnapshotFile {name}"));
            }
        }
        Ok(())
    }
}

/// Whether this is the record of a snapshot that the run requested and K3s could not write.
fn is_failed(record: &DynamicObject, run: &str) -> bool {
    let name = record.data.pointer("/spec/snapshotName").and_then(|name| name.as_str());
    let failed = record.data.pointer("/status/error").is_some_and(|error| !error.is_null());
    failed && name.is_some_and(|name| name.starts_with(&format!("belay-{run}-")))
}

//! Whether a node has the memory for a second pod. Many charts request none, so this uses what the kubelet measures.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::placement::node_of;
use crate::{Api, ClusterError};

const MIB: u64 = 1024 * 1024;
/// What must stay available for K3s and the other pods.
const RESERVE: u64 = 100 * MIB;
/// A kubelet that has just started has no measurements yet.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(12);
const MAX_SUMMARY: usize = 16 * 1024 * 1024;

impl Api {
    /// Why the pod's node cannot hold another one like it, as a clause.
    pub(crate) async fn memory_shortage(&self, pod: &Pod) -> Result<Option<String>, ClusterError> {
        let (node, began) = (node_of(pod), Instant::now());
        let (used, available) = loop {
            match self.memory_of(pod).await {
                Err(_) if began.elapsed() < MEASUREMENT_TIMEOUT => sleep(Duration::from_secs(2)).await,
                measured => break measured?,
            }
        };
        // An operator uses the most memory at startup, while it lists its objects.
        let needed = used.saturating_add(used / 2).saturating_add(RESERVE);
        Ok((needed > available).then(|| {
            format!(
                "it uses {} MiB, and {node} has {} MiB available, too little for a second pod",
                used / MIB,
                available / MIB
            )
        }))
    }

    /// The bytes that the pod uses, and the bytes that are available on its node.
    async fn memory_of(&self, pod: &Pod) -> Result<(u64, u64), ClusterError> {
        let node = node_of(pod);
        let action = format!("reading the memory usage of {node}");
        let path = format!("/api/v1/nodes/{node}/proxy/stats/summary?only_cpu_and_memory=true");
        let (status, text) = self.get(&action, &path, MAX_SUMMARY).await?;
        if !status.is_success() {
            return Err(ClusterError::of_status(&action, status.as_u16(), &text));
        }
        let why = "the kubelet reports none for the pod".to_owned();
        used_and_available(&text, pod).ok_or(ClusterError::Unreadable { asking: action, why })
    }
}

fn used_and_available(summary: &str, pod: &Pod) -> Option<(u64, u64)> {
    let summary: Value = serde_json::from_str(summary).ok()?;
    let mut pods = summary.get("pods")?.as_array()?.iter();
    let pod_stats = pods.find(|it| it.pointer("/podRef/uid").and_then(Value::as_str) == pod.metadata.uid.as_deref())?;
    pod_stats.pointer("/memory/workingSetBytes")?.as_u64().zip(summary.pointer("/node/memory/availableBytes")?.as_u64())
}

//! Whether an API server reaches the kubelets. On K3s it does so through a tunnel that each node opens to each server.

use std::time::Duration;

use tokio::task::JoinSet;

use crate::Api;

/// A missing tunnel is reported immediately, so only a node that has just gone down takes this long.
const TIMEOUT: Duration = Duration::from_secs(3);

impl Api {
    /// Asks the kubelets of these nodes through this API server. Returns each node with the reason if it did not answer.
    pub async fn reach_kubelets(&self, nodes: Vec<String>) -> Vec<(String, Option<String>)> {
        let mut requests = JoinSet::new();
        for node in nodes {
            let api = self.clone();
            requests.spawn(async move {
                let path = format!("/api/v1/nodes/{node}/proxy/healthz");
                let why = match tokio::time::timeout(TIMEOUT, api.get("querying the kubelet", &path, 64 * 1024)).await {
                    Ok(Ok((status, _))) => (!status.is_success()).then(|| format!("status {}", status.as_u16())),
                    Ok(Err(error)) => Some(error.to_string()),
                    Err(_) => Some(format!("no response within {} s", TIMEOUT.as_secs())),
                };
                (node, why)
            });
        }
        let mut answers = requests.join_all().await;
        answers.sort();
        answers
    }
}

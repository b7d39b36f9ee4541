use serde::{Deserialize, Serialize};

/// The source of the list of workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkloadSource {
    /// The API: the list is complete and current.
    Api,
    /// Read from the datastore. The list has workloads of all nodes, but only a sample of those that cannot move freely.
    Datastore,
    /// There was no source, so the list is empty.
    Nobody,
}

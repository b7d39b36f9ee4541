use serde::{Deserialize, Serialize};

/// The files that K3s extracted from its binary, compared with the checksum lists that came with them. K3s itself
/// verifies them only while it extracts them, never at a later start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserlandFacts {
    /// The `<hash>` of `data/<hash>`, the directory from which the running process was started.
    pub data_hash: String,
    /// The number of files and links in the lists.
    pub listed: u64,
    /// Files and links that differ from the lists, each with its actual state: `containerd-shim-runc-v2: sha256:…`.
    pub damaged: Vec<String>,
}

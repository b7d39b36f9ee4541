use belay_cluster::ClusterError;
use belay_facts::ErrorCode;
use belay_node::LinkError;

/// Why something could not be read from the API, a node or an Ingress route.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub(crate) struct ReadError {
    pub code: ErrorCode,
    pub why: String,
}

impl From<ClusterError> for ReadError {
    fn from(error: ClusterError) -> Self {
        Self { code: error.code(), why: error.to_string() }
    }
}

impl From<LinkError> for ReadError {
    fn from(error: LinkError) -> Self {
        Self { code: error.code(), why: error.to_string() }
    }
}

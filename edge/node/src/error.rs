use belay_facts::{ErrorCode, Span};
use belay_wire::{Fault, FaultKind, FrameError};

use crate::SshError;

/// Why a request to the helper on a node failed.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    #[error("the helper {path} could not be started: {source}")]
    Spawn { path: String, source: std::io::Error },
    #[error("no belay-helper was found (searched {looked})")]
    NoHelper { looked: String },
    #[error("the helper on {node} uses version {theirs} of the protocol, but this belay uses version {ours}")]
    Version { node: String, ours: u32, theirs: u32 },
    #[error("the connection to {node} was lost during a request to {what}: {source}")]
    Channel { node: String, what: String, source: FrameError },
    #[error("{node} did not respond within {within} to a request to {what}")]
    Silent { node: String, what: String, within: Span },
    #[error("{node} returned an unexpected response to a request to {what}")]
    Confused { node: String, what: String },
    #[error("{path} could not be written: {source}")]
    Write { path: String, source: std::io::Error },
    #[error("{0}")]
    Ssh(#[from] SshError),
    #[error("{}", .0.message)]
    Fault(Fault),
    #[error("{path} could not be read: {source}")]
    File { path: String, source: std::io::Error },
}

/// How a node is unreachable over SSH.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Away {
    /// Nothing answers at its address, as while a machine boots.
    Silent,
    /// The machine responds but does not accept connections, as happens during startup and shutdown.
    Refuses,
}

impl LinkError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Spawn { .. } | Self::NoHelper { .. } => ErrorCode::PreconditionFailed,
            Self::Version { .. } => ErrorCode::VersionMismatch,
            Self::Channel { .. } | Self::Silent { .. } | Self::Confused { .. } => ErrorCode::NodeUnreachable,
            Self::Write { source, .. } | Self::File { source, .. } => ErrorCode::of_io(source),
            Self::Ssh(error) => error.code(),
            Self::Fault(fault) => fault.code,
        }
    }

    /// How the node is unreachable, if it may recover by itself. `None` for errors that waiting does not resolve.
    #[must_use]
    pub fn away(&self) -> Option<Away> {
        match self {
            Self::Ssh(SshError::Unreachable { says, .. }) if says.contains("Connection refused") => Some(Away::Refuses),
            Self::Ssh(SshError::Unreachable { .. }) => Some(Away::Silent),
            Self::Ssh(SshError::Silent { .. }) => Some(Away::Refuses),
            _ => None,
        }
    }

    /// Whether the same request may succeed over a new link. Failed logins are not retried: they have already had their own timeout, and
    /// repeated attempts can look like an attack.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        match self {
            Self::Channel { .. } | Self::Silent { .. } | Self::Confused { .. } => true,
            Self::Fault(fault) => matches!(fault.kind, FaultKind::Failed | FaultKind::Deadline | FaultKind::Io),
            _ => false,
        }
    }

    /// What to do next, if there is one obvious thing.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::NoHelper { .. } => {
                let both = "cargo install --git URL belay belay-helper";
                Some(format!("put belay-helper next to belay (`{both}` builds both), or set BELAY_HELPER=/path"))
            }
            Self::Version { .. } => Some("install belay and belay-helper from the same release".to_owned()),
            Self::Fault(fault) => fault.hint.clone(),
            Self::Ssh(error) => error.hint(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_booting_node_is_distinguished_from_one_that_refuses_connections() {
        let to = || "root@n1".parse().unwrap();
        let away = |says: &str| LinkError::Ssh(SshError::Unreachable { to: to(), says: says.to_owned() }).away();
        assert_eq!(away("ssh: connect to host n1 port 22: Connection refused"), Some(Away::Refuses));
        assert_eq!(away("ssh: connect to host n1 port 22: No route to host"), Some(Away::Silent));
        assert_eq!(away("ssh: connect to host n1 port 22: Connection timed out"), Some(Away::Silent));
        assert_eq!(LinkError::Ssh(SshError::Denied { to: to(), says: String::new() }).away(), None);
    }
}

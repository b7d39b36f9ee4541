//! Checks that this process may change K3s on a node.

use belay_facts::{Destination, ErrorCode};

use crate::error::Error;

/// Fails without root on this machine, since a run changes units, binaries and data. Over SSH only the remote user
/// needs root, and the link checks that.
pub fn ensure_root(node: Option<&Destination>) -> Result<(), Error> {
    if node.is_some() || is_root() {
        Ok(())
    } else {
        Err(Error::refused(ErrorCode::PermissionDenied, "only root can change K3s on this node")
            .with_hint("run the same command with sudo, or connect to the node over SSH: --node root@HOST"))
    }
}

pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Fails unless root runs the command on the server itself, which has the policy's timer and state.
pub fn ensure_root_on_server(node: Option<&Destination>) -> Result<(), Error> {
    match node {
        Some(node) => Err(Error::usage("a policy runs on a server itself, not over --node")
            .with_hint(format!("install Belay on {node}, and run the command there"))),
        None if is_root() => Ok(()),
        None => {
            Err(Error::refused(ErrorCode::PermissionDenied, "only root can read and change the policy of this server")
                .with_hint("run the same command with sudo"))
        }
    }
}

//! The requests that a planner's SSH key may send.

use belay_facts::ErrorCode;
use belay_wire::{Fault, Request};

use crate::files::fault::refused;

/// Refuses every request that changes something or may reveal a secret. A planner gets only what `check`, `plan`, `status`
/// and `config export` need, and none of these requests has an argument that names a file, a unit or an address.
pub(crate) fn ensure_planner_may_ask(request: &Request) -> Result<(), Fault> {
    match request {
        Request::Hello { .. }
        | Request::Held
        | Request::Inspect
        | Request::Integrity
        | Request::Userland
        | Request::ConfigExport
        | Request::Restorables
        | Request::ClusterFacts => Ok(()),
        _ => Err(Fault {
            code: ErrorCode::PermissionDenied,
            hint: Some("use an SSH key that is allowed to change the node".to_owned()),
            ..refused("this SSH key may only check, plan and show the status: it cannot make changes or read secrets")
        }),
    }
}

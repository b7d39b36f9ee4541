use belay_engine::{Fault, FaultKind};
use belay_node::LinkError;

/// Translates an error of the link into a fault for the engine, which decides what to do about it.
pub fn link_fault(error: &LinkError) -> Fault {
    let kind = match error {
        LinkError::Fault(fault) => return fault.clone(),
        LinkError::Write { source, .. } if source.kind() == std::io::ErrorKind::StorageFull => FaultKind::Space,
        LinkError::Write { .. } | LinkError::File { .. } | LinkError::Spawn { .. } | LinkError::NoHelper { .. } => {
            FaultKind::Failed
        }
        _ => FaultKind::Channel,
    };
    Fault { code: error.code(), hint: error.hint(), ..Fault::new(kind, error.to_string()) }
}

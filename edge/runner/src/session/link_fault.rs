use belay_engine::{Fault, FaultKind};
use belay_facts::ErrorCode;
use belay_node::LinkError;

/// Translates an error of the link into a fault for the engine, which decides what to do about it.
pub fn link_fault(error: &LinkError) -> Fault {
    let kind = match error {
        LinkError::Fault(fault) => return fault.clone(),
        LinkError::Write { source, .. } if ErrorCode::of_io(source) == ErrorCode::DiskFull => FaultKind::Space,
        LinkError::Write { .. } | LinkError::File { .. } | LinkError::Spawn { .. } | LinkError::NoHelper { .. } => {
            FaultKind::Failed
        }
        _ => FaultKind::Channel,
    };
    Fault { code: error.code(), hint: error.hint(), ..Fault::new(kind, error.to_string()) }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::*;

    #[test]
    fn an_exceeded_quota_counts_as_a_full_disk() {
        for (kind, is_full) in
            [(ErrorKind::StorageFull, true), (ErrorKind::QuotaExceeded, true), (ErrorKind::Other, false)]
        {
            let fault = link_fault(&LinkError::Write { path: "copy".to_owned(), source: kind.into() });
            assert_eq!(fault.kind == FaultKind::Space, is_full, "{kind}");
            let error = belay_journal::JournalError::Append { path: "journal".into(), record: 1, source: kind.into() };
            assert_eq!(error.is_full_disk(), is_full, "{kind}");
        }
    }
}

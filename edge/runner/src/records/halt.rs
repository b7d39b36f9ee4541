use belay_facts::Coordinator;
use belay_journal::{durable, this_process};
use serde::{Deserialize, Serialize};

use crate::records::error::RunError;
use crate::records::run_dir::RunDir;

/// A user's request that a run halts. It is the file `halt` in the run's directory.
///
/// It names the process that must halt. If that process ends before it has read the file, a later one that resumes the
/// run is not halted by it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct HaltRequest {
    pub by: Coordinator,
    pub to: Coordinator,
}

impl RunDir {
    fn halt_path(&self) -> std::path::PathBuf {
        self.path().join("halt")
    }

    /// Asks the process `to` to halt the run. That process checks for the request between two engine commands, and
    /// while it runs health checks.
    ///
    /// # Errors
    /// If the request cannot be written.
    pub fn request_halt(&self, to: Coordinator) -> Result<HaltRequest, RunError> {
        let request = HaltRequest { by: this_process(), to };
        self.write("halt", &serde_json::to_vec(&request).unwrap_or_default())?;
        Ok(request)
    }

    /// Returns the halt request that is addressed to `coordinator`, if there is one.
    #[must_use]
    pub fn halt_request_for(&self, coordinator: &Coordinator) -> Option<HaltRequest> {
        let request: HaltRequest = serde_json::from_slice(&std::fs::read(self.halt_path()).ok()?).ok()?;
        request.to.is_same(coordinator).then_some(request)
    }

    /// Removes the request, if there is one.
    pub fn remove_halt_request(&self) {
        let _ = durable::remove(&self.halt_path());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::state_dir::StateDir;

    #[test]
    fn a_request_to_halt_is_for_one_process_only() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path()).run("2026-11-23-3fa9");
        std::fs::create_dir_all(dir.path()).unwrap();
        let own = this_process();
        assert_eq!(dir.halt_request_for(&own), None);
        // The kernel has given the number of a killed coordinator to this process.
        dir.request_halt(Coordinator { started: own.started + 1, ..own.clone() }).unwrap();
        assert_eq!(dir.halt_request_for(&own), None);
        let request = dir.request_halt(own.clone()).unwrap();
        assert_eq!(dir.halt_request_for(&own), Some(request));
        dir.remove_halt_request();
        assert_eq!(dir.halt_request_for(&own), None);
        // An unfinished file is no request.
        std::fs::write(dir.path().join("halt"), "{\"by\"").unwrap();
        assert_eq!(dir.halt_request_for(&own), None);
    }
}

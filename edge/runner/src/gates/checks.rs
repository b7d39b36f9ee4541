use std::path::PathBuf;

use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::application_checks::repeated::{CombinedResult, RepeatedChecks};
use crate::session::ClusterAccess;

#[derive(Default)]
pub struct State {
    /// The user's checks, which repeat in the background from the first attempt on.
    running: Option<RepeatedChecks>,
}

impl State {
    /// Stops the user's checks and discards their results.
    pub fn stop(&mut self) {
        self.running = None;
    }
}

/// Runs the user's application checks from the plan. On a clone, their commands get its `kubeconfig`.
pub async fn ask(
    cluster: &mut ClusterAccess,
    kubeconfig: Option<PathBuf>,
    state: &mut State,
    expected: &Expectation,
) -> GateResult {
    let checks = match &state.running {
        Some(checks) => checks,
        None => match cluster.api().await {
            Ok(api) => state.running.insert(RepeatedChecks::begin(expected.own_checks.clone(), &api, kubeconfig)),
            Err(error) => return unchecked("The applications", error),
        },
    };
    let names: Vec<&str> = expected.own_checks.iter().map(|check| check.name.as_str()).collect();
    match checks.together() {
        CombinedResult::Yes => GateResult::Yes {
            says: format!("Application checks passed: {}", names.join(", ")),
            evidence: json!({ "checks": names }),
        },
        CombinedResult::Waiting(says) => GateResult::Working { says: format!("application checks: {says}") },
        CombinedResult::No(says) => {
            GateResult::No { says: format!("Application check failed: {says}"), evidence: json!({ "checks": names }) }
        }
    }
}

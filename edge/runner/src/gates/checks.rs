use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::own_checks::repeated::{RepeatedChecks, Together};
use crate::session::Session;

/// Do the checks say yes that the user wrote for the applications? The plan contains them.
pub async fn ask(session: &mut Session, expected: &Expectation) -> GateResult {
    let checks = match &session.own_checks {
        Some(checks) => checks,
        None => match session.cluster.api().await {
            Ok(api) => session.own_checks.insert(RepeatedChecks::begin(
                expected.own_checks.clone(),
                &api,
                session.rehearsing.kubeconfig(),
            )),
            Err(error) => return unchecked("The applications", error),
        },
    };
    let names: Vec<&str> = expected.own_checks.iter().map(|check| check.name.as_str()).collect();
    match checks.together() {
        Together::Yes => GateResult::Yes {
            says: format!("Application checks passed: {}", names.join(", ")),
            evidence: json!({ "checks": names }),
        },
        Together::Waiting(says) => GateResult::Working { says: format!("application checks: {says}"), late: false },
        Together::No(says) => {
            GateResult::No { says: format!("Application check failed: {says}"), evidence: json!({ "checks": names }) }
        }
    }
}

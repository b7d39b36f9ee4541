use serde_json::json;

use super::{Expectation, GateResult};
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
            Err(error) => return GateResult::not_yet(error),
        },
    };
    let names: Vec<&str> = expected.own_checks.iter().map(|check| check.name.as_str()).collect();
    match checks.together() {
        Together::Yes => {
            GateResult::Yes { says: format!("yes: {}", names.join(", ")), evidence: json!({ "checks": names }) }
        }
        Together::Waiting(says) => GateResult::Working { says: format!("own checks: {says}"), late: false },
        Together::No(says) => GateResult::No { says, evidence: json!({ "checks": names }) },
    }
}

use serde_json::json;

use super::{Answer, Expectation};
use crate::own_checks::repeated::{RepeatedChecks, Together};
use crate::session::Session;

/// Do the checks say yes that the user wrote for the applications? The plan contains them.
pub async fn ask(session: &mut Session, expected: &Expectation) -> Answer {
    let checks = match &session.own_checks {
        Some(checks) => checks,
        None => match session.cluster.api().await {
            Ok(api) => session.own_checks.insert(RepeatedChecks::begin(
                expected.own_checks.clone(),
                &api,
                session.rehearsing.kubeconfig(),
            )),
            Err(error) => return Answer::not_yet(error),
        },
    };
    let names: Vec<&str> = expected.own_checks.iter().map(|check| check.name.as_str()).collect();
    match checks.together() {
        Together::Yes => {
            Answer::Yes { says: format!("yes: {}", names.join(", ")), evidence: json!({ "checks": names }) }
        }
        Together::Waiting(says) => Answer::Working { says: format!("own checks: {says}"), late: false },
        Together::No(says) => Answer::No { says, evidence: json!({ "checks": names }) },
    }
}

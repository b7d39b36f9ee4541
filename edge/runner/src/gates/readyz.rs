use serde_json::json;

use super::{Expectation, GateResult};
use crate::session::Session;

/// Does `/readyz?verbose` of this server say ok? The session asks as the administrator, because K3s refuses anonymous
/// requests with status 401.
pub async fn ask(session: &mut Session, _: &Expectation) -> GateResult {
    let api = match session.cluster.api().await {
        Ok(api) => api,
        Err(error) => return GateResult::not_yet(error),
    };
    match api.readyz().await {
        Ok(readiness) if readiness.ok => {
            GateResult::Yes { says: "/readyz says ok".to_owned(), evidence: json!(readiness) }
        }
        Ok(readiness) => {
            let says = format!("/readyz fails: {}", readiness.failing.join(", "));
            GateResult::NotYet { says, evidence: json!(readiness) }
        }
        Err(error) => GateResult::not_yet(error),
    }
}

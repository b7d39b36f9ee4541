//! Fails as soon as one of the users' objects has been deleted with its CRD or Helm release.

use belay_vitals::describe_vanished;
use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::session::{ClusterAccess, NodeHelper, ServerNode};
use crate::vanished::LossSearch;

pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    (run, others): (&str, Vec<ServerNode>),
    search: &mut LossSearch,
    expected: &Expectation,
) -> GateResult {
    let compared = async {
        let before = expected.owners.as_ref().ok_or("the journal lacks the CRDs and Helm releases")?;
        let api = cluster.api().await.map_err(|error| error.to_string())?;
        search.vanished(&api, (&mut helper.link, &others), run, before).await
    };
    match compared.await {
        Ok(vanished) if vanished.is_empty() => GateResult::Yes {
            says: "None of your objects was deleted with a CRD or Helm release".to_owned(),
            evidence: json!({ "vanished": 0 }),
        },
        Ok(vanished) => {
            GateResult::No { says: describe_vanished(&vanished), evidence: json!({ "vanished": vanished.len() }) }
        }
        Err(why) => unchecked("Your objects", why),
    }
}

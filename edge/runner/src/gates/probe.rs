use serde_json::json;

use super::GateResult;
use crate::session::ClusterAccess;

/// How many good probes in a row prove that the API is back. They take two seconds.
const STEADY: usize = 20;
/// The same in test builds that probe seldom ([`belay_cluster::few_probes`]).
const STEADY_OF_FEW: usize = 3;

/// Has the API answered every probe of the last two seconds?
pub fn ask(cluster: &ClusterAccess) -> GateResult {
    let good = cluster.probes().iter().rev().take_while(|probe| probe.is_up()).count();
    let steady = if belay_cluster::few_probes() { STEADY_OF_FEW } else { STEADY };
    let evidence = json!({ "good-in-a-row": good });
    if good >= steady {
        GateResult::Yes { says: format!("The last {steady} API probes succeeded"), evidence }
    } else {
        GateResult::NotYet {
            says: format!(
                "The Kubernetes API is not stable: {good} consecutive probes succeeded, and {steady} are required"
            ),
            evidence,
        }
    }
}

//! The health check `posture`: compares the node's security settings (flags, open ports, key files and administrators)
//! with those before the upgrade.

use std::time::Duration;

use belay_cluster::ClusterError;
use belay_posture::{Change, compare, compare_services};
use belay_steps::Evidence;
use serde_json::json;

use self::reading::read_posture;
use super::{Expectation, GateResult, unchecked};
use crate::changed::excuse_services;
use crate::facts::retry::retry;
use crate::session::{ClusterAccess, NodeHelper, NodeInfo};

mod reading;

/// A failure must be confirmed by a second reading after this delay, because a port may be open only briefly.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(1);

/// Checks that the new version has no security regression that requires a rollback. Before K3s stops, this only records
/// the posture (ADR 0038).
pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    expected: &Expectation,
) -> GateResult {
    let mut is_confirmed = false;
    loop {
        let now = match read_posture(helper, cluster, node).await {
            Ok(now) => now,
            Err(error) => return unchecked("The security settings", error),
        };
        let Some(before) = &expected.posture else {
            let says = format!("Recorded {} security settings for comparison", now.values.len());
            return GateResult::Yes { says, evidence: json!(Evidence { reading: Some(now), ..Evidence::default() }) };
        };
        let mut comparison = compare(before, &now, &expected.accepted);
        if comparison.cause().is_some() {
            excuse_services(&cluster.current_blame(expected).await, &mut comparison);
        }
        let evidence = json!(Evidence { posture: Some(comparison.clone()), ..Evidence::default() });
        match comparison.cause() {
            None => return GateResult::Yes { says: format!("Security controls: {}", comparison.summary()), evidence },
            Some(_) if !is_confirmed => is_confirmed = true,
            // A rehearsal has no `--accept` flag, and a failed rehearsal would block an upgrade that uses it. The
            // rehearsal's report shows the cause.
            Some(cause) if node.is_clone => {
                return GateResult::Yes { says: format!("An upgrade would be rolled back: {cause}"), evidence };
            }
            Some(cause) => {
                return GateResult::No {
                    says: format!("K3s {} weakens security: {cause}", expected.version),
                    evidence,
                };
            }
        }
        tokio::time::sleep(CONFIRMATION_DELAY).await;
    }
}

/// The Services that are exposed more widely than before, and not accepted. This is cheap, so the soak runs it in every round.
pub(super) async fn wider_services(
    cluster: &mut ClusterAccess,
    expected: &Expectation,
) -> Result<Vec<Change>, ClusterError> {
    let Some(before) = expected.posture.as_ref().filter(|before| before.services.is_some()) else {
        return Ok(Vec::new());
    };
    let api = cluster.api().await?;
    let now = retry(|| api.add_on_services()).await?;
    let mut comparison = compare_services(before, Some(&now), &expected.accepted);
    if comparison.cause().is_some() {
        excuse_services(&cluster.blame(expected).await, &mut comparison);
    }
    Ok(comparison.going_back().cloned().collect())
}

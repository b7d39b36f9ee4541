//! Checks that the node reaches pods, Services and external databases as before, and that servers reach kubelets.
//!
//! The helper opens the connections on the node, so they use the same network as its pods. Targets that did not respond
//! before K3s stopped are ignored.
//!
//! A target that responds gets one connection after the start, and one at the end of the soak, because MySQL blocks a
//! host (and with it the node's pods) after 100 connections without a login. Pods are also tested in between, at
//! doubling intervals.

use std::collections::BTreeSet;
use std::time::Duration;

use belay_cluster::PODS_ON;
use belay_facts::Span;
use belay_steps::Evidence;
use belay_wire::{Reply, Request};
use serde_json::json;
use tokio::time::Instant;

use self::kubelets::{ServerApis, reach_kubelets};
use super::{Expectation, GateResult, unchecked};
use crate::changed::excuse_target;
use crate::session::{ClusterAccess, NodeHelper, NodeInfo};

mod kubelets;

const CONNECT_TIMEOUT: Span = Span::seconds(2);
const FIRST_PAUSE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct State {
    server_apis: ServerApis,
}

/// Tracks which targets are due for a connection test.
#[derive(Default)]
pub struct Schedule {
    /// The targets to test at the next attempt. `None` stands for all targets.
    pub(super) unanswered: Option<BTreeSet<String>>,
    /// The targets that do not answer, and that their owners have changed.
    excused: BTreeSet<String>,
    /// When the pods are due again, and the pause before that.
    pods_due: Option<(Instant, Duration)>,
}

impl Schedule {
    /// Returns the targets to test now. `reached` are those that responded at the baseline.
    fn due(&mut self, reached: &BTreeSet<String>) -> &mut BTreeSet<String> {
        let due = self.unanswered.get_or_insert_with(|| reached.clone());
        let now = Instant::now();
        let (at, pause) = *self.pods_due.get_or_insert((now + FIRST_PAUSE, FIRST_PAUSE));
        if now >= at {
            due.extend(reached.iter().filter(|name| name.starts_with(PODS_ON)).cloned());
            self.pods_due = Some((now + 2 * pause, 2 * pause));
        }
        due
    }
}

pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    state: &mut State,
    schedule: &mut Schedule,
    expected: &Expectation,
) -> GateResult {
    let is_baseline = expected.start_begun.is_none();
    let before = if is_baseline { None } else { Some(&expected.reached) };
    // If the previous version cannot reach a kubelet either, a further rollback would not help.
    let kubelet_results = if expected.is_rolling_back {
        Ok(Vec::new())
    } else {
        reach_kubelets(cluster, node, &mut state.server_apis, before).await
    };
    let kubelets = match kubelet_results {
        Ok(kubelets) => kubelets,
        Err(why) => return unchecked("Network connectivity", why),
    };
    if is_baseline {
        return match reach(helper, cluster, None).await {
            Ok((mut reached, _)) => {
                reached.extend(kubelets.into_iter().filter(|(_, why)| why.is_none()).map(|(name, _)| name));
                let says = format!("{} can reach {} of the cluster's network targets", node.name, reached.len());
                GateResult::Yes { says, evidence: json!(Evidence { reached: Some(reached), ..Evidence::default() }) }
            }
            Err(why) => unchecked("Network connectivity", why),
        };
    }
    let Missing { mut missing, excused } =
        match missing_targets(helper, cluster, expected, schedule.due(&expected.reached)).await {
            Ok(found) => found,
            Err(why) => return unchecked("Network connectivity", why),
        };
    schedule.excused.extend(excused);
    let known = kubelets.into_iter().filter(|(name, _)| expected.reached.contains(name));
    missing.extend(known.filter_map(|(name, why)| Some(format!("{name} ({})", why?))));
    if missing.is_empty() {
        let says = if schedule.excused.is_empty() {
            format!("{} can reach everything that it could reach before", node.name)
        } else {
            let excused = Vec::from_iter(schedule.excused.iter().cloned()).join(", ");
            format!("{} can reach what it could reach before, except {excused}, which you have changed", node.name)
        };
        return GateResult::Yes { says, evidence: json!({}) };
    }
    let says = format!("Node {} can no longer reach {}", node.name, missing.join(", "));
    GateResult::NotYet { says, evidence: json!({ "missing": missing }) }
}

/// The names of the targets that were reached at the baseline and are not now.
pub async fn unreached(helper: &mut NodeHelper, cluster: &mut ClusterAccess, expected: &Expectation) -> Vec<String> {
    let mut lost = expected.reached.clone();
    // A Service needs a moment to update its endpoints.
    for pause in [0, 2, 4] {
        if !lost.is_empty() {
            tokio::time::sleep(Span::seconds(pause).duration()).await;
            if missing_targets(helper, cluster, expected, &mut lost).await.is_err() {
                // Nothing is excused, so the health check still requires all of them.
                return Vec::new();
            }
        }
    }
    lost.into_iter().collect()
}

/// The targets that do not answer.
#[derive(Default)]
struct Missing {
    /// Each with the reason.
    missing: Vec<String>,
    excused: Vec<String>,
}

/// Removes the targets from `names` that answer, are gone, or were changed by their owners.
async fn missing_targets(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    expected: &Expectation,
    names: &mut BTreeSet<String>,
) -> Result<Missing, String> {
    if names.is_empty() {
        return Ok(Missing::default());
    }
    let (_, mut missing) = reach(helper, cluster, Some(names)).await?;
    let mut excused = Vec::new();
    if !missing.is_empty() {
        let blame = cluster.blame(expected).await;
        excused.extend(missing.extract_if(.., |(name, _)| excuse_target(&blame, name).is_some()).map(|(name, _)| name));
    }
    *names = missing.iter().map(|(name, _)| name.clone()).collect();
    Ok(Missing { missing: missing.into_iter().map(|(name, why)| format!("{name} ({why})")).collect(), excused })
}

/// Connects from the node to these targets, or to all if `only` is `None`. Returns the names of the reachable targets,
/// and the others with the reason.
async fn reach(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    only: Option<&BTreeSet<String>>,
) -> Result<(Vec<String>, Vec<(String, String)>), String> {
    let api = cluster.api().await.map_err(|error| error.to_string())?;
    let mut targets = api.network_targets().await.map_err(|error| error.to_string())?;
    targets.retain(|target| only.is_none_or(|names| names.contains(&target.name)));
    let addresses: Vec<String> = targets.iter().flat_map(|target| target.addresses.clone()).collect();
    let request = Request::Connect { targets: addresses.clone(), within: CONNECT_TIMEOUT };
    let reply =
        helper.ask(cluster, &request, "connect to pods and services", CONNECT_TIMEOUT + Span::seconds(15)).await;
    let why = match reply {
        Ok(Reply::Connected { why }) if why.len() == addresses.len() => why,
        Ok(_) => return Err("unexpected response from the helper".to_owned()),
        Err(error) => return Err(error.to_string()),
    };
    // The helper returns one error per address, which is empty on success. One reachable address is enough for a
    // target.
    let mut why = why.into_iter();
    let (mut reached, mut missing) = (Vec::new(), Vec::new());
    for target in &targets {
        let answers: Vec<String> = why.by_ref().take(target.addresses.len()).collect();
        match target.addresses.iter().zip(&answers).next() {
            Some((address, error)) if answers.iter().all(|why| !why.is_empty()) => {
                let pod = target.first_pod.as_ref().map_or_else(String::new, |pod| format!("{pod} at "));
                missing.push((target.name.clone(), format!("{pod}{address}: {error}")));
            }
            _ => reached.push(target.name.clone()),
        }
    }
    Ok((reached, missing))
}

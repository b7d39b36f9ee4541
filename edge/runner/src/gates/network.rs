//! Does the node reach pods, services and external databases as before, and do servers reach kubelets?
//!
//! The helper opens the connections on the node, so they cross the same network as those of its pods. What did not answer
//! before the stop does not count.

use std::collections::BTreeSet;

use belay_cluster::NetworkTarget;
use belay_facts::Span;
use belay_steps::Evidence;
use belay_wire::{Reply, Request};
use serde_json::json;

use self::kubelets::{ServerApis, reach_kubelets};
use super::{Expectation, GateResult, unchecked};
use crate::session::{ClusterAccess, NodeHelper, NodeInfo};

mod kubelets;

const CONNECT_TIMEOUT: Span = Span::seconds(2);

#[derive(Default)]
pub struct State {
    /// The targets of the last attempt.
    targets: Vec<NetworkTarget>,
    server_apis: ServerApis,
}

pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    state: &mut State,
    expected: &Expectation,
) -> GateResult {
    let before = expected.start_begun.is_some().then_some(&expected.reached);
    // If the old version does not reach a kubelet either, no further way back would help.
    let asked = if expected.goes_back {
        Ok(Vec::new())
    } else {
        reach_kubelets(cluster, node, &mut state.server_apis, before).await
    };
    let kubelets = match asked {
        Ok(kubelets) => kubelets,
        Err(why) => return unchecked("Network connectivity", why),
    };
    if expected.start_begun.is_none() {
        return match reach_all(helper, cluster, state, None).await {
            Ok((mut reached, _)) => {
                reached.extend(kubelets.into_iter().filter(|(_, why)| why.is_none()).map(|(name, _)| name));
                let says = format!("{} can reach {} of the cluster's network targets", node.name, reached.len());
                GateResult::Yes { says, evidence: json!(Evidence { reached: Some(reached), ..Evidence::default() }) }
            }
            Err(why) => unchecked("Network connectivity", why),
        };
    }
    let mut missing = match missing_targets(helper, cluster, state, &expected.reached).await {
        Ok(missing) => missing,
        Err(why) => return unchecked("Network connectivity", why),
    };
    let known = kubelets.into_iter().filter(|(name, _)| expected.reached.contains(name));
    missing.extend(known.filter_map(|(name, why)| Some(format!("{name} ({})", why?))));
    if missing.is_empty() {
        let says = format!("{} can reach everything that it could reach before", node.name);
        return GateResult::Yes { says, evidence: json!({}) };
    }
    let says = format!("Node {} can no longer reach {}", node.name, missing.join(", "));
    GateResult::NotYet { says, evidence: json!({ "missing": missing }) }
}

/// The names of the targets that were reached at the baseline and are not now.
pub async fn unreached(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    state: &mut State,
    expected: &Expectation,
) -> Vec<String> {
    let mut lost: Vec<String> = expected.reached.iter().cloned().collect();
    // A Service needs a moment to follow its pods.
    for pause in [0, 2, 4] {
        if !lost.is_empty() {
            tokio::time::sleep(Span::seconds(pause).duration()).await;
            let missing = reach_all(helper, cluster, state, None).await.map(|(_, missing)| missing).unwrap_or_default();
            lost.retain(|name| missing.iter().any(|(other, _)| other == name));
        }
    }
    lost
}

/// The targets that were reached before and are not now, each with the reason. A target that is gone from the cluster does not
/// count.
async fn missing_targets(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    state: &mut State,
    before: &BTreeSet<String>,
) -> Result<Vec<String>, String> {
    if before.is_empty() {
        return Ok(Vec::new());
    }
    // Pods get other addresses when they are replaced. So read the present ones only if an old one does not answer.
    if !state.targets.is_empty() {
        let known = std::mem::take(&mut state.targets);
        let (_, missing) = reach_all(helper, cluster, state, Some(known)).await?;
        if missing.iter().all(|(name, _)| !before.contains(name)) {
            return Ok(Vec::new());
        }
    }
    let (_, missing) = reach_all(helper, cluster, state, None).await?;
    let missing = missing.into_iter().filter(|(name, _)| before.contains(name));
    Ok(missing.map(|(name, why)| format!("{name} ({why})")).collect())
}

/// Has the node connect to all targets: those that it knows, or else those in the cluster now. Returns the names of the reached
/// ones, and the others with the reason.
async fn reach_all(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    state: &mut State,
    known: Option<Vec<NetworkTarget>>,
) -> Result<(Vec<String>, Vec<(String, String)>), String> {
    let targets = match known {
        Some(known) => known,
        None => {
            let api = cluster.api().await.map_err(|error| error.to_string())?;
            api.network_targets().await.map_err(|error| error.to_string())?
        }
    };
    let addresses: Vec<String> = targets.iter().flat_map(|target| target.addresses.clone()).collect();
    let request = Request::Connect { targets: addresses.clone(), within: CONNECT_TIMEOUT };
    let reply =
        helper.ask(cluster, &request, "connect to pods and services", CONNECT_TIMEOUT + Span::seconds(15)).await;
    let why = match reply {
        Ok(Reply::Connected { why }) if why.len() == addresses.len() => why,
        Ok(_) => return Err("unexpected response from the helper".to_owned()),
        Err(error) => return Err(error.to_string()),
    };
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
    state.targets = targets;
    Ok((reached, missing))
}

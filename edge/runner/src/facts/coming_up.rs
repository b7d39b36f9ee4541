//! Gathers facts during the first minutes after a boot. It waits for K3s, so that the user gets a result instead of an
//! error that the API is unavailable.

use std::time::Duration;

use belay_engine::Patience;
use belay_facts::{Facts, NodeFacts, NodeRole, Span, UnitFacts};
use belay_node::Link;
use belay_wire::{Reply, Request, StartupWork};

use crate::facts::gather::{Gathered, connect_as_admin, endpoint_of_route};
use crate::facts::work::work_progress;
use crate::records::clock::Clock;
use crate::records::error::RunError;
use belay_cluster::Kubeconfig;
use tokio::time::Instant;

/// How long K3s may make no progress before Belay stops waiting for it. A user is waiting at the terminal during this time.
const PROGRESS_LIMIT: Span = Span::seconds(120);
/// A K3s that has run for longer is not starting any more, even if it is not ready.
const LONGEST_START: Span = Span::seconds(300);
/// How often Belay checks whether K3s is up.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often all facts are gathered again when a kubeconfig is used. Without the administrator's credentials, Belay
/// cannot first ask the API whether the node is ready.
const GATHER_INTERVAL: Duration = Duration::from_secs(5);
/// How long the helper or the API may take to answer.
const TIMEOUT: Span = Span::seconds(30);
/// The number of attempts, and their total time limit, before a fact from the API of a running K3s counts as missing.
const TRIES: u32 = 3;
const ASK_AGAIN_WITHIN: Duration = Duration::from_secs(40);

impl Gathered {
    /// Fails if the facts from the API are missing because K3s was still starting. Call this when those facts are required.
    ///
    /// # Errors
    /// If K3s was still starting when Belay stopped waiting for it.
    pub fn ensure_up(self) -> Result<Self, RunError> {
        match (self.starting, &self.facts.cluster) {
            (Some(since), None) => {
                let node = self.facts.asked_node().map(|node| node.name.clone()).unwrap_or_default();
                Err(RunError::Starting { node, since })
            }
            _ => Ok(self),
        }
    }
}

/// Gathers the facts like [`gather`](crate::gather), but waits for a K3s that is starting. `report` gets a sentence
/// about what it waits for.
///
/// # Errors
/// Like `gather`.
pub async fn gather_when_up(
    link: &mut Link,
    clock: &Clock,
    kubeconfig: Option<&Kubeconfig>,
    mut report: impl FnMut(&str),
) -> Result<Gathered, RunError> {
    let mut patience = Patience::new(PROGRESS_LIMIT, clock.since_boot());
    let begun = Instant::now();
    let mut tries = 0;
    loop {
        let mut gathered = crate::facts::gather::gather(link, clock, kubeconfig).await?;
        tries += 1;
        if gathered.is_waiting_useless {
            return Ok(gathered);
        }
        if tries < TRIES
            && begun.elapsed() < ASK_AGAIN_WITHIN
            && kubeconfig.is_none()
            && api_may_be_busy(&gathered.facts)
        {
            report("an API request failed; retrying");
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        if is_up(&gathered.facts) {
            return Ok(gathered);
        }
        let mut waited = false;
        loop {
            let Some((startup, since)) = startup_progress(link, &gathered.facts).await else {
                // K3s has finished its start. Gather the facts again, because those from before the wait are old.
                if waited {
                    break;
                }
                return Ok(gathered);
            };
            waited = true;
            let now = clock.since_boot();
            for work in &startup.work {
                patience.report_progress(now, &work.doing, work.done.saturating_add(1));
            }
            if patience.lasting_standstill(now).is_some() {
                gathered.starting = Some(Span::seconds(since.as_seconds()));
                return Ok(gathered);
            }
            report(&waiting_sentence(&startup, since));
            if kubeconfig.is_some() {
                tokio::time::sleep(GATHER_INTERVAL).await;
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            if startup.ready && api_calls_node_ready(link, &gathered.facts).await {
                break;
            }
        }
    }
}

/// An API server under load occasionally rejects a request, or fails one probe of its datastore.
fn api_may_be_busy(facts: &Facts) -> bool {
    let is_running_server = |node: &NodeFacts| {
        node.role == NodeRole::Server
            && node.helper.uid == 0
            && node.unit.as_ref().is_some_and(|unit| unit.active_state == "active")
    };
    let is_unready = facts.cluster.as_ref().and_then(|cluster| cluster.readiness.as_ref()).is_some_and(|it| !it.ok);
    facts.nodes.iter().any(is_running_server)
        && (is_unready || facts.unread.iter().any(|it| it.fact.starts_with("cluster")))
}

/// Whether K3s is up: systemd and the API report it as ready, and the API reports this node as ready. A server without
/// a kubelet has no Node object, so only the first two conditions apply to it.
///
/// The node's condition alone is not enough, because it keeps its previous value for some time after a boot.
fn is_up(facts: &Facts) -> bool {
    let has_started = |unit: &UnitFacts| unit.active_state != "activating";
    // An agent has no API to wait for.
    let is_running_agent = |node: &NodeFacts| {
        node.role == NodeRole::Agent && node.unit.as_ref().is_some_and(|unit| unit.active_state == "active")
    };
    let Some(cluster) = &facts.cluster else { return facts.nodes.iter().any(is_running_agent) };
    let ready = cluster.readiness.as_ref().is_none_or(|readiness| readiness.ok);
    if !ready || !facts.nodes.iter().filter_map(|node| node.unit.as_ref()).all(has_started) {
        return false;
    }
    let is_inspected_node = |name: &str| facts.nodes.iter().any(|node| node.name == name);
    cluster.nodes.iter().filter(|node| is_inspected_node(&node.name)).all(|node| node.ready)
}

/// What K3s is working on, and for how long it has been starting. `None` if it is not starting, or the node does not
/// answer.
async fn startup_progress(link: &mut Link, facts: &Facts) -> Option<(StartupWork, Span)> {
    let node = facts.asked_node()?;
    let unit = node.unit.as_ref()?.name.clone();
    let request = Request::StartupWork { unit, data_dir: node.data_dir.clone() };
    let Ok(Reply::StartupWork(startup)) = link.call(&request, "report K3s startup progress", TIMEOUT, |_| {}).await
    else {
        return None;
    };
    let since = startup.since.filter(|since| *since < LONGEST_START && !startup.shuts_down)?;
    // Without root, Belay cannot query the API as the administrator. Once K3s is ready, waiting longer does not change that.
    (node.helper.uid == 0 || !startup.ready).then_some((*startup, since))
}

/// Whether the API responds to the administrator and reports the node as ready.
async fn api_calls_node_ready(link: &mut Link, facts: &Facts) -> bool {
    let Some(node) = facts.asked_node() else { return true };
    let query = async {
        let credentials = link.credentials().await.ok()?;
        let endpoint = endpoint_of_route(link.api_route(&credentials.address).await.ok()?);
        connect_as_admin(&endpoint, &credentials).await.ok()?.node_ready(&node.name).await.ok()
    };
    tokio::time::timeout(TIMEOUT.duration(), query).await.ok().flatten().is_some_and(|node| node.ready)
}

fn waiting_sentence(startup: &StartupWork, since: Span) -> String {
    let since = Span::seconds(since.as_seconds());
    match startup.work.first() {
        Some(work) => format!("K3s has been starting for {since} and is {}; waiting for its node", work_progress(work)),
        None if startup.ready => format!("K3s has been starting for {since}; waiting for its node"),
        None => format!("K3s has been starting for {since}; waiting for its API"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k3s_is_not_up_while_only_the_node_condition_from_before_the_boot_is_ready() {
        let json = include_str!("../../tests/samples/6c6a90c/runs/2026-12-18-44cc/facts.json");
        let mut facts = Facts::from_json(json).unwrap();
        assert!(is_up(&facts));
        facts.nodes[0].unit.as_mut().unwrap().active_state = "activating".into();
        assert!(!is_up(&facts));
        facts.nodes[0].unit.as_mut().unwrap().active_state = "active".into();
        facts.cluster.as_mut().unwrap().readiness.as_mut().unwrap().ok = false;
        assert!(!is_up(&facts));
    }

    #[test]
    fn nobody_waits_for_the_api_of_an_agent() {
        let mut facts =
            Facts::from_json(include_str!("../../tests/samples/6c6a90c/runs/2026-12-18-44cc/facts.json")).unwrap();
        facts.cluster = None;
        assert!(!is_up(&facts) && !api_may_be_busy(&facts));
        facts.unread.push(belay_facts::Unread::new("cluster", "it did not answer", None));
        assert!(api_may_be_busy(&facts));
        facts.nodes[0].role = NodeRole::Agent;
        assert!(is_up(&facts) && !api_may_be_busy(&facts));
    }
}

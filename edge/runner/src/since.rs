//! Compares a cluster with its state before a committed run.
//!
//! The run's journal contains what the steps `baseline` and `soak` observed. This module reads the same data again, and
//! leaves the evaluation to the rules.

use belay_cluster::Api;
use belay_engine::{Event, Record, RunState, done_at};
use belay_facts::{
    ClusterFacts, Destination, ErrorCode, K3sRestarts, NewErrorSince, ShortageSince, Since, Span, UnhealthyObject,
    Unread, Workload,
};
use belay_node::{Link, LinkError};
use belay_plan::{GateName, NodePlan, StepKind};
use belay_posture::Reading;
use belay_steps::stored::UnreadableProof;
use belay_steps::{Baseline, BaselineProof, K3sLife, KnownSite, Soak, SoakProof};
use belay_vitals::{Blame, HealthBaseline, MetricsSnapshot, new_errors, worse_workloads};
use belay_wire::{Reply, Request};
use jiff::Timestamp;

use self::applications::add_applications;
pub use self::applications::changed_since;
use crate::facts::admin_api::open_api;
use crate::facts::gather::Gathered;
use crate::facts::retry::retry;
use crate::records::clock::Clock;
use crate::records::error::RunError;
use crate::records::run_dir::RunDir;
use crate::session::ServerNode;

mod applications;

/// The timeout for a node to report the state of K3s.
const NODE_TIMEOUT: Span = Span::seconds(45);

/// A part of the cluster that could not be compared with its state before the run.
#[derive(Clone, Debug)]
pub struct FailedRead {
    /// The part and the cause, such as `workloads:permission-denied`. Acceptances store it, so it must not change.
    pub id: String,
    pub why: String,
}

impl FailedRead {
    fn new(part: &str, code: ErrorCode, error: impl std::fmt::Display) -> Self {
        Self { id: format!("{part}:{code}"), why: error.to_string() }
    }
}

/// What the journal of a run says about one node.
struct Earlier {
    plan: NodePlan,
    baseline: BaselineProof,
    /// When `baseline` was done.
    begun: Timestamp,
    soak: SoakProof,
    sites: Vec<KnownSite>,
    reached: Vec<String>,
    posture: Option<Reading>,
    health: Option<HealthBaseline>,
}

impl Earlier {
    /// Returns `None` if the run did not finish `baseline` and `soak` on this node.
    fn read(plan: NodePlan, records: &[Record]) -> Result<Option<Self>, RunError> {
        let (run, step) = (plan.id.clone(), format!("{}.{}", plan.node(), StepKind::Baseline));
        let state = RunState::replay(&plan, records).map_err(|source| RunError::IllegalRecord { run, source })?;
        let baseline = state.proof::<Baseline>(plan.node())?;
        let soak = state.proof::<Soak>(plan.node())?;
        let (Some(baseline), Some(soak), Some(begun)) = (baseline, soak, done_at(records, &step)) else {
            return Ok(None);
        };
        let unreadable = |why| UnreadableProof { step: step.clone(), why };
        let sites = baseline.evidence(GateName::Routes, |it| it.sites).map_err(unreadable)?.unwrap_or_default();
        let posture = baseline.evidence(GateName::Posture, |it| it.reading).map_err(unreadable)?;
        let health = baseline.evidence(GateName::ObjectHealth, |it| it.health).map_err(unreadable)?;
        let reached = baseline.evidence(GateName::Network, |it| it.reached).map_err(unreadable)?.unwrap_or_default();
        Ok(Some(Self { plan, baseline, begun, soak, sites, reached, posture, health }))
    }

    /// Reads all nodes, in the order in which they finished `baseline`.
    fn read_all(run: &RunDir) -> Result<Vec<Self>, RunError> {
        let (cluster, mut all) = (run.plan()?, Vec::new());
        for (records, plan) in run.records_by_node(&cluster)?.into_iter().zip(cluster.nodes) {
            all.extend(Self::read(plan, &records)?);
        }
        all.sort_by_key(|one| one.begun);
        Ok(all)
    }
}

/// The workloads at the first server's baseline. Only a server lists those of the whole cluster, and only a server
/// records metrics (`counted`).
fn workloads_before(earlier: &[Earlier]) -> Option<&Vec<Workload>> {
    earlier.iter().find(|one| one.baseline.counted.is_some())?.baseline.workloads.as_ref()
}

fn health_before(earlier: &[Earlier]) -> Option<HealthBaseline> {
    let mut baselines = earlier.iter().filter_map(|one| one.health.clone());
    let mut all = baselines.next()?;
    baselines.for_each(|later| all.add_later(later));
    Some(all)
}

/// The workloads and objects in these facts that are less healthy than before the run, each as a clause.
///
/// # Errors
/// If the run cannot be read.
pub fn regressions_since_run(run: &RunDir, now: &ClusterFacts, except: &[&str]) -> Result<Vec<String>, RunError> {
    let earlier = Earlier::read_all(run)?;
    let is_included = |object: &UnhealthyObject| !except.contains(&object.name.as_str());
    let mut worse = Vec::new();
    if let (Some(before), Some(now)) = (workloads_before(&earlier), &now.workloads) {
        let workloads = worse_workloads(false, before, now, &Blame::default());
        worse.extend(workloads.into_iter().filter(is_included).map(|workload| workload.says));
    }
    if let (Some(before), Some(mut now)) = (health_before(&earlier), now.unhealthy_objects.clone()) {
        now.retain(is_included);
        worse.extend(before.failed_since(&now));
    }
    Ok(worse)
}

/// Adds to the facts what has changed in the cluster since this run committed. `nodes` specifies how to reach the run's
/// nodes, and `server` how to reach the API. Returns the reads from the API that failed.
///
/// # Errors
/// If the run cannot be read.
pub async fn gather_since(
    run: &RunDir,
    nodes: &[ServerNode],
    server: &ServerNode,
    gathered: &mut Gathered,
) -> Result<Vec<FailedRead>, RunError> {
    let earlier = Earlier::read_all(run)?;
    let records = run.records_of_all()?;
    let ended = records.last().map_or(Timestamp::UNIX_EPOCH, |last| last.record.at);
    let now = Clock::of_this_machine().wall();
    let time_since_run = Span::seconds(u64::try_from(now.duration_since(ended).as_secs()).unwrap_or(0));
    let mut since = Since { run: run.id(), minutes: time_since_run.as_seconds() / 60, ..Since::default() };
    for entry in &records {
        if let Event::Measured { load: Some(load), .. } = &entry.record.event {
            let node = entry.node.clone().or_else(|| Some(earlier.first()?.plan.node().to_owned())).unwrap_or_default();
            let short = load.short.long().into_iter();
            since.shortages.extend(short.map(|(what, time)| ShortageSince {
                node: node.clone(),
                what: what.to_owned(),
                seconds: time.as_seconds(),
            }));
        }
    }
    let mut failed = Vec::new();
    match retry(|| open_api(&server.name, server.destination.as_ref())).await {
        Ok((mut link, api)) => {
            failed.extend(Box::pin(add_applications(&api, &mut link, &earlier, time_since_run, &mut since)).await);
            add_latencies(&api, server, &earlier, &mut since).await;
        }
        Err(error) => failed.push(FailedRead::new("api", error.code(), error)),
    }
    gathered.facts.unread.extend(failed.iter().map(|read| Unread::new(Since::UNREAD, &read.why, None)));
    gathered.notes.extend(failed.iter().map(|read| read.why.clone()));
    add_nodes(nodes, &earlier, time_since_run, &mut since, &mut gathered.notes).await;
    gathered.facts.since = Some(since);
    Ok(failed)
}

/// Reports the number of regressions since a run to its nodes, for Prometheus. With `None`, the nodes only refresh
/// their own data. Errors are ignored.
pub async fn publish_regression_count(run: &str, nodes: &[ServerNode], worse: Option<u64>) {
    for node in nodes {
        if let Ok(mut link) = Link::open(&node.name, node.destination.as_ref()).await {
            let request = Request::Tell { run: run.to_owned(), api_gap: None, worse };
            let _ = link.call(&request, "publish the number of regressions", NODE_TIMEOUT, |_| {}).await;
        }
    }
}

async fn add_latencies(api: &Api, server: &ServerNode, earlier: &[Earlier], since: &mut Since) {
    // Each server has its own metrics.
    let Some(node_run) = earlier.iter().find(|node_run| node_run.plan.node() == server.name) else { return };

    if let (Some(before), Some(after), Ok(metrics)) =
        (&node_run.baseline.counted, &node_run.soak.counted, api.metrics().await)
    {
        since.latencies = Some(before.compare_latencies(after, &MetricsSnapshot::parse(&metrics)));
    }
}

/// Reads the restarts of K3s and its new errors on each node. If one does not answer, both are unknown.
async fn add_nodes(
    nodes: &[ServerNode],
    earlier: &[Earlier],
    time_since_run: Span,
    since: &mut Since,
    notes: &mut Vec<String>,
) {
    let (mut restarts, mut errors) = (Vec::new(), Vec::new());
    for node_run in earlier {
        let node = node_run.plan.node().to_owned();
        let destination = nodes.iter().find(|other| other.name == node).and_then(|other| other.destination.as_ref());
        let (life, log) = match ask_node(&node, destination, &node_run.plan, time_since_run).await {
            Ok(answer) => answer,
            Err(error) => return notes.push(error.to_string()),
        };
        let count = life.since(node_run.soak.k3s.as_ref());
        if count > 0 {
            restarts.push(K3sRestarts { node: node.clone(), count });
        }
        if let Some(known) = &node_run.baseline.known_errors {
            let new = new_errors(&log, known, None).into_iter();
            errors.extend(new.map(|new| NewErrorSince { node: node.clone(), kind: new.kind, count: new.count }));
        }
    }
    since.k3s_restarts = Some(restarts);
    since.errors = Some(errors);
}

async fn ask_node(
    name: &str,
    destination: Option<&Destination>,
    plan: &NodePlan,
    time_since_run: Span,
) -> Result<(K3sLife, String), LinkError> {
    let mut link = Link::open(name, destination).await?;
    let what = "report the state of the K3s service";
    let confused = || LinkError::Confused { node: name.to_owned(), what: what.to_owned() };
    let touched = plan.preconditions.touched.first().ok_or_else(confused)?;
    let (unit, data_dir) = (touched.unit.clone(), touched.data_dir.clone());
    let log = link.recent_log(&unit, &data_dir, time_since_run).await?;
    match link.call(&Request::Observe { unit, data_dir, digest: false }, what, NODE_TIMEOUT, |_| {}).await? {
        Reply::Observation(observation) => {
            Ok((K3sLife { boot: observation.boot_id, restarts: observation.restarts }, log))
        }
        _ => Err(confused()),
    }
}

//! The step `drain`, and the removal of its cordon.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belay_cluster::{Api, ClusterError, Cordon};
use belay_engine::{Fault, Halt, drain_to_confirm};
use belay_facts::{NodePod, NodePods, Span, Workload};
use belay_plan::{BUDGET_RULE, Goal, Moving, Stay, Step, StepKind, may_leave, refusing_budget, workload_of};
use belay_steps::{Baseline, Drain, MoveProof};
use belay_vitals::{PodLife, full_name};
use tokio::time::Instant;

use crate::gates::{GateStates, network, routes};
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::absence::{is_accepted, obstacle};
use crate::steps::exchange_pods::exchange_pods;
use crate::steps::gate::expectation;
use crate::steps::move_dns::may_have_moved_dns;
use crate::steps::reboot::{NEEDLESS, is_reboot_needless};
use crate::steps::wait::{Wait, a_few};

const POLL: Duration = Duration::from_secs(1);
/// How long the end of a run tries to lift the cordon. This is shorter than any lease.
const LIFT_TIME: Duration = Duration::from_secs(10);

/// If this step fails, K3s is unchanged, and the node is uncordoned when the run ends.
impl Take for Drain {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<MoveProof> {
        if is_reboot_needless(session, recorder).await? {
            return Ok(MoveProof { needless: true, ..MoveProof::saying(NEEDLESS) });
        }
        wait_for_other_drains(session, step, recorder).await?;
        let wait = Wait::begin(step.deadline, POLL);
        let node = session.node().to_owned();
        let cordon = cordon_for(session, step, recorder);
        let mut drain = None;
        let at_baseline = recorder.proof::<Baseline>()?.and_then(|proof| proof.pods).unwrap_or_default();
        loop {
            session.renew_lease().await?;
            let obstacles = match advance_drain(session, recorder, &cordon, &at_baseline, &mut drain).await {
                Ok(DrainState::Done { says, cordoned }) => {
                    if session.info.add_ons.as_ref().is_some_and(|add_ons| add_ons.outgoing_traefik.is_some()) {
                        // The drain may have evicted Belay's replacement Traefik pod, and its successor has no shutdown hook.
                        exchange_pods(session, false, recorder).await?;
                    }
                    return Ok(MoveProof { cordoned: Some(cordoned), ..prove(session, step, recorder, says).await? });
                }
                Ok(DrainState::Waits(obstacles)) => a_few(&obstacles),
                Err(error) => error.to_string(),
            };
            wait.pause(recorder, &format!("waiting for {obstacles}")).await.map_err(|why| {
                let alternative = match recorder.plan().goal {
                    Goal::Reboot => "accept the loss explicitly: see docs/manual/reboots.md",
                    _ => "omit --drain",
                };
                why.fault(&format!("{node} was not stopped, because the drain was still waiting for {obstacles}"))
                    .with_hint(format!("fix that, give the drain more time with --drain=20m, or {alternative}"))
            })?;
        }
    }

    async fn clean_up(session: &mut Session, _: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        Vec::from_iter(end_cordon(session, recorder).await)
    }
}

/// Fails if the node was uncordoned after its drain.
///
/// `belay tend` removes the cordon of a killed run, so pods may have been scheduled on the node before the resume. A
/// second drain would record no result for the health checks, and would not be coordinated with the other drains. So
/// this fails and leaves the node unchanged.
pub async fn ensure_still_drained(session: &mut Session, step: &Step, recorder: &Recorder) -> Result<(), Fault> {
    let Some(drain) = drain_to_confirm(recorder.plan(), recorder.state(), recorder.records()) else { return Ok(()) };
    let wait = Wait::begin(drain.deadline, POLL).until_any_halt();
    let node = session.node().to_owned();
    let message = loop {
        match async { session.cluster.api().await?.is_cordoned(&node).await }.await {
            Ok(false) => {
                break format!("{node} was uncordoned after it was drained, so pods may be running on it again");
            }
            Ok(true) => return Ok(()),
            // K3s is already stopping, so the stop can do no further harm. That may also be why the API is down.
            Err(_) if step.kind == StepKind::Stop && is_going_down(session).await => return Ok(()),
            Err(error) => {
                if wait.pause(recorder, &format!("waiting for {error}")).await.is_err() {
                    break format!("Belay could not read whether {node} is still cordoned: {error}");
                }
            }
        }
        session.renew_lease().await?;
    };
    Err(Fault::refused(message))
}

/// Whether the K3s unit is stopping or has stopped, with no start queued.
pub(super) async fn is_going_down(session: &mut Session) -> bool {
    session
        .observe()
        .await
        .is_ok_and(|unit| !unit.queued && matches!(unit.active_state.as_str(), "deactivating" | "inactive" | "failed"))
}

/// Returns a cordon that lasts from this step until the health checks.
pub(super) fn cordon_for(session: &Session, step: &Step, recorder: &Recorder) -> Cordon {
    let rest =
        recorder.plan().steps().skip_while(|other| other.id != step.id).take_while(|it| it.kind != StepKind::Gate);
    let until = session.clock.wall().checked_add(rest.map(|step| step.deadline).sum::<Span>().duration());
    Cordon { node: session.node().to_owned(), run: session.info.run.clone(), until: until.unwrap_or_default() }
}

async fn leaving_pods(api: &Api, node: &str) -> Result<NodePods, ClusterError> {
    Ok(api.leaving_pods(&[node], may_leave).await?.pop().unwrap_or_default())
}

/// Waits for conflicting drains on other nodes. Their deadlines limit this wait.
async fn wait_for_other_drains(session: &mut Session, step: &Step, recorder: &Recorder) -> Result<(), Fault> {
    let node = session.node().to_owned();
    let mut last_response_at = Instant::now();
    let refused = |why: String| Fault::refused(format!("{node} was not drained: {why}"));
    while session.lacks_api() && recorder.forward_halt_reason().is_none() && !recorder.is_left_by_others() {
        match async { leaving_pods(&session.cluster.api().await?, &node).await }.await {
            Ok(pods) => {
                let before =
                    session.cluster.before.cluster.iter().flat_map(|cluster| cluster.workloads.iter().flatten());
                match recorder.begin_drain(Moving::of(&pods), &before.map(|it| (full_name(it), it.ready)).collect()) {
                    Ok(()) => return Ok(()),
                    Err(others) => recorder.set_activity(&format!("waiting for {others}")),
                }
                last_response_at = Instant::now();
            }
            Err(error) if last_response_at.elapsed() >= step.deadline.duration() => {
                return Err(refused(error.to_string()));
            }
            Err(error) => recorder.set_activity(&format!("waiting for {error}")),
        }
        tokio::time::sleep(POLL).await;
        session.renew_lease().await?;
    }
    let halt =
        recorder.forward_halt_reason().or_else(|| recorder.is_left_by_others().then_some(Halt::OtherNodeUnreachable));
    halt.map_or(Ok(()), |halt| Err(halt.fault(&format!("{node} was not drained"))))
}

enum DrainState {
    Done { says: String, cordoned: bool },
    Waits(Vec<String>),
}

/// Does one poll of the drain. While `drain` is `None`, it first cordons the node and selects the pods to evict.
async fn advance_drain(
    session: &mut Session,
    recorder: &Recorder,
    cordon: &Cordon,
    at_baseline: &[PodLife],
    drain: &mut Option<Draining>,
) -> Result<DrainState, ClusterError> {
    let api = session.cluster.api().await?;
    if let Some(drain) = drain {
        return drain.advance_drain(&api, &cordon.node).await;
    }
    // Cordon first, so that two nodes that are drained at the same time do not each count on the other.
    let is_belays_cordon = api.cordon(cordon).await?;
    if api.open_nodes().await?.is_empty() {
        api.lift_cordons(|it| it.node == cordon.node).await?;
        return Ok(DrainState::Done {
            says: "not drained, because no other node can take pods".to_owned(),
            cordoned: false,
        });
    }
    // No pod is evicted while the reboot is blocked. An operator may need the cordon to move its primary to another node.
    if recorder.plan().goal == Goal::Reboot
        && let Some((obstacles, _)) = Box::pin(obstacle(session, recorder, true)).await?
    {
        return Ok(DrainState::Waits(obstacles));
    }
    // A resumed drain must also wait for the successors of the pods that an earlier process has evicted.
    let before =
        session.cluster.before.cluster.as_ref().and_then(|cluster| cluster.workloads.clone()).unwrap_or_default();
    let at_baseline = at_baseline.to_vec();
    let node_pods = leaving_pods(&api, &cordon.node).await?;
    let is_reboot = recorder.plan().goal == Goal::Reboot;
    // If the user has accepted the loss, a pod whose disruption budget may block its eviction goes down with the node.
    let may_be_kept = |pod: &NodePod| {
        refusing_budget(&node_pods, pod).is_some() || pod.cannot_move.is_some() && !pod.budgets.is_empty()
    };
    let must_evict = |pod: &&NodePod| {
        if is_reboot {
            may_leave(pod) && !(may_be_kept(pod) && is_accepted(recorder, BUDGET_RULE))
        } else {
            Stay::of(pod).is_none()
        }
    };
    let pods = node_pods.pods.iter().filter(must_evict).map(|pod| (pod.uid.clone(), workload_of(pod))).collect();
    drain
        .insert(Draining { pods, is_belays_cordon, before, at_baseline, ..Draining::default() })
        .advance_drain(&api, &cordon.node)
        .await
}

/// A drain whose node is cordoned.
#[derive(Default)]
struct Draining {
    /// Whether the cordon is Belay's.
    is_belays_cordon: bool,
    /// The workloads of the cluster before the run, and the pods of this node before the drain.
    before: Vec<Workload>,
    at_baseline: Vec<PodLife>,
    /// The workload of each pod to evict, by pod UID. A pod that arrives later tolerates the cordon, and would return
    /// after an eviction.
    pods: BTreeMap<String, String>,
    evicted: BTreeSet<String>,
    /// How many pods of each workload were unscheduled at the last poll.
    unscheduled: BTreeMap<String, u32>,
}

impl Draining {
    /// Evicts the selected pods that are still on the node. Once all are gone, checks their replacements.
    async fn advance_drain(&mut self, api: &Api, node: &str) -> Result<DrainState, ClusterError> {
        let node_pods = api.node_pods(node).await?.0;
        let pods = &mut self.pods;
        let (mut refused, mut ending) = (Vec::new(), Vec::new());
        for pod in node_pods.pods.iter().filter(|pod| pods.contains_key(&pod.uid)) {
            let name = format!("the pod {}/{}", pod.namespace, pod.name);
            let evicted = if self.evicted.contains(&pod.uid) { Ok(()) } else { api.evict(pod).await };
            if let Err(error) = evicted {
                refused
                    .push(format!("{name}: {}", refusing_budget(&node_pods, pod).unwrap_or_else(|| error.to_string())));
            } else {
                self.evicted.insert(pod.uid.clone());
                ending.push(format!("{name}, which is terminating"));
            }
        }
        if !refused.is_empty() || !ending.is_empty() {
            return Ok(DrainState::Waits([refused, ending].concat()));
        }
        let is_gone = |was: &&PodLife| node_pods.pods.iter().all(|pod| pod.uid != was.uid);
        pods.extend(self.at_baseline.iter().filter(is_gone).map(|was| (was.uid.clone(), was.workload.clone())));
        self.await_successors(api).await
    }

    /// Waits for the replacement pods. An agent's health checks cover only its own pods, so nothing else would detect a
    /// replacement that fails on another node. A replacement that cannot be scheduled is waiting for this node, and
    /// must not block it.
    async fn await_successors(&mut self, api: &Api) -> Result<DrainState, ClusterError> {
        let (now, unscheduled) = tokio::try_join!(api.workloads(), api.node_workloads(""))?;
        let unscheduled = unscheduled.iter().map(|workload| (full_name(workload), workload.desired)).collect();
        let earlier = std::mem::replace(&mut self.unscheduled, unscheduled);
        let moved: BTreeSet<&String> = self.pods.values().collect();
        let before: BTreeMap<String, u32> = self.before.iter().map(|was| (full_name(was), was.ready)).collect();
        let (mut obstacles, mut unschedulable) = (Vec::new(), Vec::new());
        for (name, workload) in
            now.iter().map(|workload| (full_name(workload), workload)).filter(|(name, _)| moved.contains(name))
        {
            let wanted = before.get(&name).map_or(0, |ready| workload.desired.min(*ready));
            // Every new pod is briefly unscheduled, so count only those that were so at two polls in a row.
            let unscheduled = earlier.get(&name).min(self.unscheduled.get(&name)).copied().unwrap_or(0);
            if workload.ready + unscheduled < wanted {
                obstacles.push(format!("{name}, which has {} of {wanted} ready", workload.ready));
            } else if workload.ready < wanted {
                unschedulable.push(name);
            }
        }
        if !obstacles.is_empty() {
            return Ok(DrainState::Waits(obstacles));
        }
        let count = self.pods.len();
        let mut says = format!("{count} {} left the node", if count == 1 { "pod has" } else { "pods have" });
        if !unschedulable.is_empty() {
            says.push_str(&format!("; no other node can run {}", a_few(&unschedulable)));
        }
        if !self.is_belays_cordon {
            says.push_str("; the node was not cordoned by Belay, so it stays cordoned");
        }
        Ok(DrainState::Done { says, cordoned: true })
    }
}

/// After pods have moved, an Ingress route or a peer may be unreachable from this node, for example with
/// `externalTrafficPolicy: Local`. The health checks must not blame the new version for that, so the step's result
/// lists what no longer responds.
pub(super) async fn prove(
    session: &mut Session,
    step: &Step,
    recorder: &Recorder,
    mut says: String,
) -> StepResult<MoveProof> {
    let expected = expectation(session, step, recorder, recorder.proofs_for_gates()?);
    let unreached = network::unreached(&mut session.helper, &mut session.cluster, &expected).await;
    // A route that could not be probed is not excused.
    let failing =
        routes::failing_sites(&session.helper.link, &mut session.cluster, &expected, Span::seconds(10), true).await;
    let silent: Vec<String> = failing.into_iter().flatten().map(|site| site.url).collect();
    let lost: Vec<String> = silent.iter().chain(&unreached).cloned().collect();
    if !lost.is_empty() {
        says.push_str(&format!("; the health checks skip what this node can no longer reach: {}", a_few(&lost)));
    }
    Ok(MoveProof { says, unreached: Some(unreached), silent: Some(silent), ..MoveProof::default() })
}

/// Restoring a rollback copy can bring back a cordon, so this is also true for a restore.
pub fn may_be_cordoned(recorder: &Recorder) -> bool {
    recorder.plan().goal == Goal::Restore || may_have_moved_dns(recorder) || recorder.has_begun(StepKind::Drain)
}

/// Lifts the cordon at the end of a run, and returns a note if there was one or may be one.
async fn end_cordon(session: &mut Session, recorder: &Recorder) -> Option<String> {
    let (begun, node) = (Instant::now(), session.node().to_owned());
    while may_be_cordoned(recorder) {
        match session.lift_cordon().await {
            Ok(lifted) => return lifted.map(|it| format!("uncordoned {node}, which run {} had cordoned", it.run)),
            Err(_) if recorder.plan().goal == Goal::Restore => break,
            Err(error) if begun.elapsed() >= LIFT_TIME => {
                return Some(format!("{node} may still be cordoned ({error}); to uncordon it, run: belay tend"));
            }
            Err(_) => tokio::time::sleep(POLL).await,
        }
    }
    None
}

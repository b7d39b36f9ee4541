//! The step `spare-pods`: starts extra pods for CoreDNS and the load balancers, which keep serving while K3s replaces
//! the regular ones. Before a reboot, it moves CoreDNS to another node instead.

use std::time::Duration;

use belay_cluster::{ClusterError, SpareOwner, SpareState};
use belay_engine::{EndState, Record};
use belay_plan::{AddOns, Goal, Step};
use belay_steps::{MoveProof, SparePods};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::absence::wait_until_node_can_go;
use crate::steps::drain::ensure_still_drained;
use crate::steps::exchange_pods::{exchange_pods, spare_owner};
use crate::steps::move_dns::{move_dns, wait_for_regular_dns};
use crate::steps::reboot::{NEEDLESS, is_reboot_needless};
use crate::steps::route_recheck::ensure_routes_still_work;
use crate::steps::wait::Wait;

const POLL: Duration = Duration::from_millis(200);

/// The name of an add-on, and the consequence if it has no spare pod.
const WITHOUT_DNS: (&str, &str) = ("CoreDNS", "the cluster has no DNS until the new pod is ready");
const WITHOUT_BALANCER: (&str, &str) =
    ("a load balancer", "its Ingress routes are unavailable on that node until the new pod is ready");

impl Take for SparePods {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<MoveProof> {
        ensure_still_drained(session, step, recorder).await?;
        if recorder.plan().goal != Goal::Reboot {
            return start_spare_pods(session, step, recorder).await;
        }
        if is_reboot_needless(session, recorder).await? {
            return Ok(MoveProof { needless: true, ..MoveProof::saying(NEEDLESS) });
        }
        // CoreDNS is moved only once nothing blocks the reboot.
        wait_until_node_can_go(session, recorder).await?;
        move_dns(session, step, recorder).await
    }

    /// Also removes the objects that the health checks created.
    async fn clean_up(session: &mut Session, gate_states: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        let needs_human = recorder.coming_end().is_some_and(|(end, _)| end == EndState::NeedsHuman);
        let is_unhealthy =
            needs_human || recorder.records().iter().filter_map(Record::impact).any(|it| it.unfinished.is_some());
        let mut notes = Vec::from_iter(if is_unhealthy {
            None
        } else {
            wait_for_regular_dns(&mut session.cluster, recorder).await
        });
        let restored = recorder.plan().restore.as_ref().map(|source| source.run.as_str());
        gate_states.canary_pod.finish().await;
        notes.extend(session.clean_cluster(restored, is_unhealthy).await);
        notes
    }
}

/// Starts the spare pods and waits until they are ready. The run continues without those that do not become ready.
async fn start_spare_pods(session: &mut Session, step: &Step, recorder: &mut Recorder) -> StepResult<MoveProof> {
    let owner = spare_owner(session, recorder);
    let wait = Wait::begin(step.deadline, POLL);
    let (dns, balancers) = loop {
        let dns = states(start_dns(session, &owner).await);
        let balancers = states(start_balancers(session, &owner).await);
        let is_starting = dns.iter().chain(&balancers).any(|state| matches!(state, SpareState::Starting(_)));
        if !is_starting || wait.pause(recorder, "waiting for the spare pods").await.is_err() {
            break (dns, balancers);
        }
    };
    if recorder.forward_halt_reason().is_some() {
        return Ok(MoveProof::saying("stopped waiting"));
    }
    for (states, (add_on, cost)) in [(&dns, WITHOUT_DNS), (&balancers, WITHOUT_BALANCER)] {
        let why = states.iter().find_map(|state| match state {
            SpareState::Ready => None,
            SpareState::Starting(waits) => Some(format!("it was not ready after {}. {waits}", step.deadline)),
            SpareState::Impossible(why) => Some(why.clone()),
        });
        if let Some(why) = why {
            let why = why.trim().trim_end_matches('.');
            recorder.note(format!("no spare pod is running for {add_on}: {why}. If K3s replaces it, {cost}"))?;
        }
    }
    exchange_pods(session, dns == [SpareState::Ready], recorder).await?;
    ensure_routes_still_work(session, step, recorder).await?;
    let [dns, balancers] = [dns, balancers].map(|states| states.iter().filter(|it| **it == SpareState::Ready).count());
    let says = format!("{dns} for DNS, {balancers} for load balancers");
    Ok(MoveProof { says, dns: Some(dns), balancers: Some(balancers), ..MoveProof::default() })
}

fn states(started: Result<Vec<SpareState>, ClusterError>) -> Vec<SpareState> {
    started.unwrap_or_else(|error| match error.is_denied() {
        // A rejection by a quota or an admission policy is permanent.
        true => vec![SpareState::Impossible(error.to_string())],
        false => vec![SpareState::Starting(error.to_string())],
    })
}

async fn start_dns(session: &mut Session, owner: &SpareOwner) -> Result<Vec<SpareState>, ClusterError> {
    if session.info.add_ons.as_ref().is_none_or(|add_ons| add_ons.spare_dns.is_none()) {
        return Ok(Vec::new());
    }
    Ok(vec![session.cluster.api().await?.start_spare_dns(owner).await?])
}

async fn start_balancers(session: &mut Session, owner: &SpareOwner) -> Result<Vec<SpareState>, ClusterError> {
    let Some(AddOns { spare_balancers: true, images, .. }) = session.info.add_ons.clone() else {
        return Ok(Vec::new());
    };
    let Some(idle) = session.cluster.canary_image(&session.info).await? else {
        return Ok(vec![SpareState::Impossible("no suitable image was found for it".to_owned())]);
    };
    session.cluster.api().await?.start_spare_balancers(owner, &idle, &images).await
}

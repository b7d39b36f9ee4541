//! The step `baseline`: asks the gates while the old version still runs, and lists the workloads, so that the gates
//! after the start can compare. If a gate says no, this step fails; `RunState::next` then releases the node, and the run
//! ends unchanged.

use std::time::Duration;

use belay_cluster::ClusterError;
use belay_engine::{Fault, FaultKind, Patience};
use belay_facts::Workload;
use belay_plan::{GateName, Plan, Step, StepKind};
use belay_vitals::find_worse;
use serde_json::Value;
use tokio::task::JoinHandle;

use crate::gates;
use crate::gates::Expectation;
use crate::gates::unsettled::Unsettled;
use crate::gates::workloads::{known_before, list, list_from};
use crate::records::book::Book;
use crate::records::error::RunError;
use crate::session::Session;
use crate::steps::disturbed::add_pods;
use crate::steps::vitals::add_vitals;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const ATTEMPTS: u32 = 5;

type Listing = JoinHandle<Result<Vec<Workload>, ClusterError>>;

/// Starts the canary pod of the baseline before that step, because a pod takes longer than all other gates. It tries once. The gate
/// starts another pod if there is none, or if this one is too old by then.
pub async fn begin_canary_ahead(session: &mut Session, plan: &Plan) {
    let is_asked =
        plan.steps().any(|step| step.kind == StepKind::Baseline && step.gates.contains(&GateName::CanaryPod));
    if !is_asked || std::mem::replace(&mut session.cluster.has_begun_canary_ahead, true) {
        return;
    }
    // The server may have renewed its certificates at its start.
    if !session.lacks_api() || session.renew_credentials().await.is_ok() {
        let _ = session.begin_canary(false).await;
    }
}

pub async fn take_baseline(
    session: &mut Session,
    step: &Step,
    expected: &Expectation,
    book: &mut Book,
) -> Result<Result<Value, Fault>, RunError> {
    if session.lacks_api() || session.is_member() {
        // This node was prepared before others were upgraded, so the connection to the API may be from before that. If
        // the credentials cannot be read now, the gates meet that error.
        let _ = session.renew_credentials().await;
    }
    // List them while the gates are asked, because K3s' API server may take a second for a consistent list.
    let (node, is_agent) = (session.node().to_owned(), session.lacks_api());
    let listing = session.cluster.api().await.map(|api| tokio::spawn(list_from(api, node, is_agent))).ok();
    let mut proof = match gates::ask_all(session, step, expected, book).await? {
        Ok(proof) => proof,
        Err(fault) => return Ok(Err(fault)),
    };
    let workloads = match list_workloads(session, step, book, listing).await {
        Ok(workloads) => workloads,
        Err(fault) => return Ok(Err(fault)),
    };
    if let Some(map) = proof.as_object_mut() {
        map.insert("workloads".to_owned(), serde_json::json!(workloads));
    }
    if session.add_ons.is_some()
        && let Some(map) = proof.as_object_mut()
    {
        match read_unsettled(session).await {
            Ok(unsettled) => map.insert("unsettled".to_owned(), serde_json::json!(unsettled)),
            Err(fault) => return Ok(Err(fault)),
        };
    }
    add_pods(session, &mut proof).await;
    add_vitals(session, &mut proof).await;
    Ok(Ok(proof))
}

/// Without this, the gates would blame the new version for every chart and rollout that has long been stuck.
async fn read_unsettled(session: &mut Session) -> Result<Unsettled, Fault> {
    let mut read = Unsettled::read(session).await;
    for _ in 1..ATTEMPTS {
        if read.is_err() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            read = Unsettled::read(session).await;
        }
    }
    read.map_err(|error| Fault {
        kind: FaultKind::Inconclusive,
        message: format!("the add-ons could not be read before the stop: {error}"),
        hint: None,
    })
}

/// Lists the workloads. Just after a boot this waits for the API and then for the pods: with a list that lacks them,
/// the gate `workloads` would say yes after the start even if they never came back.
async fn list_workloads(
    session: &mut Session,
    step: &Step,
    book: &Book,
    mut listing: Option<Listing>,
) -> Result<Vec<Workload>, Fault> {
    let known = known_before(session);
    let mut patience = Patience::new(step.deadline, session.clock.since_boot());
    loop {
        let listed = finish_listing(session, listing.take()).await;
        let now = session.clock.since_boot();
        let waits = match &listed {
            Ok(workloads) => {
                let ready = workloads.iter().map(|workload| u64::from(workload.ready)).sum();
                patience.report_progress(now, "pods that are ready", ready);
                find_worse(session.lacks_api(), &known, workloads).join("; ")
            }
            Err(error) => error.clone(),
        };
        if waits.is_empty() || patience.lasting_standstill(now).is_some() {
            let inconclusive = |error| Fault {
                kind: FaultKind::Inconclusive,
                message: format!("the workloads could not be listed before the stop: {error}"),
                hint: None,
            };
            return listed.map_err(inconclusive);
        }
        if let Some(why) = book.forward_halt_reason() {
            let message = format!("the run did not wait for the workloads: {why}");
            return Err(Fault { kind: FaultKind::Refused, message, hint: None });
        }
        book.set_activity(&format!("waiting for what ran when the plan was made: {waits}"));
        tokio::time::sleep(RETRY_INTERVAL).await;
        session.renew_lease().await?;
    }
}

/// Waits for the list that was already requested, or requests a new one.
async fn finish_listing(session: &mut Session, listing: Option<Listing>) -> Result<Vec<Workload>, String> {
    let listed = match listing {
        Some(listing) => listing.await.map_err(|error| error.to_string())?,
        None => list(session).await,
    };
    listed.map_err(|error| error.to_string())
}

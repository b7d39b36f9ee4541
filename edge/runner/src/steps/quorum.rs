//! The step `quorum`: waits until the other servers can keep quorum without this one. The check is repeated right
//! before the stop if its result is too old by then.

use std::time::Duration;

use belay_engine::{Fault, keeps_api, keeps_quorum};
use belay_plan::Step;
use belay_steps::{Quorum, QuorumProof};
use serde_json::{Value, json};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::wait::{GaveUp, Wait};

/// How old an answer may be when the server is stopped.
const MAX_ANSWER_AGE: Duration = Duration::from_secs(2);
/// The delay between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// If this step fails, K3s is unchanged.
impl Take for Quorum {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<QuorumProof> {
        wait_for_quorum(session, step, recorder).await
    }
}

async fn wait_for_quorum(session: &mut Session, step: &Step, recorder: &mut Recorder) -> StepResult<QuorumProof> {
    let wait = Wait::begin(step.deadline, RETRY_INTERVAL);
    let fault = loop {
        session.renew_lease().await?;
        let why = match check_quorum(session, recorder.is_rolling_back()).await {
            Ok(proof) => return Ok(proof),
            Err(why) => why,
        };
        let not_stopped = format!("{} was not stopped: {why}", session.node());
        match wait.pause(recorder, &format!("waiting: {why}")).await {
            Ok(()) => {}
            Err(GaveUp::Late(_)) => break Fault::refused(not_stopped).with_code(belay_facts::ErrorCode::TimedOut),
            Err(halt) => break halt.fault(&not_stopped),
        }
    };
    let hint = "make the other servers healthy, then run the same command again";
    Err(fault.with_hint(hint).into())
}

/// Makes sure that the quorum check is recent just before a stop, and records a repeated check in the journal. During a
/// rollback, a server whose own etcd member is unhealthy may always be stopped, because the others lose nothing.
pub async fn ensure_fresh_quorum(session: &mut Session, step: &Step, recorder: &mut Recorder) -> StepResult<()> {
    let is_rollback = recorder.is_rolling_back();
    if !is_rollback && session.peers.age().is_some_and(|age| age <= MAX_ANSWER_AGE) {
        return Ok(());
    }
    // Stopping a server without etcd does not affect quorum, and the faulty version must not keep running just to keep
    // the API available.
    if is_rollback && !session.info.has_etcd {
        return Ok(());
    }
    if is_rollback
        && session.helper.etcd_status(&mut session.cluster).await.is_ok_and(|etcd| etcd.healthy != Some(true))
    {
        return Ok(());
    }
    let QuorumProof { says, .. } = wait_for_quorum(session, step, recorder).await?;
    Ok(recorder.note(format!("checked quorum again before {}: {says}", step.id))?)
}

/// Checks once that the cluster keeps its quorum and its API without this server. The error says why it would not.
async fn check_quorum(session: &mut Session, is_rollback: bool) -> Result<QuorumProof, String> {
    if !session.info.has_etcd {
        return Ok(QuorumProof {
            says: keeps_api(&session.peers.ask_other_apis(&session.cluster.before).await)?,
            members: Value::Null,
        });
    }
    // If every etcd member also runs the API, checking quorum is sufficient.
    if session.is_split() && !session.lacks_api() && !is_rollback {
        keeps_api(&session.peers.ask_other_apis(&session.cluster.before).await)?;
    }
    let local_etcd = session.helper.etcd_status(&mut session.cluster).await?;
    let peers = session.peers.ask_members(&session.cluster.before).await;
    let says = keeps_quorum(&local_etcd, &peers)?;
    let servers: serde_json::Map<String, Value> =
        peers.iter().filter_map(|(name, etcd)| Some((name.clone(), summarize(etcd.as_ref().ok()?)))).collect();
    Ok(QuorumProof { says, members: json!({ "own": summarize(&local_etcd), "servers": servers }) })
}

/// The parts of a member's status that the journal records.
fn summarize(etcd: &belay_facts::EtcdFacts) -> Value {
    json!({ "healthy": etcd.healthy, "leads": etcd.leads, "applied": etcd.applied })
}

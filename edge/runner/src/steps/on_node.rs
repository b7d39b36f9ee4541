//! Sends the request of a step to the helper on the node.

use belay_engine::Fault;
use belay_plan::{Step, StepKind};
use belay_steps::{ArtifactSpec, Op, Stage, StepInputs};
use belay_wire::{Reply, StepMode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{Session, link_fault};
use crate::steps::images::wanted_images;

/// Runs a step through the helper, and returns its result.
pub(super) async fn take_on_node<P: DeserializeOwned>(
    session: &mut Session,
    step: &Step,
    recorder: &Recorder,
) -> StepResult<P> {
    let seen = match step.kind {
        // Only a revision that this server's own API confirms counts, because its etcd member may lag behind the others.
        StepKind::Backup => session.seen_revision().await,
        _ => recorder.state().seen().max(session.cluster.probed_revision()),
    };
    let op = node_request(session, step, seen)
        .ok_or_else(|| Fault::failed(format!("{} is not a step that runs on a node", step.id)))?;
    let progress = |now: belay_wire::Progress| recorder.set_progress(&now.doing, now.done, now.total);
    let (requested, binary) = (op.step(), session.artifact_path.clone());
    let reply = if matches!(op, Op::Stage(Stage { have: None, .. })) {
        session.request_step_with_file(step, op, &binary, progress).await
    } else {
        session.request_step(step, StepMode::Do, op, progress).await
    };
    match reply.map_err(|error| link_fault(&error))? {
        Reply::Done { step: done, proof } if Some(done) == requested => Ok(read_answer(step, proof)?),
        other => Err(unexpected_reply(session, step, &other).into()),
    }
}

pub(super) fn read_answer<P: DeserializeOwned>(step: &Step, proof: Value) -> Result<P, Fault> {
    serde_json::from_value(proof)
        .map_err(|why| Fault::failed(format!("the helper's result for {} cannot be read: {why}", step.id)))
}

/// The request to the helper for this step. `None` if the step runs entirely in the coordinator. `seen` is the highest
/// datastore revision that a client may have read.
pub(super) fn node_request(session: &Session, step: &Step, seen: u64) -> Option<Op> {
    let (tag, restore) = (session.helper.target.new_version.clone(), session.restore.as_ref());
    let artifact = session.artifact.as_ref();
    let inputs = StepInputs {
        plan: session.plan,
        reserve: reserved_bytes(session),
        artifact: artifact.map(|artifact| ArtifactSpec { tag, digest: artifact.sha256, size: artifact.size }),
        artifact_on_node: restore.map(|restore| restore.binary.clone()).filter(|path| !path.is_empty()),
        images: wanted_images(session),
        lease: step.lease,
        reason: session.backup_reason,
        clone: session.rehearsing.request.clone(),
        seen,
        earlier: restore.map(|restore| (restore.what, restore.run.clone())),
        together: restore.and_then(|restore| restore.together.clone()),
    };
    (step.kind.declaration().request)(&inputs)
}

/// How many bytes the node reserves on its disk: for the copy of `server/` that `keep` makes, 20 % more because the
/// datastore may grow until then, and 16 MiB for the journal.
fn reserved_bytes(session: &Session) -> u64 {
    // A plan that stages no binary has no step `keep`.
    if session.artifact.is_none() {
        return 0;
    }
    let size = session
        .cluster
        .before
        .nodes
        .first()
        .and_then(|node| node.datastore.as_ref())
        .map_or(0, belay_facts::DatastoreFacts::size_of_copy);
    size.saturating_add(size / 5).saturating_add(16 * 1024 * 1024)
}

pub(super) fn unexpected_reply(session: &Session, step: &Step, reply: &Reply) -> Fault {
    let name: String = format!("{reply:?}").chars().take_while(|c| c.is_alphanumeric()).collect();
    let message = format!("{} returned the unexpected response `{name}` for step {}", session.node(), step.id);
    Fault::failed(message)
}

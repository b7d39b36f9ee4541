//! The step `images`, and the recheck of its result before K3s stops.

use std::time::Duration;

use belay_node::LinkError;
use belay_plan::{Goal, Step, StepKind};
use belay_steps::{Images, ImagesProof, Op};
use belay_wire::{Progress, Reply, StepMode, StepProbe};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::{StepError, StepResult};
use crate::session::{Session, link_fault};
use crate::steps::Take;
use crate::steps::on_node::read_answer;

/// How often a pull checks whether the run must halt.
const HALT_INTERVAL: Duration = Duration::from_millis(250);

/// Makes the node fetch its images. A pull can take a long time, so a user or the end of the maintenance window can halt it.
impl Take for Images {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<ImagesProof> {
        match add_images(session, step, recorder).await {
            // A registry must not hold up a rollback.
            Err(StepError::Failed(fault))
                if recorder.plan().goal == Goal::Restore
                    && fault.kind.is_worth_retrying()
                    && !fault.kind.leaves_outcome_unknown() =>
            {
                let left = wanted_images(session).map(|images| images.wanted).unwrap_or_default();
                Ok(ImagesProof { added: Vec::new(), left, says: fault.message })
            }
            result => result,
        }
    }
}

async fn add_images(session: &mut Session, step: &Step, recorder: &mut Recorder) -> StepResult<ImagesProof> {
    let node = session.node().to_owned();
    let halt = async {
        loop {
            match recorder.forward_halt_reason() {
                Some(why) => return why,
                None => tokio::time::sleep(HALT_INTERVAL).await,
            }
        }
    };
    let reply = tokio::select! {
        reply = request_images(session, step, recorder) => reply,
        // The link counts as broken now. The helper ends the pull when the next step replaces the link.
        halt = halt => return Err(halt.fault("stopped waiting for the images").into()),
    };
    match reply.map_err(|error| link_fault(&error))? {
        Reply::Done { proof, .. } | Reply::Probe(StepProbe::Done { proof }) => Ok(read_answer(step, proof)?),
        _ => Err(link_fault(&LinkError::Confused { node, what: format!("run step {}", step.id) }).into()),
    }
}

/// Repeats `images`, because the node may have waited a long time for its turn. An archive without an image list cannot
/// be rechecked.
pub async fn ensure_images(session: &mut Session, recorder: &mut Recorder) -> StepResult<()> {
    let Some(step) = recorder.plan().steps().find(|step| step.kind == StepKind::Images).cloned() else { return Ok(()) };
    if recorder.plan().goal == Goal::Restore || wanted_images(session).is_none_or(|images| images.wanted.is_empty()) {
        return Ok(());
    }
    // Another attempt would fail for the same reason, and count against the same pull rate limit.
    if let Some(left) = recorder.proof::<Images>()?.map(|proof| proof.left).filter(|left| !left.is_empty()) {
        let says = format!(
            "{} will pull {} only after K3s restarts. An add-on may be unavailable until then",
            session.node(),
            left.join(", ")
        );
        return Ok(recorder.note(says)?);
    }
    let ImagesProof { added, .. } = add_images(session, &step, recorder).await?;
    if !added.is_empty() {
        recorder.note(format!("{} no longer had {}; Belay added it again", session.node(), added.join(", ")))?;
    }
    Ok(())
}

/// The images that the plan requires on the node.
pub(super) fn wanted_images(session: &Session) -> Option<Images> {
    let add_ons = session.info.add_ons.as_ref()?;
    // The backup still has to be written. The space for the rollback copy is already reserved.
    let node = session.cluster.before.asked_node().filter(|node| node.datastore.is_some());
    let sizes = node.map(|node| [node.binary.as_ref().map(|it| it.size), node.datastore.as_ref().map(|it| it.size)]);
    Some(Images {
        wanted: add_ons.images.clone(),
        archive: add_ons.archive.clone(),
        deleted_at: add_ons.deleted_at,
        still_written: sizes.into_iter().flatten().flatten().sum(),
        optional: if node.is_none() { add_ons.optional_on_agents() } else { Vec::new() },
        may_lack_room: false,
    })
}

async fn request_images(session: &mut Session, step: &Step, recorder: &Recorder) -> Result<Reply, LinkError> {
    let what = format!("run step {}", step.id);
    let images = wanted_images(session).ok_or_else(|| LinkError::Confused { node: session.node().to_owned(), what })?;
    let images =
        Images { may_lack_room: recorder.plan().accepted.iter().any(|risk| risk.rule == Images::FULL_DISK), ..images };
    let progress = |now: Progress| recorder.set_progress(&now.doing, now.done, now.total);
    let Some(archive) = images.archive.as_ref().map(|archive| session.artifact_path.with_file_name(&archive.name))
    else {
        return session.request_step(step, StepMode::Do, Op::Images(images), progress).await;
    };
    // An archive is large, so it is sent only to a node that lacks an image.
    if !images.wanted.is_empty() {
        let without_archive = Op::Images(Images { archive: None, ..images.clone() });
        if let found @ Reply::Probe(StepProbe::Done { .. }) =
            session.request_step(step, StepMode::Probe, without_archive, |_| {}).await?
        {
            return Ok(found);
        }
    }
    session.request_step_with_file(step, Op::Images(images), &archive, progress).await
}

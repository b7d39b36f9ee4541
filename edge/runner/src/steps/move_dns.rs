//! The step `spare-pods` of a reboot: makes sure that CoreDNS responds on another node before its pod on this node terminates.

use std::time::Duration;

use belay_cluster::{ClusterError, Cordon, SpareOwner, SpareState};
use belay_facts::Span;
use belay_plan::{Step, StepKind};
use belay_steps::MoveProof;
use tokio::time::Instant;

use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{ClusterAccess, Session};
use crate::steps::drain::{cordon_for, prove};
use crate::steps::wait::{GaveUp, Wait};

const POLL: Duration = Duration::from_millis(500);
/// If the node stays down, this pod may be the cluster's only DNS server until someone intervenes.
const SPARE_POD_LIFETIME: Span = Span::seconds(30 * 24 * 60 * 60);
/// How long the cleanup for a node waits for the regular CoreDNS pod.
const REGULAR_POD_TIMEOUT: Duration = Duration::from_secs(120);

/// This never fails, because a reboot without it is no worse than a manual reboot.
pub async fn move_dns(session: &mut Session, step: &Step, recorder: &mut Recorder) -> StepResult<MoveProof> {
    let wait = Wait::begin(step.deadline, POLL);
    let cordon = cordon_for(session, step, recorder);
    let owner =
        SpareOwner { run: session.info.run.clone(), turn: session.info.name_in_cluster(), life: SPARE_POD_LIFETIME };
    let why = loop {
        let obstacle = match advance_move(&mut session.cluster, &cordon, &owner).await {
            Ok(SpareState::Ready) => {
                return prove(session, step, recorder, "no CoreDNS pod serves DNS on this node".to_owned()).await;
            }
            Ok(SpareState::Impossible(why)) => break why,
            Err(error) if error.is_denied() => break error.to_string(),
            Ok(SpareState::Starting(obstacle)) => obstacle,
            Err(error) => error.to_string(),
        };
        match wait.pause(recorder, "waiting for CoreDNS on another node").await {
            Ok(()) => {}
            Err(GaveUp::Halted(_)) => return Ok(MoveProof::saying("stopped waiting")),
            Err(GaveUp::Late(after)) => break format!("no pod was ready elsewhere after {after}. {obstacle}"),
        }
    };
    recorder.note(format!("DNS may be unavailable while {} reboots: {}", cordon.node, why.trim()))?;
    Ok(MoveProof::saying("CoreDNS stays on this node"))
}

/// Does one poll of the move. `Ready` means that no CoreDNS pod on the node serves DNS any more.
async fn advance_move(
    cluster: &mut ClusterAccess,
    cordon: &Cordon,
    owner: &SpareOwner,
) -> Result<SpareState, ClusterError> {
    let api = cluster.api().await?;
    let (here, elsewhere): (Vec<_>, Vec<_>) =
        api.dns_nodes().await?.into_iter().partition(|(node, _)| *node == cordon.node);
    if here.is_empty() {
        return Ok(SpareState::Ready);
    }
    // Without the cordon, the replacement pod could be scheduled on this node again.
    api.cordon(cordon).await?;
    if !elsewhere.is_empty() {
        return api.end_dns_on(&cordon.node, owner).await.map(|()| SpareState::Ready);
    }
    Ok(match api.start_dns_elsewhere(owner).await? {
        SpareState::Ready => SpareState::Starting(String::new()),
        state => state,
    })
}

pub fn may_have_moved_dns(recorder: &Recorder) -> bool {
    recorder.plan().host.reboot.is_some() && recorder.has_begun(StepKind::SparePods)
}

/// Waits while Belay's spare pod is the only DNS pod that responds. Returns a note if the spare pod has to stay.
pub async fn wait_for_regular_dns(cluster: &mut ClusterAccess, recorder: &Recorder) -> Option<String> {
    let begun = Instant::now();
    while may_have_moved_dns(recorder) {
        let nodes = cluster.api().await.ok()?.dns_nodes().await.ok()?;
        if nodes.is_empty() || nodes.iter().any(|(_, is_of_belay)| !is_of_belay) {
            break;
        } else if begun.elapsed() >= REGULAR_POD_TIMEOUT {
            return Some(
                "CoreDNS has no ready pod, so Belay's spare DNS pod stays; to remove it later, run: belay tend"
                    .to_owned(),
            );
        }
        tokio::time::sleep(POLL).await;
    }
    None
}

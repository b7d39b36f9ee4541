//! The step `kured`, and the release of kured's lock. kured is a daemon that reboots nodes. A run holds its lock, so
//! that kured reboots no node in the meantime.

use std::time::Duration;

use belay_cluster::{KuredClaim, KuredLock};
use belay_plan::{Step, StepKind};
use belay_steps::{Kured, Summary};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{ClusterAccess, Session};
use crate::steps::Take;
use crate::steps::wait::Wait;

const POLL: Duration = Duration::from_secs(2);
const TRIES_AT_THE_END: u32 = 5;

/// If this step fails, K3s is unchanged.
impl Take for Kured {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<Summary> {
        let wait = Wait::begin(step.deadline, POLL);
        let plan = recorder.plan();
        let kured = plan.host.kured.as_deref().unwrap_or_default();
        // The lock must last for all later steps.
        let lasts = plan.steps().skip_while(|other| other.id != step.id).skip(1).map(|step| step.deadline).sum();
        loop {
            session.renew_lease().await?;
            let nodes = plan.preconditions.nodes.iter().cloned().collect();
            let claim = KuredClaim { run: plan.id.clone(), now: session.clock.wall(), lasts, nodes };
            let obstacle = match async { session.cluster.api().await?.take_kured_lock(kured, &claim).await }.await {
                Ok(KuredLock::Taken) => return Ok(Summary { says: "Belay holds the lock".to_owned() }),
                Ok(KuredLock::HeldByHand(who)) => {
                    return Ok(Summary { says: format!("`{who}` already holds the lock") });
                }
                Ok(KuredLock::Absent) => {
                    return Ok(Summary { says: "the DaemonSet that stores the lock does not exist".to_owned() });
                }
                Ok(KuredLock::Busy(node)) => format!("kured is rebooting {node}"),
                Err(error) => {
                    // The connection may date from before the server's upgrade or reboot.
                    let _ = session.renew_credentials().await;
                    error.to_string()
                }
            };
            wait.pause(recorder, &obstacle).await.map_err(|why| {
                why.fault(&format!("{} was not stopped: {obstacle}", session.node()))
                    .with_hint(format!("check the log of {kured} to see what kured is waiting for"))
            })?;
        }
    }

    async fn clean_up(session: &mut Session, _: &mut GateStates, recorder: &Recorder) -> Vec<String> {
        Vec::from_iter(release_lock(&mut session.cluster, recorder).await)
    }
}

/// Releases the lock after the last node, and returns a note if the run held it or may still hold it. While a node
/// needs manual intervention, the lock is kept until it expires, because one more reboot could cost the cluster its
/// quorum.
async fn release_lock(cluster: &mut ClusterAccess, recorder: &Recorder) -> Option<String> {
    let kured = recorder.plan().host.kured.as_deref()?;
    if !recorder.are_all_done_without_intervention() {
        return None;
    }
    if !recorder.has_begun(StepKind::Kured) && !recorder.has_any_node_done(StepKind::Kured) {
        return None;
    }
    let mut note = None;
    for _ in 0..TRIES_AT_THE_END {
        match async { cluster.api().await?.release_kured_lock(kured).await }.await {
            Ok(had_it) => return had_it.then(|| "released kured's lock".to_owned()),
            Err(error) => note = Some(format!("kured's lock stays until it expires: {error}")),
        }
        tokio::time::sleep(POLL).await;
    }
    note
}

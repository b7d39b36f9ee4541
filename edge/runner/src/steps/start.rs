//! Runs the step `start`, and refreshes the coordinator's state after the node has started K3s.

use belay_plan::Step;
use belay_steps::{Start, StartProof};

use crate::gates::{GateStates, SinceStart};
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::on_node::take_on_node;

impl Take for Start {
    async fn take(
        session: &mut Session,
        gate_states: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<StartProof> {
        let proof = take_on_node(session, step, recorder).await?;
        gate_states.since_start = SinceStart::default();
        // When a server starts, it renews certificates that expire soon. If the new ones cannot be read now, the health
        // checks report that error. An agent's start does not change Belay's credentials.
        if !session.lacks_api() {
            let _ = session.renew_credentials().await;
        }
        if session.is_member() || session.info.is_restored_together {
            gate_states.peers.note_leases(&mut session.cluster).await;
        }
        Ok(proof)
    }
}

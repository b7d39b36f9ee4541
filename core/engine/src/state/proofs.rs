//! Looks up what earlier steps have proven.

use belay_steps::StepType;
use belay_steps::stored::{self, UnreadableProof};

use super::{RunState, StepState};

impl RunState {
    #[must_use]
    pub fn is_done(&self, id: &str) -> bool {
        self.stored_proof(id).is_some()
    }

    /// The proof of a node's step on the way forward. `None` if that step is not done.
    ///
    /// # Errors
    /// If it is done, and its proof cannot be read.
    pub fn proof<S: StepType>(&self, node: &str) -> Result<Option<S::Proof>, UnreadableProof> {
        self.proof_at::<S>(&format!("{node}.{}", S::KIND))
    }

    pub(crate) fn proof_at<S: StepType>(&self, id: &str) -> Result<Option<S::Proof>, UnreadableProof> {
        self.stored_proof(id).map_or(Ok(None), |proof| stored::read::<S>(id, proof))
    }

    /// The proof as the journal has it. The simulation has proofs of its own.
    #[must_use]
    pub fn stored_proof(&self, id: &str) -> Option<&serde_json::Value> {
        match self.step(id) {
            StepState::Done { proof } => Some(proof),
            _ => None,
        }
    }
}

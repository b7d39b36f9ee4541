//! Reads step results in the form that journals store. No other module accesses a result by its field names.

use serde::Deserialize as _;
use serde_json::Value;

use crate::{Show, Shown, StepKind, StepType};

/// A step is done, but its result lacks required information. This never counts as success.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("the result of {step} in the journal cannot be read: {why}")]
pub struct UnreadableProof {
    pub step: String,
    pub why: String,
}

impl std::error::Error for UnreadableProof {}

/// Reads the result of the step with this ID. Returns `None` if the node rolled back on its own, so that no result was recorded here.
///
/// # Errors
/// If the result does not have the expected structure.
pub fn read<S: StepType>(step: &str, proof: &Value) -> Result<Option<S::Proof>, UnreadableProof> {
    if proof.is_null() && step.contains(".back") && S::KIND.proof_name().is_some() {
        return Ok(None);
    }
    S::Proof::deserialize(proof)
        .map(Some)
        .map_err(|error| UnreadableProof { step: step.to_owned(), why: error.to_string() })
}

/// Whether `swap-back` found that the new version had run. The engine also calls this on simulated results.
#[must_use]
pub fn has_new_version_run(proof: &Value) -> bool {
    proof.get("new-ran").is_some_and(|ran| ran != false)
}

/// The value that a report shows. An empty list is omitted if the datastore could not be read, because it would be meaningless.
#[must_use]
pub fn shown<'a>(shown: &Shown, proof: &'a Value) -> Option<&'a Value> {
    let is_unread = shown.show == Show::Objects && proof.get("lost-complete").is_some_and(|it| it == false);
    proof.get(shown.field).filter(|value| !is_unread || value.get(0).is_some())
}

/// Extracts the result of a step of this kind from a record in the node's own journal.
#[must_use]
pub fn of_node(kind: StepKind, recorded: &Value) -> Option<&Value> {
    recorded.get(kind.proof_name()?)
}

/// What the node must have recorded for this result in the coordinator's journal: nothing (`None`), any value (null), or exactly the
/// returned value.
#[must_use]
pub fn owed_by_node(kind: StepKind, proof: &Value) -> Option<Value> {
    use StepKind::{ArmGuard, Backup, Cleanup, Images, PutBack, Reboot, Restore, Start, SwapBack};
    kind.proof_name()?;
    match kind {
        // The node writes no record if it finds nothing to do, and it starts K3s even if it cannot write the record to disk.
        ArmGuard | Cleanup | Start | SwapBack => None,
        // The coordinator verifies the next boot, and the shutdown may kill the helper before it writes its record.
        Reboot => None,
        Images if proof.get("added").is_none_or(|added| added.get(0).is_none()) => None,
        PutBack if proof.get("abandoned").is_some_and(|path| path == "") => None,
        // The node keeps the list of lost objects in another file, and journals of Belay 0.1 lack part of a backup's result.
        Backup | Restore | PutBack => Some(Value::Null),
        _ => {
            let mut proof = proof.clone();
            // Only the coordinator records its own copy of a backup.
            if let Some(fields) = proof.as_object_mut() {
                fields.remove("copy");
            }
            Some(proof)
        }
    }
}

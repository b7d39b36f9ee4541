//! The structure that declares each step, and the table of all steps for `docs/steps.md`.

use belay_facts::Span;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Applies, GateName, Op, Proof, Shown, Sizes, StepInputs, StepKind};

/// A step's precondition, effect, evidence and undo action. The strings are cells of the table in `docs/steps.md`.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// What users see instead of the id. An imperative that completes "Could not …".
    pub title: &'static str,
    /// The progress line after the step has succeeded.
    pub done: &'static str,
    pub applies: Applies,
    /// What must be true. The node checks it again just before the effect.
    pub precondition: &'static str,
    pub effect: &'static str,
    /// The evidence that the journal records.
    pub proof: &'static str,
    /// How the effect is undone. Every undo action is safe to repeat.
    pub undo: &'static str,
    pub idempotence: Idempotence,
    /// How long the step may take, in words.
    pub deadline: &'static str,
    /// How long the step may take on a node with these sizes.
    pub lasts: fn(&Sizes) -> Span,
    /// Builds the request to the helper. Returns `None` if the coordinator runs the step itself, or if `StepInputs` lacks a value.
    pub request: fn(&StepInputs) -> Option<Op>,
    /// The fields of the step's result that a report shows.
    pub shows: &'static [Shown],
}

impl Declaration {
    /// The most characters that `title` and `done` may have.
    pub const TITLE_WIDTH: usize = 30;
}

/// What a resumed run does with a step whose outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Idempotence {
    /// Run the step again, which is harmless.
    Repeat,
    /// Check the current state first, then do only what is missing.
    ProbeThenDo,
}

/// Associates a step with the type of its result.
pub trait StepType {
    const KIND: StepKind;
    /// What the coordinator's journal records.
    type Proof: Serialize + DeserializeOwned;
}

/// The request for a step that the helper executes on its node.
pub trait NodeStep {
    const KIND: StepKind;
    /// The evidence in the helper's reply.
    type Proof: Clone + Serialize + DeserializeOwned;

    /// Converts the result to the form that the node's own journal records.
    fn journalled(proof: &Self::Proof) -> Proof;
}

/// Explains the words in the table.
const TERMS: &str = "
| word in the table | meaning |
|---|---|
| mode | `restore-datastore` restores the rollback copy. `binary-only` first tries the previous binary with the current data |
| generation | a number that grows whenever a Belay process takes over a run; the node refuses requests with an older one |
| watchdog | a timer on the node that rolls back when the Belay process has not renewed its lease |
| interlock | a systemd drop-in that does not let K3s start while the marker exists |
| rollback copy | `server.belay-<run>`, an exact copy of the stopped `server/` |
| marker | a file in K3s' data directory that exists while Belay exchanges `server/` or the binary |
| revision | the datastore's count of writes; Belay raises it so that clients notice that they must list their objects again |
| staged binary | `.k3s.belay-<run>` beside the K3s binary. After `swap`, that file is the previous binary |
| slow disk | the time that a disk needs for the data of the step at 5 MB/s |
";

/// All declarations as a table in Markdown, followed by the meaning of its words.
#[must_use]
pub fn markdown() -> String {
    let mut text = String::from(
        "| id | title | precondition | effect | evidence | undo | after a kill | deadline |\n|---|---|---|---|---|---|---|---|\n",
    );
    for kind in StepKind::ALL {
        let step = kind.declaration();
        let again = match step.idempotence {
            Idempotence::Repeat => "repeat",
            Idempotence::ProbeThenDo => "probe, then do what is missing",
        };
        text.push_str(&format!(
            "| `{kind}` | {} | {} | {} | {} | {} | {again} | {} |\n",
            step.title, step.precondition, step.effect, step.proof, step.undo, step.deadline
        ));
    }
    text.push_str(TERMS);
    text.push_str("\n## Health checks\n\n| id | title |\n|---|---|\n");
    text.extend(GateName::ALL.map(|gate| format!("| `{gate}` | {} |\n", gate.title())));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_written_by_its_name() {
        for kind in StepKind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
        }
    }

    #[test]
    fn titles_are_distinct_and_fit_their_column() {
        let titles: std::collections::BTreeSet<_> = StepKind::ALL.iter().map(|kind| kind.declaration().title).collect();
        assert_eq!(titles.len(), StepKind::ALL.len());
        for Declaration { title, done, .. } in StepKind::ALL.iter().map(|kind| kind.declaration()) {
            assert!(title.len().max(done.len()) <= Declaration::TITLE_WIDTH, "{title}, {done}");
        }
    }

    /// Journals of released versions contain requests in this form.
    #[test]
    fn a_request_is_written_as_it_always_was() {
        for json in [r#"{"op":"stop"}"#, r#"{"op":"put-back","seen":7}"#, r#"{"op":"release","keep_way_back":true}"#] {
            let op: Op = serde_json::from_str(json).unwrap();
            assert_eq!(serde_json::to_string(&op).unwrap(), json);
        }
    }
}

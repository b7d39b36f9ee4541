//! Compares the node's own journal of a run with the coordinator's, for `belay journal`.
//!
//! [`disagreements`] lists what only one of them has although both must have it. It changes neither journal.

use std::collections::BTreeSet;

use belay_engine::{EndState, Event, Record};
use belay_steps::{StepKind, stored};
use serde_json::Value;

/// One record of a node's own journal, reduced to what can be compared with the coordinator's.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeJournalEntry {
    pub run: String,
    pub generation: u64,
    /// When it was written, in milliseconds since 1970 by the node's clock.
    pub wall: u64,
    /// `intent`, `outcome`, `failed`, `vouched`, `turned`, `stood-down`, `ended`, or the name of an event of a later
    /// helper.
    pub event: String,
    /// `None` if the event is not about a step.
    pub step: Option<String>,
    /// The result of a step: an object whose only field is named after the kind of result.
    pub proof: Option<Value>,
    /// The reason for the event, or how the run ended.
    pub says: Option<String>,
}

impl NodeJournalEntry {
    /// Reads the JSON of one record. `None` if it is not a record of a node.
    #[must_use]
    pub fn from_record(record: &Value) -> Option<Self> {
        let (run, generation) = (record.get("run")?.as_str()?.to_owned(), record.get("gen")?.as_u64()?);
        let wall = record.get("wall")?.as_u64()?;
        let (event, body) = match record.get("ev")? {
            Value::String(name) => (name.clone(), &Value::Null),
            Value::Object(map) => map.iter().next().map(|(name, body)| (name.clone(), body))?,
            _ => return None,
        };
        let text = |name: &str| body.get(name).and_then(Value::as_str).map(str::to_owned);
        let says = text("why").or_else(|| text("state"));
        Some(Self { run, generation, wall, event, step: text("step"), proof: body.get("proof").cloned(), says })
    }

    /// Whether the node ran this step on its own: after a boot, or because the Belay process was unresponsive for too
    /// long. The IDs of all other steps start with the node's name and a dot.
    fn is_autonomous_step(&self) -> bool {
        self.step.as_deref().is_some_and(|step| !step.contains('.'))
    }
}

/// Lists the contradictions between the two journals of a run, one sentence each.
///
/// An outcome that is missing because the Belay process was killed before recording it is not a contradiction. The next
/// resume determines that outcome.
#[must_use]
pub fn disagreements(records: &[Record], node: &[NodeJournalEntry]) -> Vec<String> {
    let mut found = Vec::new();
    let generations: BTreeSet<u64> = records.iter().map(|record| record.generation).collect();
    let has_intent = |step: &str| {
        records.iter().any(|record| matches!(&record.event, Event::Intent { step: known, .. } if known == step))
    };
    for (entry, seq) in node.iter().zip(1..) {
        if entry.is_autonomous_step() {
            continue;
        }
        let Some(step) = entry.step.as_deref() else { continue };
        if entry.event == "intent" && !has_intent(step) {
            found.push(format!("node record {seq} starts {step}, but the run's journal has no intent for it"));
        }
        if !generations.contains(&entry.generation) {
            let generation = entry.generation;
            found.push(format!("node record {seq} has generation {generation}, which is not in the run's journal"));
        }
    }
    for (record, seq) in records.iter().zip(1..) {
        let Event::Outcome { step, ok: true, proof, .. } = &record.event else { continue };
        let kind = StepKind::ALL.iter().find(|kind| step.rsplit('.').next() == Some(kind.name()));
        let Some((&kind, expected_proof)) = kind.and_then(|kind| Some((kind, stored::owed_by_node(*kind, proof)?)))
        else {
            continue;
        };
        let proofs: Vec<&Value> =
            node.iter().filter_map(|entry| stored::of_node(kind, entry.proof.as_ref()?)).collect();
        if proofs.is_empty() {
            found.push(format!(
                "record {seq} of the run's journal shows {step} as done, but the node has no result for it"
            ));
        } else if !expected_proof.is_null() && !proofs.contains(&&expected_proof) {
            found.push(format!("record {seq} of the run's journal has a different result for {step} than the node"));
        }
    }
    found.extend(end_disagreement(records, node));
    found
}

/// Describes how the two journals disagree about the end of the run, if they do.
fn end_disagreement(records: &[Record], node: &[NodeJournalEntry]) -> Option<String> {
    let end = records.iter().rev().find_map(|record| match &record.event {
        Event::End { state, .. } => Some(*state),
        _ => None,
    })?;
    let has_rolled_back = node.iter().any(|entry| entry.event == "turned");
    let has_ended = node.iter().any(|entry| entry.event == "ended");
    match end {
        EndState::Committed if has_rolled_back => {
            Some("the node rolled back, but the run's journal shows the run as committed".to_owned())
        }
        EndState::Committed | EndState::Restored if !has_ended => {
            Some(format!("the run's journal shows the run as ended ({end}), but on the node it is open"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use belay_facts::Span;
    use serde_json::json;

    use super::*;

    fn coordinator(generation: u64, event: Event) -> Record {
        Record { run: "r".into(), generation, at: jiff::Timestamp::UNIX_EPOCH, up: 1, boot: "b".into(), event }
    }

    fn step(id: &str, proof: Value) -> [Record; 2] {
        [
            coordinator(1, Event::Intent { step: id.into(), attempt: 1 }),
            coordinator(1, Event::Outcome { step: id.into(), ok: true, proof, fault: None, took: Span::ZERO }),
        ]
    }

    fn node(generation: u64, ev: &Value) -> NodeJournalEntry {
        let record = json!({ "run": "r", "gen": generation, "wall": 1, "up": 1, "boot": "b", "ev": ev });
        NodeJournalEntry::from_record(&record).unwrap()
    }

    fn done(id: &str, kind: &str, proof: &Value) -> [NodeJournalEntry; 2] {
        let proof = json!({ kind: proof });
        [
            node(1, &json!({ "intent": { "step": id, "op": {}, "target": {} } })),
            node(1, &json!({ "outcome": { "step": id, "proof": proof } })),
        ]
    }

    #[test]
    fn two_journals_of_the_same_run_agree() {
        let kept = json!({ "path": "/x", "bytes": 7 });
        let proven = json!({ "path": "/b" });
        let copied = json!({ "path": "/b", "copy": "/c" });
        let mut records = [step("n1.prove-backup", copied), step("n1.keep", kept.clone())].concat();
        let mut accounts = [done("n1.prove-backup", "proven", &proven), done("n1.keep", "kept", &kept)].concat();
        assert_eq!(disagreements(&records, &accounts), [""; 0]);
        // The coordinator was killed between the effect and its outcome. The node knows more, and a resume finds it
        // out.
        records.pop();
        assert_eq!(disagreements(&records, &accounts), [""; 0]);
        // The node did something alone after a boot, with a generation of its own.
        accounts.push(node(9, &json!({ "intent": { "step": "recover", "op": {}, "target": {} } })));
        accounts.push(node(9, &json!("vouched")));
        assert_eq!(disagreements(&records, &accounts), [""; 0]);
    }

    #[test]
    fn a_put_back_that_found_nothing_to_do_needs_no_record_of_the_node() {
        let disagreed = |abandoned: &str| {
            disagreements(&step("n1.back.put-back", json!({ "abandoned": abandoned, "lost": [] })), &[]).len()
        };
        assert_eq!((disagreed(""), disagreed("/var/lib/rancher/k3s/server.belay-r")), (0, 1));
    }

    #[test]
    fn a_reboot_and_images_that_were_there_need_no_record_of_the_node() {
        let disagreed = |id, proof| disagreements(&step(id, proof), &[]).len();
        assert_eq!(disagreed("n1.reboot", json!({ "says": "n1 is back" })), 0);
        assert_eq!(disagreed("n1.images", json!({ "added": [], "says": "all 2 were there" })), 0);
        assert_eq!(disagreed("n1.images", json!({ "added": ["pause:3"], "says": "1 pulled" })), 1);
    }

    #[test]
    fn each_contradiction_is_named() {
        let kept = json!({ "path": "/x", "bytes": 7 });
        let records = step("n1.keep", kept.clone()).to_vec();
        let accounts = done("n1.keep", "kept", &kept).to_vec();
        let named = |records: &[Record], accounts: &[NodeJournalEntry]| disagreements(records, accounts).join("; ");
        assert!(named(&records[..0], &accounts).contains("node record 1 starts n1.keep"));
        assert!(named(&records, &accounts[..1]).contains("record 2 of the run's journal shows n1.keep as done"));
        let other = done("n1.keep", "kept", &json!({ "path": "/x", "bytes": 8 }));
        assert!(named(&records, &other).contains("a different result for n1.keep"));
        let rival = [accounts.clone(), vec![node(5, &json!({ "failed": { "step": "n1.swap", "why": "x" } }))]].concat();
        assert!(named(&records, &rival).contains("generation 5, which is not in the run's journal"));
        let end = |state| [records.clone(), vec![coordinator(1, Event::End { state, why: "x".into() })]].concat();
        assert!(named(&end(EndState::Committed), &accounts).contains("on the node it is open"));
        let turned = [accounts.clone(), vec![node(1, &json!({ "turned": { "seen": 1, "why": "x" } }))]].concat();
        assert!(named(&end(EndState::Committed), &turned).contains("the node rolled back"));
        assert_eq!(named(&end(EndState::Unchanged), &accounts), "");
    }

    #[test]
    fn a_record_of_the_coordinator_is_not_read_as_one_of_a_node() {
        let records = step("n1.keep", Value::Null);
        assert!(NodeJournalEntry::from_record(&serde_json::to_value(&records[0]).unwrap()).is_none());
    }
}

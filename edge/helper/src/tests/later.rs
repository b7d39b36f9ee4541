//! Journals of the node that a later version has written, and damaged ones (ADR 0022).

use std::fs;

use belay_journal::Journal;
use belay_steps::{Cleanup, PutBack, Start, Stop};
use belay_wire::{Fault, FaultKind, Op, StepMode};
use serde_json::{Value, json};

use super::node::{LEASE, NEW, Node, Quiet, RUN};
use crate::mutate::mutate;
use crate::node::runs::{all_runs, open_runs};
use crate::requests::prune;
use crate::watchdog::{guard::guard, recover::recover};

const OTHER: &str = "2026-11-24-aaaa";

/// Appends a record to the node's journal as Belay 0.9.0 would.
fn writes(node: &Node, ev: Value) {
    let mut journal = Journal::open_exclusive(&node.places.run_dir(&node.run).join("journal")).unwrap();
    let (run, generation) = (&node.run, node.generation);
    let record = json!({
        "run": run, "gen": generation, "wall": 1, "up": 1, "boot": "boot-1", "belay": "0.9.0", "mood": "good", "ev": ev
    });
    journal.append(&record).unwrap();
}

/// Changes one byte in the last record of the journal.
fn damage(node: &Node, run: &str) {
    let path = node.places.run_dir(run).join("journal");
    let mut bytes = fs::read(&path).unwrap();
    let last = bytes[..bytes.len() - 1].iter().rposition(|byte| *byte == b'\n').unwrap();
    bytes[last + 90] ^= 1;
    fs::write(path, bytes).unwrap();
}

fn assert_names_later_version(fault: &Fault) {
    let said = format!("{} {}", fault.message, fault.hint.clone().unwrap_or_default());
    for word in ["0.9.0", "n1.defrag", env!("CARGO_PKG_VERSION"), "belay resume"] {
        assert!(said.contains(word), "{word}: {said}");
    }
}

#[test]
fn an_unknown_record_that_only_informs_is_kept_and_skipped() {
    let node = Node::new();
    node.forward(4);
    let before = node.folded();
    for ev in [json!("rested"), json!({"warmed": {"bytes": 7}})] {
        writes(&node, ev);
    }
    let after = node.folded();
    assert_eq!((after.later.clone(), after.last.clone()), (None, before.last.clone()));
    node.act(Op::Stop(Stop));
    assert!(fs::read_to_string(node.places.run_dir(RUN).join("journal")).unwrap().contains("\"rested\""));
}

/// Each record is about a step that this helper does not know: because of its operation, its proof, or its event.
#[test]
fn a_run_with_an_unknown_step_is_refused_by_name_and_k3s_stays_as_it_is() {
    let target = |node: &Node| json!(node.target);
    let kinds: [fn(&Node, Value) -> Value; 3] = [
        |_, _| json!({"defragged": {"step": "n1.defrag"}}),
        |_, target| json!({"intent": {"step": "n1.defrag", "op": {"op": "defrag"}, "target": target}}),
        |_, _| json!({"outcome": {"step": "n1.defrag", "proof": {"defragged": {"pods": 3}}}}),
    ];
    for kind in kinds {
        let mut node = Node::new();
        for op in node.guarded_steps().into_iter().take(8) {
            node.act(op);
        }
        writes(&node, kind(&node, target(&node)));
        let marker = node.path("k3s/.belay-put-back");
        fs::write(&marker, "").unwrap();
        let (version, unit, jobs) = (node.version(), fs::read(node.path("unit/state")).unwrap(), node.jobs());

        // The run's own coordinator, which has the version of this helper, is refused whatever it asks for.
        for (op, way) in [
            (Op::Start(Start), StepMode::Do),
            (Op::PutBack(PutBack { seen: 1 }), StepMode::Do),
            (Op::Start(Start), StepMode::Probe),
        ] {
            let asked = mutate(&node.places, &node.mutation(op, way), &mut Quiet(Vec::new()), &node.digests);
            assert_names_later_version(&asked.unwrap_err());
        }
        // A boot and the guard of a silent coordinator leave the run alone too.
        let said = recover(&node.places);
        assert!(said.len() == 1 && said[0].contains("0.9.0") && said[0].contains("n1.defrag"), "{said:?}");
        node.advance_clock(LEASE + LEASE);
        assert!(guard(&node.places).iter().any(|said| said.contains("0.9.0")));
        assert_eq!(guard(&node.places), [""; 0], "reported once a lease");
        // Another run is refused, and so is `prune`.
        assert_names_later_version(&prune::leftovers(&node.places, None).unwrap_err());
        node.run = OTHER.into();
        let refused = node.ask(node.fence()).unwrap_err();
        assert_eq!(refused.kind, FaultKind::Refused);
        assert_names_later_version(&refused);
        assert!(marker.exists() && !node.places.run_dir(OTHER).exists());
        assert_eq!((node.version(), fs::read(node.path("unit/state")).unwrap(), node.jobs()), (version, unit, jobs));
    }
}

#[test]
fn a_damaged_journal_of_an_old_run_blocked_the_node() {
    let mut node = Node::new();
    node.forward(4);
    node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
    damage(&node, RUN);
    // This run was the last one that took the node, but its units are gone.
    assert_eq!(open_runs(&node.places).len(), 0);
    node.run = OTHER.into();
    node.act(node.fence());
    assert_eq!(open_runs(&node.places).iter().map(|run| run.id.as_str()).collect::<Vec<_>>(), [OTHER]);
    // The damage is still reported. The records before it name the run's backup, and that stays, because it is the
    // latest good one.
    let damages = crate::node::runs::damage_sentences(&node.places);
    assert!(damages.len() == 1 && damages[0].contains(RUN) && damages[0].contains("is damaged"), "{damages:?}");
    node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
    let left = prune::leftovers(&node.places, None).unwrap();
    assert!(left.iter().all(|left| !left.path.ends_with(&format!("backups/{RUN}"))), "{left:?}");
}

/// The journal may hide half an exchange behind the damage, whatever it says before it.
#[test]
fn a_damaged_journal_of_the_run_that_holds_the_node_is_left_to_a_human() {
    let mut node = Node::new();
    node.forward(7);
    node.boot();
    damage(&node, RUN);
    let said = recover(&node.places);
    assert!(said.len() == 1 && said[0].contains("is left unchanged"), "{said:?}");
    assert_eq!(node.version(), NEW);
    node.run = OTHER.into();
    assert!(node.fault(node.fence(), FaultKind::Refused).contains("damaged"));
    assert!(all_runs(&node.places)[0].target.is_some(), "the records before the damage are known");
}

/// An earlier helper may not understand the records that follow, and the boot unit or the guard would run it.
#[test]
fn a_resumed_coordinator_installs_its_own_helper() {
    let mut node = Node::new();
    node.forward(2);
    fs::write(&node.places.helper, "the helper of 0.1.0").unwrap();
    let renew = |node: &Node| {
        let mut renewal = crate::node::lease::Renewal::default();
        crate::node::lease::renew(&node.places, &mut renewal, (&node.run, node.generation), None).unwrap();
        fs::read_to_string(&node.places.helper).unwrap()
    };
    assert_eq!(renew(&node), "the helper of 0.1.0", "its own coordinator only waits");
    node.generation += 1;
    assert_eq!(renew(&node), "the helper");
}

#[test]
fn the_units_of_a_released_version_get_the_new_helper_too() {
    let node = Node::new();
    node.forward(2);
    let earlier = node.places.legacy_helper();
    assert!(!earlier.exists());
    fs::write(node.places.boot_unit(), format!("[Service]\nExecStart={} recover\n", earlier.display())).unwrap();
    let mut renewal = crate::node::lease::Renewal::default();
    crate::node::lease::renew(&node.places, &mut renewal, (&node.run, node.generation + 1), None).unwrap();
    assert_eq!(fs::read_to_string(earlier).unwrap(), "the helper");
}

#[test]
fn journals_of_a_released_helper_are_read_completely() {
    let samples = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../runner/tests/samples/6c6a90c/node-runs");
    let node = Node::new();
    let (mut ended, mut open) = (0, 0);
    for from in fs::read_dir(samples).unwrap() {
        let from = from.unwrap();
        let run = from.file_name().into_string().unwrap();
        let to = node.places.run_dir(&run);
        fs::create_dir_all(&to).unwrap();
        for file in fs::read_dir(from.path()).unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), to.join(file.file_name())).unwrap();
        }
        let read = node.folded_of(&run);
        assert!(read.fenced.is_some() && read.later.is_none(), "{run}: {}", read.last);
        if read.ended.is_some() { ended += 1 } else { open += 1 }
    }
    assert!(ended >= 10 && open >= 4, "{ended} ended, {open} open");
}

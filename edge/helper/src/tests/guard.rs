//! The guard goes back alone, from every point of a run, and never against a coordinator that is still there.

use std::fs;

use belay_facts::{CopyKind, RollbackMode, Span};
use belay_steps::{ArmGuard, Cleanup, PutBack, Restore, Start, Stop};
use belay_wire::{FaultKind, Op, StepProbe};

use super::node::{LEASE, NEW, Node, OLD, hash_of};
use super::restore::{begin_restore_run, earlier_state, prepare_restore};
use crate::node::lease::{Renewal, renew};
use crate::watchdog::guard::{TRIES, guard};
use crate::watchdog::recover::recover;

/// Advances the clock past the lease and runs the guard once, as its timer does. Returns what the guard reports.
#[track_caller]
pub fn guard_after_silence(node: &Node) -> String {
    node.advance_clock(LEASE + Span::seconds(1));
    let said = guard(&node.places);
    assert_eq!(said.len(), 1, "{said:?}");
    said.into_iter().next().unwrap()
}

/// The old version runs, with its own links and the expected data, and a late coordinator is refused.
#[track_caller]
pub fn assert_old(node: &Node, kept: &[(String, String)]) {
    assert_eq!((node.version(), node.active()), (OLD, true));
    assert_eq!(node.live(), kept);
    assert_eq!(node.current(), node.path("k3s/data").join(hash_of(OLD)));
    assert!(!node.path("k3s/.belay-put-back").exists());
    assert!(node.fault(Op::Start(Start), FaultKind::Fenced).contains("taken over"));
    assert!(guard(&node.places).is_empty(), "it is done, and done once");
}

/// From every point of an upgrade, the guard leads to a running K3s of the old version with its old data, or to an
/// untouched node.
#[test]
fn a_guard_brings_every_point_of_an_upgrade_to_the_old_version() {
    for booted in [false, true] {
        for done in 1..=9 {
            let node = Node::new();
            let before = node.live();
            for op in node.guarded_steps().into_iter().take(done) {
                node.act(op);
            }
            if done == 9 {
                node.put("/registry/configmaps/default/created", "new");
            }
            if booted {
                node.boot_with_k3s();
            }
            if done < 5 {
                node.advance_clock(LEASE + LEASE);
                assert!(guard(&node.places).is_empty(), "not armed after {done}");
                continue;
            }
            let said = guard_after_silence(&node);
            if done == 5 {
                assert!(said.contains("released"), "{said}");
                assert_eq!(node.folded().ended.as_deref(), Some("unchanged"));
                assert!(!node.jobs().contains("stop") && !node.places.guard_timer().exists());
                assert_eq!((node.version(), node.live()), (OLD, before));
                continue;
            }
            assert_old(&node, &before);
            let run = node.folded();
            let guard_report = run.guard.unwrap();
            assert_eq!((guard_report.attempt, guard_report.lease), (1, LEASE));
            assert!(guard_report.silent > LEASE && guard_report.did.unwrap().contains(OLD), "after {done}");
            assert!(run.revision_at_rollback.is_some() && run.ended.is_none(), "`resume` asks the gates");
        }
    }
}

/// The gates had said yes, so the new version stays, even if the coordinator is gone and the node boots.
#[test]
fn a_version_that_was_vouched_for_stays() {
    let node = Node::new();
    for op in node.guarded_steps().into_iter().chain([Op::Vouch]) {
        node.act(op);
    }
    let before = super::node::listing(&node.path("k3s"));
    for booted in [false, true] {
        if booted {
            node.boot_with_k3s();
        }
        node.advance_clock(LEASE + LEASE);
        assert!(guard(&node.places).is_empty());
        assert_eq!((node.version(), super::node::listing(&node.path("k3s"))), (NEW, before.clone()));
    }
    node.act(Op::Cleanup(Cleanup { keep_way_back: true }));
    assert_eq!(node.folded().ended.as_deref(), Some("committed"), "nothing was fenced");
    // The run was vouched for and has turned back since: a soak said no, and the coordinator died during the way back.
    let node = Node::new();
    let kept = node.live();
    for op in node.guarded_steps().into_iter().chain([Op::Vouch]) {
        node.act(op);
    }
    node.act(Op::Turn { seen: 9, class: RollbackMode::Keep, why: "n1.soak: readyz".into() });
    node.act(Op::Stop(Stop));
    guard_after_silence(&node);
    assert_old(&node, &kept);
}

/// The coordinator left a way back after any of its steps and lines.
#[test]
fn a_guard_finishes_a_put_back_that_was_left_at_any_line() {
    for lines in 0..=8 {
        let node = Node::new();
        let kept = node.live();
        for op in node.guarded_steps() {
            node.act(op);
        }
        node.put("/registry/configmaps/default/created", "new");
        node.act(Op::Turn { seen: 9, class: RollbackMode::Keep, why: "test".into() });
        node.act(Op::Stop(Stop));
        match lines {
            8 => drop(node.act(Op::PutBack(PutBack { seen: 9 }))),
            lines => super::back::interrupt_put_back(&node, lines),
        }
        guard_after_silence(&node);
        assert_old(&node, &kept);
        assert!(node.folded().put_back.is_some(), "after {lines} lines");
    }
}

/// Nobody has vouched for this restore, so the guard goes back to the present, whether the restore was decided, half
/// done or started.
#[test]
fn a_guard_takes_a_restore_back_to_the_present() {
    for (done, booted) in [(0, false), (1, false), (2, false), (2, true)] {
        let mut node = Node::new();
        node.forward(8);
        node.act(Op::Vouch);
        node.act(Op::Cleanup(Cleanup { keep_way_back: true }));
        node.put("/registry/configmaps/default/created", "new");
        let present = node.live();
        let earlier = earlier_state(&node, CopyKind::Kept);
        begin_restore_run(&mut node, &earlier);
        prepare_restore(&node, &earlier);
        node.act(Op::ArmGuard(ArmGuard { lease: LEASE }));
        for op in [Op::Restore(Restore { seen: 40 }), Op::Start(Start)].into_iter().take(done) {
            node.act(op);
        }
        if booted {
            node.boot_with_k3s();
        }
        guard_after_silence(&node);
        assert_eq!((super::restore::version(&node), node.live(), node.active()), (NEW, present, true), "{done}");
        assert!(!node.path("k3s/.belay-put-back").exists());
    }
}

/// In class binary the data stay. If the old version does not start on them, the stopped copy is put back.
#[test]
fn a_guard_goes_back_by_the_class_of_the_plan() {
    for holds in [true, false] {
        let mut node = Node::new();
        node.target.way_back = RollbackMode::Binary;
        let kept = node.live();
        for op in node.guarded_steps() {
            node.act(op);
        }
        node.put("/registry/configmaps/default/created", "new");
        let written = node.live();
        if !holds {
            // The old version dies on the data of the new one.
            let database = node.path("k3s/server/db/state.db-wal");
            let fails = format!(
                "if grep -q default/created {} {}; then active=failed; sub=failed; result=exit-code; fi\n",
                database.display(),
                node.path("k3s/server/db/state.db").display()
            );
            fs::write(node.path("unit/on-start"), fails).unwrap();
        }
        guard_after_silence(&node);
        assert_old(&node, if holds { &written } else { &kept });
        let run = node.folded();
        assert_eq!((run.fell_back_to_copy(), run.put_back.is_some()), (!holds, !holds));
    }
}

/// The journal counts the guard's attempts. After the last one the run needs a human, the guard is disarmed, and K3s is
/// not left down.
#[test]
fn a_guard_that_cannot_go_back_stops_trying() {
    let node = Node::new();
    for op in node.guarded_steps() {
        node.act(op);
    }
    // The old version never starts.
    fs::write(node.path("unit/on-start"), "active=failed; sub=failed; result=exit-code\n").unwrap();
    for attempt in 1..=TRIES {
        let said = guard_after_silence(&node);
        assert_eq!(node.folded().guard_tries, attempt);
        assert_eq!(said.contains("needs manual intervention"), attempt == TRIES, "{said}");
    }
    assert!(node.folded().stood_down && !node.places.guard_timer().exists());
    node.advance_clock(LEASE);
    let jobs = node.jobs();
    assert!(guard(&node.places).is_empty(), "it does not begin again");
    assert_eq!(node.jobs(), jobs);
    assert!(jobs.ends_with("start\n"));
    // A token that does not match needs a human at once, and K3s keeps running one complete version.
    let node = Node::new();
    for op in node.guarded_steps() {
        node.act(op);
    }
    fs::write(node.path("etc/systemd/system/k3s.service.env"), "K3S_TOKEN=canary-other\n").unwrap();
    let said = guard_after_silence(&node);
    assert!(said.contains("needs manual intervention") && said.contains("token") && !said.contains("canary"), "{said}");
    assert!(node.active() && node.folded().guard_tries == 1);
}

/// Whoever holds the node's lock is acting, so the coordinator is not gone. A record that a step has just written is a
/// sign of life too.
#[test]
fn a_guard_and_a_coordinator_never_act_at_the_same_time() {
    let node = Node::new();
    for op in node.guarded_steps().into_iter().take(8) {
        node.act(op);
    }
    node.advance_clock(LEASE + LEASE);
    {
        let _step = crate::node::lock::node_lock(&node.places, std::time::Duration::ZERO).unwrap();
        assert!(guard(&node.places).is_empty());
    }
    // The step ends just before the guard looks.
    node.act(Op::Start(Start));
    assert!(guard(&node.places).is_empty());
    // The guard acts just before the step begins.
    node.advance_clock(LEASE + LEASE);
    assert_eq!(guard(&node.places).len(), 1);
    assert!(node.fault(Op::Vouch, FaultKind::Fenced).contains("taken over"));
    assert_eq!((node.version(), node.active(), node.folded().vouched), (OLD, true, false));
}

/// `resume` after the guard finds the way back done, with its proof, and ends the run as restored.
#[test]
fn a_resumed_coordinator_finds_everything_done_and_ends_the_run() {
    let mut node = Node::new();
    for op in node.guarded_steps() {
        node.act(op);
    }
    node.put("/registry/configmaps/default/created", "new");
    guard_after_silence(&node);
    let jobs = node.jobs();
    node.generation = node.folded().generation + 1;
    renew(&node.places, &mut Renewal::default(), (&node.run, node.generation), None).unwrap();
    let StepProbe::Done { .. } = node.probe(Op::PutBack(PutBack { seen: 0 })) else { panic!("it is done") };
    let proof = node.prove(PutBack { seen: 0 });
    assert_eq!(proof.lost.iter().map(|lost| lost.name.as_str()).collect::<Vec<_>>(), ["created"]);
    node.act(Op::Start(Start));
    assert_eq!(node.jobs(), jobs, "nothing is stopped or started twice");
    node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
    assert_eq!(node.folded().ended.as_deref(), Some("restored"));
    assert!(!node.places.guard_timer().exists());
}

/// A second coordinator resumed the run and left its way back half done. It is guarded like the first one.
#[test]
fn a_second_coordinator_that_goes_away_is_guarded_as_well() {
    let mut node = Node::new();
    node.target.way_back = RollbackMode::Binary;
    let kept = node.live();
    for op in node.guarded_steps() {
        node.act(op);
    }
    node.put("/registry/configmaps/default/created", "new");
    guard_after_silence(&node);
    node.generation = node.folded().generation + 1;
    node.act(Op::Turn { seen: 0, class: RollbackMode::Keep, why: "n1.back.gate: identity".into() });
    node.act(Op::Stop(Stop));
    guard_after_silence(&node);
    assert_old(&node, &kept);
}

/// A boot interrupts the guard's way back and finishes it. Afterwards the guard only records that.
#[test]
fn a_boot_finishes_what_a_guard_began() {
    let node = Node::new();
    let kept = node.live();
    for op in node.guarded_steps() {
        node.act(op);
    }
    // The guard's first records: the fence, its begin, the turn, and the intent to stop.
    crate::node::journal::cut::after(Some(3));
    node.advance_clock(LEASE + Span::seconds(1));
    assert_eq!(guard(&node.places).len(), 1);
    crate::node::journal::cut::after(None);
    node.boot();
    assert!(recover(&node.places)[0].ends_with("restored the rollback copy"));
    assert!(guard(&node.places).is_empty(), "its first look after a boot");
    assert_eq!((node.version(), node.live()), (OLD, kept.clone()));
    node.set_unit("active=active\nsub=running\nresult=success\ninvocation=901\nrestarts=0\n");
    let jobs = node.jobs();
    guard_after_silence(&node);
    assert_eq!(node.jobs(), jobs, "K3s runs the old version and is left alone");
    assert_old(&node, &kept);
}

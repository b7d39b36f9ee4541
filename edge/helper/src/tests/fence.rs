//! Who may change the node: the fence refuses other runs, older generations and late coordinators.

use std::fs;

use belay_steps::{Backup, Cleanup, ProveBackup, PutBack, SaveRollbackCopy, Start, Stop, Swap, SwapBack};
use belay_wire::{FaultKind, Op, StepMode, StepProbe};

use super::node::{Node, Quiet};
use crate::mutate::mutate;

#[test]
fn a_fence_installs_interlock_boot_unit_helper_and_reserve() {
    let node = Node::new();
    node.act(node.fence());
    let read = |path: &std::path::Path| fs::read_to_string(path).unwrap();
    let interlock = read(&node.places.interlock("k3s.service"));
    assert!(interlock.contains(&format!("\nAssertPathExists=!{}/.belay-put-back\n", node.target.data_dir)));
    assert!(interlock.contains(&format!("\nRequiresMountsFor={}\n", node.target.data_dir)));
    let guard = read(&node.places.boot_unit());
    assert!(guard.contains("\nBefore=k3s.service\n") && guard.contains("belay-helper recover\n"));
    // A bug of Belay must not be able to keep K3s down.
    assert!(!interlock.contains("belay-guard") && !guard.contains("RequiredBy"));
    assert_eq!(fs::read_link(node.places.boot_unit_wanted()).unwrap(), node.places.boot_unit());
    assert_eq!(read(&node.places.helper), "the helper");
    let reserve = node.path(&format!("k3s/.belay-reserve-{}", node.run));
    assert_eq!(fs::metadata(reserve).unwrap().len(), 64 * 1024);
    assert_eq!(read(&node.path("unit/reloads")), "x\n");
    let mode = |path| std::os::unix::fs::MetadataExt::mode(&fs::metadata(path).unwrap()) & 0o777;
    assert_eq!(mode(node.places.state.join("fence")), 0o600);
    assert_eq!(mode(node.places.run_dir(&node.run)), 0o700);
}

#[test]
fn an_older_generation_and_another_run_are_refused_by_name() {
    let mut node = Node::new();
    node.fault(Op::Backup(Backup::default()), FaultKind::Refused);
    node.generation = 3;
    node.act(node.fence());
    node.act(node.stage());
    node.generation = 2;
    assert!(node.fault(Op::Backup(Backup::default()), FaultKind::Fenced).contains("generation 3"));
    assert!(node.fault(node.fence(), FaultKind::Fenced).contains("generation 3"));
    node.run = "2026-11-24-aaaa".into();
    node.generation = 9;
    assert!(node.fault(node.fence(), FaultKind::Refused).contains(super::node::RUN));
    assert!(!node.places.run_dir(&node.run).exists(), "nothing was written in its name");
    // A resumed coordinator takes over with a higher generation. From then on the first one is too late.
    node.run = super::node::RUN.into();
    node.generation = 4;
    node.act(node.fence());
    node.act(Op::Backup(Backup::default()));
    node.generation = 3;
    node.fault(Op::ProveBackup(ProveBackup), FaultKind::Fenced);
    // After the end of a run another one may take the node, and the first can do nothing more.
    node.generation = 4;
    node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
    node.run = "2026-11-24-aaaa".into();
    node.generation = 1;
    node.act(node.fence());
    node.run = super::node::RUN.into();
    node.generation = 5;
    node.fault(Op::Backup(Backup::default()), FaultKind::Fenced);
}

#[test]
fn a_run_that_never_took_the_node_can_be_released_after_another_run_has_ended() {
    let mut node = Node::new();
    node.forward(node.steps().len());
    node.act(Op::Cleanup(Cleanup { keep_way_back: true }));
    assert!(node.folded().ended.is_some());
    let way_back = |node: &Node| super::node::listing(&node.path("k3s"));
    let before = way_back(&node);
    // The coordinator of this run was killed before its fence reached the node. If the node refused this release
    // because an earlier run was there last, the new run could go neither on nor back.
    node.run = "2026-11-24-aaaa".into();
    node.fault(Op::Backup(Backup::default()), FaultKind::Fenced);
    for _ in 0..2 {
        node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
        assert_eq!(node.folded().ended.as_deref(), Some("unchanged"));
    }
    assert_eq!(way_back(&node), before, "the way back of the first one stays");
}

#[test]
fn a_probe_changes_nothing() {
    let node = Node::new();
    let everything = || super::node::listing(node.root.path());
    let before = everything();
    let probe =
        mutate(&node.places, &node.mutation(node.fence(), StepMode::Probe), &mut Quiet(Vec::new()), &node.digests)
            .unwrap();
    assert!(matches!(probe, belay_wire::Reply::Probe(StepProbe::NotDone)));
    let added: Vec<_> = everything().into_iter().filter(|name| !before.contains(name)).collect();
    assert!(added.iter().all(|name| name.starts_with("var/") && !name.contains("runs")), "{added:?}");
    node.forward(6);
    let before = everything();
    for op in node.steps() {
        node.probe(op);
    }
    assert_eq!(everything(), before);
}

#[test]
fn names_that_lead_out_of_a_directory_are_refused() {
    let mut node = Node::new();
    for run in ["../x", "a/b", "", ".x", "a b", "-x"] {
        node.run = run.into();
        node.fault(node.fence(), FaultKind::Refused);
    }
    node.run = super::node::RUN.into();
    node.target.unit = "../../etc/passwd.service".into();
    node.fault(node.fence(), FaultKind::Refused);
    node.target.unit = "k3s.service".into();
    node.target.data_dir = "/var/../etc".into();
    node.fault(node.fence(), FaultKind::Refused);
}

#[test]
fn a_damaged_journal_stops_its_run_and_blocks_the_next() {
    let mut node = Node::new();
    node.forward(2);
    let path = node.places.run_dir(&node.run).join("journal");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replacen("fence", "fense", 1)).unwrap();
    assert!(node.ask(Op::Backup(Backup::default())).is_err());
    node.run = "2026-11-24-aaaa".into();
    assert!(node.fault(node.fence(), FaultKind::Refused).contains("damaged"));
}

/// A channel whose coordinator has identified itself.
struct Speaking(belay_facts::Coordinator);

impl crate::Channel for Speaking {
    fn progress(&mut self, _: &str, _: u64, _: u64) {}
    fn bytes(&mut self) -> Result<Vec<u8>, belay_wire::Fault> {
        Ok(Vec::new())
    }
    fn finish_bytes(&mut self) {}
    fn orphaned(&self) -> bool {
        false
    }
    fn by(&self) -> Option<&belay_facts::Coordinator> {
        Some(&self.0)
    }
}

fn coordinator(host: &str, pid: u32, boot: &str) -> belay_facts::Coordinator {
    let since = 1_795_452_002_000;
    belay_facts::Coordinator {
        user: "root for anna".into(),
        host: host.into(),
        pid,
        started: 42,
        boot: boot.into(),
        since,
    }
}

#[test]
fn a_refused_run_learns_who_holds_the_node_and_whether_that_process_still_runs() {
    let mut node = Node::new();
    let from = |node: &Node, op: Op, by: &belay_facts::Coordinator| {
        mutate(&node.places, &node.mutation(op, StepMode::Do), &mut Speaking(by.clone()), &node.digests)
    };
    let first = coordinator("n1", 7, "boot-1");
    from(&node, node.fence(), &first).unwrap();
    let stat = |state: &str| {
        fs::create_dir_all(node.path("proc/7")).unwrap();
        let text = format!("7 (belay) {state} 1 7 7 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 42 1000 2");
        fs::write(node.path("proc/7/stat"), text).unwrap();
    };
    let loses = |node: &Node| {
        let mut other = node.mutation(node.fence(), StepMode::Do);
        other.run = "2026-11-24-aaaa".into();
        let fault = mutate(&node.places, &other, &mut Quiet(Vec::new()), &node.digests).unwrap_err();
        // This run has taken nothing, so it is refused. `Fenced` is for coordinators of the run that holds the node.
        assert_eq!(fault.kind, FaultKind::Refused);
        fault.message
    };
    stat("S");
    let told = loses(&node);
    for word in [
        super::node::RUN,
        "root for anna on n1 (process 7)",
        "2026-11-23T16:40:02Z",
        "which is still running",
        "belay halt",
        "n1.step done",
    ] {
        assert!(told.contains(word), "{word}: {told}");
    }
    stat("T");
    assert!(loses(&node).contains("which is paused"));
    fs::remove_dir_all(node.path("proc/7")).unwrap();
    assert!(loses(&node).contains("which has exited"));

    // Another coordinator takes over, from a machine that this node cannot look into. From then on the first one is too
    // late.
    node.generation = 2;
    from(&node, node.stage(), &coordinator("laptop", 9, "boot-9")).unwrap();
    assert!(loses(&node).contains("root for anna on laptop (process 9)"));
    assert!(loses(&node).contains("another machine"));
    node.generation = 1;
    let late = from(&node, Op::Backup(Backup::default()), &first).unwrap_err();
    assert_eq!(late.kind, FaultKind::Fenced);
    assert!(late.message.contains("generation 2, on behalf of root for anna on laptop"), "{}", late.message);
    // A fence that an earlier version of Belay wrote names no coordinator.
    let path = node.places.state.join("fence");
    fs::write(&path, format!("{{\"run\":\"{}\",\"generation\":2,\"plan\":null}}", node.run)).unwrap();
    let told = loses(&node);
    assert!(told.contains("this node is locked by unfinished run") && !told.contains("on behalf of"), "{told}");
}

/// Regression, found by the model of the engine: two coordinators resumed at the same time, each from its own copy of
/// the run's directory. Both got the same generation, and the node let both act.
#[test]
fn a_generation_belongs_to_one_coordinator() {
    let mut node = Node::new();
    let ask = |node: &Node, op: Op, by: &belay_facts::Coordinator| {
        mutate(&node.places, &node.mutation(op, StepMode::Do), &mut Speaking(by.clone()), &node.digests)
    };
    let (first, second) = (coordinator("n1", 7, "boot-1"), coordinator("laptop", 9, "boot-9"));
    ask(&node, node.fence(), &first).unwrap();
    node.generation = 2;
    ask(&node, node.stage(), &first).unwrap();
    for op in [node.stage(), Op::Backup(Backup::default()), node.fence()] {
        let fault = ask(&node, op, &second).unwrap_err();
        assert_eq!(fault.kind, FaultKind::Fenced);
        assert!(
            fault.message.contains(
                "belongs to another process: this node is locked, on behalf of root for anna on n1 (process 7)"
            ),
            "{}",
            fault.message
        );
    }
    // The same process may use a new channel, and a newer generation may take over.
    ask(&node, Op::Backup(Backup::default()), &first).unwrap();
    node.generation = 3;
    ask(&node, Op::ProveBackup(ProveBackup), &second).unwrap();
}

/// A coordinator was paused, and continues after another one has taken the node. None of its requests may leave a
/// trace.
#[test]
fn a_superseded_coordinator_changes_nothing() {
    let mut node = Node::new();
    node.forward(5);
    node.generation = 7;
    node.act(Op::SaveRollbackCopy(SaveRollbackCopy { seen: 0 }));
    let before = super::node::listing(node.root.path());
    node.generation = 1;
    let turn = Op::Turn { seen: 9, class: belay_facts::RollbackMode::Keep, why: "late".into() };
    let notes = [Op::Vouch, Op::StandDown { why: "late".into() }, turn];
    let steps = [
        Op::Stop(Stop),
        Op::SaveRollbackCopy(SaveRollbackCopy { seen: 0 }),
        Op::Swap(Swap),
        Op::Start(Start),
        Op::SwapBack(SwapBack),
        Op::PutBack(PutBack { seen: 9 }),
    ];
    for op in
        notes.into_iter().chain(steps).chain([Op::Cleanup(Cleanup { keep_way_back: true }), node.fence(), node.stage()])
    {
        node.fault(op, FaultKind::Fenced);
    }
    assert_eq!(super::node::listing(node.root.path()), before);
}

/// Regression, found by the simulation: on a full disk the fence failed before it was written. The run turned back, the
/// node refused the release because the run had not taken it, and the run needed a needs_human for ever.
#[test]
fn a_node_that_was_never_taken_can_be_released() {
    let node = Node::new();
    node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
    assert!(!node.places.boot_unit().exists());
}

/// Regression, found by the simulation: a `stop` that was stuck in a broken channel arrived after the way back was
/// done, and stopped K3s.
#[test]
fn a_late_request_from_an_abandoned_channel_is_refused() {
    let node = Node::new();
    node.forward(6);
    let over = |channel, op: Op| {
        let mutation = belay_wire::Mutation { channel, ..node.mutation(op, StepMode::Do) };
        mutate(&node.places, &mutation, &mut Quiet(Vec::new()), &node.digests)
    };
    over(1, Op::Swap(Swap)).unwrap();
    over(1, Op::Start(Start)).unwrap();
    let late = over(0, Op::Stop(Stop)).unwrap_err();
    assert_eq!(late.kind, FaultKind::Fenced);
    assert!(late.message.contains("channel 0 of generation 1 is obsolete"), "{}", late.message);
    assert!(node.active());
    // A later coordinator starts again with channel 0.
    let mut next = node;
    next.generation = 2;
    next.act(Op::Vouch);
}

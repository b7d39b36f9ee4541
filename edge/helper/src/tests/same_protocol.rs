//! The simulation lives hundreds of thousands of runs with a small helper of its own. These schedules hold it to the real one: both are
//! asked for the same steps, in any order and with boots in between, and must answer the same, journal the same, and write in the same
//! order.

use std::fs;
use std::path::Path;
use std::process::Command;

use belay_facts::RollbackMode;
use belay_journal::record_writes;
use belay_sim::{Dice, SimulatedNode};
use belay_steps::{
    ArmGuard, Backup, Cleanup, Op, PreCopy, ProveBackup, PutBack, SaveRollbackCopy, Start, Stop, Swap, SwapBack,
};
use belay_wire::{Reply, StepMode, StepProbe};
use serde_json::Value;

use super::node::{LEASE, NEW, Node, OLD, Quiet, Root, hash_of};
use super::under_way::process;
use crate::mutate::mutate;
use crate::node::holder::Holder;
use crate::watchdog::guard::guard;
use crate::watchdog::recover::recover;

/// What happens next on a node.
#[derive(Clone, Debug)]
enum Act {
    Ask(Op),
    Probe(Op),
    /// A coordinator goes on with the run: its generation is higher.
    Resume,
    Boot,
    StartByHand,
    /// The coordinator is silent for longer than its lease.
    Silence,
}

struct RealNode {
    node: Node,
    boots: u32,
}

impl RealNode {
    /// A node in memory, whose K3s has a process while it runs: the real helper asks which version that is of.
    fn new(class: RollbackMode) -> Self {
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let mut node = Node::with(Root::Own(root));
        node.target.way_back = class;
        for version in [OLD, NEW] {
            let hash = hash_of(version);
            process(&node, 71, "k3s server", &node.path("k3s/data").join(&hash).join("bin/k3s"), 'S');
            fs::rename(node.path("proc/71"), node.path("unit").join(hash)).unwrap();
        }
        fs::write(node.path("unit/runs"), hash_of(OLD)).unwrap();
        let root = node.root.path().display();
        let started = format!("sed -n '2s/^# //p' {root}/bin/k3s > {root}/unit/runs\n");
        let shown = format!(
            "rm -rf {root}/proc/71\nif [ $active = active ]; then cp -a {root}/unit/$(cat {root}/unit/runs) {root}/proc/71; pid=71; fi\n"
        );
        fs::write(node.path("unit/on-start"), started).unwrap();
        fs::write(node.path("unit/on-show"), shown).unwrap();
        Self { node, boots: 0 }
    }

    fn ask(&self, op: &Op, way: StepMode) -> Result<String, String> {
        match mutate(
            &self.node.places,
            &self.node.mutation(op.clone(), way),
            &mut Quiet(Vec::new()),
            &self.node.digests,
        ) {
            Ok(Reply::Probe(StepProbe::Done { .. })) => Ok("Done".to_owned()),
            Ok(Reply::Probe(StepProbe::NotDone)) => Ok("NotDone".to_owned()),
            Ok(Reply::Probe(StepProbe::Partial { .. })) => Ok("Partial".to_owned()),
            Ok(_) => Ok("done".to_owned()),
            Err(fault) => Err(format!("{:?}", fault.kind)),
        }
    }

    fn start_k3s(&self) {
        let started = Command::new(&self.node.places.systemctl).args(["--no-block", "start", "k3s.service"]).status();
        assert!(started.unwrap().success());
    }

    fn boot(&mut self) {
        self.boots += 1;
        self.node.boot();
        let _ = fs::remove_dir_all(self.node.path("run/belay"));
        fs::write(self.node.path("proc/uptime"), "10.00 5.00\n").unwrap();
        let _ = recover(&self.node.places);
        if !self.node.active() {
            // systemd counts lives anew, and none has the id of an earlier one.
            self.node.set_unit(&format!(
                "active=inactive\nsub=dead\nresult=success\ninvocation={}\nrestarts=0\n",
                self.boots * 1000
            ));
            self.start_k3s();
        }
        let _ = guard(&self.node.places);
    }

    /// What a path is to a run, in the words of [`SimulatedNode::role`].
    fn role(&self, path: &str) -> Option<&'static str> {
        let (run, node) = (&self.node.run, &self.node);
        let is = |name: String| Path::new(path) == node.path(&name);
        let roles = [
            (is("bin/k3s".into()), "binary"),
            (is(format!("bin/.k3s.belay-{run}")), "slot"),
            (is("k3s/server".into()), "server"),
            (is(format!("k3s/server.belay-{run}")), "copy"),
            (is(format!("k3s/server.belay-{run}.partial")), "partial copy"),
            (is("k3s/data/current".into()), "link"),
            (is(format!("k3s/{}", belay_wire::MARKER)), "marker"),
            (Path::new(path) == node.places.interlock("k3s.service"), "interlock"),
            (Path::new(path) == node.places.boot_unit(), "boot unit"),
            (Path::new(path) == node.places.guard_timer(), "guard"),
            (Path::new(path) == node.places.state.join("fence"), "fence"),
            (Path::new(path) == node.places.run_dir(run).join("reserve"), "reserve"),
            (Path::new(path) == node.places.run_dir(run).join("lost.json"), "list"),
            (Path::new(path) == node.places.backup_dir(run), "backup"),
            (path == format!("{}.partial", node.places.backup_dir(run).display()), "partial backup"),
            (Path::new(path) == node.places.backup_dir(run).join("receipt.json"), "receipt"),
        ];
        roles.into_iter().find(|(is, _)| *is).map(|(_, role)| role)
    }
}

/// Writes in the words of both sides; what only one of them has is left out.
fn written(writes: &[String], role: impl Fn(&str) -> Option<&'static str>) -> Vec<String> {
    let said = writes.iter().filter_map(|write| {
        let (what, about) = write.split_once(' ')?;
        if what == "record" {
            return Some(format!("record {}", record(&serde_json::from_str(about).unwrap())));
        }
        let roles: Option<Vec<&str>> = about.split(' ').map(&role).collect();
        Some(format!("{what} {}", roles?.join(" and ")))
    });
    said.collect()
}

/// `intent stop`, `outcome stopped`, `turned`: what a record of a node's journal says, in the form of either helper.
fn record(record: &Value) -> String {
    let name = |value: &Value| match value {
        Value::String(name) => name.clone(),
        Value::Object(map) => map.keys().next().cloned().unwrap_or_default(),
        other => other.to_string(),
    };
    let event = &record["ev"];
    let body = &event[name(event)];
    match name(event).as_str() {
        "intent" => format!("intent {}", body["op"]["op"].as_str().map_or_else(|| name(&body["op"]), str::to_owned)),
        "outcome" => format!("outcome {}", name(if body["proof"].is_null() { body } else { &body["proof"] })),
        other => other.to_owned(),
    }
}

/// A run as a coordinator asks for it, with what may come in between.
fn schedule(dice: &mut Dice, node: &Node, class: RollbackMode) -> Vec<Act> {
    let forward = [
        node.fence(),
        node.stage(),
        Op::Backup(Backup::default()),
        Op::ProveBackup(ProveBackup),
        Op::PreCopy(PreCopy),
        Op::ArmGuard(ArmGuard { lease: LEASE }),
        Op::Stop(Stop),
        Op::SaveRollbackCopy(SaveRollbackCopy { seen: 0 }),
        Op::Swap(Swap),
        Op::Start(Start),
        Op::Vouch,
        Op::Cleanup(Cleanup { keep_way_back: true }),
    ];
    let reached = 1 + dice.place(forward.len());
    let mut ops: Vec<Op> = forward.into_iter().take(reached).collect();
    if reached < 12 {
        let undo = if reached < 10 || class == RollbackMode::Binary {
            Op::SwapBack(SwapBack)
        } else {
            Op::PutBack(PutBack { seen: 7 })
        };
        ops.push(Op::Turn { seen: 7, class, why: "a health check fails".into() });
        ops.extend([Op::Stop(Stop), undo, Op::Start(Start), Op::Cleanup(Cleanup { keep_way_back: false })]);
    }
    let mut acts = Vec::new();
    for op in ops {
        match dice.below(14) {
            0 => acts.push(Act::Probe(op.clone())),
            1 => acts.push(Act::Ask(op.clone())),
            2 => acts.push(Act::Resume),
            3 => acts.push(Act::Boot),
            4 => acts.push(Act::StartByHand),
            5 => acts.push(Act::Silence),
            _ => {}
        }
        acts.push(Act::Ask(op));
    }
    acts
}

/// Lives one schedule on both; the error tells the first difference.
fn compare(seed: u64) -> Result<(), String> {
    let mut dice = Dice::new(seed);
    let class = if dice.once_in(3) { RollbackMode::Binary } else { RollbackMode::Keep };
    let mut real = RealNode::new(class);
    let mut small = SimulatedNode::new(seed, class).unwrap();
    let mut story = Vec::new();
    for act in schedule(&mut dice, &real.node, class) {
        let (of_real, real_writes) = record_writes(|| match &act {
            Act::Ask(op) => real.ask(op, StepMode::Do),
            Act::Probe(op) => real.ask(op, StepMode::Probe),
            Act::Resume => {
                // Above the generation that the node has taken for itself, as the runner's is.
                let holder = Holder::read(&real.node.places).unwrap().map_or(0, |holder| holder.generation);
                real.node.generation = real.node.generation.max(holder) + 1;
                Ok(String::new())
            }
            Act::Boot => {
                real.boot();
                Ok(String::new())
            }
            Act::StartByHand => {
                if !real.node.active() {
                    real.start_k3s();
                }
                if real.node.active() {
                    real.node.put("/registry/configmaps/default/by-hand", "x");
                }
                Ok(String::new())
            }
            Act::Silence => {
                real.node.advance_clock(LEASE + LEASE);
                let _ = guard(&real.node.places);
                Ok(String::new())
            }
        });
        let (of_small, small_writes) = record_writes(|| match &act {
            Act::Ask(op) => small.ask(op, false),
            Act::Probe(op) => small.ask(op, true),
            Act::Resume => {
                small.generation = real.node.generation;
                Ok(String::new())
            }
            Act::Boot => {
                small.boot();
                Ok(String::new())
            }
            Act::StartByHand => {
                small.start_by_hand();
                Ok(String::new())
            }
            Act::Silence => {
                small.guard();
                Ok(String::new())
            }
        });
        let said = match &act {
            Act::Ask(op) | Act::Probe(op) => format!("{op:?}").chars().take_while(|c| c.is_alphanumeric()).collect(),
            other => format!("{other:?}"),
        };
        story.push(format!("{said}: {of_real:?}"));
        let (real_writes, small_writes) =
            (written(&real_writes, |path| real.role(path)), written(&small_writes, SimulatedNode::role));
        if (&of_small, &small_writes) != (&of_real, &real_writes) {
            return Err(format!(
                "seed {seed}, {class:?}, {story:#?}
the simulation's helper: {of_small:?} {small_writes:#?}
the real one: {of_real:?} {real_writes:#?}"
            ));
        }
    }
    Ok(())
}

#[test]
fn the_small_helper_of_the_simulation_does_what_the_real_one_does() {
    // Each thread lives its share of the seeds, since most of the time goes to programs that are started.
    let share = |first: u64| (first..=200).step_by(4).filter_map(|seed| compare(seed).err()).collect::<Vec<String>>();
    let failed: Vec<String> = std::thread::scope(|scope| {
        let threads: Vec<_> = (1..=4).map(|first| scope.spawn(move || share(first))).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "{} of 200 schedules differ; the first: {}", failed.len(), failed[0]);
}

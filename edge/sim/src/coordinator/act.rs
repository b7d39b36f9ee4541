//! What a coordinator does on the simulated node, and what it asks the cluster.

use belay_engine::{Event, Fault, FaultKind, NodeHistory, ProbeState};
use belay_plan::{Step, StepKind};
use serde_json::Value;

use super::{Coordinator, Left};
use crate::helper::{self, Reply, Request, fault};
use crate::node_run::Op;
use crate::story::GUARD_ACTED;
use crate::world::{LinkFate, Release, Version};
use crate::{Invariant, World, places};

impl Coordinator {
    /// Applies the faults of this station that hit the coordinator itself.
    pub(super) fn apply_own_faults(&mut self, world: &mut World) -> Result<(), Left> {
        if world.take(|fault| fault == crate::FaultKind::CtrlC).is_some() {
            self.interrupted = true;
        }
        let killed = |fault| {
            use crate::FaultKind::{BitFlip, Forged, Rollback, Storm};
            matches!(fault, Rollback | Storm | BitFlip | Forged)
        };
        if let Some(fault) = world.take(killed) {
            world.after_kill = Some(fault);
            self.disk.kill();
            return Err(Left::Gone(format!("killed: {fault:?}")));
        }
        Ok(())
    }

    /// Tells the node its generation before it asks what the node did. A guard or a boot unit that acts later takes a
    /// higher generation.
    pub(super) fn ask_node(&mut self, world: &mut World) -> Result<Option<NodeHistory>, Fault> {
        helper::renew(world, self.generation)?;
        world.settle();
        if !world.node.borrow().power {
            return Err(fault(FaultKind::Channel, "the connection broke"));
        }
        let Ok(run) = helper::read_node_run(world) else { return Ok(None) };
        Ok(Some(NodeHistory {
            turned: run.turned.is_some(),
            class: run.class,
            stopped: run.stop_intended,
            started: run.new_started || run.restore_plan.is_some(),
            put_back: run.put_back_plan.is_some(),
            ended: run.ended.map(|committed| committed.to_string()),
            guard: run.guarded.then(|| GUARD_ACTED.to_owned()),
        }))
    }

    fn op(&self, world: &World, step: &Step) -> Option<Op> {
        let seen = world.seen.max(self.state.seen());
        Some(match step.kind {
            StepKind::Fence => Op::Fence,
            StepKind::Stage => Op::Stage,
            StepKind::Backup => Op::Backup,
            StepKind::ProveBackup => Op::ProveBackup,
            StepKind::Rebuild => Op::Rebuild,
            StepKind::PreCopy => Op::PreCopy,
            StepKind::ArmGuard => Op::ArmGuard { lease: step.lease.map_or(0, belay_facts::Span::as_millis) },
            StepKind::Stop => Op::Stop,
            StepKind::SaveRollbackCopy => Op::SaveRollbackCopy,
            StepKind::Swap => Op::Swap,
            StepKind::Restore => Op::Restore { seen },
            StepKind::Start => Op::Start,
            StepKind::SwapBack => Op::SwapBack,
            StepKind::PutBack => Op::PutBack { seen },
            StepKind::Commit => Op::Cleanup { commit: true },
            StepKind::Cleanup => Op::Cleanup { commit: false },
            _ => return None,
        })
    }

    pub(super) fn find_out(&mut self, world: &mut World, step: &Step) -> Result<(ProbeState, Value), Fault> {
        let Some(op) = self.op(world, step) else { return Ok((ProbeState::NotDone, Value::Null)) };
        match self.ask(world, op, true)? {
            Reply::Probed(state, proof) => Ok((state, proof)),
            Reply::Done(_) => Err(fault(FaultKind::Failed, "a strange answer")),
        }
    }

    /// Repeats a step whose effect is there, so that the node makes the effect durable and remembers it.
    pub(super) fn confirm(&mut self, world: &mut World, step: &Step) -> Result<Value, Fault> {
        let op = self.op(world, step).ok_or_else(|| fault(FaultKind::Failed, "no step for a node"))?;
        match self.ask(world, op, false)? {
            Reply::Done(proof) => Ok(proof),
            Reply::Probed(..) => Err(fault(FaultKind::Failed, "a strange answer")),
        }
    }

    /// Sends one request over the link, with the faults of the link.
    pub(super) fn ask(&mut self, world: &mut World, op: Op, probe: bool) -> Result<Reply, Fault> {
        let request = Request { generation: self.generation, channel: self.channel, probe, op };
        let connection_lost = || Err(fault(FaultKind::Channel, "the connection broke"));
        let fate = world.link;
        if !matches!(fate, LinkFate::Down(_)) {
            world.link = LinkFate::Fine;
        }
        // A process that has ended sends nothing. If it is killed while it waits, the helper may notice that late.
        if self.disk.beat().is_err() {
            world.settle();
            if !world.dice.once_in(2) || !world.node.borrow().power {
                return connection_lost();
            }
            let _ = helper::serve(world, &request, true);
            world.settle();
            return connection_lost();
        }
        if !world.node.borrow().power {
            return connection_lost();
        }
        match fate {
            LinkFate::Fine => {}
            LinkFate::RequestLost => {
                world.happened(crate::FaultKind::RequestLost);
                return connection_lost();
            }
            LinkFate::Down(_) => {
                world.happened(crate::FaultKind::LinkDown);
                return connection_lost();
            }
            LinkFate::Late => {
                world.happened(crate::FaultKind::Late);
                let later = 1 + u32::try_from(world.dice.below(12)).unwrap_or(0);
                world.late.push((request, later));
                return connection_lost();
            }
            LinkFate::AnswerLost => {
                world.happened(crate::FaultKind::AnswerLost);
                let _ = helper::serve(world, &request, false);
                world.settle();
                return connection_lost();
            }
            LinkFate::Twice => {
                world.happened(crate::FaultKind::Twice);
                let _ = helper::serve(world, &request, false);
                world.settle();
            }
        }
        if !probe {
            self.check_intent(world, op);
        }
        let reply = helper::serve(world, &request, false);
        world.settle();
        reply
    }

    /// Checks before the request is sent that the coordinator's intent survives a power cut.
    fn check_intent(&self, world: &mut World, op: Op) {
        let durable = world.desk.borrow().is_durable(std::path::Path::new(places::DESK_JOURNAL));
        let step = self.records.iter().rev().find_map(|record| match &record.event {
            Event::Intent { step, .. } => Some(step.clone()),
            _ => None,
        });
        let needs_no_intent = matches!(op, Op::Vouch | Op::Turn { .. } | Op::StandDown);
        let has_open_intent = step.is_some_and(|step| *self.state.step(&step) == belay_engine::StepState::Intended);
        if !(needs_no_intent || self.journal_failed || durable && has_open_intent) {
            world.violate(Invariant::IntentFirst, format!("{op:?} is asked for, the intent is not durable"));
        }
    }

    pub(super) fn effect(&mut self, world: &mut World, step: &Step) -> Result<Value, Fault> {
        let pause = world.dice.below(2000);
        world.advance(pause);
        match step.kind {
            StepKind::Baseline | StepKind::Gate | StepKind::Soak => self.gates(world, step),
            // It never fails. Like `images`, it changes nothing that a way back needs.
            StepKind::SparePods => Ok(serde_json::json!({})),
            StepKind::CopyBackup | StepKind::Images => {
                self.disk.beat().map_err(|error| fault(FaultKind::Failed, error.to_string()))?;
                if std::mem::take(&mut world.fail_effect) {
                    world.happened(crate::FaultKind::Fails);
                    return Err(fault(FaultKind::Failed, "it could not be copied"));
                }
                Ok(serde_json::json!({ "copied": true }))
            }
            _ => self.confirm(world, step),
        }
    }

    fn gates(&mut self, world: &mut World, step: &Step) -> Result<Value, Fault> {
        self.disk.beat().map_err(|error| fault(FaultKind::Channel, error.to_string()))?;
        let longest = if step.kind == StepKind::Soak { 60_000 } else { 10_000 };
        for _ in 0..2 {
            let duration = world.dice.below(longest);
            world.advance(duration / 2);
            // A coordinator that only waits renews its lease.
            helper::renew(world, self.generation)?;
        }
        if std::mem::take(&mut world.fail_effect) {
            world.happened(crate::FaultKind::Fails);
            return Err(fault(FaultKind::Inconclusive, "no answer in time"));
        }
        let check_failed = |why: &str| Err(fault(FaultKind::GateNo, why));
        if !world.node.borrow().power {
            return Err(fault(FaultKind::Channel, "the connection broke"));
        }
        let Some(life) = world.k3s else { return check_failed("K3s is down") };
        let forward = self.state.rollback_decision().is_none() && step.kind != StepKind::Baseline;
        let expected = if forward { Version::New } else { Version::Old };
        if life.version != expected {
            return check_failed("another version runs");
        }
        let started = self.started(step);
        if step.kind == StepKind::Gate
            && started.is_some_and(|(life_then, boot)| boot == world.boot && life_then != life.invocation)
        {
            return check_failed("it was restarted since");
        }
        if life.version == Version::New {
            match (world.release, step.kind) {
                (Release::NeverWell, _) => return check_failed("a health check fails"),
                (Release::DiesLater, StepKind::Soak) => return check_failed("it died in the soak"),
                _ => {}
            }
        } else if world.new_ran_on == Some(life.server) && !world.old_works_on_new_data {
            return check_failed("the old version is unhealthy with this data");
        }
        if step.kind == StepKind::Gate && forward {
            self.ask(world, Op::Vouch, false)?;
        }
        Ok(serde_json::json!({ "yes": true }))
    }

    /// The invocation of K3s that the start before this gate began, and the boot in which that was.
    fn started(&self, gate: &Step) -> Option<(u64, u64)> {
        let id = gate.id.replace(".gate", ".start");
        let life = self.state.stored_proof(&id)?.get("invocation")?.as_u64()?;
        let record = self.records.iter().rev().find(|record| match &record.event {
            Event::Outcome { step, .. } | Event::Probed { step, .. } => *step == id,
            _ => false,
        })?;
        Some((life, record.boot.parse().ok()?))
    }
}

impl Coordinator {
    /// The lost objects in the proof of an exchange.
    pub fn lost(&self, kind: StepKind) -> std::collections::BTreeSet<u32> {
        let ways = belay_plan::Reached::ALL.into_iter().flat_map(|reached| self.plan.inverse(reached));
        let steps = self.plan.steps().cloned().chain(ways).filter(|step| step.kind == kind);
        let lists = steps.filter_map(|step| self.state.stored_proof(&step.id)?.get("lost").cloned());
        lists.filter_map(|list| serde_json::from_value::<Vec<u32>>(list).ok()).flatten().collect()
    }
}

//! A small model of a node for tests of the real engine, with the faults that can happen around each command.

#![allow(
    dead_code,
    unused_imports,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "shared by several tests, each of which uses a part"
)]

use belay_engine::{Command, EndState, Event, Fault, FaultKind, Halt, ProbeState, Record, RunState};
use belay_facts::Span;
use belay_plan::{NodePlan, Reached, StepKind};

mod fate;
mod life;
mod plans;
mod world;

pub use fate::{Fate, fate};
pub use life::{Life, turns};
pub use plans::{at, binary, facts, made, restoring};
pub use world::{Binary, World};

pub fn fault(kind: FaultKind) -> Option<Fault> {
    Some(Fault::new(kind, "test"))
}

/// Carries out a run with these faults, one for each step, until it ends.
pub fn live(plan: &NodePlan, new_is_good: bool, fates: &[Fate]) -> (World, EndState, Vec<Record>) {
    live_on(plan, (new_is_good, true), fates)
}

/// Like `live`, but the old version may fail with the data that the new one wrote.
pub fn live_on(
    plan: &NodePlan,
    (new_is_good, old_runs_on_new_data): (bool, bool),
    fates: &[Fate],
) -> (World, EndState, Vec<Record>) {
    let mut world = World::new(plan, (new_is_good, old_runs_on_new_data));
    let mut life = Life { plan, records: Vec::new(), state: RunState::default(), generation: 1 };
    let (from, to) = (plan.from.clone(), plan.to.clone());
    life.record(Event::Open { plan: plan.digest, from, to, by: "test".into(), belay: "0".into() });
    let mut fates = fates.iter().copied();
    for _ in 0..500 {
        match life.state.next(plan) {
            Command::Do { step, attempt } => {
                let fate = fates.next().unwrap_or(Fate::Fine);
                if matches!(fate, Fate::Asked)
                    && let Some(Command::Turn { reached, cause }) = life.state.request_rollback(plan, &Halt::CtrlC)
                {
                    if reached != Reached::Prepared && life.generation >= world.fence {
                        world.turned = Some(plan.rollback_mode_from(reached));
                    }
                    life.record(Event::Turn { reached, cause });
                    continue;
                }
                life.record(Event::Intent { step: step.id.clone(), attempt });
                let outcome = |ok, fault| Event::Outcome {
                    step: step.id.clone(),
                    ok,
                    proof: serde_json::Value::Null,
                    fault,
                    took: Span::ZERO,
                };
                let generation = life.generation;
                match fate {
                    Fate::Fails => life.record(outcome(false, fault(FaultKind::Failed))),
                    Fate::Superseded => life.record(outcome(false, fault(FaultKind::Fenced))),
                    Fate::KilledBefore => life.resume(&mut world),
                    Fate::Fine | Fate::Asked | Fate::Paused => {
                        if matches!(fate, Fate::Paused) {
                            world.guard();
                        }
                        match world.ask(generation, step.kind) {
                            Ok(()) => {
                                // The runner tells the node that the gates said yes before it journals the outcome.
                                world.vouched |=
                                    step.kind == StepKind::Gate && life.state.rollback_decision().is_none();
                                life.record(outcome(true, None));
                            }
                            Err(kind) => life.record(outcome(false, fault(kind))),
                        }
                    }
                    Fate::Unheard => {
                        let _ = world.ask(generation, step.kind);
                        life.record(outcome(false, fault(FaultKind::Channel)));
                    }
                    Fate::KilledAfter | Fate::PowerCut | Fate::Gone | Fate::GoneAndPowerCut => {
                        let _ = world.ask(generation, step.kind);
                        if matches!(fate, Fate::PowerCut | Fate::GoneAndPowerCut) {
                            world.start();
                        }
                        if matches!(fate, Fate::Gone | Fate::GoneAndPowerCut) {
                            world.guard();
                        }
                        life.resume(&mut world);
                    }
                }
            }
            Command::Probe { step } => {
                let state = if world.is_done(step.kind) { ProbeState::Done } else { ProbeState::NotDone };
                life.record(Event::Probed {
                    step: step.id,
                    state,
                    proof: serde_json::Value::Null,
                    says: String::new(),
                });
            }
            Command::Turn { reached, cause } => {
                if reached != Reached::Prepared && life.generation >= world.fence {
                    world.turned = Some(plan.rollback_mode_from(reached));
                }
                life.record(Event::Turn { reached, cause });
            }
            Command::Leave { .. } => life.resume(&mut world),
            Command::End { state, why } => life.record(Event::End { state, why }),
            Command::Finished { state } => return (world, state, life.records),
        }
    }
    panic!("it did not end within 500 commands: {:?}", life.records.last());
}

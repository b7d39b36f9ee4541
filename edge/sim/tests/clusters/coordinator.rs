//! The process of `belay`: the real loop of each node, and what the runner and the helper do for it.

use std::rc::Rc;

use belay_engine::{
    Act, Answer, Circumstances, Driver, EndState, Event, Fault, FaultKind, Halt, NodeStates, Permit, ProbeState,
    Record, RestoreDecision, RollbackSlots, RunState, must_finish, permit,
};
use belay_facts::Span;
use belay_plan::{NodePlan, Plan, Step, StepKind};
use belay_sim::Dice;
use serde_json::Value;

use crate::cluster::{Cluster, ensure};
use crate::node::Data;

/// The loop of one node.
struct Part {
    driver: Driver,
    /// An act that waits, or else the answer to the last one.
    waits: Option<Act>,
    answer: Answer,
    is_over: bool,
}

pub struct Coordinator {
    pub plan: Rc<Plan>,
    /// What the journal says. It outlives the process.
    pub states: NodeStates,
    /// Empty while no process works on the run.
    parts: Vec<Part>,
    is_left: bool,
    restore_decision: RestoreDecision,
    ways_back: RollbackSlots,
    pub is_halted: bool,
    pub trace: Vec<String>,
}

fn fault<T>(kind: FaultKind, message: &str) -> Result<T, Fault> {
    Err(Fault::new(kind, message))
}

impl Coordinator {
    pub fn begin(plan: Rc<Plan>) -> Self {
        let mut new = Self {
            plan,
            states: NodeStates::new(),
            parts: Vec::new(),
            is_left: false,
            restore_decision: RestoreDecision::Open,
            ways_back: RollbackSlots::default(),
            is_halted: false,
            trace: Vec::new(),
        };
        for node in &new.plan.clone().nodes {
            let (from, to, by, belay) = (node.from.clone(), node.to.clone(), String::new(), String::new());
            new.record(node, Event::Open { plan: node.digest, from, to, by, belay });
            new.parts.push(Part { driver: Driver::default(), waits: None, answer: Answer::Done, is_over: false });
        }
        new
    }

    pub fn lives(&self) -> bool {
        self.parts.iter().any(|part| !part.is_over)
    }

    /// Whether this node of the plan hears nothing from the coordinator.
    pub fn is_silent_to(&self, place: usize) -> bool {
        self.parts.get(place).is_none_or(|part| part.is_over)
    }

    pub fn kill(&mut self) {
        self.parts.clear();
    }

    /// Like `Runner::resume`.
    pub fn resume(&mut self, back: bool) {
        let back = back && !self.plan.nodes.iter().any(|node| must_finish(&self.plan, &self.states, node.node()));
        (self.parts, self.is_left, self.is_halted, self.restore_decision) =
            (Vec::new(), false, false, RestoreDecision::Open);
        self.ways_back = RollbackSlots::default();
        for node in &self.plan.clone().nodes {
            let is_over = self.states[node.node()].end().is_some_and(|end| end != EndState::NeedsHuman);
            if !is_over {
                self.record(node, Event::Resumed { by: String::new(), belay: String::new(), back });
            }
            self.parts.push(Part { driver: Driver::resuming(), waits: None, answer: Answer::Done, is_over });
        }
    }

    fn record(&mut self, node: &NodePlan, event: Event) {
        if !matches!(event, Event::Measured { .. } | Event::Open { .. } | Event::Outcome { ok: true, .. }) {
            self.trace.push(format!("{} {event:?}", node.node()));
        }
        let at = jiff::Timestamp::UNIX_EPOCH;
        let record = Record { run: node.id.clone(), generation: 1, at, up: 0, boot: String::new(), event };
        let state: &mut RunState = self.states.entry(node.node().to_owned()).or_default();
        state.apply(node, &record).unwrap_or_else(|why| panic!("{}\n{why}", self.trace.join("\n")));
    }

    /// Like `NodeRunner::next_act`, with `Book::halt_reason`.
    fn next_act(&mut self, place: usize) -> Act {
        let (node, part) = (&self.plan.nodes[place], &mut self.parts[place]);
        let (state, permit) = (&self.states[node.node()], permit(&self.plan, &self.states, node.node()));
        let halt = match &permit {
            _ if self.is_halted => Some(&Halt::CtrlC),
            Permit::GoBack { why } => Some(why),
            Permit::Wait if self.is_left && state.may_be_down(node) => Some(&Halt::OtherNodeUnreachable),
            Permit::Go | Permit::Wait => None,
        };
        let must_wait = permit.must_wait() || self.ways_back.must_wait(&self.plan, &self.states, node.node());
        let mut next = |halt: Option<&Halt>| {
            let now = Circumstances { halt, journal_failed: false, must_wait };
            part.driver.next(node, state, now, std::mem::replace(&mut part.answer, Answer::Done))
        };
        let is_bound = must_finish(&self.plan, &self.states, node.node());
        if node.is_restored_together() { self.restore_decision.decide(is_bound, halt, next) } else { next(halt) }
    }

    /// Does one act for a node of the plan. While it has `patience`, it may wait for what is missing.
    pub fn act(&mut self, place: usize, cluster: &mut Cluster, dice: &mut Dice, is_calm: bool) -> Result<(), String> {
        if self.is_silent_to(place) {
            return Ok(());
        }
        let (plan, act) = (self.plan.clone(), self.parts[place].waits.take().unwrap_or_else(|| self.next_act(place)));
        let (plan, has_patience) = (&plan.nodes[place], !dice.once_in(if is_calm { 400 } else { 30 }));
        let n = cluster.nodes.iter().position(|node| node.name == plan.node()).unwrap();
        let node = &mut cluster.nodes[n];
        let link = if node.has_power { Ok(()) } else { fault(FaultKind::Channel, "no power") };
        let fence =
            link.clone().and(if node.taken { fault(FaultKind::Fenced, "the guard has the node") } else { Ok(()) });
        self.parts[place].answer = match &act {
            Act::Journal(event) => {
                self.record(plan, event.clone());
                Answer::Done
            }
            // Like `take_reboot`, which waits for a node that does not answer.
            Act::Take(step) | Act::Confirm(step) if step.kind == StepKind::Reboot && link.is_err() => {
                if has_patience {
                    self.parts[place].waits = Some(act);
                    return Ok(());
                }
                Answer::Taken { result: fault(FaultKind::Human, "not back"), took: Span::ZERO }
            }
            Act::Take(step) | Act::Confirm(step) => {
                let is_rolling_back = self.states[plan.node()].rollback_decision().is_some();
                let missing = fence.is_ok().then(|| what_is_missing(cluster, n, plan, step, is_rolling_back)).flatten();
                let would_reboot = step.kind == StepKind::Reboot && !cluster.nodes[n].has_target;
                let refusal = self.states[plan.node()].reason_against_reboot().filter(|_| would_reboot);
                let fence = fence.and(refusal.map_or(Ok(()), |why| fault(FaultKind::Refused, why)));
                let result = match (fence, missing) {
                    (Err(fault), _) => Err(fault),
                    (_, Some(_)) if has_patience => {
                        self.parts[place].waits = Some(act);
                        return Ok(());
                    }
                    (_, Some(fault)) => Err(fault),
                    _ if would_reboot => {
                        cluster.reboot(n)?;
                        self.parts[place].waits = Some(act);
                        if plan.ssh.is_none() {
                            self.kill();
                        }
                        return Ok(());
                    }
                    // A soak lasts for several turns of other agents.
                    _ if step.kind == StepKind::Soak && cluster.scenario.has_waves() && !dice.once_in(60) => {
                        self.parts[place].waits = Some(act);
                        return Ok(());
                    }
                    _ => take(cluster, n, plan, step, is_rolling_back)?,
                };
                Answer::Taken { result: result.map(|()| Value::Null), took: Span::ZERO }
            }
            Act::FindOut(step) => {
                let found = if node.is_done(step.kind) { ProbeState::Done } else { ProbeState::NotDone };
                Answer::Found(fence.map(|()| (found, Value::Null, String::new())))
            }
            Act::TellTurn { .. } if plan.is_restored_together() => {
                return Err("a server knows of a turn that the others cannot read in the journal".to_owned());
            }
            Act::TellTurn { class, .. } => Answer::Told(fence.map(|()| node.turned = Some(*class))),
            Act::AskNode => Answer::NodeMemory(link.map(|()| node.taken = false).map(|()| Some(node.history()))),
            Act::StandDown { .. } => {
                node.armed &= link.is_err();
                Answer::Done
            }
            Act::CleanUp => {
                if plan.steps().any(|step| step.kind == StepKind::Drain && self.states[plan.node()].has_begun(&step.id))
                {
                    cluster.lift_cordon(n);
                }
                Answer::Notes(Vec::new())
            }
            Act::Measure => Answer::Measured(Event::Measured {
                outages: Vec::new(),
                probes: 0,
                seen: 0,
                on_node: None,
                load: None,
                dns: None,
            }),
            Act::Reopen { .. } if link.is_err() && has_patience => {
                self.parts[place].waits = Some(act);
                return Ok(());
            }
            Act::Reopen { .. } | Act::Wait | Act::Leave { .. } | Act::LeaveWithoutJournal | Act::Finished { .. } => {
                let leaves = match act {
                    Act::Reopen { .. } => link.is_err(),
                    Act::Wait => self.is_left,
                    _ => true,
                };
                self.parts[place].is_over = leaves;
                self.is_left |= leaves && !matches!(act, Act::Finished { .. });
                Answer::Done
            }
            Act::Begin(_) | Act::NoteOnce(_) => Answer::Done,
        };
        Ok(())
    }
}

/// What a step waits for, as the fault with which it ends if that takes too long.
fn what_is_missing(cluster: &Cluster, n: usize, plan: &NodePlan, step: &Step, is_rolling_back: bool) -> Option<Fault> {
    let node = &cluster.nodes[n];
    let serves = if node.is_server {
        cluster.serves(node.data)
    } else {
        cluster.serves(Data::Present) || cluster.serves(Data::Restored)
    };
    // On the way back, a server whose own etcd does not serve may always be stopped.
    let asks_others = plan.way_back.class.has_shared_datastore() && !(is_rolling_back && !(node.is_up && serves));
    match step.kind {
        StepKind::Reboot if node.has_target => None,
        StepKind::Quorum | StepKind::Stop | StepKind::Reboot if asks_others => {
            fault::<()>(FaultKind::Refused, &cluster.may_stop(n).err()?).err()
        }
        StepKind::Baseline | StepKind::Gate | StepKind::Soak | StepKind::Backup | StepKind::Drain
            if !(node.is_up && serves) =>
        {
            fault::<()>(FaultKind::Inconclusive, "no API").err()
        }
        StepKind::ReceiveBackup if !cluster.nodes[0].has_power => fault::<()>(FaultKind::Failed, "n1 is away").err(),
        _ => None,
    }
}

/// The effect of a step. The outer error is a broken invariant.
fn take(
    cluster: &mut Cluster,
    n: usize,
    plan: &NodePlan,
    step: &Step,
    is_rolling_back: bool,
) -> Result<Result<(), Fault>, String> {
    let had_quorum = cluster.serves(Data::Present);
    let is_bad = cluster.bad_on == Some(n) && (step.kind == StepKind::Soak || !cluster.is_bad_late);
    let revision = || plan.restore.as_ref().and_then(|it| it.together.as_ref()).unwrap().revision;
    let node = &mut cluster.nodes[n];
    match step.kind {
        StepKind::Swap | StepKind::SwapBack | StepKind::Restore if node.is_up && !node.is_done(step.kind) => {
            return Ok(fault(FaultKind::Stale, "K3s has run since the stop"));
        }
        StepKind::Gate | StepKind::Soak if node.has_target == is_rolling_back || node.has_target && is_bad => {
            return Ok(fault(FaultKind::GateNo, "not well"));
        }
        StepKind::Stop if is_bad && plan.is_restored_together() => return Ok(fault(FaultKind::Failed, "K3s hangs")),
        StepKind::Backup => cluster.backup_of_present = Some(node.writes.clone()),
        StepKind::ReceiveBackup => node.has_backup = true,
        StepKind::ArmGuard => node.armed = true,
        StepKind::Stop => {
            node.stop();
            let keeps_quorum = plan.is_restored_together() || !had_quorum || cluster.serves(Data::Present);
            ensure(keeps_quorum, "a stop has cost etcd its majority")?;
        }
        StepKind::Swap | StepKind::SwapBack => node.has_target = step.kind == StepKind::Swap,
        StepKind::Hold => {
            node.marked = true;
            if node.is_up {
                return Ok(fault(FaultKind::Stale, "K3s has run since the stop"));
            }
        }
        StepKind::ExchangeRows => cluster.exchange_rows(n, revision())?,
        StepKind::Restore if !node.is_done(StepKind::Restore) => cluster.restore(n, revision())?,
        StepKind::Start => {
            node.start();
            node.is_away &= !is_rolling_back;
        }
        StepKind::Gate => (node.vouched, node.is_away, node.is_cordoned) = (!is_rolling_back, false, false),
        StepKind::Drain => {
            node.is_cordoned = true;
            if cluster.budget_on == Some(n) {
                return Ok(fault(FaultKind::Refused, "a budget allows no eviction"));
            }
        }
        StepKind::Commit | StepKind::Cleanup => {
            (node.ended, node.armed, node.marked) = (true, false, false);
            if plan.is_restored_together() {
                node.start();
            }
        }
        _ => {}
    }
    Ok(Ok(()))
}

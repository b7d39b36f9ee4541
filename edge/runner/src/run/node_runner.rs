//! The part of a run that works on one node, from its first record until it ends or is left for a later resume.
//!
//! [`NodeRunner`] does what the engine's [`Driver`] asks for: it writes the journal, runs steps, queries the node and
//! its cluster, and waits. It decides nothing itself. `leaving.rs` handles the cases in which a run is left unfinished.
//!
//! A *generation* numbers the processes that have controlled a run. The node's *fence* stores the highest one, and
//! rejects requests with a lower one. In the engine's names, a *turn* is the decision to roll back.

use std::time::Duration;

use belay_engine::{
    Act, Answer, Circumstances, Command, Driver, Event, Fault, FaultKind, NodeHistory, Record, RunState,
};
use belay_facts::{Facts, Mutant, mutated};
use belay_plan::NodePlan;
use belay_wire::Op;
use serde_json::Value;
use tokio::time::Instant;

use crate::gates::GateStates;
use crate::records::clock::Clock;
use crate::records::error::RunError;
use crate::records::holding::Holding;
use crate::records::recorder::{Recorder, Shared};
use crate::records::run_dir::RunDir;
use crate::records::step_error::{StepError, StepResult};
use crate::run::runner::Host;
use crate::session::{Session, link_fault};
use crate::steps;
use crate::steps::baseline::begin_canary_ahead;
use crate::steps::on_clone::take_on_clone;

/// How often a node that is waiting for others checks for a halt request.
const WAIT_FOR_OTHERS: Duration = Duration::from_millis(500);

/// Executes the run on one node: performs each [`Act`] of the engine's [`Driver`], and reports the result to it.
pub(super) struct NodeRunner {
    pub(super) recorder: Recorder,
    pub(super) session: Session,
    gate_states: GateStates,
    driver: Driver,
    /// The act that [`NodeRunner::run`] begins with, if a resume has already asked the driver for it.
    first_act: Option<Act>,
    /// Whether another node's run had been left unfinished before the last act was chosen. If that happened later, this
    /// node may still have to start K3s.
    knew_of_left_node: bool,
}

impl NodeRunner {
    /// Opens the link and the probe for a new run.
    pub(super) async fn connect(plan: &NodePlan, host: &Host, facts: Facts, dir: &RunDir) -> Result<Session, RunError> {
        let mut session = open_session(plan, host, facts, 1, dir).await?;
        // A node has one open run at a time. Refuse a second one before anything is written.
        match session.open_run().await?.filter(|held| held.run != plan.id) {
            Some(held) => Err(RunError::OpenRun(Box::new(Holding::of_node(held)))),
            None => Ok(session),
        }
    }

    /// Begins the run of a node with its first record.
    pub(super) fn begin(plan: NodePlan, session: Session, common: Shared) -> Result<Self, RunError> {
        let opened = open_event(&plan);
        let mut recorder = Recorder::new(plan, common, session.clock.clone());
        recorder.record(opened)?;
        Ok(Self {
            recorder,
            session,
            gate_states: GateStates::default(),
            driver: Driver::default(),
            first_act: None,
            knew_of_left_node: false,
        })
    }

    /// Resumes the run on a node: raises the generation of the node's fence, and adopts what the node did on its own in
    /// the meantime. `records` and `state` are the existing records and the state after them.
    pub(super) async fn resume(
        plan: &NodePlan,
        host: &Host,
        facts: Facts,
        (records, state): (Vec<Record>, RunState),
        common: Shared,
        back: bool,
    ) -> Result<Self, RunError> {
        let journal_generation = state.generation().max(1);
        let mut session = open_session(plan, host, facts, journal_generation, &common.dir).await?;
        let memory = session.node_memory().await.ok();
        if let Some(later) = memory.as_ref().and_then(|memory| memory.later.clone()) {
            return Err(RunError::LaterVersion { run: plan.id.clone(), later });
        }
        // If the node rolled back on its own after a boot, it has raised its generation above the journal's.
        let node_generation = memory.as_ref().map_or(0, |memory| memory.generation);
        let generation = journal_generation.max(node_generation) + if mutated(Mutant::KeepGeneration) { 0 } else { 1 };
        session.helper.generation = generation;
        let is_unopened = records.is_empty();
        let clock = session.clock.clone();
        let mut recorder = Recorder::new(plan.clone(), common, clock.clone()).continued(records, state, generation);
        if is_unopened {
            // The earlier process was killed after it made the directory and before its first record.
            recorder.record(open_event(plan))?;
        }
        recorder.record(Event::Resumed { by: current_user(), belay: env!("CARGO_PKG_VERSION").to_owned(), back })?;

        let mut runner = Self {
            recorder,
            session,
            gate_states: GateStates::default(),
            driver: Driver::resuming(),
            first_act: None,
            knew_of_left_node: false,
        };
        runner.take_over_from_node().await?;
        // Up to this point the run has waited only for the disk and the helper, because the API may be down for a long time.
        let says = format!(
            "resumed from the journal and the node's own records, {} ms after this command started",
            clock.process_age().as_millis()
        );
        runner.recorder.record(Event::Note { says })?;
        Ok(runner)
    }

    /// Whether this node is rolling back, or is about to.
    pub(super) fn is_rolling_back(&self) -> bool {
        self.recorder.is_rolling_back()
            || matches!(self.recorder.state().next(self.recorder.plan()), Command::Turn { .. })
    }

    /// Runs to completion. Returns whether a user requested a rollback.
    pub(super) async fn run(mut self) -> Result<bool, RunError> {
        let progress_reports = self.recorder.report_progress_to_sinks(self.session.cluster.latest_probe());
        let interrupt = self.recorder.interrupt();
        let result = tokio::select! {
            result = self.run_to_end() => Some(result),
            // This stops the current step like a kill does. A resume after the boot finds out whether it was done.
            () = interrupt.wait_until_left() => None,
        };
        progress_reports.abort();
        result.unwrap_or_else(|| Err(self.leave_for_shutdown()))
    }

    async fn run_to_end(&mut self) -> Result<bool, RunError> {
        let mut act = match self.first_act.take() {
            Some(act) => act,
            None => self.next_act(Answer::Done),
        };
        loop {
            if let Act::Finished { .. } = act {
                if self.session.is_on_clone() {
                    // After an error, the helper tries again when the link closes.
                    let _ = self.session.helper.link.remove_clone().await;
                } else {
                    self.publish_api_downtime().await;
                }
                return Ok(self.recorder.state().asked());
            }
            let answer = self.perform(act).await?;
            act = self.next_act(answer);
        }
    }

    /// Takes over what the node did by itself while it had no coordinator.
    async fn take_over_from_node(&mut self) -> Result<(), RunError> {
        let mut act = self.next_act(Answer::Done);
        while self.driver.is_adopting() {
            let answer = self.perform(act).await?;
            act = self.next_act(answer);
        }
        self.first_act = Some(act);
        Ok(())
    }

    pub(super) fn name(&self) -> &str {
        self.recorder.plan().node()
    }

    /// Tells the driver the result of the last act, and returns the next one.
    fn next_act(&mut self, answer: Answer) -> Act {
        self.knew_of_left_node = self.recorder.is_left_by_others();
        let recorder = &self.recorder;
        let journal_failed = recorder.journal_error().is_some();
        recorder.decide(|halt| {
            let circumstances = Circumstances { halt, journal_failed, must_wait: recorder.must_wait() };
            self.driver.next(recorder.plan(), recorder.state(), circumstances, answer)
        })
    }

    async fn perform(&mut self, act: Act) -> Result<Answer, RunError> {
        Ok(match act {
            Act::Begin(_) | Act::Finished { .. } => Answer::Done,
            Act::Journal(event) => {
                self.recorder.record(event)?;
                Answer::Done
            }
            Act::NoteOnce(says) => {
                let note = Event::Note { says };
                if !self.recorder.records().iter().any(|record| record.event == note) {
                    self.recorder.record(note)?;
                }
                Answer::Done
            }
            Act::Take(step) => {
                self.recorder.begin_step(&step);
                let began = Instant::now();
                let result = if self.session.is_on_clone() {
                    take_on_clone(&mut self.session, &mut self.gate_states, &step, &mut self.recorder).await
                } else {
                    steps::take(&mut self.session, &mut self.gate_states, &step, &mut self.recorder).await
                };
                let result = outcome(result)?;
                self.recorder.end_step();
                Answer::Taken { result: self.blame_node_shutdown(result).await, took: began.elapsed().into() }
            }
            Act::FindOut(step) => Answer::Found(steps::probe(&mut self.session, &step).await),
            Act::Confirm(step) => {
                let began = Instant::now();
                let result =
                    outcome(steps::confirm(&mut self.session, &mut self.gate_states, &step, &mut self.recorder).await)?;
                Answer::Taken { result, took: began.elapsed().into() }
            }
            Act::TellTurn { class, why } => {
                let seen = self.session.seen_revision().await.max(self.recorder.state().seen());
                let step = format!("{}.turn", self.session.node());
                let noted = self.session.note_on_node(&step, Op::Turn { seen, class, why }).await;
                Answer::Told(noted.map_err(|error| link_fault(&error)))
            }
            Act::StandDown { why } => {
                let step = format!("{}.stand-down", self.session.node());
                let _ = self.session.note_on_node(&step, Op::StandDown { why }).await;
                Answer::Done
            }
            Act::CleanUp => {
                Answer::Notes(steps::clean_up(&mut self.session, &mut self.gate_states, &self.recorder).await)
            }
            Act::Measure => Answer::Measured(self.measure().await),
            Act::Reopen { fault, .. } if self.session.is_on_clone() => {
                return Err(RunError::CloneLost { why: fault.message });
            }
            Act::Reopen { times, fault } => {
                self.reopen_link(times, &fault).await?;
                Answer::Done
            }
            Act::Wait if self.knew_of_left_node && self.recorder.is_left_by_others() => {
                return Err(RunError::Waited {
                    run: self.recorder.plan().id.clone(),
                    node: self.session.node().to_owned(),
                });
            }
            Act::Wait => {
                // An agent that is waiting to roll back has its rollback watchdog armed. If the renewal fails, the next
                // step encounters the same fault.
                if self.recorder.is_rolling_back() {
                    let _ = self.session.renew_lease().await;
                } else if self.recorder.is_baseline_near() {
                    begin_canary_ahead(&mut self.session, &mut self.gate_states, self.recorder.plan()).await;
                }
                self.recorder.wait_for_others(WAIT_FOR_OTHERS).await;
                Answer::Done
            }
            Act::AskNode => Answer::NodeMemory(self.ask_node().await),
            Act::Leave { why } => return Err(self.leave_to_new_owner(why)),
            Act::LeaveWithoutJournal => return Err(self.leave_unwritten()),
        })
    }

    /// Asks the node what it did on its own. The node must learn this process's generation first, because the rollback
    /// watchdog or a boot uses the next higher generation, which would otherwise equal this one.
    async fn ask_node(&mut self) -> Result<Option<NodeHistory>, Fault> {
        match self.session.claim_node().await {
            Err(fault) if fault.kind == FaultKind::Fenced || fault.kind.leaves_outcome_unknown() => Err(fault),
            _ => {
                self.session.node_memory().await.map(|memory| Some(memory.history)).map_err(|error| link_fault(&error))
            }
        }
    }
}

/// Separates a failed step (the inner error), which the engine handles, from an error that ends this process's work.
fn outcome(taken: StepResult<Value>) -> Result<Result<Value, Fault>, RunError> {
    match taken {
        Ok(proof) => Ok(Ok(proof)),
        Err(StepError::Failed(fault)) => Ok(Err(fault)),
        Err(StepError::Left(error)) => Err(error),
    }
}

/// Opens the connections to a node, and sets the destination for the copy of its backup.
async fn open_session(
    plan: &NodePlan,
    host: &Host,
    facts: Facts,
    generation: u64,
    dir: &RunDir,
) -> Result<Session, RunError> {
    let clock = Clock::of_this_machine();
    let mut session =
        Session::open(plan, host.destination.clone(), host.servers.clone(), facts, generation, clock).await?;
    session.artifact_path.clone_from(&host.artifact);
    session.rehearsing.make_from(host.copy.as_ref());
    let is_remote = host.destination.is_some();
    session.backup_copy = if is_remote { dir.backup_copy(plan) } else { None };
    Ok(session)
}

/// The first record of a run.
pub(super) fn open_event(plan: &NodePlan) -> Event {
    Event::Open {
        plan: plan.digest,
        from: plan.from.clone(),
        to: plan.to.clone(),
        by: current_user(),
        belay: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

/// The user of this process: `root`, or `root for anna` under sudo.
pub(super) fn current_user() -> String {
    belay_journal::this_process().user
}

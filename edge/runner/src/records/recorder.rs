//! Writes the journal of a run. Each event is made durable first, and then passed to the sinks.
//!
//! [`Recorder`] also owns the run's state, which it computes from the events, the requests to halt the run, and what
//! the user interface shows about the current step. It makes no decisions about the run, except what happens when the
//! journal cannot be written.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belay_cluster::Probe;
use belay_engine::{Command, EndState, Event, Halt, Permit, Proofs, Record, RunState};
use belay_facts::{Coordinator, Span};
use belay_journal::JournalError;
use belay_plan::{Moving, NodePlan, Step, StepKind};
use belay_steps::StepType;
use belay_steps::stored::UnreadableProof;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::records::clock::Clock;
use crate::records::error::RunError;
use crate::records::interrupt::Interrupt;
use crate::records::run_dir::{RunDir, log_name};
use crate::records::run_journal::RunJournal;
use crate::records::shared_states::SharedStates;
use crate::records::sink::{Progress, Sink};

/// How often the sinks receive the progress of the current step.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// The sinks of a run. The recorders of all its nodes share them.
pub type Sinks = Arc<Mutex<Vec<Box<dyn Sink>>>>;

pub fn share_sinks(sinks: Vec<Box<dyn Sink>>) -> Sinks {
    Arc::new(Mutex::new(sinks))
}

/// The resources that the recorders of all nodes in a run share.
pub struct Shared {
    pub dir: RunDir,
    pub journal: RunJournal,
    pub sinks: Sinks,
    pub interrupt: Interrupt,
    pub shared_states: SharedStates,
}

/// The journal of a run, its state, and the sinks that receive each record.
pub struct Recorder {
    plan: NodePlan,
    journal: RunJournal,
    dir: RunDir,
    shared_states: SharedStates,
    state: RunState,
    records: Vec<Record>,
    sinks: Sinks,
    current_step: Arc<Mutex<Option<CurrentStep>>>,
    clock: Clock,
    generation: u64,
    interrupt: Interrupt,
    this_process: Coordinator,
    /// Why the journal can no longer be written. It is set only while K3s may be down; the run then rolls back without
    /// the journal.
    journal_error: Option<JournalError>,
}

/// The running step, as reported to the sinks.
#[derive(Clone, Debug)]
struct CurrentStep {
    step: Step,
    began: Instant,
    doing: String,
    done: u64,
    total: u64,
}

impl Recorder {
    /// The recorder of a new run, whose journal has no records yet.
    #[must_use]
    pub fn new(plan: NodePlan, shared: Shared, clock: Clock) -> Self {
        let Shared { dir, journal, sinks, interrupt, shared_states } = shared;
        // Any existing halt request was meant for an earlier process, which exited before reading it.
        dir.remove_halt_request();
        Self {
            plan,
            journal,
            this_process: belay_journal::this_process(),
            journal_error: None,
            dir,
            shared_states,
            state: RunState::default(),
            records: Vec::new(),
            sinks,
            current_step: Arc::new(Mutex::new(None)),
            clock,
            generation: 1,
            interrupt,
        }
    }

    /// Continues an earlier run: takes over its records and their state, and writes new records with `generation`.
    #[must_use]
    pub fn continued(self, records: Vec<Record>, state: RunState, generation: u64) -> Self {
        Self { records, state, generation, ..self }
    }

    /// Writes an event durably to the journal, and then passes it to the sinks.
    pub fn record(&mut self, event: Event) -> Result<(), RunError> {
        let record = Record {
            run: self.plan.id.clone(),
            generation: self.generation,
            at: self.clock.wall(),
            up: self.clock.since_boot().as_millis(),
            boot: self.clock.boot_id().to_owned(),
            event,
        };
        let mut state = self.state.clone();
        state.apply(&self.plan, &record).map_err(|why| RunError::IllegalRecord {
            run: self.plan.id.clone(),
            source: belay_engine::IllegalEvent { record: self.records.len() + 1, event: "new".to_owned(), why },
        })?;
        let written = if self.journal_error.is_some() { Ok(()) } else { self.journal.append(&record) };
        if let Err(error) = written {
            // If K3s is up, stop here, so that nothing happens without a record. If K3s may be down, stopping would
            // leave it down, so roll back without this journal. The node's own journal records what is done.
            let may_stay_down = self.state.may_be_down(&self.plan) && state.may_be_down(&self.plan);
            if !may_stay_down {
                return Err(error.into());
            }
            let says = format!("{error}; K3s may be down, so Belay rolls back using only the node's journal");
            self.send_to_sinks(&Record { event: Event::Note { says }, ..record.clone() });
            self.journal_error = Some(error);
        }
        self.state = state;
        self.shared_states.set_state(self.plan.node(), &self.state);
        if matches!(record.event, Event::Outcome { .. } | Event::Probed { .. } | Event::Turn { .. } | Event::End { .. })
        {
            self.shared_states.wake_waiting_nodes();
        }
        self.send_to_sinks(&record);
        self.records.push(record);
        Ok(())
    }

    /// Saves this node's K3s log in the run's directory. Errors are ignored, because the run does not need the log.
    pub fn keep_log(&self, log: &str) {
        let _ = self.dir.write(&log_name(self.plan.node()), log.as_bytes());
    }

    /// Why the journal can no longer be written.
    pub const fn journal_error(&self) -> Option<&JournalError> {
        self.journal_error.as_ref()
    }

    /// Removes the journal error from the recorder, for use in the message that the process exits with.
    pub const fn take_journal_error(&mut self) -> Option<JournalError> {
        self.journal_error.take()
    }

    fn send_to_sinks(&self, record: &Record) {
        log::debug!("{} journals {}", self.plan.node(), serde_json::json!(record.event));
        for sink in self.sinks.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
            sink.event(self.plan.node(), record);
        }
    }

    /// Sets what the current step is doing, if there is no measure of its progress.
    pub fn set_activity(&self, doing: &str) {
        self.set_progress(doing, 0, 0);
    }

    /// Sets what the current step is doing, and how far it is. A `total` of 0 means that it is unknown.
    pub fn set_progress(&self, doing: &str, done: u64, total: u64) {
        if let Some(current) = self.current_step.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            current.doing = doing.to_owned();
            current.done = done;
            current.total = total;
        }
    }

    #[must_use]
    pub fn interrupt(&self) -> Interrupt {
        self.interrupt.clone()
    }

    /// Calls `next` with the reason to halt, if there is one.
    pub(crate) fn decide(&self, next: impl FnOnce(Option<&Halt>) -> belay_engine::Act) -> belay_engine::Act {
        if !self.plan.is_restored_together() {
            return next(self.halt_reason().as_ref());
        }
        // Servers that are restored together decide one at a time, so this lock is held until `next` returns.
        let mut restore_decision = self.shared_states.restore_decision();
        restore_decision.decide(self.shared_states.must_finish(self.plan.node()), self.halt_reason().as_ref(), next)
    }

    /// Why the run must halt: a user requested it, the maintenance window has closed, or another node rolled back.
    #[must_use]
    pub fn halt_reason(&self) -> Option<Halt> {
        if self.shared_states.must_finish(self.plan.node()) {
            return None;
        }
        if self.interrupt.is_halt_requested() {
            return Some(Halt::CtrlC);
        }
        if let Some(request) = self.dir.halt_request_for(&self.this_process) {
            return Some(Halt::Command { by: request.by.to_string() });
        }
        if self.state.has_stop_ahead(&self.plan)
            && let Some(why) = self.closed_window()
        {
            return Some(why);
        }
        match self.shared_states.permit(self.plan.node()) {
            Permit::GoBack { why } => Some(why),
            // K3s must not stay down on this node while it waits for a node that may never respond.
            Permit::Wait if self.is_left_by_others() && self.state.may_be_down(&self.plan) => {
                Some(Halt::OtherNodeUnreachable)
            }
            Permit::Go | Permit::Wait => None,
        }
    }

    /// The reason to halt, if the run may not take K3s down any more.
    #[must_use]
    pub fn closed_window(&self) -> Option<Halt> {
        (self.interrupt.are_stops_forbidden() || !self.is_in_allowance()).then_some(Halt::OutsideWindow)
    }

    /// A run that a user started needs no allowance from a policy. An unreadable allowance permits nothing.
    fn is_in_allowance(&self) -> bool {
        self.dir
            .allowance()
            .is_ok_and(|allowance| allowance.is_none_or(|it| it.may_stop_k3s(self.clock.wall(), self.clock.boot_id())))
    }

    /// Whether the journal has the decision to roll this node back.
    #[must_use]
    pub fn is_rolling_back(&self) -> bool {
        self.state.rollback_decision().is_some()
    }

    /// Whether this node must wait for other nodes.
    #[must_use]
    pub fn must_wait(&self) -> bool {
        self.shared_states.must_wait(self.plan.node())
    }

    /// Whether `baseline` is this node's next step, and will run soon.
    #[must_use]
    pub fn is_baseline_near(&self) -> bool {
        let is_next =
            matches!(self.state.next(&self.plan), Command::Do { step, .. } if step.kind == StepKind::Baseline);
        is_next && self.shared_states.is_upgraded_soon(self.plan.node())
    }

    /// Waits until this node may continue or another node starts a rollback, for at most `longest`.
    pub async fn wait_for_others(&self, longest: Duration) {
        let mut changes = self.shared_states.changes();
        let must_halt = || matches!(self.shared_states.permit(self.plan.node()), Permit::GoBack { .. });
        let waiting = async {
            while self.must_wait() && !must_halt() && !self.is_left_by_others() && changes.changed().await.is_ok() {}
        };
        let _ = tokio::time::timeout(longest, waiting).await;
        // If a halt is overruled, the caller calls this again immediately. Yield, so that the node that it waits for
        // gets a thread.
        tokio::task::yield_now().await;
    }

    /// Registers this node's drain, unless it conflicts with that of another node.
    ///
    /// # Errors
    /// The nodes for whose drains this one must wait, and why.
    pub fn begin_drain(&self, moving: Moving, ready: &BTreeMap<String, u32>) -> Result<(), String> {
        self.shared_states.begin_drain(self.plan.node(), moving, ready)
    }

    /// The result of this node's forward (non-rollback) step of this type, if that step is done.
    pub fn proof<S: StepType>(&self) -> Result<Option<S::Proof>, UnreadableProof> {
        self.state.proof::<S>(self.plan.node())
    }

    /// The results of earlier steps that the health checks compare with.
    pub fn proofs_for_gates(&self) -> Result<Proofs, UnreadableProof> {
        self.shared_states.read_proofs(&self.plan, &self.state)
    }

    /// Whether this node has started the forward (non-rollback) step of this kind.
    pub fn has_begun(&self, kind: StepKind) -> bool {
        self.state.has_begun(&format!("{}.{kind}", self.plan.node()))
    }

    pub fn has_any_node_done(&self, kind: StepKind) -> bool {
        self.shared_states.has_any_done(kind)
    }

    pub fn has_any_server_begun(&self, kind: StepKind) -> bool {
        self.shared_states.has_any_server_begun(kind)
    }

    /// How the run of this node is about to end, and why.
    pub fn coming_end(&self) -> Option<(EndState, String)> {
        if let Command::End { state, why } = self.state.next(&self.plan) { Some((state, why)) } else { None }
    }

    pub fn note(&mut self, says: String) -> Result<(), RunError> {
        self.record(Event::Note { says })
    }

    /// Whether all nodes have finished their steps, and none needs manual intervention.
    #[must_use]
    pub fn are_all_done_without_intervention(&self) -> bool {
        self.shared_states.are_all_done_without_intervention()
    }

    /// Whether another node's run was left unfinished, so that waiting for it is pointless.
    #[must_use]
    pub fn is_left_by_others(&self) -> bool {
        self.shared_states.is_left_for(self.plan.node())
    }

    /// Why the run must halt while it moves forward. Returns `None` during a rollback and past the point of no return,
    /// where the only safe option is to finish all steps.
    #[must_use]
    pub fn forward_halt_reason(&self) -> Option<Halt> {
        let can_start_rollback =
            !self.is_rolling_back() && self.plan.can_roll_back_from(self.state.reached(&self.plan));
        if can_start_rollback { self.halt_reason() } else { None }
    }

    #[must_use]
    pub const fn plan(&self) -> &NodePlan {
        &self.plan
    }

    #[must_use]
    pub const fn state(&self) -> &RunState {
        &self.state
    }

    #[must_use]
    pub fn records(&self) -> &[Record] {
        &self.records
    }

    /// Starts reporting this step's progress to the sinks.
    pub fn begin_step(&self, step: &Step) {
        let current =
            CurrentStep { step: step.clone(), began: Instant::now(), doing: String::new(), done: 0, total: 0 };
        *self.current_step.lock().unwrap_or_else(PoisonError::into_inner) = Some(current);
    }

    /// Stops reporting progress until the next [`Recorder::begin_step`].
    pub fn end_step(&self) {
        *self.current_step.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Starts a task that sends the current step's progress to the sinks several times a second, until it is aborted.
    pub fn report_progress_to_sinks(&self, latest: watch::Receiver<Option<Probe>>) -> JoinHandle<()> {
        let sinks = Arc::clone(&self.sinks);
        let current_step = Arc::clone(&self.current_step);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                let Some(current) = current_step.lock().unwrap_or_else(PoisonError::into_inner).clone() else {
                    continue;
                };
                let progress = Progress {
                    step: current.step.id,
                    doing: current.doing,
                    done: current.done,
                    total: current.total,
                    elapsed: Span::from(current.began.elapsed()),
                    deadline: current.step.deadline,
                    api: latest.borrow().map(|probe| probe.is_up()),
                };
                for sink in sinks.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
                    sink.progress(&progress);
                }
            }
        })
    }
}

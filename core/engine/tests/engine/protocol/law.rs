//! The real engine as an automaton. Its states are the reachable states of a run and of the coordinator's loop, found
//! by running the real [`Driver`] and applying its real events. In place of a journal and a loop, a coordinator of the
//! model has the numbers of two such states.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

use belay_engine::{
    Act, Answer, Circumstances, Command, Driver, EndState, Event, Fault, FaultKind, Halt, NodeHistory, ProbeState,
    Record, RunState, StepState,
};
use belay_facts::Span;
use belay_plan::{NodePlan, Reached, Step, StepKind};

mod terms;

pub use terms::*;

/// The number of a state of a run.
pub type Fold = u16;
/// The number of a state of a coordinator's loop.
pub type Loop = u16;
/// The number of a step of the plan or of one of its ways back.
pub type StepNo = u8;

/// Everything that the model needs to know about a state of a run.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    pub next: Next,
    pub turned: bool,
    pub ended: Option<End>,
    pub may_ask: bool,
    /// A number that grows with every record.
    pub progress: u16,
}

pub struct Law {
    plan: NodePlan,
    steps: Vec<Step>,
    memo: Mutex<Memo>,
}

#[derive(Default)]
struct Memo {
    states: Vec<(RunState, Standing)>,
    known: HashMap<String, Fold>,
    loops: Vec<Driver>,
    known_loops: HashMap<String, Loop>,
    advanced: HashMap<(Loop, Fold, Wish, Heard), (Loop, Todo)>,
}

impl Law {
    pub fn of(plan: NodePlan) -> Self {
        let mut steps: Vec<Step> = plan.steps().cloned().collect();
        for step in Reached::ALL.iter().flat_map(|reached| plan.inverse(*reached)) {
            if !steps.iter().any(|known| known.id == step.id) {
                steps.push(step);
            }
        }
        let law = Self { plan, steps, memo: Mutex::default() };
        let mut opened = RunState::default();
        let (from, to) = (law.plan.from.clone(), law.plan.to.clone());
        let event = Event::Open { plan: law.plan.digest, from, to, by: "model".into(), belay: "0".into() };
        opened.apply(&law.plan, &law.record(event)).unwrap();
        assert_eq!(law.number(&mut law.memo(), opened), Self::START);
        assert_eq!(Self::number_loop(&mut law.memo(), Driver::default()), Self::BEGINNING);
        assert_eq!(Self::number_loop(&mut law.memo(), Driver::resuming()), Self::RESUMING);
        law
    }

    /// The state of a run that has only been opened.
    pub const START: Fold = 0;
    /// The loop of a coordinator that begins a run.
    pub const BEGINNING: Loop = 0;
    /// The loop of a coordinator that resumes a run.
    pub const RESUMING: Loop = 1;

    fn memo(&self) -> MutexGuard<'_, Memo> {
        self.memo.lock().unwrap()
    }

    /// The number of different states of a run that were found.
    pub fn folds(&self) -> usize {
        self.memo().states.len()
    }

    pub fn kind(&self, step: StepNo) -> StepKind {
        self.steps[usize::from(step)].kind
    }

    pub fn name(&self, step: StepNo) -> &str {
        &self.steps[usize::from(step)].id
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().map(|step| step.id.as_str())
    }

    /// Whether the step belongs to the way forward.
    pub fn is_forward(&self, step: StepNo) -> bool {
        self.plan.steps().any(|forward| forward.id == self.steps[usize::from(step)].id)
    }

    pub fn standing(&self, fold: Fold) -> Standing {
        self.memo().states[usize::from(fold)].1
    }

    pub fn was_begun(&self, fold: Fold, step: StepNo) -> bool {
        self.memo().states[usize::from(fold)].0.tries(&self.steps[usize::from(step)].id) > 0
    }

    /// The state of a run, as [`belay_engine::permit`] needs it.
    #[allow(dead_code, reason = "only the model of whole clusters asks for it")]
    pub fn state(&self, fold: Fold) -> RunState {
        self.memo().states[usize::from(fold)].0.clone()
    }

    /// Continues a coordinator's loop until its host has something to do. `must_wait`: other nodes come first.
    pub fn advance(&self, driver: Loop, fold: Fold, asked: Wish, heard: Heard) -> (Loop, Todo) {
        let mut memo = self.memo();
        let key = (driver, fold, asked, heard);
        if let Some(known) = memo.advanced.get(&key) {
            return *known;
        }
        let state = memo.states[usize::from(fold)].0.clone();
        let mut driver = memo.loops[usize::from(driver)].clone();
        let halt = (asked == Wish::GoBack).then_some(&Halt::CtrlC);
        let now = Circumstances { halt, must_wait: asked == Wish::Wait, ..Circumstances::default() };
        let mut answer = heard.answer();
        let todo = loop {
            answer = match driver.next(&self.plan, &state, now, answer) {
                Act::Begin(_) | Act::NoteOnce(_) => Answer::Done,
                Act::CleanUp => Answer::Notes(Vec::new()),
                Act::Measure => Answer::Measured(Event::Measured {
                    outages: Vec::new(),
                    probes: 1,
                    seen: 0,
                    on_node: None,
                    load: None,
                    dns: None,
                }),
                Act::Journal(event) => {
                    let about = match &event {
                        Event::Intent { .. } => About::Intent,
                        Event::Outcome { step, .. } => About::Outcome(self.step_no(step)),
                        _ => About::Run,
                    };
                    break Todo::Journal { fold: self.after(&mut memo, fold, event), about };
                }
                Act::Take(step) | Act::Confirm(step) => break Todo::Take(self.step_no(&step.id)),
                Act::FindOut(step) => break Todo::FindOut(self.step_no(&step.id)),
                Act::TellTurn { .. } => break Todo::TellTurn,
                Act::StandDown { .. } => break Todo::StandDown,
                Act::AskNode => break Todo::AskNode,
                Act::Reopen { .. } => break Todo::Reopen,
                Act::Leave { .. } => break Todo::Leave,
                Act::Finished { state } => break Todo::Finished(End::of(state)),
                Act::LeaveWithoutJournal => panic!("every journal of the model can be written"),
                Act::Wait => break Todo::Wait,
            };
        };
        let next = (Self::number_loop(&mut memo, driver), todo);
        memo.advanced.insert(key, next);
        next
    }

    /// The state after a resume, which the coordinator journals before its loop begins.
    pub fn resumed(&self, fold: Fold) -> Fold {
        self.after(&mut self.memo(), fold, Event::Resumed { by: "model".into(), belay: "0".into(), back: false })
    }

    /// The state after the intent of a step, unless it has one already.
    pub fn intended(&self, fold: Fold, step: StepNo) -> Fold {
        let mut memo = self.memo();
        let (id, state) = (&self.steps[usize::from(step)].id, &memo.states[usize::from(fold)].0);
        if *state.step(id) == StepState::Intended {
            return fold;
        }
        let intent = Event::Intent { step: id.clone(), attempt: state.tries(id) + 1 };
        self.after(&mut memo, fold, intent)
    }

    /// The state after one more record.
    fn after(&self, memo: &mut Memo, fold: Fold, event: Event) -> Fold {
        let mut state = memo.states[usize::from(fold)].0.clone();
        self.append(&mut state, event);
        self.number(memo, state)
    }

    fn append(&self, state: &mut RunState, event: Event) {
        let record = self.record(event);
        state.apply(&self.plan, &record).unwrap_or_else(|why| panic!("{record:?} after {state:#?}: {why}"));
    }

    /// The generation is always 1, because the model keeps track of generations itself and others would only multiply
    /// the states.
    fn record(&self, event: Event) -> Record {
        let at = jiff::Timestamp::UNIX_EPOCH;
        Record { run: self.plan.id.clone(), generation: 1, at, up: 0, boot: "b".into(), event }
    }

    fn number(&self, memo: &mut Memo, state: RunState) -> Fold {
        let key = format!("{state:?}");
        if let Some(known) = memo.known.get(&key) {
            return *known;
        }
        let number = Fold::try_from(memo.states.len()).unwrap();
        let standing = self.stand(&state);
        memo.states.push((state, standing));
        memo.known.insert(key, number);
        number
    }

    fn number_loop(memo: &mut Memo, driver: Driver) -> Loop {
        let key = format!("{driver:?}");
        if let Some(known) = memo.known_loops.get(&key) {
            return *known;
        }
        let number = Loop::try_from(memo.loops.len()).unwrap();
        memo.loops.push(driver);
        memo.known_loops.insert(key, number);
        number
    }

    fn step_no(&self, id: &str) -> StepNo {
        StepNo::try_from(self.steps.iter().position(|known| known.id == id).unwrap()).unwrap()
    }

    fn progress(&self, state: &RunState) -> u16 {
        let steps = self.steps.iter().map(|step| {
            let tries = u16::try_from(state.tries(&step.id)).unwrap();
            3 * tries + u16::from(tries > 0 && *state.step(&step.id) != StepState::Intended)
        });
        let resumes = format!("{state:?}");
        let resumes = resumes.split_once("resumes: ").and_then(|(_, rest)| rest.split_once(',')).unwrap();
        let resumes: u16 = resumes.0.parse().unwrap();
        steps.sum::<u16>() + resumes + u16::from(state.rollback_decision().is_some()) + u16::from(state.end().is_some())
    }

    fn stand(&self, state: &RunState) -> Standing {
        let next = match state.next(&self.plan) {
            Command::Do { step, .. } => Next::Do(self.step_no(&step.id)),
            Command::Probe { step } => Next::Probe(self.step_no(&step.id)),
            Command::Turn { .. } => Next::Turn,
            Command::Leave { .. } => Next::Leave,
            Command::End { state, .. } => Next::End(End::of(state)),
            Command::Finished { state } => Next::Finished(End::of(state)),
        };
        Standing {
            next,
            turned: state.rollback_decision().is_some(),
            ended: state.end().map(End::of),
            may_ask: state.request_rollback(&self.plan, &Halt::CtrlC).is_some(),
            progress: self.progress(state),
        }
    }
}

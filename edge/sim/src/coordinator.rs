//! The coordinator of a simulated run. It uses the same [`Driver`] as the real runner, with a simulated disk and link.

use std::path::Path;
use std::rc::Rc;

use belay_engine::{Act, Answer, Circumstances, Command, Driver, EndState, Event, Fault, Halt, Record, RunState};
use belay_facts::{Mutant, Span, mutated};
use belay_journal::{Disk as _, DiskFile as _, Durable, Journal, JournalError, read_on};
use belay_plan::{NodePlan, Reached, StepKind};

use crate::helper::{parse_fence, read_node_run};
use crate::node_run::Op;
use crate::story::Story;
use crate::{Group, Invariant, SimDisk, Station, World, places};

mod act;

/// Why a coordinator has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Left {
    Ended(EndState),
    /// It was killed or could not continue. The run can be resumed.
    Gone(String),
    /// Its journal is damaged.
    Damaged(String),
}

/// One coordinator process that executes a run.
pub struct Coordinator {
    plan: Rc<NodePlan>,
    pub disk: SimDisk,
    journal: Journal<SimDisk>,
    pub state: RunState,
    pub records: Vec<Record>,
    generation: u64,
    /// How often the channel was reopened.
    channel: u32,
    pub story: Story,
    reserve_freed: bool,
    /// The journal takes no more records, and K3s may be down.
    journal_failed: bool,
    driver: Driver,
    /// What to do first.
    first: Option<Act>,
    interrupted: bool,
    /// Whether this is a second coordinator with a copy of the run's directory. It goes no further than the last step
    /// of the run.
    pub rival: bool,
}

const RECONNECTS: u32 = 5;

fn gone(error: &JournalError) -> Left {
    match error {
        JournalError::Damaged { .. } => Left::Damaged(error.to_string()),
        _ => Left::Gone(error.to_string()),
    }
}

fn io(error: std::io::Error) -> Left {
    Left::Gone(error.to_string())
}

impl Coordinator {
    /// Like the runner's `Runner::open` with `RunDir::create`.
    pub fn open(world: &mut World) -> Result<Self, Left> {
        let disk = SimDisk::new(Rc::clone(&world.desk), Group::Coordinator);
        let durable = Durable(&disk);
        durable.create_dir(Path::new(places::DESK_RUN), 0o700).map_err(io)?;
        let _ = durable.remove(Path::new(places::DESK_RESERVE));
        let mut reserve = disk.create_new(Path::new(places::DESK_RESERVE)).map_err(io)?;
        reserve.sync_all().map_err(io)?;
        let path = Path::new(places::DESK_JOURNAL);
        // The journal of a process that was killed early may have no record yet.
        let exists = disk.read(path).is_ok();
        let journal = if exists {
            Journal::open_exclusive_on(disk.clone(), path)
        } else {
            Journal::create_on(disk.clone(), path)
        };
        let journal = journal.map_err(|error| gone(&error))?;
        // Write the plan last: without it nobody could resume the run.
        durable.replace(Path::new(places::DESK_PLAN), b"plan", 0o600).map_err(io)?;
        let mut new = Self::of(world, disk, journal);
        let opened = new.opened();
        new.record(world, opened)?;
        Ok(new)
    }

    fn of(world: &World, disk: SimDisk, journal: Journal<SimDisk>) -> Self {
        Self {
            plan: Rc::new(world.shape.plan.clone()),
            disk,
            journal,
            state: RunState::default(),
            records: Vec::new(),
            generation: 1,
            channel: 0,
            story: Story::default(),
            reserve_freed: false,
            journal_failed: false,
            driver: Driver::default(),
            first: None,
            interrupted: false,
            rival: false,
        }
    }

    fn opened(&self) -> Event {
        let (plan, from, to) = (self.plan.digest, self.plan.from.clone(), self.plan.to.clone());
        Event::Open { plan, from, to, by: "sim".to_owned(), belay: "0".to_owned() }
    }

    /// Like the runner's `Runner::resume`. `acknowledged` is the number of records that were known to be durable.
    pub fn resume(world: &mut World, disk: SimDisk, back: bool, acknowledged: u64) -> Result<Self, Left> {
        let path = Path::new(places::DESK_JOURNAL);
        let journal = Journal::open_exclusive_on(disk.clone(), path).map_err(|error| gone(&error))?;
        let (records, _) = read_on::<Record>(&disk, path).map_err(|error| gone(&error))?;
        let records: Vec<Record> = records.into_iter().map(|record| record.body).collect();
        if (records.len() as u64) < acknowledged {
            let what = format!("{acknowledged} records were acknowledged, {} are there", records.len());
            world.violate(Invariant::ChainHolds, what);
        }
        let plan = world.shape.plan.clone();
        let state = RunState::replay(&plan, &records);
        let state = state.map_err(|error| Left::Damaged(error.to_string()))?;
        if let Some(end) = state.end().filter(|end| *end != EndState::NeedsHuman) {
            return Err(Left::Ended(end));
        }
        let journal_generation = state.generation().max(1);
        // Like the helper's answer to `remember`: its journal, and the fence, which a boot may have raised further.
        let fence =
            world.node.borrow().read(Path::new(places::FENCE)).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        let fence = fence.ok().and_then(|text| parse_fence(&text)).map_or(0, |(generation, _)| generation);
        let node_generation = read_node_run(world).map_or(0, |run| run.generation).max(fence);
        let generation = journal_generation.max(node_generation) + u64::from(!mutated(Mutant::KeepGeneration));
        let mut new = Self::of(world, disk, journal);
        (new.state, new.generation) = (state, generation);
        records.iter().for_each(|record| {
            let _ = new.story.check_record(&plan, record);
        });
        new.records = records;
        if new.records.is_empty() {
            let opened = new.opened();
            new.record(world, opened)?;
        }
        new.record(world, Event::Resumed { by: "sim".to_owned(), belay: "0".to_owned(), back })?;
        new.driver = Driver::resuming();
        new.adopt(world)?;
        Ok(new)
    }

    /// Reads a run that has ended.
    pub fn read_ended(world: &World, disk: SimDisk) -> Option<Self> {
        let path = Path::new(places::DESK_JOURNAL);
        let journal = Journal::open_exclusive_on(disk.clone(), path).ok()?;
        let (records, _) = read_on::<Record>(&disk, path).ok()?;
        let records: Vec<Record> = records.into_iter().map(|record| record.body).collect();
        let mut read = Self::of(world, disk, journal);
        read.state = RunState::replay(&world.shape.plan, &records).ok()?;
        read.records = records;
        Some(read)
    }

    pub fn record(&mut self, world: &mut World, event: Event) -> Result<(), Left> {
        let at = jiff::Timestamp::from_millisecond(world.wall).unwrap_or(jiff::Timestamp::UNIX_EPOCH);
        let record = Record {
            run: self.plan.id.clone(),
            generation: self.generation,
            at,
            up: world.up,
            boot: world.boot.to_string(),
            event,
        };
        let mut state = self.state.clone();
        if let Err(why) = state.apply(&self.plan, &record) {
            world.violate(Invariant::SameEnd, format!("the engine refuses its own event: {why}: {:?}", record.event));
            return Err(Left::Gone(why.to_owned()));
        }
        if !self.journal_failed
            && let Err(error) = self.append(world, &record)
        {
            // Like the runner's `Book`: while K3s is down, the way back continues without a journal, and the node
            // remembers it.
            if self.disk.is_dead() || !(self.state.may_be_down(&self.plan) && state.may_be_down(&self.plan)) {
                return Err(gone(&error));
            }
            self.journal_failed = true;
        }
        world.log_trace(|| {
            format!("{}journal {}: {:?}", if self.rival { "rival " } else { "" }, self.journal.records(), record.event)
        });
        self.state = state;
        if let Some((invariant, what)) = self.story.check_record(&self.plan, &record) {
            world.violate(invariant, what);
        }
        self.records.push(record);
        Ok(())
    }

    fn append(&mut self, world: &mut World, record: &Record) -> Result<(), JournalError> {
        let Err(error) = self.journal.append(record) else { return Ok(()) };
        world.settle();
        if self.disk.is_dead() || self.reserve_freed || !error.is_full_disk() {
            return Err(error);
        }
        self.reserve_freed = true;
        if Durable(&self.disk).remove(Path::new(places::DESK_RESERVE)).is_err() {
            return Err(error);
        }
        self.journal.reopen()?;
        self.journal.append(record).map(|_| ())
    }

    /// The number of acknowledged records.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        self.journal.records()
    }

    /// Executes one command of the engine.
    pub fn step(&mut self, world: &mut World) -> Result<(), Left> {
        if self.disk.is_dead() {
            return Err(Left::Gone("killed".to_owned()));
        }
        let mut act = self.first.take().unwrap_or_else(|| self.next(Answer::Done));
        loop {
            let answer = self.act(world, act)?;
            if self.driver.is_idle() {
                return Ok(());
            }
            act = self.next(answer);
        }
    }

    /// Takes over what the node has done by itself.
    fn adopt(&mut self, world: &mut World) -> Result<(), Left> {
        let mut act = self.next(Answer::Done);
        while self.driver.is_adopting() {
            let answer = self.act(world, act)?;
            act = self.next(answer);
        }
        self.first = Some(act);
        Ok(())
    }

    fn next(&mut self, answer: Answer) -> Act {
        let now = Circumstances {
            halt: self.interrupted.then_some(&Halt::CtrlC),
            journal_failed: self.journal_failed,
            ..Circumstances::default()
        };
        self.driver.next(&self.plan, &self.state, now, answer)
    }

    fn act(&mut self, world: &mut World, act: Act) -> Result<Answer, Left> {
        Ok(match act {
            Act::Begin(command) => {
                self.arrive(world, &command)?;
                Answer::Done
            }
            Act::Journal(event) => {
                let rollback_from = match &event {
                    Event::Turn { reached, .. } => Some(*reached),
                    _ => None,
                };
                let is_end = matches!(event, Event::End { .. });
                let has_recent_note =
                    self.records.iter().rev().nth(1).is_some_and(|r| matches!(r.event, Event::Note { .. }));
                self.record(world, event)?;
                let node_knows = || read_node_run(world).is_ok_and(|run| run.turned.is_some());
                if rollback_from.is_some_and(|reached| reached != Reached::Prepared)
                    && !has_recent_note
                    && !node_knows()
                {
                    world.violate(Invariant::TurnTold, "the run has turned, and its node does not know");
                }
                if is_end {
                    let _ = Durable(&self.disk).remove(Path::new(places::DESK_RESERVE));
                }
                Answer::Done
            }
            Act::NoteOnce(says) => {
                let note = Event::Note { says };
                if !self.records.iter().any(|record| record.event == note) {
                    self.record(world, note)?;
                }
                Answer::Done
            }
            Act::Take(step) => {
                let result = self.effect(world, &step);
                self.alive()?;
                Answer::Taken { result, took: Span::ZERO }
            }
            Act::FindOut(step) => {
                Answer::Found(self.find_out(world, &step).map(|(state, proof)| (state, proof, String::new())))
            }
            Act::Confirm(step) => Answer::Taken { result: self.confirm(world, &step), took: Span::ZERO },
            Act::TellTurn { class, .. } => {
                let seen = world.seen.max(self.state.seen());
                Answer::Told(self.ask(world, Op::Turn { seen, class }, false).map(drop))
            }
            Act::StandDown { .. } => {
                let _ = self.ask(world, Op::StandDown, false);
                Answer::Done
            }
            Act::CleanUp => Answer::Notes(Vec::new()),
            Act::Measure => Answer::Measured(measured(world)),
            Act::Reopen { times, fault } => {
                self.alive()?;
                self.reopen(world, times, &fault)?;
                Answer::Done
            }
            Act::Wait => Answer::Done,
            Act::AskNode => Answer::NodeMemory(self.ask_node(world)),
            Act::Leave { why } => {
                let measured = measured(world);
                self.record(world, measured)?;
                return Err(Left::Gone(why));
            }
            Act::LeaveWithoutJournal => return Err(Left::Gone("its journal takes no records".to_owned())),
            Act::Finished { state } => return Err(Left::Ended(state)),
        })
    }

    /// Activates the faults of the station that a command leads to.
    fn arrive(&mut self, world: &mut World, command: &Command) -> Result<(), Left> {
        let station = match command {
            Command::Do { step, .. } => {
                if self.rival && matches!(step.kind, StepKind::Commit | StepKind::Cleanup) {
                    return Err(Left::Gone("the rival gives up".to_owned()));
                }
                match step.id.split('.').nth(1) {
                    Some("back") => Station::Back(step.kind),
                    Some("back2") => Station::Fall(step.kind),
                    _ => Station::Forward(step.kind),
                }
            }
            Command::Probe { .. } => Station::Probe,
            Command::Turn { .. } => Station::Turn,
            Command::End { .. } => Station::End,
            Command::Leave { .. } | Command::Finished { .. } => return Ok(()),
        };
        world.arrive(station);
        self.apply_own_faults(world)
    }

    fn alive(&self) -> Result<(), Left> {
        if self.disk.is_dead() { Err(Left::Gone("killed".to_owned())) } else { Ok(()) }
    }

    /// Waits until the node can be reached again.
    fn reopen(&mut self, world: &mut World, times: u32, fault: &Fault) -> Result<(), Left> {
        for _ in times..=RECONNECTS {
            world.advance(1000);
            if !world.node.borrow().power && world.dice.once_in(2) {
                world.boot();
            }
            if let crate::world::LinkFate::Down(left) = &mut world.link {
                *left = left.saturating_sub(1);
                if *left == 0 {
                    world.link = crate::world::LinkFate::Fine;
                }
                continue;
            }
            if world.node.borrow().power {
                self.channel += 1;
                return Ok(());
            }
        }
        let measured = measured(world);
        self.record(world, measured)?;
        Err(Left::Gone(format!("the node is lost: {}", fault.message)))
    }
}

/// The probe has seen a part of the revisions that clients have seen.
fn measured(world: &mut World) -> Event {
    let seen = world.seen.saturating_sub(world.dice.below(3));
    Event::Measured { outages: Vec::new(), probes: 1, seen, on_node: None, load: None, dns: None }
}

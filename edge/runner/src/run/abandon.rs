use belay_engine::{EndState, Event, RunState};
use belay_journal::{Journal, JournalError, LockError};

use crate::records::clock::Clock;
use crate::records::error::RunError;
use crate::records::interrupt::Interrupt;
use crate::records::recorder::{Recorder, Shared, share_sinks};
use crate::records::run_dir::RunDir;
use crate::records::run_journal::RunJournal;
use crate::records::shared_states::SharedStates;
use crate::run::node_runner::{current_user, open_event};

/// Marks a run as abandoned in the coordinator's journal, at a user's request. The nodes have already released the run,
/// or do not know it.
///
/// # Errors
/// If the run has ended, another process is executing it, or its directory cannot be read or written.
pub fn abandon(dir: &RunDir, why: &str) -> Result<(), RunError> {
    let plan = dir.plan()?;
    let journal = match Journal::open_exclusive(&dir.journal_path()) {
        Err(JournalError::Locked(LockError::Held { .. })) => return Err(dir.in_use_error()),
        opened => RunJournal::new(opened?, dir),
    };
    let mut states = dir.states()?;
    let is_over = |state: &RunState| state.end().is_some_and(|end| end != EndState::NeedsHuman);
    if let Some(end) = dir.end()?
        && states.values().all(is_over)
    {
        return Err(RunError::Ended { run: plan.id, state: end.name().to_owned() });
    }
    let shared_states = SharedStates::new(plan.clone());
    let (sinks, interrupt) = (share_sinks(Vec::new()), Interrupt::default());
    for (position, node) in plan.nodes.into_iter().enumerate() {
        let state = states.remove(node.node()).unwrap_or_default();
        if is_over(&state) {
            continue;
        }
        // The records of the plan's first node omit its name.
        let name = (position > 0).then(|| node.node().to_owned());
        let journal = name.as_deref().map_or_else(|| journal.clone(), |name| journal.for_node(name));
        let records = dir.records_of(name.as_deref())?;
        let (sinks, interrupt, shared_states) = (sinks.clone(), interrupt.clone(), shared_states.clone());
        let shared = Shared { dir: dir.clone(), journal, sinks, interrupt, shared_states };
        let generation = state.generation() + 1;
        let missing_first_event = records.is_empty().then(|| open_event(&node));
        let recorder = Recorder::new(node, shared, Clock::of_this_machine());
        let mut recorder = recorder.continued(records, state, generation);
        if let Some(event) = missing_first_event {
            recorder.record(event)?;
        }
        let (by, belay) = (current_user(), env!("CARGO_PKG_VERSION").to_owned());
        recorder.record(Event::Resumed { by, belay, back: false })?;
        recorder.record(Event::End { state: EndState::Abandoned, why: why.to_owned() })?;
    }
    dir.clean_up();
    Ok(())
}

//! Shows a run of another process by reading its journal.

use std::collections::BTreeMap;
use std::time::Duration;

use belay_engine::{Event, Record};
use belay_facts::Span;
use belay_operations::Error;
use belay_plan::{NodePlan, Plan};
use belay_runner::{Clock, Progress, RunDir, Sink};

use crate::display::Display;
use crate::output;

/// How often Belay looks for new records.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Shows a run until it ends. With `until_released`, also returns when the process that executes the run has exited.
pub async fn follow(dir: &RunDir, plan: &Plan, until_released: bool) -> Result<(), Error> {
    let mut display = output::is_text().then(|| Display::new(plan));
    let clock = Clock::of_this_machine();
    let mut records_shown = 0;
    let mut size = 0;
    let mut reported_interruption = false;
    // The intent of the current step of each node, by its name.
    let mut current: BTreeMap<String, Record> = BTreeMap::new();
    loop {
        let new_size = std::fs::metadata(dir.journal_path()).map_or(0, |meta| meta.len());
        if new_size != size {
            size = new_size;
            let records = dir.records_of_all()?;
            for entry in records.iter().skip(records_shown) {
                let (node, record) = (entry.node_in(plan), &entry.record);
                if let Some(display) = &mut display {
                    display.event(node, record);
                }
                update_current(&mut current, node, record);
            }
            records_shown = records.len();
            // Other nodes of the run may still be in progress.
            let is_over = || !matches!(dir.end(), Ok(None));
            if records.last().is_some_and(|entry| matches!(entry.record.event, Event::End { .. })) && is_over() {
                return Ok(());
            }
        }
        if !dir.is_held() && until_released {
            return Ok(());
        }
        if !reported_interruption && !dir.is_held() {
            reported_interruption = true;
            output::print_note(&format!(
                "The run was interrupted. Continue with `belay resume {0}`, or roll back with `belay rollback {0}`",
                dir.id()
            ));
        }
        if let Some(display) = display.as_mut() {
            let intents = current.iter().filter_map(|(node, record)| Some((plan.node(node)?, record)));
            intents
                .filter_map(|(plan, record)| step_progress(plan, record, &clock))
                .for_each(|progress| display.progress(&progress));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Remembers the intent of the step that is active on the node after this record.
fn update_current(current: &mut BTreeMap<String, Record>, node: &str, record: &Record) {
    match &record.event {
        Event::Intent { .. } => {
            current.insert(node.to_owned(), record.clone());
        }
        Event::Outcome { .. }
        | Event::Probed { .. }
        | Event::Turn { .. }
        | Event::Superseded { .. }
        | Event::End { .. } => {
            current.remove(node);
        }
        _ => {}
    }
}

/// The duration of the current step. The journal does not record what the step is doing, or whether the API is up.
fn step_progress(plan: &NodePlan, intent: &Record, clock: &Clock) -> Option<Progress> {
    let Event::Intent { step, .. } = &intent.event else { return None };
    // Uptimes can only be compared within one boot of one machine.
    let elapsed = (intent.boot == clock.boot_id())
        .then(|| clock.since_boot().as_millis().saturating_sub(intent.up))
        .map_or(Span::ZERO, Span::millis);
    let deadline = plan.any_step(step).map_or(Span::ZERO, |step| step.deadline);
    Some(Progress { step: step.clone(), doing: String::new(), done: 0, total: 0, elapsed, deadline, api: None })
}

//! Who holds an unfinished run: for the messages that refuse a second run, and for what a user can do about it.
//!
//! [`Holding`] comes from the run's directory or from a node. It only describes the run; whether the new run is refused
//! is up to the callers.

use std::collections::BTreeSet;
use std::fmt;

use belay_engine::{EndState, Event};
use belay_facts::{Coordinator, Life};
use belay_node::Held;
use belay_wire::LaterVersion;
use serde::Serialize;

use crate::records::error::RunError;
use crate::records::run_dir::RunDir;

/// A run that has not ended: who holds it and since when, whether that process still runs, and how far the run is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Holding {
    pub run: String,
    pub by: Option<Coordinator>,
    pub life: Life,
    /// A clause about the last known event: `n1.keep started`.
    pub last: String,
    /// Set if a later version of Belay has done something in the run that this one does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub later: Option<LaterVersion>,
    /// Whether the node reports that it has started to restore the rollback copy, and has not finished.
    #[serde(skip)]
    pub is_replacing_data: bool,
}

impl Holding {
    /// Builds this from a node's report of its unfinished run.
    #[must_use]
    pub fn of_node(held: Held) -> Self {
        let Held { run, by, life, last, later, is_replacing_data, .. } = held;
        // If the process is on this machine, look for it here. The node can see only processes of its own.
        let life = by.as_ref().map_or(life, |by| match belay_journal::life(by, std::path::Path::new("/proc")) {
            Life::Elsewhere => life,
            seen_here => seen_here,
        });
        Self { run, by, life, last, later, is_replacing_data }
    }

    /// The suggested next step for the user.
    #[must_use]
    pub fn hint(&self) -> String {
        format!("{}. `belay status` shows the current state", self.next_step())
    }

    fn next_step(&self) -> String {
        let run = &self.run;
        if let Some(later) = &self.later {
            return later.hint(run);
        }
        match (self.life, &self.by) {
            (Life::Lives, _) => {
                format!(
                    "follow it with `belay watch {run}` or stop it safely with `belay halt {run}`; try again when it \
                     has ended"
                )
            }
            (Life::Paused, Some(by)) => format!(
                "unpause it with `kill -CONT {0}`, then stop it with `belay halt {run}`; or take over: `kill -9 \
                 {0}`, then `belay resume {run}` or `belay rollback {run}`",
                by.pid
            ),
            (Life::Elsewhere, Some(by)) => format!(
                "on {}: follow it with `belay watch {run}`, stop it with `belay halt {run}`, or, if it was \
                 interrupted, take over with `belay resume {run}` or `belay rollback {run}`; to take over from here, \
                 first copy its directory runs/{run} into this state directory",
                by.host
            ),
            _ => format!(
                "continue it with `belay resume {run}`, roll it back with `belay rollback {run}`, or end it in its \
                 current state with `belay abandon {run}`"
            ),
        }
    }
}

impl fmt::Display for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "run {} is unfinished ({})", self.run, self.last)?;
        if let Some(later) = &self.later {
            return write!(f, "; it {later}");
        }
        match &self.by {
            Some(by) => write!(f, "; {by} has held it since {}, {}", by.since(), self.life.clause()),
            None => Ok(()),
        }
    }
}

impl RunDir {
    /// Who holds this run, according to its directory.
    #[must_use]
    pub fn holding(&self) -> Holding {
        let (by, life) = belay_journal::holder(&self.journal_path());
        let last = match self.records_of_all() {
            Ok(records) => last_clause(records.iter().map(|it| (it.node.as_deref(), &it.record.event))),
            Err(error) => error.to_string(),
        };
        let later = match self.ensure_known() {
            Err(RunError::LaterVersion { later, .. }) => Some(later),
            _ => None,
        };
        Holding { run: self.id(), by, life, last, later, is_replacing_data: false }
    }

    /// The error for a run that another process is already executing.
    pub(crate) fn in_use_error(&self) -> RunError {
        RunError::OpenRun(Box::new(self.holding()))
    }
}

/// Describes the last event. Nodes that have ended are ignored while the run is still unfinished on another node.
fn last_clause<'a>(events: impl DoubleEndedIterator<Item = (Option<&'a str>, &'a Event)> + Clone) -> String {
    let is_final = |event: &Event| matches!(event, Event::End { state, .. } if *state != EndState::NeedsHuman);
    let ended_nodes: BTreeSet<_> = events.clone().filter(|(_, event)| is_final(event)).map(|(node, _)| node).collect();
    let is_over = events.clone().all(|(node, _)| ended_nodes.contains(&node));
    let of_open_nodes = events.clone().rev().filter(|(node, _)| is_over || !ended_nodes.contains(node));
    let mut newest_first = of_open_nodes.chain(events.rev().filter(|(_, event)| !matches!(event, Event::End { .. })));
    newest_first.find_map(|(_, event)| event_clause(event)).unwrap_or_else(|| "nothing was done yet".to_owned())
}

fn event_clause(event: &Event) -> Option<String> {
    Some(match event {
        Event::Intent { step, .. } => format!("{step} started"),
        Event::Outcome { step, ok: true, .. } => format!("{step} done"),
        Event::Outcome { step, .. } => format!("{step} not done"),
        Event::Turn { .. } => "rollback started".to_owned(),
        Event::Superseded { .. } => "another process took over its node".to_owned(),
        Event::End { state: EndState::NeedsHuman, .. } => "needs manual intervention".to_owned(),
        Event::End { state: EndState::Restored, .. } => "rolled back".to_owned(),
        Event::End { state, .. } => format!("ended: {state}"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by(host: &str) -> Coordinator {
        Coordinator {
            user: "root for anna".into(),
            host: host.into(),
            pid: 4242,
            started: 1,
            boot: "b".into(),
            since: 1_795_452_002_000,
        }
    }

    #[test]
    fn the_holder_of_a_run_is_named_with_the_ways_to_take_over() {
        let held = |life| {
            let (by, last) = (Some(by("laptop")), "n1.keep started".into());
            Holding { run: "r1".into(), by, life, last, later: None, is_replacing_data: false }
        };
        let sentence = held(Life::Paused).to_string();
        for word in
            ["run r1", "n1.keep started", "root for anna on laptop", "process 4242", "2026-11-23T16:40:02Z", "paused"]
        {
            assert!(sentence.contains(word), "{word}: {sentence}");
        }
        assert!(held(Life::Lives).hint().contains("belay halt r1"));
        assert!(held(Life::Gone).hint().contains("belay resume r1"));
        assert!(held(Life::Paused).hint().contains("kill -CONT 4242"));
        let elsewhere = held(Life::Elsewhere).hint();
        assert!(elsewhere.starts_with("on laptop: ") && elsewhere.contains("belay rollback r1"), "{elsewhere}");
    }

    #[test]
    fn a_process_that_the_node_cannot_see_is_found_on_this_machine() {
        let own = belay_journal::this_process();
        let (run, life, last) = ("r1".into(), Life::Elsewhere, "x".into());
        let held = Held { run, generation: 1, by: Some(own), life, last, later: None, is_replacing_data: false };
        assert_eq!(Holding::of_node(held).life, Life::Lives);
    }

    #[test]
    fn a_run_that_is_open_on_an_agent_is_not_called_committed() {
        let begun = Event::Intent { step: "a1.drain".into(), attempt: 1 };
        let [committed, human, restored] = [EndState::Committed, EndState::NeedsHuman, EndState::Restored]
            .map(|state| Event::End { state, why: String::new() });
        let events = [(Some("a1"), &begun), (None, &committed), (Some("a1"), &human), (Some("a1"), &restored)];
        let clauses = [0, 2, 3, 4].map(|count| last_clause(events.into_iter().take(count)));
        assert_eq!(clauses, ["nothing was done yet", "a1.drain started", "needs manual intervention", "rolled back"]);
    }

    #[test]
    fn between_two_nodes_the_last_step_of_the_first_is_named() {
        let (waits, begun) =
            (Event::Note { says: String::new() }, Event::Intent { step: "n1.commit".into(), attempt: 1 });
        let committed = Event::End { state: EndState::Committed, why: String::new() };
        assert_eq!(
            last_clause([(Some("a1"), &waits), (None, &begun), (None, &committed)].into_iter()),
            "n1.commit started"
        );
    }
}

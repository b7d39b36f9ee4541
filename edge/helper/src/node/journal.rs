//! Appends to the node's journal of a run. Each record also updates the run's state, the audit trail and the metrics.

use std::path::Path;

use belay_facts::Coordinator;
use belay_journal::audit::AuditLine;
use belay_journal::{Journal, JournalError};

use crate::files::clock::Now;
use crate::files::node_paths::NodePaths;
use crate::node::approval::Accepted;
use crate::node::metrics;
use crate::node::record::{NodeEvent, NodeRecord};
use crate::node::run::NodeRun;

/// The environment variable with the number of the record after which a test build of the helper kills itself.
pub const CRASH_AFTER_RECORD: &str = "BELAY_HELPER_CRASH_AFTER_RECORD";

/// The journal of one run, open for appending, together with the run's current state.
#[derive(Debug)]
pub struct NodeJournal {
    journal: Journal,
    pub run: NodeRun,
    generation: u64,
    /// The user on whose behalf the records are written, for the audit trail. `None` if the node acts on its own.
    user: Option<String>,
}

pub(crate) fn user_at_host(by: &Coordinator) -> String {
    format!("{}@{}", by.user, by.host)
}

impl NodeJournal {
    /// Opens the journal of `run`, or creates it.
    ///
    /// # Errors
    /// When the journal is in use or damaged, or cannot be created.
    pub fn open(places: &NodePaths, run: &str, generation: u64) -> Result<Self, JournalError> {
        let path = places.run_dir(run).join("journal");
        let create_error = |source| JournalError::Create { path: path.clone(), source };
        if let Some(dir) = path.parent() {
            belay_journal::durable::create_dir(dir, 0o700).map_err(create_error)?;
        }
        let exists = Path::new(&path).exists();
        let journal = if exists { Journal::open_exclusive(&path)? } else { Journal::create(&path)? };
        let run = NodeRun::read(places, run)?.unwrap_or_else(|| NodeRun { id: run.to_owned(), ..NodeRun::default() });
        Ok(Self { journal: journal.crash_variable(CRASH_AFTER_RECORD), run, generation, user: None })
    }

    pub(crate) fn written_for(self, by: Option<&Coordinator>) -> Self {
        Self { user: by.map(user_at_host), ..self }
    }

    /// Appends an event. Once this returns, the event survives a power cut.
    ///
    /// # Errors
    /// When the event cannot be made durable; then the effect must not begin.
    pub fn append(&mut self, places: &NodePaths, ev: NodeEvent) -> Result<(), JournalError> {
        #[cfg(test)]
        cut::count().map_err(|source| JournalError::Create { path: places.run_dir(&self.run.id), source })?;
        let now = Now::read(places);
        let record = NodeRecord {
            run: self.run.id.clone(),
            generation: self.generation,
            wall: now.wall,
            up: now.uptime.as_millis(),
            boot: now.boot_id,
            belay: env!("CARGO_PKG_VERSION").to_owned(),
            ev,
        };
        self.journal.append(&record)?;
        self.run.add(&record);
        // A clone's journal is removed with the clone, so its audit lines could not be compared with anything.
        if !places.is_clone() {
            self.audit_line(places, &record.ev).send(&places.run);
        }
        metrics::write(places, &self.run, record.wall);
        Ok(())
    }

    fn audit_line(&self, places: &NodePaths, event: &NodeEvent) -> AuditLine {
        AuditLine::of_run(&self.run.id)
            .with("node", Some(self.run.node.as_deref().unwrap_or("-")))
            .with_record(self.journal.records(), self.journal.last_hash())
            .with("event", Some(event.name()))
            .with("step", event.step())
            .with("user", self.user.as_ref())
            .with("approver", Accepted::read(places, &self.run.id).map(|accepted| accepted.approver))
            .with("plan", self.run.plan)
    }
}

/// Simulates a kill for tests: after a number of records the journals of this thread refuse all others, so no
/// effect that needs a record begins.
#[cfg(test)]
pub mod cut {
    use std::cell::Cell;
    use std::io;

    thread_local! {
        static LEFT: Cell<Option<usize>> = const { Cell::new(None) };
    }

    /// Lets this thread write `records` more records; `None` removes the limit.
    pub fn after(records: Option<usize>) {
        LEFT.set(records);
    }

    pub(super) fn count() -> io::Result<()> {
        match LEFT.get() {
            Some(0) => Err(io::Error::other("killed here")),
            Some(left) => {
                LEFT.set(Some(left - 1));
                Ok(())
            }
            None => Ok(()),
        }
    }
}

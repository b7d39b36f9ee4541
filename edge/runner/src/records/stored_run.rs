//! Reads a run from its directory, and replays its journal to compute its state. It also detects a run that a later
//! version of Belay wrote, which this version may show but must not continue.

use belay_engine::{ClusterEnd, Event, IllegalEvent, NodeStates, Record, RunState, cluster_end};
use belay_plan::{NodePlan, Outline, Plan};
use belay_wire::LaterVersion;

use crate::records::error::RunError;
use crate::records::memo::Memo;
use crate::records::run_dir::RunDir;

/// A run, as read from its directory. If a later version of Belay wrote it, this has the parts that are known here (ADR
/// 0022).
#[derive(Clone, Debug)]
pub struct StoredRun {
    pub plan: NodePlan,
    pub records: Vec<Record>,
    /// The state after all records, or the reason why their sequence is invalid.
    pub state: Result<RunState, IllegalEvent>,
    /// Set if the run has something unknown, so that this version must not act on it.
    pub later: Option<LaterVersion>,
}

impl StoredRun {
    /// Whether the run has ended. Returns false if the sequence of its records is invalid.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.state.as_ref().is_ok_and(RunState::is_over)
    }
}

type Replayed = (NodeStates, Option<jiff::Timestamp>);

impl RunDir {
    /// Reads plan and journal, and computes the state of the run. This is for showing a run. Call
    /// [`RunDir::ensure_known`] before acting on one.
    ///
    /// # Errors
    /// If one of them is missing, damaged or edited, or if this version cannot read anything of a later version's plan.
    pub fn load(&self) -> Result<StoredRun, RunError> {
        let (plan, mut unknown) = self.known_part()?;
        let (plan, records) = (self.first_of(plan)?, self.records()?);
        let state = RunState::replay(&plan, &records);
        if let Some(what) = state.as_ref().ok().and_then(RunState::unknown).filter(|what| !contains(&unknown, what)) {
            unknown.push(what.to_owned());
        }
        // All names are known, but a later version may allow what this one does not.
        if unknown.is_empty() && later_writer_version(&records).is_some() {
            unknown.extend(plan.lints_of_run().first().map(|lint| format!("the rules of its plan ({lint})")));
            unknown.extend(state.as_ref().err().map(|illegal| format!("the order of its records ({illegal})")));
        }
        let later =
            (!unknown.is_empty()).then(|| LaterVersion { belay: writer_version(&records), what: unknown.join(", ") });
        Ok(StoredRun { plan, records, state, later })
    }

    /// How the entire run ended, or `None` while it is unfinished on any node.
    ///
    /// # Errors
    /// If the plan or the journal cannot be read, or a node's sequence of records is invalid.
    pub fn end(&self) -> Result<Option<ClusterEnd>, RunError> {
        Ok(cluster_end(&self.states()?))
    }

    /// The state of the run on each of its nodes.
    ///
    /// # Errors
    /// If the plan or the journal cannot be read, or a node's sequence of records is invalid.
    pub fn states(&self) -> Result<NodeStates, RunError> {
        self.replayed().map(|(states, _)| states)
    }

    /// The state of the run on each of its nodes, and the time of the last record.
    ///
    /// # Errors
    /// Like [`RunDir::states`].
    pub fn replayed(&self) -> Result<Replayed, RunError> {
        static RUNS: Memo<Replayed> = Memo::new();
        match [self.plan_path(), self.journal_path()].map(std::fs::read) {
            [Ok(plan), Ok(journal)] => RUNS.get_or_parse(self.path(), &[plan, journal].concat(), || self.replay()),
            _ => self.replay(),
        }
    }

    fn replay(&self) -> Result<Replayed, RunError> {
        let (mut states, mut last) = (NodeStates::new(), None);
        let plan = self.plan()?;
        for (node, records) in plan.nodes.iter().zip(self.records_by_node(&plan)?) {
            let state = RunState::replay(node, &records)
                .map_err(|source| RunError::IllegalRecord { run: self.id(), source })?;
            states.insert(node.node().to_owned(), state);
            last = last.max(records.last().map(|record| record.at));
        }
        Ok((states, last))
    }

    /// The parts of the plan that this version knows, for showing the journal.
    ///
    /// # Errors
    /// Like [`RunDir::load`], but not for a damaged journal.
    pub fn shown_plan(&self) -> Result<Plan, RunError> {
        self.known_part().map(|(plan, _)| plan)
    }

    /// The parts of the plan that this version knows, and the names of the unknown parts.
    fn known_part(&self) -> Result<(Plan, Vec<String>), RunError> {
        let Outline { plan, unknown } = self.outline()?;
        match plan {
            Some(plan) => Ok((plan, unknown)),
            None => {
                let belay = writer_version(&self.records().unwrap_or_default());
                Err(RunError::LaterVersion { run: self.id(), later: LaterVersion { belay, what: unknown.join(", ") } })
            }
        }
    }

    /// Refuses a run that has something unknown to this version, which could neither finish nor undo that.
    ///
    /// # Errors
    /// Names the version of Belay that knows it. All other errors in the run are left to the methods that read it.
    pub fn ensure_known(&self) -> Result<(), RunError> {
        match self.load() {
            Err(error @ RunError::LaterVersion { .. }) => Err(error),
            Ok(StoredRun { later: Some(later), .. }) => Err(RunError::LaterVersion { run: self.id(), later }),
            _ => Ok(()),
        }
    }
}

fn contains(names: &[String], name: &str) -> bool {
    names.iter().any(|one| one == name)
}

/// The Belay version that understands the entire run: the first later version that wrote to it, or else the one that started it.
fn writer_version(records: &[Record]) -> String {
    later_writer_version(records).or_else(|| records.iter().find_map(process_version)).unwrap_or_default().to_owned()
}

fn later_writer_version(records: &[Record]) -> Option<&str> {
    let this_version = version_numbers(env!("CARGO_PKG_VERSION"));
    records.iter().filter_map(process_version).find(|belay| version_numbers(belay) > this_version)
}

/// The Belay version of the process that writes from this record on. `None` unless the record opens or resumes the run.
fn process_version(record: &Record) -> Option<&str> {
    match &record.event {
        Event::Open { belay, .. } | Event::Resumed { belay, .. } => Some(belay),
        _ => None,
    }
}

/// The numbers of a version, so that `0.10.1` comes after `0.9.0`.
fn version_numbers(version: &str) -> Vec<u64> {
    version.split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect()
}

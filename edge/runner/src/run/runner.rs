//! One run, on all nodes of its plan, from its first record until it ends or is left for a later resume.
//!
//! [`Runner`] opens the directory and the journal of a run, and lets a [`NodeRunner`] work on each node at the same
//! time. The engine's `permit` says which of them has to wait for others.

use std::collections::BTreeMap;
use std::path::PathBuf;

use belay_engine::{ClusterEnd, EndState, RunState};
use belay_facts::{Destination, Facts};
use belay_journal::{Journal, JournalError, LockError};
use belay_plan::{NodePlan, Plan};
use tokio::task::JoinSet;

use crate::records::error::RunError;
use crate::records::interrupt::Interrupt;
use crate::records::recorder::{Shared, Sinks, share_sinks};
use crate::records::run_dir::RunDir;
use crate::records::run_journal::RunJournal;
use crate::records::shared_states::SharedStates;
use crate::records::sink::Sink;
use crate::run::batches::in_batches;
use crate::run::node_runner::NodeRunner;
use crate::session::ServerNode;

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub end: ClusterEnd,
    /// Whether a user requested a rollback.
    pub asked: bool,
}

impl Outcome {
    #[must_use]
    pub const fn exit_code(&self) -> u8 {
        self.end.exit_code(self.asked)
    }
}

/// What a run needs to work on a node.
#[derive(Clone, Debug)]
pub struct Host {
    /// The node's address for SSH, or `None` if the node is this machine.
    pub destination: Option<Destination>,
    /// The other servers of the cluster. For an agent, one of them provides the API. Before a server is stopped, all of
    /// them are queried.
    pub servers: Vec<ServerNode>,
    /// The verified K3s binary in the coordinator's cache.
    pub artifact: PathBuf,
    /// The backup copy from which a clone is created, with the keys that decrypt it.
    pub copy: Option<crate::stored_copy::StoredCopy>,
}

/// The hosts of a run by the names of their nodes.
pub type Hosts = BTreeMap<String, Host>;

/// Carries out one run on all its nodes.
pub struct Runner {
    dir: RunDir,
    shared_states: SharedStates,
    nodes: Vec<NodeRunner>,
    /// Why the run could not be resumed on one node, if the other nodes continue without it.
    resume_error: Option<RunError>,
}

impl Runner {
    /// Opens a new run: the links and probes of its nodes, then its directory and journal.
    ///
    /// # Errors
    /// If one of them cannot be opened. Nothing has changed on any node then.
    pub async fn open(
        plan: Plan,
        hosts: &Hosts,
        facts: &Facts,
        dir: &RunDir,
        sinks: Vec<Box<dyn Sink>>,
        interrupt: Interrupt,
    ) -> Result<Self, RunError> {
        let mut connections = Vec::new();
        for node in &plan.nodes {
            let facts = facts.of_node(node.node()).ok_or_else(|| missing(node, "it is not in the facts"))?;
            let (host, node, dir) = (host(hosts, node)?.clone(), node.clone(), dir.clone());
            connections.push(async move { NodeRunner::connect(&node, &host, facts, &dir).await });
        }
        let sessions = in_batches(connections).await?;
        let yaml = plan.to_yaml().map_err(|error| RunError::Plan { run: plan.id.clone(), why: error.to_string() })?;
        let journal = RunJournal::new(dir.create(&yaml, facts)?, dir);
        let sinks = share_sinks(sinks);
        let shared_states = SharedStates::new(plan.clone());
        let mut nodes = Vec::new();
        for (plan, session) in plan.nodes.into_iter().zip(sessions) {
            let shared = shared(dir, &journal, &plan, nodes.is_empty(), (&sinks, &interrupt, &shared_states));
            nodes.push(NodeRunner::begin(plan, session, shared)?);
        }
        Ok(Self { dir: dir.clone(), shared_states, nodes, resume_error: None })
    }

    /// Resumes an unfinished run. `roll_back` is set if the user requested a rollback.
    ///
    /// # Errors
    /// If the run has ended, another process is executing it, or its directory cannot be read.
    pub async fn resume(
        dir: &RunDir,
        hosts: &Hosts,
        sinks: Vec<Box<dyn Sink>>,
        interrupt: Interrupt,
        roll_back: bool,
    ) -> Result<Self, RunError> {
        // Check this first: opening a journal for writing already changes it.
        dir.ensure_known()?;
        let plan = dir.plan()?;
        let journal = match Journal::open_exclusive(&dir.journal_path()) {
            Err(JournalError::Locked(LockError::Held { .. })) => return Err(dir.in_use_error()),
            opened => RunJournal::new(opened?, dir),
        };
        let shared_states = SharedStates::new(plan.clone());
        let mut unfinished_nodes = Vec::new();
        for (position, (node, records)) in plan.nodes.iter().zip(dir.records_by_node(&plan)?).enumerate() {
            let state = RunState::replay(node, &records)
                .map_err(|source| RunError::IllegalRecord { run: node.id.clone(), source })?;
            shared_states.set_state(node.node(), &state);
            if state.end().is_none_or(|end| end == EndState::NeedsHuman) {
                unfinished_nodes.push((position, node, records, state));
            }
        }
        if let Some(end) = shared_states.end()
            && unfinished_nodes.is_empty()
        {
            return Err(RunError::Ended { run: plan.id.clone(), state: end.name().to_owned() });
        }
        let facts = dir.facts("facts.json").ok_or_else(|| RunError::Plan {
            run: plan.id.clone(),
            why: "its facts.json is missing or cannot be read".to_owned(),
        })?;
        // Once a node has to finish the run, a request to roll back is ignored.
        let roll_back = roll_back && !plan.nodes.iter().any(|node| shared_states.must_finish(node.node()));
        let sinks = share_sinks(sinks);
        let mut nodes = Vec::new();
        let mut resume_error = None;
        for (position, node, records, state) in unfinished_nodes {
            let facts = facts.of_node(node.node()).ok_or_else(|| missing(node, "it is not in the facts"))?;
            let shared = shared(dir, &journal, node, position == 0, (&sinks, &interrupt, &shared_states));
            let before = (records, state);
            match NodeRunner::resume(node, host(hosts, node)?, facts, before, shared, roll_back).await {
                Ok(node) => nodes.push(node),
                // An unreachable node must not leave the others in the middle of their upgrade.
                Err(error) => {
                    shared_states.leave(node.node());
                    resume_error.get_or_insert(error);
                }
            }
        }
        match resume_error {
            Some(error) if nodes.is_empty() => Err(error),
            resume_error => Ok(Self { dir: dir.clone(), shared_states, nodes, resume_error }),
        }
    }

    /// Whether the run is rolling back. Even after a rollback was requested, this is false if the run had already
    /// started to commit, and so can no longer roll back.
    #[must_use]
    pub fn is_rolling_back(&self) -> bool {
        self.nodes.iter().any(NodeRunner::is_rolling_back)
    }

    /// Runs to completion.
    ///
    /// # Errors
    /// If the journal cannot be written, or a node is unreachable for too long. The run stays unfinished, and can be resumed.
    pub async fn run(self) -> Result<Outcome, RunError> {
        let Self { dir, shared_states, nodes, resume_error } = self;
        let mut running = JoinSet::new();
        for node in nodes {
            let name = node.name().to_owned();
            running.spawn(async move { node.run().await.map_err(|error| (name, error)) });
        }
        let mut is_rollback_requested = false;
        let mut first_error = resume_error;
        while let Some(ended) = running.join_next().await {
            match ended {
                Ok(Ok(by_user)) => is_rollback_requested |= by_user,
                Ok(Err((node, error))) => {
                    shared_states.leave(&node);
                    // The first error is the cause. Nodes that were waiting for others only report that they stopped waiting.
                    first_error.get_or_insert(error);
                }
                Err(panicked) => std::panic::resume_unwind(panicked.into_panic()),
            }
        }
        match (first_error, shared_states.end()) {
            (Some(error), _) => Err(error),
            (None, Some(end)) => {
                dir.clean_up();
                Ok(Outcome { end, asked: is_rollback_requested })
            }
            (None, None) => Err(RunError::Plan { run: dir.id(), why: "one of its nodes was never started".to_owned() }),
        }
    }
}

/// The resources for one node's recorder. The records of the plan's first node omit its name.
fn shared(
    dir: &RunDir,
    journal: &RunJournal,
    plan: &NodePlan,
    is_first: bool,
    (sinks, interrupt, shared_states): (&Sinks, &Interrupt, &SharedStates),
) -> Shared {
    Shared {
        dir: dir.clone(),
        journal: if is_first { journal.clone() } else { journal.for_node(plan.node()) },
        sinks: sinks.clone(),
        interrupt: interrupt.clone(),
        shared_states: shared_states.clone(),
    }
}

fn host<'a>(hosts: &'a Hosts, plan: &NodePlan) -> Result<&'a Host, RunError> {
    hosts.get(plan.node()).ok_or_else(|| missing(plan, "no login is configured for it"))
}

fn missing(plan: &NodePlan, why: &str) -> RunError {
    RunError::Plan { run: plan.id.clone(), why: format!("{}: {why}", plan.node()) }
}

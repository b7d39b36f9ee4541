//! The requests of a run to the helper on its node, over a new link if the old one broke.
//!
//! A *generation* numbers the processes that have controlled a run. Each request that changes the node carries it, so
//! that the node can reject a process that was replaced.

use std::path::Path;

use belay_engine::NodeHistory;
use belay_facts::{EtcdFacts, Span};
use belay_node::{Held, LinkError};
use belay_plan::{Step, StepKind};
use belay_wire::{
    LaterVersion, Mutation, Observation, Op, Progress as NodeProgress, Reply, Request, StartupWork, StepMode,
};

use super::short_deadlines::shortened_in_tests;
use super::{ClusterAccess, NodeHelper, Session};

/// What a node remembers of a run, from its own journal.
pub struct NodeMemory {
    pub history: NodeHistory,
    /// The highest generation that the node knows. The node raises it on its own when it rolls back after a boot.
    pub generation: u64,
    /// Set if a later version of Belay did something on the node that its helper does not know.
    pub later: Option<LaterVersion>,
}

/// Added to a step's own deadline, so that the helper's report of a missed deadline still arrives.
const ANSWER_GRACE: Span = Span::seconds(20);
/// The timeout for a query to the helper. It is longer than the helper's own limits, so that the response still arrives
/// and is not left unread in the channel.
pub const QUESTION_TIMEOUT: Span = Span::seconds(45);

impl Session {
    fn mutation(&self, step: &str, way: StepMode, deadline: Span, op: Op) -> Request {
        Request::Mutate(Mutation {
            run: self.info.run.clone(),
            generation: self.helper.generation,
            channel: self.helper.channel,
            step: step.to_owned(),
            way,
            target: self.helper.target.clone(),
            deadline,
            op,
        })
    }

    /// Asks the node to do a step, or with [`StepMode::Probe`] whether it has done it.
    pub async fn request_step(
        &mut self,
        step: &Step,
        mode: StepMode,
        op: Op,
        progress: impl FnMut(NodeProgress),
    ) -> Result<Reply, LinkError> {
        let is_forward_start = step.kind == StepKind::Start && !step.id.contains(".back.");
        let deadline = if is_forward_start { shortened_in_tests(step.deadline) } else { step.deadline };
        let request = self.mutation(&step.id, mode, deadline, op);
        let what = match mode {
            StepMode::Do => format!("run step {}", step.id),
            StepMode::Probe => format!("check whether {} was done", step.id),
        };
        self.helper.call(&mut self.cluster, &request, &what, step.deadline + ANSWER_GRACE, progress).await
    }

    /// Asks the node to do a step, and sends it a file with the request.
    pub async fn request_step_with_file(
        &mut self,
        step: &Step,
        op: Op,
        file: &Path,
        progress: impl FnMut(NodeProgress),
    ) -> Result<Reply, LinkError> {
        if self.helper.link.is_broken() {
            self.reconnect().await?;
        }
        let request = self.mutation(&step.id, StepMode::Do, step.deadline, op);
        let what = format!("run step {}", step.id);
        let within = step.deadline + ANSWER_GRACE;
        self.helper.link.call_with_file(&request, file, &what, within, progress).await
    }

    /// Makes the node write a journal record that is not a step of the plan.
    pub async fn note_on_node(&mut self, step: &str, op: Op) -> Result<(), LinkError> {
        let request = self.mutation(step, StepMode::Do, QUESTION_TIMEOUT, op);
        match self
            .helper
            .call(&mut self.cluster, &request, "write a journal record", QUESTION_TIMEOUT + ANSWER_GRACE, |_| {})
            .await?
        {
            Reply::Noted => Ok(()),
            _ => Err(self.helper.unexpected_reply("write a journal record")),
        }
    }

    /// Asks the node what it remembers of this run.
    pub async fn node_memory(&mut self) -> Result<NodeMemory, LinkError> {
        let request = Request::Remember { run: self.info.run.clone() };
        let what = "report its records of the run";
        match self.helper.call(&mut self.cluster, &request, what, QUESTION_TIMEOUT + ANSWER_GRACE, |_| {}).await? {
            Reply::Remembered {
                turned, class, generation, ended, guard, stopped, started, put_back, later, ..
            } => {
                let guard = guard.map(|report| self.watchdog_warning(&report));
                let history = NodeHistory { turned, class, stopped, started, put_back, ended, guard };
                Ok(NodeMemory { history, generation, later })
            }
            _ => Err(self.helper.unexpected_reply("remember")),
        }
    }

    /// See [`NodeHelper::observe`].
    pub async fn observe(&mut self) -> Result<Observation, LinkError> {
        self.helper.observe(&mut self.cluster).await
    }

    /// What K3s is working on, and whether the node shuts down.
    pub async fn startup_work(&mut self) -> Result<StartupWork, LinkError> {
        let request = Request::StartupWork {
            unit: self.helper.target.unit.clone(),
            data_dir: self.helper.target.data_dir.clone(),
        };
        match self
            .helper
            .call(&mut self.cluster, &request, "report K3s startup progress", QUESTION_TIMEOUT, |_| {})
            .await?
        {
            Reply::StartupWork(work) => Ok(*work),
            _ => Err(self.helper.unexpected_reply("report K3s startup progress")),
        }
    }

    /// Whether the node's operating system requests a reboot.
    pub async fn asks_for_reboot(&mut self) -> Result<bool, LinkError> {
        if self.helper.link.is_broken() {
            self.reconnect().await?;
        }
        Ok(self.helper.link.inspect(self.clock.wall()).await?.node.helper.asks_for_reboot.is_some())
    }

    /// The run that has not ended on the node, if there is one.
    pub async fn open_run(&mut self) -> Result<Option<Held>, LinkError> {
        if self.helper.link.is_broken() {
            self.reconnect().await?;
        }
        self.helper.link.held().await
    }

    /// The last lines of the unit's log and of containerd's log. They are empty if the node does not answer.
    pub async fn last_log_lines(&mut self, lines: u32) -> (Vec<String>, Vec<String>) {
        let request = Request::Log {
            unit: self.helper.target.unit.clone(),
            data_dir: self.helper.target.data_dir.clone(),
            lines,
        };
        match self.helper.call(&mut self.cluster, &request, "show its log", QUESTION_TIMEOUT, |_| {}).await {
            Ok(Reply::Log { unit, containerd }) => (unit, containerd),
            _ => (Vec::new(), Vec::new()),
        }
    }

    /// See [`NodeHelper::ask`].
    pub async fn ask_helper(&mut self, request: &Request, what: &str, within: Span) -> Result<Reply, LinkError> {
        self.helper.ask(&mut self.cluster, request, what, within).await
    }
}

impl NodeHelper {
    /// Sends a request to the node, over a new link if the old one is broken.
    async fn call(
        &mut self,
        cluster: &mut ClusterAccess,
        request: &Request,
        what: &str,
        within: Span,
        progress: impl FnMut(NodeProgress),
    ) -> Result<Reply, LinkError> {
        if self.link.is_broken() {
            self.reconnect(cluster).await?;
        }
        self.link.call(request, what, within, progress).await
    }

    /// Sends a request that changes nothing on the node.
    pub async fn ask(
        &mut self,
        cluster: &mut ClusterAccess,
        request: &Request,
        what: &str,
        within: Span,
    ) -> Result<Reply, LinkError> {
        self.call(cluster, request, what, within, |_| {}).await
    }

    /// The current state of the K3s unit and its process.
    pub async fn observe(&mut self, cluster: &mut ClusterAccess) -> Result<Observation, LinkError> {
        self.observe_unit(cluster, false).await
    }

    /// The same, with the digest of the running executable.
    pub async fn observe_executable(&mut self, cluster: &mut ClusterAccess) -> Result<Observation, LinkError> {
        self.observe_unit(cluster, true).await
    }

    async fn observe_unit(&mut self, cluster: &mut ClusterAccess, digest: bool) -> Result<Observation, LinkError> {
        let (unit, data_dir) = (self.target.unit.clone(), self.target.data_dir.clone());
        let request = Request::Observe { unit, data_dir, digest };
        match self.call(cluster, &request, "report the state of the K3s service", QUESTION_TIMEOUT, |_| {}).await? {
            Reply::Observation(observation) => Ok(*observation),
            _ => Err(self.unexpected_reply("report the state of the K3s service")),
        }
    }

    /// The status of the etcd member on this node.
    ///
    /// # Errors
    /// The reason why the node did not report it.
    pub async fn etcd_status(&mut self, cluster: &mut ClusterAccess) -> Result<EtcdFacts, String> {
        match self.ask(cluster, &Request::Etcd, "report its etcd status", Span::seconds(10)).await {
            Ok(Reply::Etcd { etcd, .. }) => Ok(*etcd),
            Ok(_) => Err(format!("{} sent an unexpected response", self.link.node())),
            Err(error) => Err(error.to_string()),
        }
    }

    /// The helper sent a reply that does not belong to the request.
    fn unexpected_reply(&self, what: &str) -> LinkError {
        LinkError::Confused { node: self.link.node().to_owned(), what: what.to_owned() }
    }
}

use std::sync::OnceLock;

use belay_checks::Knowledge;
use belay_facts::Destination;
use belay_plan::{ClusterPlan, Plan};
use belay_report::Mark;
use belay_runner::knowledge::Known;
use belay_runner::{Clock, StateDir};

use crate::args::OutputFormat;
use crate::error::CommandError;
use crate::output;

/// The options and the knowledge that all commands share.
pub struct Context {
    pub state: StateDir,
    pub format: OutputFormat,
    /// Whether runs leave their JSON output and the message about an error to a pass of the policy.
    pub is_in_pass: bool,
    /// The node from `--node`. If `None`, a command acts on the node in its plan, or on this machine.
    node: Option<Destination>,
    /// Loaded at the first use.
    known: OnceLock<Known>,
}

impl Context {
    pub const fn new(state: StateDir, format: OutputFormat, node: Option<Destination>) -> Self {
        Self { state, format, is_in_pass: false, node, known: OnceLock::new() }
    }

    /// The context of a pass of the policy, which is always about the cluster of this machine.
    pub fn for_pass(&self) -> Self {
        Self { is_in_pass: true, ..Self::new(self.state.clone(), self.format, None) }
    }

    /// The node from `--node`, for commands that have no plan yet.
    pub const fn node(&self) -> Option<&Destination> {
        self.node.as_ref()
    }

    /// The node for a plan: the one from `--node`, else the one with which the plan was made.
    pub fn node_for(&self, plan: Option<&Plan>) -> Option<Destination> {
        self.node.clone().or_else(|| plan?.ssh.clone())
    }

    /// The server of a plan: the node from `--node`, else the one with which the plan was made.
    pub fn server_of(&self, plan: &ClusterPlan) -> Option<Destination> {
        match &plan.server {
            Some(server) => self.node.clone().or_else(|| server.ssh.clone()),
            None => self.node_for(plan.nodes.first()),
        }
    }

    /// The knowledge of this build and of the installed bundles. The first call also prints the notes about them to
    /// standard error, so that they appear once.
    pub fn known(&self) -> Result<&Known, CommandError> {
        if let Some(known) = self.known.get() {
            return Ok(known);
        }
        let build = Knowledge::embedded().map_err(CommandError::internal)?;
        let known = Known::load(&self.state, build, today());
        for note in &known.notes {
            output::print_note(output::style().paragraph(Mark::Unsure, note).trim_end());
        }
        Ok(self.known.get_or_init(|| known))
    }
}

/// Today's date in UTC, so that a plan does not depend on the time zone of the machine that makes it.
pub fn today() -> jiff::civil::Date {
    Clock::of_this_machine().wall().to_zoned(jiff::tz::TimeZone::UTC).date()
}

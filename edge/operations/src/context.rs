//! The state that all operations share, and the interface through which they show plans and ask for confirmation.

use std::sync::{Once, OnceLock};

use belay_checks::Knowledge;
use belay_facts::{Destination, K3sVersion};
use belay_knowledge::Known;
use belay_plan::{NodePlan, Plan};
use belay_releases::Download;
use belay_report_model::Report;
use belay_runner::{Clock, Sink, StateDir};

use crate::error::Error;
use crate::prepared::{Ended, Prepared};

/// Receives the progress of a file's download.
pub type Meter = Box<dyn FnMut(&str, Download) + Send>;

/// Shows an operation to the user, and gets their consent.
pub trait Screen: Sync {
    fn meter(&self, release: &K3sVersion) -> Meter;
    fn show_plan(&self, prepared: &Prepared);
    /// Briefly announces an operation that starts without a confirmation prompt.
    fn announce(&self, prepared: &Prepared);
    /// Fails unless the user confirms.
    fn ask(&self, question: &str) -> Result<(), Error>;
    /// If a user is present, shows the plan and gives them a few seconds to cancel. Never waits for input.
    fn count_down(&self, prepared: &Prepared);
    /// The sinks that display the records of the run as they arrive.
    fn sinks(&self, plan: &Plan) -> Vec<Box<dyn Sink>>;
    fn show_end(&self, ended: &Ended);
    /// The content of `report.html`. Every run stores that file, even if nobody is watching.
    fn render_html(&self, report: &Report) -> String;
}

/// What all operations share.
pub struct Context {
    pub state: StateDir,
    pub screen: &'static dyn Screen,
    /// Whether this is a reconciliation of the policy, which sends its own notifications about errors.
    pub is_reconciling: bool,
    /// The node from `--node`. If `None`, an operation acts on the node in its plan, or on this machine.
    node: Option<Destination>,
    /// Replaces `node` if that is a virtual IP. Set once Belay has asked the node.
    pub(crate) own_address: OnceLock<Option<Destination>>,
    /// Loaded on first use.
    known: OnceLock<Known>,
}

impl Context {
    pub const fn new(state: StateDir, node: Option<Destination>, screen: &'static dyn Screen) -> Self {
        Self { state, screen, is_reconciling: false, node, own_address: OnceLock::new(), known: OnceLock::new() }
    }

    /// The context of a reconciliation, which always applies to this machine's cluster.
    pub(crate) fn for_reconciliation(&self) -> Self {
        Self { is_reconciling: true, ..Self::new(self.state.clone(), None, self.screen) }
    }

    /// The node from `--node`, for commands that have no plan yet.
    pub fn node(&self) -> Option<&Destination> {
        self.own_address.get().and_then(Option::as_ref).or(self.node.as_ref())
    }

    /// The node for a plan: the one from `--node`, else the one with which the plan was made.
    pub fn node_for(&self, plan: Option<&NodePlan>) -> Option<Destination> {
        self.node().cloned().or_else(|| plan?.ssh.clone())
    }

    /// The server of a plan: the node from `--node`, else the one with which the plan was made.
    pub fn server_of(&self, plan: &Plan) -> Option<Destination> {
        self.node().cloned().or_else(|| plan.server.ssh.clone())
    }

    /// The knowledge built into Belay and that of the installed bundles. The first call in a process also logs the notes about them.
    pub fn known(&self) -> Result<&Known, Error> {
        self.load_known(true)
    }

    /// Like `known`, for a command that displays the age of the knowledge itself. Such a command must call this first.
    pub fn known_without_logging_age(&self) -> Result<&Known, Error> {
        self.load_known(false)
    }

    fn load_known(&self, logs_age: bool) -> Result<&Known, Error> {
        // A command can have several contexts.
        static LOGGED: Once = Once::new();
        if let Some(known) = self.known.get() {
            return Ok(known);
        }
        let build = Knowledge::embedded().map_err(Error::internal)?;
        let known = Known::load(self.state.path(), build, today());
        LOGGED.call_once(|| {
            known.notes.iter().for_each(|note| log::warn!("{note}"));
            if let (true, Some(age)) = (logs_age, &known.age) {
                log::info!("{age}");
            }
        });
        Ok(self.known.get_or_init(|| known))
    }
}

/// Today's date in UTC, so that a plan does not depend on the time zone of the machine that makes it.
pub fn today() -> jiff::civil::Date {
    Clock::of_this_machine().wall().to_zoned(jiff::tz::TimeZone::UTC).date()
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Silent;

    impl Screen for Silent {
        fn meter(&self, _: &K3sVersion) -> Meter {
            Box::new(|_, _| {})
        }
        fn show_plan(&self, _: &Prepared) {}
        fn announce(&self, _: &Prepared) {}
        fn ask(&self, question: &str) -> Result<(), Error> {
            Err(Error::refused(belay_facts::ErrorCode::ConfirmationRequired, question))
        }
        fn count_down(&self, _: &Prepared) {}
        fn sinks(&self, _: &Plan) -> Vec<Box<dyn Sink>> {
            Vec::new()
        }
        fn show_end(&self, _: &Ended) {}
        fn render_html(&self, report: &Report) -> String {
            report.run.clone()
        }
    }

    impl Context {
        pub(crate) fn silent(state: &std::path::Path) -> Self {
            Self::new(StateDir::new(state), None, &Silent)
        }
    }
}

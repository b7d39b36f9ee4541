//! The model of a report, computed from the plan, the journal and the facts of a run. All output formats are made from it.

use belay_checks::{AdvisoryBalance, Finding};
use belay_engine::{DnsProbe, EndState, FollowUp, LeftOpen, WatchedSite};
use belay_facts::{Destination, Facts, K3sVersion, Rehearsal, RehearsalOutcome, Span};
use belay_plan::{Goal, Preview};

use crate::rehearsal_verdict::{verdict_and_next, would_roll_back};

mod api;
mod client_gap;
mod cluster;
mod consequences;
mod disturbed;
mod dns;
mod facts;
mod gate;
mod journal;
mod json;
mod left_open;
mod load;
mod lost;
mod node;
mod posture;
mod receipt;
mod rollback;
mod routes;
mod step;
mod unmeasured;
mod vanished;

pub use api::{ApiGap, Direction, OutageReport};
pub use belay_steps::Disturbed;
pub use belay_steps::LostObject;
pub use client_gap::ClientGap;
pub use consequences::{REJOIN_COMMAND, describe_consequences, rejoin_step};
pub use facts::{FactRow, FactsReport};
pub use gate::GateReport;
pub use journal::{EndReport, JournalReport, LaterReport, Noted, ResumeReport};
pub use left_open::AddOnReport;
pub(crate) use lost::yours_counted;
pub use lost::{Lost, SavedObjects, restore_effects};
pub use node::NodeReport;
pub use posture::NodePosture;
pub use receipt::Receipt;
pub use rollback::RollbackReport;
pub use step::{Attempt, Found, StepOutcome, StepReport};
pub use unmeasured::Unmeasured;
pub use vanished::Vanished;

/// The verdict of a run in progress names the current step of at most this many nodes.
const MAX_UNDER_WAY: usize = 3;

/// The report of an entire run. A single server is treated as a cluster with one node. `json.rs` defines the released format.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// In the order of the plan.
    pub nodes: Vec<NodeReport>,
    /// Whether the run touches only the one server of its cluster. The texts then need no table of nodes.
    pub is_single_server: bool,
    pub run: String,
    /// The UID of the namespace kube-system.
    pub cluster: String,
    /// How Belay reached the server.
    pub ssh: Option<Destination>,
    pub goal: Goal,
    pub from: K3sVersion,
    pub to: K3sVersion,
    /// The headline, the cause and the open issues, in one text.
    pub verdict: String,
    /// The outcome, and the state of the nodes.
    pub headline: String,
    /// Why the run did not reach its goal.
    pub cause: Option<String>,
    /// The end of the node with the worst result. `None` while the run is unfinished on any node.
    pub end: Option<EndReport>,
    /// The state of `end`, or `halted` if some nodes have the new version and some the old one.
    pub result: Option<&'static str>,
    pub exit_code: Option<u8>,
    /// What the user should do next, in order.
    pub next: Vec<String>,
    /// The open issues, such as add-ons that were not updated, nodes that were left out, and security controls that got weaker.
    pub left_open: Vec<LeftOpen>,
    /// The images of K3s' add-ons, as they were read after the run.
    pub add_ons: Vec<AddOnReport>,
    pub started: Option<jiff::Timestamp>,
    pub took: Option<Span>,
    /// How long no API server responded, if the run has several nodes and a server among them.
    pub client_gap: Option<ClientGap>,
    /// How the cluster's DNS responded. With several nodes, each sent queries while it was being upgraded.
    pub dns: Option<DnsProbe>,
    pub findings: Vec<Finding>,
    /// The advisories that the upgrade has fixed, left unfixed and introduced. Unless it is `seen`, this is what the plan expected.
    pub advisories: Option<AdvisoryBalance>,
    /// The expected effect on workloads; `None` if there was no preview, or it was not kept.
    pub preview: Option<Preview>,
    /// What happened to the pods that ran before.
    pub disturbed: Option<Disturbed>,
    /// `None` if the objects were not compared.
    pub vanished: Option<Vanished>,
    /// How the Ingress routes responded.
    pub sites: Vec<WatchedSite>,
    /// How the security posture has changed, on each node that the new version has run on.
    pub posture: Vec<NodePosture>,
    /// The result, if this run is a rehearsal or a drill that has ended.
    pub rehearsal: Option<Rehearsal>,
    /// How long the new version took to get ready when this upgrade was rehearsed.
    pub rehearsed_start: Option<Span>,
    pub facts: Option<FactsReport>,
    pub resumes: Vec<ResumeReport>,
    /// The results of the follow-up checks after the run.
    pub follow_ups: Vec<FollowUp>,
    /// The nodes that the user left out.
    pub without: Vec<String>,
    /// What a later version of Belay did in this run that this version does not know.
    pub later: Option<LaterReport>,
    /// The notes that were added after the journal ended.
    pub later_notes: Vec<Noted>,
}

impl Report {
    /// Adds the information from the facts before and after the run. `rehearsal` is the result of a run on a clone.
    #[must_use]
    pub fn with_facts(mut self, before: Option<&Facts>, after: Option<&Facts>, rehearsal: Option<Rehearsal>) -> Self {
        let earlier_rehearsal = match before {
            Some(facts) if self.goal == Goal::Upgrade => facts.rehearsal_of(&self.to),
            _ => None,
        };
        self.rehearsed_start = earlier_rehearsal.and_then(|past| Some(Span::millis(past.new.as_ref()?.ready_ms)));
        self.add_ons = left_open::add_ons(after);
        self.disturbed = disturbed::disturbed(before, after);
        self.facts = facts::compare(before, after);
        self.add_dropped_nodes(after.and_then(|facts| facts.cluster.as_ref()));
        if let Some(Facts { cluster: Some(before), .. }) = before
            && let Some(Facts { cluster: Some(after), .. }) = after
        {
            self.add_new_nodes(before, after);
        }
        if self.goal.is_on_clone() {
            self.exit_code = rehearsal.as_ref().map(|result| u8::from(result.outcome != RehearsalOutcome::Held));
            (self.verdict, self.next) = verdict_and_next(rehearsal.as_ref());
            let has_passed = self.exit_code == Some(0);
            if has_passed && let Some((verdict, next)) = would_roll_back(&self) {
                self.verdict = verdict;
                self.next = next;
                self.exit_code = Some(1);
            }
            self.headline.clone_from(&self.verdict);
            self.cause = None;
        }
        Self { rehearsal, ..self }
    }

    /// Adjusts the report of a run that a coordinator is still executing, so that it does not advise resuming it.
    #[must_use]
    pub fn in_progress(mut self, who: &str) -> Self {
        if self.end.is_none() {
            let steps = self.nodes.iter().filter_map(|node| node.latest_step()?.under_way());
            let first = format!("This run is in progress: {who} is running it.");
            self.verdict = std::iter::once(first).chain(steps.take(MAX_UNDER_WAY)).collect::<Vec<_>>().join(" ");
            self.headline.clone_from(&self.verdict);
            self.next =
                vec![format!("follow it with `belay watch {0}`, or stop it safely with `belay halt {0}`", self.run)];
        }
        self
    }

    /// Changes the report of a run in which a later version of Belay did something that this version does not know.
    /// `belay` is that version, and `next` says what to do. The steps and the end of the run are still right, because
    /// all versions write them in the same form.
    #[must_use]
    pub fn with_later_version(mut self, belay: &str, what: &str, next: &str) -> Self {
        let this_version = env!("CARGO_PKG_VERSION");
        self.later = Some(LaterReport { belay: belay.to_owned(), what: what.to_owned() });
        let why =
            format!("Belay {belay} has continued this run. This version, {this_version}, does not support {what}.");
        if self.end.is_none() {
            self.next = vec![next.to_owned()];
        }
        self.next.insert(0, why);
        self
    }

    /// Whether objects were lost, as a sentence.
    #[must_use]
    pub fn data_sentence(&self) -> String {
        let effects = self.consequences().map(|all| format!(" Effects: {all}.")).unwrap_or_default();
        crate::wording::sentence(&format!("Data: {}", crate::data_impact(self))) + &effects
    }

    /// The end state; `None` while the run is unfinished.
    #[must_use]
    pub fn state(&self) -> Option<EndState> {
        self.end.as_ref().map(|end| end.state)
    }

    /// The title of the report.
    #[must_use]
    pub fn title(&self) -> String {
        crate::title(self.goal, &self.from, &self.to, &self.subject())
    }

    /// The names of its nodes, for use in a sentence.
    #[must_use]
    pub fn subject(&self) -> String {
        crate::names(&Vec::from_iter(self.nodes.iter().map(|it| it.node.clone())))
    }

    /// Describes the first journal record that is inconsistent with the plan or with earlier records.
    #[must_use]
    pub fn unsound(&self) -> Option<&String> {
        self.nodes.iter().find_map(|node| node.journal.unsound.as_ref())
    }

    /// The only node, if the run touches only a single server.
    #[must_use]
    pub fn single_server(&self) -> Option<&NodeReport> {
        if self.is_single_server { self.nodes.first() } else { None }
    }

    /// Whether a server of the run shares its datastore with other servers, or has an external one.
    #[must_use]
    pub fn has_several_servers(&self) -> bool {
        self.nodes.iter().any(|node| node.way_back.class.has_shared_datastore())
    }

    pub fn steps(&self) -> impl Iterator<Item = &StepReport> {
        self.nodes.iter().flat_map(|node| &node.steps)
    }
}

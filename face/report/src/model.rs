//! The model of a report. [`Report::from_journal`] computes it from the plan, the journal and the facts of a run; all output
//! formats are made from it.

use belay_checks::{Acceptance, AdvisoryBalance, Finding};
use belay_engine::{DnsProbe, EndState, Event, FollowUp, LeftOpen, Record, RunState, WatchedSite};
use belay_facts::{Destination, Digest, Facts, K3sVersion, Rehearsal, RehearsalOutcome, Span};
use belay_plan::{Artifact, Expect, Goal, NodePlan, Preview, RestoreSource, WayBack, WayClass};
use belay_vitals::{Changes, Load};
use serde::Serialize;

use crate::posture_text::would_go_back;
use crate::rehearsal_text::verdict_and_next;
use crate::{quantity, verdict};

mod api;
mod client_gap;
mod cluster;
mod disturbed;
mod dns;
mod facts;
mod gate;
mod journal;
mod left_open;
mod load;
mod lost;
mod per_node;
mod posture;
mod receipt;
mod sites;
mod step;
mod turn;
mod unmeasured;

pub use api::{ApiGap, Direction, OutageReport, PortReport};
pub use belay_steps::Disturbed;
pub use client_gap::ClientGap;
pub use facts::{FactRow, FactsReport};
pub use gate::GateReport;
pub use journal::{EndReport, JournalReport, LaterReport, Noted, ResumeReport};
pub use left_open::AddOnReport;
pub use lost::{Lost, LostObject, SavedObjects, restore_effects};
pub use per_node::NodeReport;
pub use posture::NodePosture;
pub use receipt::Receipt;
pub use step::{Attempt, Found, StepOutcome, StepReport};
pub use turn::TurnReport;
pub use unmeasured::Unmeasured;

/// The format of reports in JSON. It is the value of `belay`, their first field.
pub const FORMAT: &str = "report/v1";

/// Everything that is known about one run. `--output json` prints it. Times are in UTC, durations in `ms` or `s`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Report {
    pub belay: &'static str,
    pub run: String,
    /// The UID of the namespace kube-system.
    pub cluster: String,
    pub nodes: Vec<String>,
    /// How Belay reached the first of them.
    #[serde(skip)]
    pub ssh: Option<Destination>,
    pub goal: Goal,
    pub from: K3sVersion,
    pub to: K3sVersion,
    pub plan: Digest,
    /// The result in one or two sentences.
    pub verdict: String,
    /// The end of the node that fared worst. `None` while the run is open on any node.
    pub end: Option<EndReport>,
    /// The state of `end`, or `halted` if some nodes have the new version and some the old one.
    pub result: Option<&'static str>,
    pub exit_code: Option<u8>,
    /// What the user should do next, in order.
    pub next: Vec<String>,
    /// Add-ons that did not arrive, nodes that were left out, and controls that got worse.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_open: Vec<LeftOpen>,
    #[serde(skip)]
    pub last_look: Option<(jiff::Timestamp, Vec<LeftOpen>)>,
    /// The images of K3s' add-ons, as they were read after the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub add_ons: Vec<AddOnReport>,
    pub started: Option<jiff::Timestamp>,
    pub took: Option<Span>,
    /// The steps of the way forward. If the run went back, the steps of the way back follow.
    pub steps: Vec<StepReport>,
    pub gates: Vec<GateReport>,
    pub turn: Option<TurnReport>,
    /// Why class binary failed, so that the stopped copy was put back.
    pub fall: Option<TurnReport>,
    /// The class of the way back, if the new version may have written to the datastore. After a failure of class binary
    /// it is `keep`.
    pub went_back_by: Option<WayClass>,
    pub api: ApiGap,
    /// How long no server answered, if the run has several nodes and a server among them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_gap: Option<ClientGap>,
    /// How the cluster's DNS answered. With several nodes, each has asked during its own turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<DnsProbe>,
    pub way_back: WayBack,
    /// The backup or copy that this run restores; `None` if it restores nothing.
    pub restore: Option<RestoreSource>,
    pub expect: Expect,
    pub receipt: Option<Receipt>,
    /// Where the backup was copied to, on another machine if possible.
    pub copied: Option<String>,
    pub lost: Option<Lost>,
    /// The files for a rollback that stay on the nodes.
    pub stays: Vec<String>,
    pub artifacts: Vec<Artifact>,
    pub accepted: Vec<Acceptance>,
    pub findings: Vec<Finding>,
    /// What the upgrade has closed, left and opened. Unless it is `seen`, this is what the plan expected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advisories: Option<AdvisoryBalance>,
    /// The expected effect on workloads; `None` if there was no preview, or it was not kept.
    pub preview: Option<Preview>,
    /// What happened to the pods that ran before.
    pub disturbed: Option<Disturbed>,
    /// How the sites answered that ingress controllers publish.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<WatchedSite>,
    /// What the new version does differently. `None` if the run did not get to the end of its soak.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<Changes>,
    /// What got worse, better and different about security, on each node that the new version has run on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub posture: Vec<NodePosture>,
    /// How busy the node was, for each process that has worked on the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub loads: Vec<Load>,
    /// The result, if this run is a rehearsal or a drill that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<Rehearsal>,
    /// How long the new version took to get ready when this upgrade was rehearsed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsed_start: Option<Span>,
    pub facts: Option<FactsReport>,
    pub resumes: Vec<ResumeReport>,
    /// What Belay found when it looked at the cluster again later.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub follow_ups: Vec<FollowUp>,
    pub notes: Vec<Noted>,
    pub journal: JournalReport,
    /// How the run went on each node, if it has several. Then `steps`, `gates`, `turn`, `api`, `journal` and the fields
    /// about the way back are those of the first one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub per_node: Vec<NodeReport>,
    /// The nodes that the user left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// The last lines that K3s logged. Only the HTML page has them.
    #[serde(skip)]
    pub log: Vec<String>,
    /// What a later version of Belay did in this run that this version does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub later: Option<LaterReport>,
}

impl Report {
    /// Computes the report of a run. This never fails: if the journal is incomplete or does not fit the plan, the
    /// report says so.
    #[must_use]
    pub fn from_journal(
        plan: &NodePlan,
        records: &[Record],
        before: Option<&Facts>,
        after: Option<&Facts>,
        findings: &[Finding],
    ) -> Self {
        let mut turns = records.iter().enumerate().filter(|(_, record)| matches!(record.event, Event::Turn { .. }));
        let (turn_at, fall_at) = (turns.next().map(|(index, _)| index), turns.next().map(|(index, _)| index));
        let mut steps = step::steps(plan, records, turn_at);
        let gates = gate::gates(&steps, records);
        gate::summarise(&mut steps, &gates);
        let turn = turn::turn(records, turn_at, &gates);
        let fall = turn::turn(records, fall_at, &gates);
        let went_back_by = turn::class(plan.way_back.class, &steps);
        let end = journal::end(records);
        let is_requested = records.iter().any(|record| matches!(record.event, Event::Resumed { back: true, .. }));
        let rehearsed = before.filter(|_| plan.goal == Goal::Upgrade).and_then(|facts| facts.rehearsal_of(&plan.to));
        let mut report = Self {
            belay: FORMAT,
            run: plan.id.clone(),
            cluster: plan.cluster.id.clone(),
            nodes: vec![plan.node().to_owned()],
            goal: plan.goal,
            ssh: plan.ssh.clone(),
            from: plan.from.clone(),
            to: plan.to.clone(),
            plan: plan.digest,
            verdict: String::new(),
            result: end.as_ref().map(|end| end.state.name()),
            exit_code: end
                .as_ref()
                .map(|end| end.state.exit_code(is_requested || turn.as_ref().is_some_and(|turn| turn.asked))),
            next: Vec::new(),
            left_open: Vec::new(),
            last_look: left_open::last_look(records),
            add_ons: left_open::add_ons(after),
            started: records.first().map(|record| record.at),
            took: records.first().zip(records.last()).map(|(first, last)| quantity::between(first.at, last.at)),
            api: api::api(records, turn_at, &steps),
            client_gap: None,
            dns: dns::dns(records),
            way_back: plan.way_back.clone(),
            restore: plan.restore.clone(),
            expect: plan.expect.clone(),
            receipt: receipt::receipt(&steps),
            copied: receipt::copy_path(&steps),
            lost: lost::lost(&steps, turn_at.is_some()),
            stays: receipt::kept_files(&steps),
            artifacts: plan.artifacts.clone(),
            accepted: plan.accepted.clone(),
            findings: findings.to_vec(),
            advisories: None,
            preview: None,
            disturbed: disturbed::disturbed(before, after),
            sites: sites::sites(records),
            changes: sites::changes(records),
            posture: Vec::from_iter(posture::posture(plan, records)),
            loads: load::loads(records),
            facts: facts::compare(before, after),
            rehearsal: belay_rehearsal::result(plan, records, before),
            rehearsed_start: rehearsed.and_then(|past| Some(Span::millis(past.new.as_ref()?.ready_ms))),
            resumes: journal::resumes(records),
            follow_ups: Vec::new(),
            notes: journal::notes(records),
            journal: journal::journal(records, RunState::replay(plan, records).err()),
            per_node: Vec::new(),
            without: Vec::new(),
            log: Vec::new(),
            later: None,
            end,
            steps,
            gates,
            turn,
            fall,
            went_back_by,
        };
        if plan.goal.is_on_clone() {
            report.exit_code =
                report.rehearsal.as_ref().map(|result| u8::from(result.outcome != RehearsalOutcome::Held));
            (report.verdict, report.next) = verdict_and_next(report.rehearsal.as_ref());
            if let Some((verdict, next)) = would_go_back(&report).filter(|_| report.exit_code == Some(0)) {
                (report.verdict, report.next, report.exit_code) = (verdict, next, Some(1));
            }
        } else {
            report.conclude(verdict::verdict, verdict::next);
        }
        report
    }

    /// Adds the end of what K3s logged on the node.
    #[must_use]
    pub fn with_log(self, log: &str) -> Self {
        const LINES: usize = 200;
        let mut log: Vec<String> = log.lines().rev().take(LINES).map(str::to_owned).collect();
        log.reverse();
        Self { log, ..self }
    }

    /// Changes the report of an open run that a coordinator is still running, so that it does not advise to resume it.
    #[must_use]
    pub fn in_progress(mut self, who: &str) -> Self {
        if self.end.is_none() {
            self.verdict = format!("This run is in progress: {who} is running it.");
            self.next = vec![format!("`belay watch {0}` follows it, `belay halt {0}` stops it safely.", self.run)];
        }
        self
    }

    /// Changes the report of a run in which a later version of Belay did something that this version does not know.
    /// `belay` is that version, and `next` says what to do. The steps and the end of the run are still right, because
    /// all versions write them in the same form.
    #[must_use]
    pub fn with_later_version(mut self, belay: &str, what: &str, next: &str) -> Self {
        let own = env!("CARGO_PKG_VERSION");
        self.later = Some(LaterReport { belay: belay.to_owned(), what: what.to_owned() });
        let why = format!("Belay {belay} has worked on this run; this version, {own}, does not know {what}.");
        if self.end.is_none() {
            self.next = vec![next.to_owned()];
        }
        self.next.insert(0, why);
        self
    }

    /// Adds notes from after the end of the journal.
    #[must_use]
    pub fn with_notes(mut self, notes: Vec<Noted>) -> Self {
        self.notes.extend(notes);
        self
    }

    /// Adds what Belay found when it looked at the cluster again later.
    #[must_use]
    pub fn with_follow_ups(self, follow_ups: Vec<FollowUp>) -> Self {
        Self { follow_ups, ..self }
    }

    #[must_use]
    pub fn with_advisories(self, advisories: Option<AdvisoryBalance>) -> Self {
        Self { advisories, ..self }
    }

    /// Adds the preview that was made when the run started.
    #[must_use]
    pub fn with_preview(self, preview: Option<Preview>) -> Self {
        Self { preview, ..self }
    }

    /// The end state; `None` while the run is open.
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
        crate::names(&self.nodes)
    }
}

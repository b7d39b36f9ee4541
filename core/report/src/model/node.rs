//! The report of a run on one node, built from the node's plan and journal.
//! Several fields have the names that the released JSON format gives them: `turn` is the decision to roll back, `way_back` is the
//! planned rollback, and `gates` are health checks.

use belay_checks::Acceptance;
use belay_engine::{DnsProbe, EndState, Event, LeftOpen, Record, RunState, WatchedSite};
use belay_facts::{Destination, Digest, K3sVersion, Span};
use belay_plan::{Artifact, Expect, Goal, NodePlan, RestoreSource, RollbackMode, RollbackPlan, StepKind};
use belay_vitals::{Changes, Load};

use super::{
    ApiGap, Disturbed, EndReport, GateReport, JournalReport, Lost, NodePosture, Noted, Receipt, ResumeReport,
    RollbackReport, StepOutcome, StepReport, api, dns, gate, journal, left_open, load, lost, posture, receipt,
    rollback, routes, step,
};
use crate::quantity;

/// How many of the last lines of K3s' log a report includes.
const LOG_LINES: usize = 200;

/// The issues that the health checks found, and when they found them.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct IssueReading {
    pub at: jiff::Timestamp,
    pub issues: Vec<LeftOpen>,
}

/// The report of a run on one node.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeReport {
    pub node: String,
    pub run: String,
    pub cluster: String,
    pub ssh: Option<Destination>,
    pub goal: Goal,
    pub from: K3sVersion,
    pub to: K3sVersion,
    pub plan: Digest,
    /// The headline, the cause and the open issues, in one text.
    pub verdict: String,
    pub headline: String,
    pub cause: Option<String>,
    pub end: Option<EndReport>,
    pub exit_code: Option<u8>,
    /// What the user should do next, in order.
    pub next: Vec<String>,
    /// The issues that still need attention after the run.
    pub left_open: Vec<LeftOpen>,
    /// The last check of the add-ons, with the problems that remained.
    pub(crate) last_add_on_check: Option<IssueReading>,
    /// The last check for objects that are unhealthy after their owners changed them.
    pub(crate) last_changed_objects_check: Option<IssueReading>,
    pub started: Option<jiff::Timestamp>,
    pub took: Option<Span>,
    /// The steps of the plan, followed by those of the rollback if there was one.
    pub steps: Vec<StepReport>,
    /// Every result of a health check.
    pub gates: Vec<GateReport>,
    /// When and why the rollback started. `None` if there was no rollback.
    pub turn: Option<RollbackReport>,
    /// The fallback: when and why a binary-only rollback failed, so that the datastore was restored as well.
    pub fall: Option<RollbackReport>,
    /// The rollback mode that was actually used: `Keep` if the datastore was restored, even as a fallback, or `Binary`. `None` if
    /// there was no rollback, the new version never ran, or the node has no rollback copy, as on an agent.
    pub went_back_by: Option<RollbackMode>,
    pub api: ApiGap,
    pub dns: Option<DnsProbe>,
    /// The rollback as it was planned.
    pub way_back: RollbackPlan,
    /// The backup or copy that this run restores; `None` if it restores nothing.
    pub restore: Option<RestoreSource>,
    /// The downtime and duration that the plan predicted.
    pub expect: Expect,
    /// The verification record of the run's backup.
    pub receipt: Option<Receipt>,
    /// Where the backup was copied to, on another machine if possible.
    pub copied: Option<String>,
    pub lost: Option<Lost>,
    /// The files for a rollback that stay on the nodes.
    pub stays: Vec<String>,
    pub artifacts: Vec<Artifact>,
    pub accepted: Vec<Acceptance>,
    /// How the Ingress routes responded.
    pub sites: Vec<WatchedSite>,
    /// What the new version does differently. `None` if the run did not get to the end of its soak.
    pub changes: Option<Changes>,
    pub posture: Vec<NodePosture>,
    /// How busy the node was, for each process that has worked on the run.
    pub loads: Vec<Load>,
    pub resumes: Vec<ResumeReport>,
    pub notes: Vec<Noted>,
    pub journal: JournalReport,
    /// The last lines that K3s logged. Only the HTML page has them.
    pub log: Vec<String>,
    /// What happened to the pods of the node. `None` if the run did not get that far, or the API did not report them.
    pub disturbed: Option<Disturbed>,
}

impl NodeReport {
    /// Builds the report. This never fails: if the journal is incomplete or does not match the plan, the report says so. `log` is what
    /// K3s logged.
    #[must_use]
    pub fn from_journal(plan: &NodePlan, records: &[Record], log: &str) -> Self {
        // The first `Turn` record starts the rollback, and a second one starts the fallback.
        let mut turn_indices = records
            .iter()
            .enumerate()
            .filter(|(_, record)| matches!(record.event, Event::Turn { .. }))
            .map(|(index, _)| index);
        let rollback_index = turn_indices.next();
        let fallback_index = turn_indices.next();
        let mut steps = step::steps(plan, records, rollback_index);
        let gates = gate::gates(&steps, records);
        gate::summarise(&mut steps, &gates);
        let rollback = rollback::rollback_started_by(records, rollback_index, &gates);
        let fallback = rollback::rollback_started_by(records, fallback_index, &gates);
        let used_rollback_mode = rollback::used_rollback_mode(plan.way_back.class, &steps);
        let end = journal::end(records);
        let was_rollback_requested =
            records.iter().any(|record| matches!(record.event, Event::Resumed { back: true, .. }))
                || rollback.as_ref().is_some_and(|rollback| rollback.asked);
        let mut report = Self {
            run: plan.id.clone(),
            cluster: plan.cluster.id.clone(),
            node: plan.node().to_owned(),
            goal: plan.goal,
            ssh: plan.ssh.clone(),
            from: plan.from.clone(),
            to: plan.to.clone(),
            plan: plan.digest,
            verdict: String::new(),
            headline: String::new(),
            cause: None,
            exit_code: end.as_ref().map(|end| end.state.exit_code(was_rollback_requested)),
            next: Vec::new(),
            left_open: Vec::new(),
            last_add_on_check: left_open::last_add_on_check(records),
            last_changed_objects_check: left_open::last_changed_objects_check(records),
            started: records.first().map(|record| record.at),
            took: records.first().zip(records.last()).map(|(first, last)| quantity::between(first.at, last.at)),
            api: api::api(records, rollback_index, &steps),
            dns: dns::dns(records),
            way_back: plan.way_back.clone(),
            restore: plan.restore.clone(),
            expect: plan.expect.clone(),
            receipt: receipt::receipt(&steps),
            copied: receipt::copy_path(&steps),
            lost: lost::lost(&steps, rollback_index.is_some()),
            stays: receipt::kept_files(&steps),
            artifacts: plan.artifacts.clone(),
            accepted: plan.accepted.clone(),
            disturbed: records.iter().rev().find_map(|record| record.impact()?.disturbed),
            sites: routes::sites(records),
            changes: routes::changes(records),
            posture: Vec::from_iter(posture::posture(plan, records)),
            loads: load::loads(records),
            resumes: journal::resumes(records),
            notes: journal::notes(records),
            journal: journal::journal(records, RunState::replay(plan, records).err()),
            log: log.lines().rev().take(LOG_LINES).map(str::to_owned).collect(),
            end,
            steps,
            gates,
            turn: rollback,
            fall: fallback,
            went_back_by: used_rollback_mode,
        };
        report.log.reverse();
        if !plan.goal.is_on_clone() {
            report.conclude();
        }
        report
    }

    /// The end state; `None` while the run is unfinished on this node.
    #[must_use]
    pub fn state(&self) -> Option<EndState> {
        self.end.as_ref().map(|end| end.state)
    }

    /// What the node does if nobody resumes its upgrade. `None` unless its watchdog is certain to roll back: before `stop` it has
    /// nothing to undo, and the `gate` step may have told it to keep the new version.
    #[must_use]
    pub fn watchdog_warning(&self) -> Option<String> {
        let is_done = |kind| self.begun(kind).is_some_and(|step| step.state == StepOutcome::Done);
        let is_upgrading = self.goal == Goal::Upgrade && self.end.is_none() && self.turn.is_none();
        let will_roll_back = is_upgrading && is_done(StepKind::Stop) && self.begun(StepKind::Gate).is_none();
        if !will_roll_back {
            return None;
        }
        let arm_watchdog = self.begun(StepKind::ArmGuard)?;
        // The lease is how long the watchdog waits for a request from Belay before it rolls back.
        let lease = arm_watchdog.proof_of::<belay_steps::ArmGuard>().map(|proof| crate::planned_duration(proof.lease));
        let when = lease.map_or_else(String::new, |lease| format!(" {lease} after the interruption"));
        Some(format!("Unless you resume, {} rolls back automatically{when}, and may have done so already.", self.node))
    }

    /// The first step of this kind, if it has begun.
    #[must_use]
    pub fn begun(&self, kind: StepKind) -> Option<&StepReport> {
        self.steps.iter().find(|step| step.kind == Some(kind) && !step.attempts.is_empty())
    }

    /// The most recently started step, unless an earlier Belay process started it.
    pub(crate) fn latest_step(&self) -> Option<&StepReport> {
        let start_time = |step: &&StepReport| step.attempts.last().map(|attempt| attempt.started);
        self.steps
            .iter()
            .max_by_key(start_time)
            .filter(|step| start_time(step) >= self.resumes.last().map(|resume| resume.at))
    }

    /// The reason for the end of the run; empty while it is unfinished.
    pub(crate) fn why(&self) -> &str {
        self.end.as_ref().map_or("", |end| &end.why)
    }

    /// How long the run worked on this node, without the preparation and the wait for other nodes. `None` if the run did not get to
    /// this node. Here "turn" is the node's place in the order of the plan, and has nothing to do with a rollback.
    #[must_use]
    pub fn work_duration(&self) -> Option<Span> {
        use belay_plan::StepKind::{ArmGuard, Baseline, Stop};
        let mut started_steps = self.steps.iter().filter(|step| !step.back && step.state != StepOutcome::NotReached);
        let first = started_steps.find(|step| matches!(step.kind, Some(Baseline | ArmGuard | Stop)))?;
        Some(quantity::between(first.started?, self.journal.last?))
    }

    /// Whether a step or a health check of this node caused its rollback, as opposed to a failure on another node.
    pub(crate) fn is_at_fault(&self) -> bool {
        self.turn.as_ref().is_some_and(|turn| !turn.asked && !turn.is_without_fault())
    }

    /// Whether the node has a problem of its own to report. Neither a commit nor following another node's rollback is a problem.
    #[must_use]
    pub fn has_trouble(&self) -> bool {
        match self.state() {
            Some(EndState::Committed) => false,
            Some(EndState::Unchanged) => self.is_at_fault(),
            Some(EndState::Restored | EndState::NeedsHuman | EndState::Abandoned) => true,
            None => self.work_duration().is_some() || self.is_at_fault(),
        }
    }

    /// A sort key for how urgently the node needs attention; higher is more urgent. Among nodes of equal rank, the one that caused
    /// the rollback is more urgent.
    #[must_use]
    pub fn urgency(&self) -> (u8, bool) {
        let rank = match self.state() {
            Some(EndState::Committed) => 0,
            Some(EndState::Unchanged) if !self.is_at_fault() => 1,
            Some(EndState::Unchanged) => 2,
            Some(EndState::Restored) => 3,
            Some(EndState::Abandoned) => 4,
            None if !self.has_trouble() => 5,
            None => 6,
            Some(EndState::NeedsHuman) => 7,
        };
        (rank, self.is_at_fault())
    }

    /// The result in a word or two.
    #[must_use]
    pub fn result_name(&self) -> &'static str {
        self.state().map_or("not finished", |state| crate::end_name(state, self.goal))
    }
}

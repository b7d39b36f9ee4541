use belay_checks::Acceptance;
use belay_engine::{DnsProbe, EndState, Event, LeftOpen, Record, RunState, WatchedSite};
use belay_facts::{Destination, Digest, K3sVersion, Span};
use belay_plan::{Artifact, Expect, Goal, NodePlan, RestoreSource, RollbackMode, RollbackPlan, StepKind};
use belay_vitals::{Changes, Load};

use super::{
    ApiGap, Disturbed, EndReport, GateReport, JournalReport, Lost, NodePosture, Noted, Receipt, ResumeReport,
    StepOutcome, StepReport, TurnReport, api, dns, gate, journal, left_open, load, lost, posture, receipt, sites, step,
    turn,
};
use crate::quantity;

const LOG_LINES: usize = 200;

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
    pub verdict: String,
    pub headline: String,
    pub cause: Option<String>,
    pub end: Option<EndReport>,
    pub exit_code: Option<u8>,
    pub next: Vec<String>,
    pub left_open: Vec<LeftOpen>,
    pub last_look: Option<(jiff::Timestamp, Vec<LeftOpen>)>,
    pub last_changed: Option<(jiff::Timestamp, Vec<LeftOpen>)>,
    pub started: Option<jiff::Timestamp>,
    pub took: Option<Span>,
    /// The steps of the plan, followed by those of the rollback if there was one.
    pub steps: Vec<StepReport>,
    pub gates: Vec<GateReport>,
    pub turn: Option<TurnReport>,
    /// Why the binary-only rollback failed, so that the datastore was restored.
    pub fall: Option<TurnReport>,
    /// The rollback mode that was used, if the new version may have written to the datastore. After a failed binary-only rollback it is
    /// `keep`.
    pub went_back_by: Option<RollbackMode>,
    pub api: ApiGap,
    pub dns: Option<DnsProbe>,
    pub way_back: RollbackPlan,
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
            exit_code: end
                .as_ref()
                .map(|end| end.state.exit_code(is_requested || turn.as_ref().is_some_and(|turn| turn.asked))),
            next: Vec::new(),
            left_open: Vec::new(),
            last_look: left_open::last_look(records),
            last_changed: left_open::last_changed(records),
            started: records.first().map(|record| record.at),
            took: records.first().zip(records.last()).map(|(first, last)| quantity::between(first.at, last.at)),
            api: api::api(records, turn_at, &steps),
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
            disturbed: records.iter().rev().find_map(|record| record.impact()?.disturbed),
            sites: sites::sites(records),
            changes: sites::changes(records),
            posture: Vec::from_iter(posture::posture(plan, records)),
            loads: load::loads(records),
            resumes: journal::resumes(records),
            notes: journal::notes(records),
            journal: journal::journal(records, RunState::replay(plan, records).err()),
            log: log.lines().rev().take(LOG_LINES).map(str::to_owned).collect(),
            end,
            steps,
            gates,
            turn,
            fall,
            went_back_by,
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
    pub fn guard_sentence(&self) -> Option<String> {
        let is_done = |kind| self.begun(kind).is_some_and(|step| step.state == StepOutcome::Done);
        let is_on_its_way = self.goal == Goal::Upgrade && self.end.is_none() && self.turn.is_none();
        let goes_back = is_on_its_way && is_done(StepKind::Stop) && self.begun(StepKind::Gate).is_none();
        let guard = self.begun(StepKind::ArmGuard).filter(|_| goes_back)?;
        let lease = guard.proof_of::<belay_steps::ArmGuard>().map(|proof| crate::planned_duration(proof.lease));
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
        let began = |step: &&StepReport| step.attempts.last().map(|attempt| attempt.started);
        self.steps.iter().max_by_key(began).filter(|step| began(step) >= self.resumes.last().map(|resume| resume.at))
    }

    pub(crate) fn why(&self) -> &str {
        self.end.as_ref().map_or("", |end| &end.why)
    }

    /// The node's duration, without its preparation and its wait for other nodes. `None` if its turn never came.
    #[must_use]
    pub fn turn_took(&self) -> Option<Span> {
        use belay_plan::StepKind::{ArmGuard, Baseline, Stop};
        let mut begun = self.steps.iter().filter(|step| !step.back && step.state != StepOutcome::NotReached);
        let first = begun.find(|step| matches!(step.kind, Some(Baseline | ArmGuard | Stop)))?;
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
            None => self.turn_took().is_some() || self.is_at_fault(),
        }
    }

    /// A sort key for how urgently the node needs attention.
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

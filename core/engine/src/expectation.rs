//! The expected state for the health checks of a step, built from the plan, the facts from before the run, and earlier step results.

use std::collections::BTreeSet;
use std::sync::Arc;

use belay_facts::{Digest, Facts, K3sVersion, Span, Workload};
use belay_plan::{ADD_ON_STAYS, ApplicationCheck, GateName, Goal, NodePlan, StepKind};
use belay_posture::Reading;
use belay_steps::stored::UnreadableProof;
use belay_steps::{
    Baseline, BaselineProof, Drain, KnownSite, Reboot, Restart, RestartOperators, RestartOutcome, SparePods, Stage,
    StageProof, Start, StartProof, Unsettled,
};
use belay_vitals::{HealthBaseline, Owners, Snapshot, full_name};

use crate::{Record, RunState, done_at, first_intent};

/// What the health checks compare the node and its cluster with.
#[derive(Clone, Debug)]
pub struct Expectation {
    /// The version that should serve.
    pub version: K3sVersion,
    /// When the `start` step began, by this machine's wall clock. Belay had verified by then that the old kubelet was gone, so any
    /// later lease renewal comes from the new one. `None` before the stop.
    pub start_begun: Option<jiff::Timestamp>,
    /// The same moment as time since boot, because the wall clock may have been changed. `None` if this machine has rebooted since.
    pub start_begun_since_boot: Option<Span>,
    /// Whether the node has rebooted since `start`. K3s was then started again, and the health checks evaluate that process.
    pub rebooted: bool,
    /// When systemd reported K3s as ready.
    pub ready: Option<jiff::Timestamp>,
    /// systemd's invocation ID of the K3s process that the run started. It must keep running until the commit.
    pub invocation: Option<String>,
    /// The directory below `data/` that the running executable must be in.
    pub data_hash: Option<String>,
    /// The digest of the running executable.
    pub executable: Option<Digest>,
    /// Whether the run is rolling back, in which case `version` is the old one.
    pub is_rolling_back: bool,
    /// Whether the run is rolling back, or is itself a manual rollback or a restore. An add-on that does not get the expected version
    /// is then only reported.
    pub is_earlier: bool,
    /// The workloads from before the stop.
    pub workloads: Vec<Workload>,
    /// What was already broken or unfinished before the stop.
    pub unsettled: Unsettled,
    /// The CRDs and Helm releases before the first stop of the run.
    pub owners: Option<Owners>,
    /// The objects behind the applications at that time. Without it, every regression counts against the release.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The nodes that must not leave the cluster.
    pub required_nodes: Vec<String>,
    /// The routes and network targets that responded at the first node of the run that tested any.
    pub first_sites: Vec<KnownSite>,
    pub first_reached: BTreeSet<String>,
    /// The Ingress routes that responded before the stop.
    pub sites: Vec<KnownSite>,
    /// The names of the addresses in the cluster that the node reached before the stop.
    pub reached: BTreeSet<String>,
    /// The checks of the user's applications, from the plan.
    pub own_checks: Vec<ApplicationCheck>,
    /// The security posture before the stop; `None` while that is being read.
    pub posture: Option<Reading>,
    /// The names of the risks that the user had accepted when the run began.
    pub accepted: Vec<String>,
    /// The APIServices and GitOps objects before the first stop; `None` while they are being read.
    pub health: Option<HealthBaseline>,
    /// The storage class of the canary volume, unless it failed to provision a volume before the stop.
    pub volume_class: Option<String>,
    /// The operator restarts on the previous version.
    pub restarts: Vec<Restart>,
}

/// The results of earlier steps that the health checks need.
#[derive(Clone, Debug, Default)]
pub struct Proofs {
    staged: Option<StageProof>,
    started: Option<StartProof>,
    has_rebooted: bool,
    workloads: Vec<Workload>,
    unsettled: Unsettled,
    owners: Option<Owners>,
    snapshot: Option<Snapshot>,
    participants: Vec<String>,
    first_sites: Vec<KnownSite>,
    first_reached: BTreeSet<String>,
    sites: Vec<KnownSite>,
    reached: BTreeSet<String>,
    posture: Reading,
    health: HealthBaseline,
    was_provisioned: bool,
    restarts: Vec<Restart>,
}

impl Proofs {
    /// Reads the results from the run's state. `all` holds the states of all nodes of the run, in upgrade order.
    ///
    /// # Errors
    /// If a result cannot be read, or lacks the baseline for one of the plan's health checks.
    pub fn read(plan: &NodePlan, state: &RunState, all: &[(&str, &RunState)]) -> Result<Self, UnreadableProof> {
        let node = plan.node();
        let mut proofs = Self::default();
        if let Some(baseline) = state.proof::<Baseline>(node)? {
            proofs = Self::of_baseline(plan, baseline).map_err(|why| unreadable_baseline(node, why))?;
        }
        proofs.staged = state.proof::<Stage>(node)?;
        proofs.has_rebooted = state.proof::<Reboot>(node)?.is_some_and(|proof| proof.boot_id.is_some());
        if plan.goal != Goal::Reboot {
            proofs.started = state.proof_at::<Start>(&id_of_start(plan, state))?;
        }
        // Routes and addresses that stopped responding when Belay moved pods do not count against the release.
        for move_result in [state.proof::<Drain>(node)?, state.proof::<SparePods>(node)?].into_iter().flatten() {
            proofs.sites.retain(|known| !move_result.silent.iter().flatten().any(|url| *url == known.site.url));
            proofs.reached.retain(|name| !move_result.unreached.iter().flatten().any(|it| it == name));
        }
        let mut unsettled = Vec::new();
        let mut services = None;
        // An unreadable result of another node must not prevent this node from verifying its rollback.
        let is_usable = |(other, other_state): &&(&str, &RunState)| {
            state.rollback_decision().is_none()
                || other_state.proof::<Baseline>(other).is_ok() && other_state.proof::<RestartOperators>(other).is_ok()
        };
        for (node, state) in all.iter().filter(is_usable) {
            let Some(baseline) = state.proof::<Baseline>(node)? else { continue };
            let reading =
                baseline.evidence(GateName::Posture, |it| it.reading).map_err(|why| unreadable_baseline(node, why))?;
            services = services.or(reading.and_then(|it| it.services));
            let health = baseline.evidence(GateName::ObjectHealth, |it| it.health);
            proofs.health.add_later(health.map_err(|why| unreadable_baseline(node, why))?.unwrap_or_default());
            proofs.add_first_targets(&baseline);
            proofs.snapshot = proofs.snapshot.or(baseline.snapshot);
            unsettled.extend(baseline.unsettled);
            proofs.owners = proofs.owners.or(baseline.owners);
            proofs.restarts.extend(state.proof::<RestartOperators>(node)?.into_iter().flat_map(|it| it.restarts));
        }
        proofs.participants = all.iter().map(|(node, _)| (*node).to_owned()).collect();
        // Whatever the release broke or exposed on an earlier server must not become part of this server's baseline.
        proofs.unsettled = Unsettled::of_all(unsettled.into_iter());
        proofs.posture.services = if plan.has_api() { services } else { None };
        // A leader exits while the API is down. If it cannot start on either version, no rollback brings it back.
        for broken in proofs.restarts.iter().filter(|it| matches!(it.outcome, RestartOutcome::Failed(_))) {
            proofs.workloads.retain(|it| full_name(it) != broken.workload);
            proofs.unsettled.rollouts.insert(broken.workload.clone());
        }
        Ok(proofs)
    }

    /// Records the first routes and network targets that responded. They only add to the open issues in the report, so unreadable
    /// evidence does not fail a health check.
    fn add_first_targets(&mut self, baseline: &BaselineProof) {
        if self.first_sites.is_empty()
            && let Ok(Some(sites)) = baseline.evidence(GateName::Routes, |it| it.sites)
        {
            self.first_sites = sites;
        }
        if self.first_reached.is_empty()
            && let Ok(Some(reached)) = baseline.evidence(GateName::Network, |it| it.reached)
        {
            self.first_reached.extend(reached);
        }
    }

    fn of_baseline(plan: &NodePlan, baseline: BaselineProof) -> Result<Self, String> {
        let mut planned_checks =
            plan.steps().filter(|step| step.kind == StepKind::Baseline).flat_map(|step| &step.gates);
        if let Some(gate) = planned_checks.find(|gate| baseline.answers.iter().all(|answer| answer.name != **gate)) {
            return Err(format!("it lacks the result of health check {gate}"));
        }
        if baseline.workloads.is_none() && !plan.goal.is_on_clone() {
            return Err("it lacks the workloads".to_owned());
        }
        Ok(Self {
            sites: baseline.evidence(GateName::Routes, |it| it.sites)?.unwrap_or_default(),
            reached: baseline.evidence(GateName::Network, |it| it.reached)?.into_iter().flatten().collect(),
            posture: baseline.evidence(GateName::Posture, |it| it.reading)?.unwrap_or_default(),
            was_provisioned: baseline.evidence(GateName::CanaryVolume, |it| it.provisioned)?.unwrap_or(false),
            workloads: baseline.workloads.unwrap_or_default(),
            ..Self::default()
        })
    }
}

impl Expectation {
    /// The expectation for a step of this kind. `before` holds the facts of its node, and the boot IDs are the current ones.
    #[must_use]
    pub fn new(
        (plan, kind): (&NodePlan, StepKind),
        (state, records): (&RunState, &[Record]),
        proofs: Proofs,
        before: &Facts,
        (boot_of_coordinator, boot_of_node): (&str, &str),
    ) -> Self {
        let is_rolling_back = state.rollback_decision().is_some();
        let after_stop = kind != StepKind::Baseline;
        let expects_new_version = after_stop && !is_rolling_back;
        let start = id_of_start(plan, state);
        let intent = if after_stop { first_intent(records, &start) } else { None };
        let rebooted = proofs.started.as_ref().map_or(proofs.has_rebooted, |it| it.boot_id != boot_of_node);
        let old_hash = before.nodes.iter().find_map(|node| node.process.as_ref()?.data_hash.clone());
        Self {
            version: if expects_new_version { plan.to.clone() } else { plan.from.clone() },
            start_begun: intent.map(|record| record.at),
            start_begun_since_boot: intent.filter(|it| it.boot == boot_of_coordinator).map(|it| Span::millis(it.up)),
            ready: if after_stop { done_at(records, &start) } else { None },
            rebooted: after_stop && rebooted,
            invocation: if after_stop && !rebooted { proofs.started.map(|it| it.invocation) } else { None },
            executable: if expects_new_version { proofs.staged.as_ref().map(|it| it.inner) } else { None },
            data_hash: if expects_new_version { proofs.staged.map(|it| it.data_hash) } else { old_hash },
            is_rolling_back,
            is_earlier: is_rolling_back || plan.goal == Goal::Restore,
            workloads: proofs.workloads,
            unsettled: proofs.unsettled,
            owners: proofs.owners,
            snapshot: proofs.snapshot.map(Arc::new),
            // The rollback of this node cannot bring another one back.
            required_nodes: if is_rolling_back { vec![plan.node().to_owned()] } else { proofs.participants },
            first_sites: proofs.first_sites,
            first_reached: proofs.first_reached,
            sites: proofs.sites,
            reached: proofs.reached,
            own_checks: plan.checks.clone(),
            posture: after_stop.then_some(proofs.posture),
            accepted: Self::accepted_rules(plan, records),
            health: after_stop.then_some(proofs.health),
            volume_class: if after_stop && !proofs.was_provisioned { None } else { plan.volume_class.clone() },
            restarts: proofs.restarts,
        }
    }

    /// The risks that the user had accepted when the run began.
    #[must_use]
    pub fn accepted_rules(plan: &NodePlan, records: &[Record]) -> Vec<String> {
        let began = records.first().map(|record| record.at.to_zoned(jiff::tz::TimeZone::UTC).date());
        let valid = plan.accepted.iter().filter(|risk| began.is_none_or(|began| began <= risk.until));
        valid.map(|risk| risk.rule.clone()).collect()
    }

    /// Whether the run may continue if this add-on is not updated.
    #[must_use]
    pub fn lets_stay(&self, add_on: &str) -> bool {
        self.is_earlier || self.accepted.iter().any(|name| name.strip_prefix(ADD_ON_STAYS) == Some(add_on))
    }
}

fn unreadable_baseline(node: &str, why: String) -> UnreadableProof {
    UnreadableProof { step: format!("{node}.{}", StepKind::Baseline), why }
}

/// The ID of the step that starts K3s. A rollback has its own such step.
fn id_of_start(plan: &NodePlan, state: &RunState) -> String {
    let steps = state
        .rollback_decision()
        .map_or_else(|| plan.steps().cloned().collect(), |(reached, _)| plan.inverse(*reached));
    let start = steps.into_iter().find(|step| matches!(step.kind, StepKind::Start | StepKind::Reboot));
    start.map_or_else(|| format!("{}.{}", plan.node(), StepKind::Start), |start| start.id)
}

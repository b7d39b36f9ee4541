//! Makes the plans of upgrades and backups from facts and a request. Plans of restores come from `restore_planner.rs`.
//!
//! This module decides whether a plan is possible at all, and which health checks each step runs. `goal.rs` decides which steps a plan
//! has, and `belay-steps` declares each of them. The planner does no I/O and has no clock: the same input gives a byte-identical plan.

use std::collections::BTreeMap;

use belay_checks::{Acceptance, Finding};
use belay_facts::{BackupReason, Destination, Facts, K3sVersion, NodeFacts, NodeRole, Span};

use crate::draft::{Draft, only_node};
use crate::measures::{Measures, whole_seconds};
use crate::member::{backup_steps, count_etcd_members, count_servers_sharing_data, keeps_api, rollback_mode_of};
use crate::refusal::{Refusal, ensure_clone_can_start};
use crate::{
    AddOns, ApplicationCheck, Artifact, Expect, GateName, Goal, Mebibytes, NodePlan, Part, Preconditions, RollbackMode,
    RollbackPlan, Step, StepKind,
};

/// What the user asked for, and what Belay found for it.
#[derive(Clone, Debug)]
pub struct PlanRequest {
    pub to: K3sVersion,
    pub artifacts: Vec<Artifact>,
    /// What the release does to the add-ons, by the name of the node.
    pub add_ons: BTreeMap<String, AddOns>,
    pub soak: Span,
    pub accepted: Vec<Acceptance>,
    /// How Belay reaches the node; `None` for this machine.
    pub ssh: Option<Destination>,
    /// The rollback mode: `keep` or `binary`.
    pub class: RollbackMode,
    /// The user accepted that charts may fail to install.
    pub charts_may_fail: bool,
    /// What the release tables say about the components of K3s that write to disk.
    pub parts: Vec<Part>,
    /// The directory on the coordinator for a copy of the backup.
    pub backup_to: Option<String>,
    /// The checks of the user's applications, and the names of those that the user left out.
    pub own_checks: (Vec<ApplicationCheck>, Vec<String>),
    /// The date for the id of the plan.
    pub date: jiff::civil::Date,
}

/// Makes the plan of an upgrade.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn plan(facts: &Facts, findings: &[Finding], request: &PlanRequest) -> Result<NodePlan, Refusal> {
    let blocking: Vec<Finding> =
        findings.iter().filter(|finding| belay_checks::blocks(std::slice::from_ref(*finding))).cloned().collect();
    if !blocking.is_empty() {
        return Err(Refusal::Blocked(blocking));
    }
    let preconditions = Preconditions::of(facts).ok_or(Refusal::Facts)?;
    let (node, touched) = only_node(facts, &preconditions)?;
    let from = touched.version.clone();
    if from == request.to {
        return Err(Refusal::NothingToDo { node: node.name.clone(), tag: from });
    }
    let artifact = request.artifacts.iter().find(|artifact| artifact.arch == node.arch).ok_or_else(|| {
        Refusal::Artifact { tag: request.to.clone(), arch: node.arch.clone(), node: node.name.clone() }
    })?;
    let measures = Measures::of(node, artifact.size, request.soak);
    let mode = rollback_mode_of(facts, node, request.class);
    let backups = backup_steps(node);
    let backup_to = if backups.is_empty() { None } else { request.backup_to.clone() };
    let (mut gates, skipped_gates) = possible_health_checks(facts);
    let add_ons =
        request.add_ons.get(&node.name).map(|it| AddOns { charts_may_fail: request.charts_may_fail, ..it.clone() });
    // Only `add_ons` can record that charts may fail. Without it, the check is left out.
    if request.charts_may_fail && add_ons.is_none() {
        gates.retain(|gate| *gate != GateName::Charts);
    }
    gates.push(GateName::Posture);
    let (application_checks, _skipped) = &request.own_checks;
    if !application_checks.is_empty() {
        gates.push(GateName::Checks);
    }
    if node.has_api() {
        gates.extend([GateName::UserObjects, GateName::ObjectHealth]);
    }
    if add_ons.is_some() && node.has_api() {
        gates.push(GateName::AddOns);
    }
    gates.sort();
    let copy_step = backup_to.as_ref().map(|_| StepKind::CopyBackup);
    let wanted: Vec<StepKind> = add_ons.iter().flat_map(AddOns::steps).chain(backups).chain(copy_step).collect();
    let draft = Draft {
        goal: Goal::Upgrade,
        add_ons,
        ssh: request.ssh.clone(),
        to: request.to.clone(),
        artifacts: vec![artifact.clone()],
        restore: None,
        way_back: match mode {
            RollbackMode::Swap => measures.rollback_of_agent(),
            RollbackMode::External => measures.rollback_of_external(node, &from, &request.to),
            mode if mode.has_shared_datastore() => {
                measures.rollback_of_member(mode, count_etcd_members(node), &request.parts)
            }
            _ => measures.rollback_of_single_server(facts, &from, request, node)?,
        },
        expect: match mode {
            RollbackMode::Swap => measures.expect_of_agent(),
            mode if mode.has_shared_datastore() => measures.expect_of_member(keeps_api(facts, node)),
            _ => measures.expect(),
        },
        accepted: request.accepted.clone(),
        own_checks: request.own_checks.clone(),
        group: "canary",
        steps: measures.steps(&node.name, (Goal::Upgrade, mode), (&gates, &skipped_gates), &wanted),
        backup_to,
        boot_backup: false,
    };
    draft.into_plan(facts, preconditions, request.date)
}

/// The options of a backup.
#[derive(Clone, Debug)]
pub struct BackupRequest {
    /// How Belay reaches the node; `None` for this machine.
    pub ssh: Option<Destination>,
    /// The directory for a copy of the backup.
    pub backup_to: Option<String>,
    /// Whether to start the K3s in the backup as an isolated clone.
    pub boots: bool,
    /// `None` for a plain `belay backup`.
    pub reason: Option<BackupReason>,
    /// The date for the id of the plan.
    pub date: jiff::civil::Date,
}

/// Makes the plan of a backup. It has the backup steps of an upgrade and none that touches K3s.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn backup_plan(facts: &Facts, request: BackupRequest) -> Result<NodePlan, Refusal> {
    let BackupRequest { ssh, backup_to, boots, reason, date } = request;
    let preconditions = Preconditions::of(facts).ok_or(Refusal::Facts)?;
    let (node, touched) = only_node(facts, &preconditions)?;
    if node.has_only_control_plane() {
        return Err(Refusal::no_data(facts, node));
    }
    if boots {
        ensure_clone_can_start(node)?;
    }
    let binary_size = node.binary.as_ref().map_or(0, |binary| binary.size);
    let measures = Measures::of(node, binary_size, Span::ZERO);
    let written_bytes = (binary_size + measures.sizes.datastore).saturating_mul(3);
    let clone_bytes = binary_size.saturating_mul(4) + measures.sizes.datastore.saturating_mul(2);
    let boot_time = if boots { measures.last_start() + Measures::usual_write_time(clone_bytes) } else { Span::ZERO };
    let duration = Measures::usual_write_time(written_bytes) + Span::seconds(3) + boot_time;
    let mut wanted = Vec::new();
    if backup_to.is_some() {
        wanted.push(StepKind::CopyBackup);
    }
    if boots {
        wanted.push(StepKind::BootBackup);
    }
    let draft = Draft {
        goal: Goal::Backup,
        add_ons: None,
        ssh,
        to: touched.version.clone(),
        artifacts: Vec::new(),
        restore: None,
        way_back: RollbackPlan {
            class: RollbackMode::Untouched,
            estimate: Span::ZERO,
            point_of_no_return: None,
            why: "a backup is an online copy: K3s keeps running".to_owned(),
            loses: "nothing".to_owned(),
        },
        expect: Expect {
            api_gap: Span::ZERO,
            duration: whole_seconds(duration),
            disk: Mebibytes::of_bytes(measures.size_of_backup() + if boots { clone_bytes } else { 0 }),
        },
        group: "backup",
        steps: (Goal::Backup.steps(RollbackMode::Untouched, &wanted).into_iter())
            .map(|kind| Step::new(&node.name, "", kind, measures.deadline(kind)))
            .collect(),
        backup_to,
        boot_backup: boots,
        accepted: Vec::new(),
        own_checks: Default::default(),
    };
    let mut plan = NodePlan { reason, ..draft.into_plan(facts, preconditions, date)? };
    plan.sign(date);
    Ok(plan)
}

/// The health checks that can run in this cluster, and those that cannot. The plan lists both, so that none is dropped silently.
pub(crate) fn possible_health_checks(facts: &Facts) -> (Vec<GateName>, Vec<GateName>) {
    let cluster = facts.cluster.as_ref();
    let is_agent = facts.nodes.iter().all(|node| node.role == NodeRole::Agent);
    let has_peers = facts.nodes.iter().any(|node| count_servers_sharing_data(facts, node) > 1);
    let has_only_etcd = facts.nodes.iter().any(NodeFacts::has_only_etcd);
    // A single server has no peers to check.
    let gates = GateName::ALL.into_iter().filter(|gate| match gate {
        GateName::Peers => has_peers,
        // The planner adds these health checks if the user has application checks, or the cluster has add-ons.
        GateName::Checks | GateName::AddOns => false,
        GateName::Objects => false,
        GateName::Readyz | GateName::Charts | GateName::Routes | GateName::Probe => !has_only_etcd,
        // Only an upgrade checks the security posture. A restore must be able to bring back a version that is less secure.
        GateName::Posture => false,
        // These verify a new version, so the plans that need them add them.
        GateName::UserObjects | GateName::ObjectHealth | GateName::CanaryVolume | GateName::Operators => false,
        _ => true,
    });
    gates.partition(|gate| match gate {
        // An agent has neither an API nor a datastore, and its upgrade installs no charts and no ingress controller.
        GateName::Readyz | GateName::Datastore | GateName::Charts | GateName::Routes | GateName::Probe if is_agent => {
            false
        }
        GateName::Dns => cluster.is_some_and(|cluster| cluster.dns.is_some()),
        GateName::Network => cluster.is_some(),
        GateName::CanaryPod => cluster.is_some_and(|cluster| cluster.canary.is_some()),
        GateName::Workloads => cluster.is_some_and(|cluster| cluster.workloads.is_some()),
        GateName::Charts => cluster.is_some_and(|cluster| cluster.chart_jobs.is_some()),
        _ => true,
    })
}

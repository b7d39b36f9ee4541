//! Makes the plans of restores.

use belay_facts::{CopyKind, DatastoreKind, Destination, Facts, K3sVersion, NodeFacts, RollbackMode, Span};

use belay_steps::MultiServerRestore;

use crate::draft::{Draft, only_node};
use crate::measures::{Measures, USUAL_GATES_TIME, whole_seconds};
use crate::member::{backup_steps, count_etcd_members, keeps_api, rollback_mode_of};
use crate::planner::possible_health_checks;
use crate::present::can_restore_kind;
use crate::{
    Artifact, GateName, Goal, NodePlan, NodePreconditions, Preconditions, Refusal, RestoreSource, RollbackPlan,
    StepKind,
};

/// What the user wants to restore, and what Belay found for it.
#[derive(Clone, Debug)]
pub struct RestoreRequest {
    /// The K3s version that wrote the state to restore.
    pub to: K3sVersion,
    pub datastore: DatastoreKind,
    pub source: RestoreSource,
    /// How Belay reaches the node; `None` for this machine.
    pub ssh: Option<Destination>,
    /// Whether one of several servers backs up its current state. A single server always does, if that state can be read.
    pub backs_up: bool,
    pub backup_to: Option<String>,
    /// How long Belay watches the restored server before it commits.
    pub soak: Span,
    /// The date for the id of the plan.
    pub date: jiff::civil::Date,
    /// Set if the current state of the server cannot be read.
    pub unread: Option<Unread>,
}

/// A server whose current state can be neither backed up nor rolled back to.
#[derive(Clone, Debug)]
pub struct Unread {
    pub why: String,
    /// Facts about the K3s from which the state to restore comes. They fill in for what the node lacks now.
    pub earlier_k3s: NodePreconditions,
}

/// Makes the plan that restores an earlier state of the server: its data and the version that wrote it. The current state is backed up
/// and copied first, so that the run can roll back.
///
/// If the current state cannot be read, its files are only moved aside, and the run cannot roll back. Nor can it for one of several
/// servers that are restored together: clients may have seen revisions of the new cluster, and the old one could not continue above
/// them.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn restore_plan(facts: &Facts, request: RestoreRequest) -> Result<NodePlan, Refusal> {
    let RestoreRequest { to, datastore, source, ssh, backs_up, backup_to, soak, date, unread } = request;
    let [node] = facts.nodes.as_slice() else { return Err(Refusal::Nodes(facts.nodes.len())) };
    let preconditions = match &unread {
        Some(unread) => preconditions_of_unread(facts, node, &unread.earlier_k3s).ok_or(Refusal::Facts)?,
        None => Preconditions::of(facts).ok_or(Refusal::Facts)?,
    };
    let (node, touched) = only_node(facts, &preconditions)?;
    if !can_restore_kind(node, touched.datastore, datastore) {
        return Err(Refusal::Datastore { node: node.name.clone(), what: source.what, run: source.run });
    }
    let measures = Measures::of(node, source.binary_size, soak);
    let (mut gates, mut skipped_gates) = possible_health_checks(facts);
    let servers = source.together.as_ref().map_or(1, |together| together.servers.len());
    if servers > 1 && !gates.contains(&GateName::Peers) {
        // The current etcd may be too damaged to report that it had several servers.
        gates.push(GateName::Peers);
        skipped_gates.retain(|gate| *gate != GateName::Peers);
    } else if servers == 1 {
        gates.retain(|gate| *gate != GateName::Peers);
    }
    // The restored cluster has different pods, charts and Ingress routes than the current one, so they have no baseline.
    let incomparable = [GateName::Network, GateName::Workloads, GateName::Charts, GateName::Routes];
    gates.retain(|gate| !incomparable.contains(gate));
    skipped_gates.retain(|gate| !incomparable.contains(gate));
    skipped_gates.extend(incomparable);
    let way_back = rollback_of_restore(&measures, unread.as_ref(), source.together.as_ref(), datastore);
    let backs_up = unread.is_none() && (backs_up || source.together.is_none());
    let backup_to = if backs_up { backup_to } else { None };
    let mut wanted = if backs_up { vec![StepKind::Backup, StepKind::ProveBackup] } else { Vec::new() };
    if backup_to.is_some() {
        wanted.push(StepKind::CopyBackup);
    }
    let receives_backup = source.copy_of.is_some();
    if receives_backup {
        wanted.push(StepKind::ReceiveBackup);
    }
    if datastore.is_sql_server() {
        wanted.push(StepKind::Hold);
        // The database is shared, so only the server that has the original backup replaces its rows.
        if !receives_backup {
            wanted.extend([StepKind::LoadRows, StepKind::ExchangeRows]);
        }
    }
    let draft = Draft {
        add_ons: None,
        goal: Goal::Restore,
        ssh,
        to,
        artifacts: vec![binary_of(&source, node)],
        expect: measures.expect(),
        group: "restore",
        steps: measures.steps(&node.name, (Goal::Restore, way_back.class), (&gates, &skipped_gates), &wanted),
        way_back,
        restore: Some(source),
        backup_to,
        boot_backup: false,
        accepted: Vec::new(),
        own_checks: Default::default(),
    };
    draft.into_plan(facts, preconditions, date)
}

/// The previous binary of a node on which only the binary is rolled back, and where it is stored.
#[derive(Clone, Debug)]
pub struct BinaryRestoreRequest {
    pub to: K3sVersion,
    pub source: RestoreSource,
    /// How Belay reaches the node; `None` for this machine.
    pub ssh: Option<Destination>,
    pub soak: Span,
    /// The date for the id of the plan.
    pub date: jiff::civil::Date,
}

/// Makes the plan that restores a node's previous binary and keeps the data.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn binary_restore_plan(facts: &Facts, request: BinaryRestoreRequest) -> Result<NodePlan, Refusal> {
    let BinaryRestoreRequest { to, source, ssh, soak, date } = request;
    let preconditions = Preconditions::of(facts).ok_or(Refusal::Facts)?;
    let (node, touched) = only_node(facts, &preconditions)?;
    let measures = Measures::of(node, source.binary_size, soak);
    let (mut gates, skipped_gates) = possible_health_checks(facts);
    let mut wanted = backup_steps(node);
    // The soak still waits for the old charts, but a failing chart must not bring back the unwanted version.
    gates.retain(|gate| *gate != GateName::Charts);
    let server_estimates = measures.expect_of_member(keeps_api(facts, node));
    let (way_back, expect) = match rollback_mode_of(facts, node, RollbackMode::Binary) {
        RollbackMode::Swap => (measures.rollback_of_agent(), measures.expect_of_agent()),
        RollbackMode::External => (measures.rollback_of_external(node, &touched.version, &to), server_estimates),
        RollbackMode::Member => {
            (measures.rollback_of_member(RollbackMode::Member, count_etcd_members(node), &[]), server_estimates)
        }
        RollbackMode::Binary => {
            // A chart's downgrade may delete a CRD. The rollback copy of this run still has its objects.
            gates.push(GateName::UserObjects);
            gates.sort();
            wanted.push(StepKind::Baseline);
            let why = format!("{} has written this data", touched.version);
            (RollbackPlan::with_fallback(why, measures.restart_with_gates()), measures.expect())
        }
        _ => return Err(Refusal::Facts),
    };
    let mut steps = measures.steps(&node.name, (Goal::Restore, way_back.class), (&gates, &skipped_gates), &wanted);
    if way_back.class == RollbackMode::Binary {
        // An unhealthy cluster is the usual reason for a rollback, so the baseline only records what works.
        for baseline in steps.iter_mut().filter(|step| step.kind == StepKind::Baseline) {
            baseline.gates.retain(|gate| matches!(gate, GateName::Identity | GateName::Network | GateName::Routes));
        }
    }
    let draft = Draft {
        add_ons: None,
        goal: Goal::Restore,
        ssh,
        to,
        artifacts: vec![binary_of(&source, node)],
        expect,
        group: "restore",
        steps,
        way_back,
        restore: Some(source),
        backup_to: None,
        boot_backup: false,
        accepted: Vec::new(),
        own_checks: Default::default(),
    };
    draft.into_plan(facts, preconditions, date)
}

/// The earlier binary, which is on the node already.
fn binary_of(source: &RestoreSource, node: &NodeFacts) -> Artifact {
    let trust = match source.what {
        CopyKind::Kept => format!("the binary that run {} replaced, verified by its digest", source.run),
        CopyKind::Backup => format!("from the backup of run {}, verified by the digest in its manifest", source.run),
    };
    Artifact {
        name: "k3s".to_owned(),
        arch: node.arch.clone(),
        sha256: source.binary_digest,
        size: source.binary_size,
        source: source.binary.clone(),
        trust,
    }
}

/// How the restore itself is rolled back if it fails.
fn rollback_of_restore(
    measures: &Measures,
    unread: Option<&Unread>,
    together: Option<&MultiServerRestore>,
    kind: DatastoreKind,
) -> RollbackPlan {
    if together.is_some() {
        let (step, why) = if kind.is_sql_server() {
            (
                StepKind::ExchangeRows,
                "until every server has stopped and no kine is connected, a rollback just restarts K3s unchanged. \
                 After that, all rows in the database are replaced at once, and the current rows are kept in a \
                 separate table",
            )
        } else {
            (
                StepKind::Restore,
                "until every server has stopped, a rollback just restarts K3s unchanged. After that, each server \
                 replaces its current data and keeps the old files",
            )
        };
        return RollbackPlan {
            class: RollbackMode::Aside,
            estimate: Span::ZERO,
            point_of_no_return: Some(step.to_string()),
            why: why.to_owned(),
            loses: "nothing".to_owned(),
        };
    }
    match unread {
        None => RollbackPlan {
            class: RollbackMode::Keep,
            estimate: whole_seconds(measures.api_gap_without_pre_copy() + USUAL_GATES_TIME),
            point_of_no_return: None,
            why: "single server: the rollback copy is taken while K3s is stopped, so a rollback restores the current \
                state exactly"
                .to_owned(),
            loses: "all changes to objects since the restart, including yours; the report lists them".to_owned(),
        },
        Some(unread) => RollbackPlan {
            class: RollbackMode::Aside,
            estimate: Span::ZERO,
            point_of_no_return: Some("restore".to_owned()),
            why: format!("none is needed: {}. The files that remain are moved aside and kept", unread.why),
            loses: "nothing that could be read".to_owned(),
        },
    }
}

/// The preconditions of a plan for a server that cannot be read. They come from the node as far as possible, and otherwise
/// from the K3s that is restored.
fn preconditions_of_unread(facts: &Facts, node: &NodeFacts, then: &NodePreconditions) -> Option<Preconditions> {
    let cluster = facts.cluster.as_ref()?;
    let mut touched = NodePreconditions { name: node.name.clone(), ..then.clone() };
    if node.has_only_control_plane() {
        touched.datastore = DatastoreKind::External;
    }
    if let Some(unit) = &node.unit {
        touched.unit.clone_from(&unit.name);
        touched.unit_digest = unit.digest;
        touched.timeout_stop = unit.timeout_stop;
        touched.data_dir.clone_from(&node.data_dir);
        touched.config_digest = node.config.digest;
    }
    if let Some(binary) = &node.binary
        && let Some(version) = &binary.version
    {
        touched.binary.clone_from(&binary.resolved);
        touched.binary_digest = binary.digest;
        touched.version = version.clone();
    }
    let mut nodes: Vec<String> = cluster.nodes.iter().map(|node| node.name.clone()).collect();
    nodes.sort();
    Some(Preconditions { cluster: cluster.id.clone(), ca: cluster.ca, nodes, touched: vec![touched] })
}

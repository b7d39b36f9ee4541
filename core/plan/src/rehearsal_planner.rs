//! Makes the plans of rehearsals and drills. Their one node is a *clone*: an isolated copy of a server, without network or pods.
//! A rehearsal tests an upgrade and its rollback there, and a drill tests only the rollback.

use belay_facts::{Destination, Facts, K3sVersion, Span};

use crate::draft::{Draft, only_node};
use crate::measures::{Measures, whole_seconds};
use crate::refusal::ensure_clone_can_start;
use crate::{
    ApplicationCheck, Artifact, Expect, GateName, Goal, Mebibytes, NodePlan, NodePreconditions, Preconditions, Refusal,
    RollbackMode, RollbackPlan, Step, StepKind,
};

/// The name of the node in such a plan, so that nobody reads its `stop` as that of a live server.
pub const CLONE: &str = "clone";

/// The health checks that need no kubelet.
const GATES: [GateName; 5] =
    [GateName::Identity, GateName::Invocation, GateName::Readyz, GateName::Datastore, GateName::Objects];

/// Long enough for K3s to apply its manifests.
const ROLLBACK_SOAK: Span = Span::seconds(10);

/// What the user wants to try on a clone.
#[derive(Clone, Debug)]
pub struct RehearsalRequest {
    /// The release to try. `None` for a drill.
    pub target: Option<(K3sVersion, Artifact)>,
    /// The path of a backup copy, and the K3s installation in it. If `None`, the node in the facts is cloned.
    pub copy: Option<(String, NodePreconditions)>,
    /// How Belay reaches the machine for the clone; `None` for this one.
    pub ssh: Option<Destination>,
    pub soak: Span,
    /// Whether the new version stays up until the user ends it.
    pub stays: bool,
    /// The checks of the user's applications, and the names of those that the user left out.
    pub own_checks: (Vec<ApplicationCheck>, Vec<String>),
    /// The date for the id of the plan.
    pub date: jiff::civil::Date,
}

/// Makes the plan, and the facts of the clone that its health checks compare with. No finding blocks the plan, because a rehearsal is
/// how users find out whether a risk is real.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn rehearsal_plan(facts: &Facts, request: RehearsalRequest) -> Result<(NodePlan, Facts), Refusal> {
    let RehearsalRequest { target, copy, ssh, soak, stays, own_checks: (mut checks, skipped), date } = request;
    let facts = facts_of_clone(facts);
    let (clone_from, in_copy) = copy.unzip();
    let preconditions = preconditions_of_clone(&facts, in_copy).ok_or(Refusal::Facts)?;
    let (node, touched) = only_node(&facts, &preconditions)?;
    ensure_clone_can_start(node)?;
    let (to, artifact) = target.unzip();
    if to.as_ref() == Some(&touched.version) {
        return Err(Refusal::NothingToDo { node: "the server".to_owned(), tag: touched.version.clone() });
    }
    let goal = if to.is_some() { Goal::Rehearse } else { Goal::Drill };
    let binary = artifact.as_ref().map(|artifact| artifact.size).or(node.binary.as_ref().map(|binary| binary.size));
    let measures = Measures::of(node, binary.unwrap_or(0), soak);
    checks.retain(ApplicationCheck::works_on_clone);
    let step = |kind| Step {
        gates: gates_of(goal, kind, !checks.is_empty()),
        length: (kind == StepKind::Soak).then_some(soak),
        ..Step::new(CLONE, "", kind, measures.deadline(kind))
    };
    let steps =
        goal.steps(RollbackMode::Keep, if stays { &[StepKind::Stay] } else { &[] }).into_iter().map(step).collect();
    let upgrade = measures.expect();
    let restart = whole_seconds(measures.api_gap_without_pre_copy());
    let draft = Draft {
        add_ons: None,
        goal,
        ssh,
        to: to.unwrap_or_else(|| touched.version.clone()),
        artifacts: artifact.into_iter().collect(),
        restore: None,
        way_back: RollbackPlan {
            class: RollbackMode::Keep,
            estimate: restart,
            point_of_no_return: None,
            why: "the clone is a single server, however many the cluster has".to_owned(),
            loses: "nothing: the live K3s is not affected".to_owned(),
        },
        expect: Expect {
            api_gap: Span::ZERO,
            duration: restart + upgrade.duration + restart,
            disk: Mebibytes(upgrade.disk.0.saturating_mul(2)),
        },
        backup_to: None,
        boot_backup: false,
        accepted: Vec::new(),
        own_checks: (checks, skipped),
        group: CLONE,
        steps,
    };
    let mut plan = NodePlan { clone_from, ..draft.into_plan(&facts, preconditions, date)? };
    plan.sign(date);
    Ok((plan, facts))
}

/// Makes the plan that tries a server's rollback on a clone of its current data. `facts` are those of that server.
///
/// # Errors
/// The refusal says why there can be no clone.
pub fn rollback_rehearsal_plan(
    facts: &Facts,
    rollback: &NodePlan,
    date: jiff::civil::Date,
) -> Result<(NodePlan, Facts), Refusal> {
    let binary = rollback.artifacts.first().cloned().ok_or(Refusal::Facts)?;
    let request = RehearsalRequest {
        target: Some((rollback.to.clone(), binary)),
        copy: None,
        ssh: rollback.ssh.clone(),
        soak: ROLLBACK_SOAK,
        stays: false,
        own_checks: Default::default(),
        date,
    };
    let (mut plan, facts) = rehearsal_plan(facts, request)?;
    plan.restore.clone_from(&rollback.restore);
    plan.sign(date);
    Ok((plan, facts))
}

fn gates_of(goal: Goal, kind: StepKind, has_checks: bool) -> Vec<GateName> {
    let checks = has_checks.then_some(GateName::Checks);
    // A drill has no second version to compare with.
    let posture = (goal == Goal::Rehearse).then_some(GateName::Posture);
    match kind {
        // An application check that fails on the old version does not end a rehearsal, so it is not required here.
        StepKind::Baseline => GATES.into_iter().chain(posture).collect(),
        StepKind::Gate => GATES.into_iter().chain(posture).chain(checks).collect(),
        StepKind::Soak => [GateName::Identity, GateName::Invocation, GateName::Readyz]
            .into_iter()
            .chain(posture)
            .chain(checks)
            .collect(),
        _ => Vec::new(),
    }
}

/// The facts of the server without what a clone does not share with it: its process, and the id of its etcd.
fn facts_of_clone(facts: &Facts) -> Facts {
    let mut facts = facts.clone();
    for node in &mut facts.nodes {
        CLONE.clone_into(&mut node.name);
        node.process = None;
        if let Some(etcd) = node.datastore.as_mut().and_then(|datastore| datastore.etcd.as_mut()) {
            etcd.cluster = None;
        }
    }
    facts
}

fn preconditions_of_clone(facts: &Facts, in_copy: Option<NodePreconditions>) -> Option<Preconditions> {
    let Some(node) = in_copy else { return Preconditions::of(facts) };
    let cluster = Preconditions::of(&Facts { nodes: Vec::new(), ..facts.clone() })?;
    Some(Preconditions { touched: vec![NodePreconditions { name: CLONE.to_owned(), ..node }], ..cluster })
}

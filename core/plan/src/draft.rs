//! The one constructor of plans. A planner decides what a [`Draft`] contains, and [`Draft::into_plan`] adds what every
//! plan has.

use belay_checks::Acceptance;
use belay_facts::{Destination, Digest, Facts, K3sVersion, NodeFacts};

use crate::{
    AddOns, ApplicationCheck, Artifact, ClusterRef, Expect, FORMAT, Goal, LastDrill, NodePlan, NodePreconditions,
    NodeWork, Preconditions, Refusal, RestoreSource, RollbackMode, RollbackPlan, Step,
};

/// What differs between the plans of an upgrade, a backup and a restore.
pub(crate) struct Draft {
    pub goal: Goal,
    pub ssh: Option<Destination>,
    pub to: K3sVersion,
    pub artifacts: Vec<Artifact>,
    pub restore: Option<RestoreSource>,
    pub add_ons: Option<AddOns>,
    pub way_back: RollbackPlan,
    pub expect: Expect,
    pub backup_to: Option<String>,
    pub boot_backup: bool,
    pub accepted: Vec<Acceptance>,
    /// The checks of the user's applications, and the names of those that the user left out.
    pub own_checks: (Vec<ApplicationCheck>, Vec<String>),
    pub group: &'static str,
    pub steps: Vec<Step>,
}

impl Draft {
    /// The finished plan for the node in `preconditions`, with its digest and id.
    pub(crate) fn into_plan(
        self,
        facts: &Facts,
        preconditions: Preconditions,
        date: jiff::civil::Date,
    ) -> Result<NodePlan, Refusal> {
        let (node, touched) = only_node(facts, &preconditions)?;
        let (checks, skipped_checks) = self.own_checks;
        let mut plan = NodePlan {
            belay: FORMAT.to_owned(),
            id: String::new(),
            goal: self.goal,
            parent: facts.digest().ok_or(Refusal::Facts)?,
            cluster: ClusterRef { id: preconditions.cluster.clone(), ca: preconditions.ca },
            ssh: self.ssh,
            from: touched.version.clone(),
            to: self.to,
            artifacts: self.artifacts,
            restore: self.restore,
            add_ons: self.add_ons,
            verifies_data: self.way_back.class == RollbackMode::Binary,
            guarded_charts: Vec::new(),
            way_back: self.way_back,
            expect: self.expect,
            backup_to: self.backup_to,
            boot_backup: self.boot_backup,
            clone_from: None,
            reason: None,
            encrypt_to: Vec::new(),
            last_drill: if self.goal == Goal::Upgrade { facts.last_drill().map(LastDrill::of) } else { None },
            accepted: self.accepted,
            checks,
            skipped_checks,
            unwatched: facts.cluster.as_ref().map(|cluster| cluster.unwatched.clone()).unwrap_or_default(),
            restarts: None,
            volume_class: None,
            host: crate::HostWork::default(),
            work: NodeWork { group: self.group.to_owned(), node: node.name.clone(), steps: self.steps },
            preconditions,
            digest: Digest::of(b""),
        };
        plan.sign(date);
        Ok(plan)
    }
}

/// The node that a plan is for. The facts for a plan have one node.
pub(crate) fn only_node<'a>(
    facts: &'a Facts,
    preconditions: &'a Preconditions,
) -> Result<(&'a NodeFacts, &'a NodePreconditions), Refusal> {
    let [node] = facts.nodes.as_slice() else { return Err(Refusal::Nodes(facts.nodes.len())) };
    let [touched] = preconditions.touched.as_slice() else { return Err(Refusal::Facts) };
    Ok((node, touched))
}

//! Makes the plan of a reboot: which nodes it includes, and in which order.

use std::collections::BTreeMap;

use belay_checks::Acceptance;
use belay_facts::{Blocker, Destination, Facts, NodeFacts, NodeRole, RollbackMode, Span, Workload};
use serde::{Deserialize, Serialize};

use crate::absence::{Absence, RebootSurvey, database_on};
use crate::cluster_planner::leads_etcd;
use crate::draft::{Draft, only_node};
use crate::host_work::update_hooks;
use crate::measures::Measures;
use crate::member::{backup_steps, keeps_api, rollback_mode_of};
use crate::planner::possible_health_checks;
use crate::{
    ApplicationCheck, DrainRequest, Expect, GateName, Goal, Group, Mebibytes, NodePlan, Plan, Preconditions, Refusal,
    RollbackPlan, Server, StepKind,
};

/// A guess for a machine's shutdown and boot. Belay cannot measure it beforehand.
pub const USUAL_BOOT: Span = Span::seconds(90);
/// The deadline of the health checks after a reboot. All pods restart, and one that depends on another may crash first. The kubelet
/// then backs off for up to 5 min.
const GATE_PATIENCE: Span = Span::seconds(6 * 60);

/// When a node reboots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Reboot {
    /// If false, the node reboots only if it requires a reboot when its turn comes.
    pub always: bool,
    /// Why the node required a reboot when the plan was made.
    pub asks: Option<String>,
    /// Whether CoreDNS is first moved off the node, if it runs there when the node's turn comes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub moves_dns: bool,
    /// `None` if the pods could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absence: Option<Absence>,
}

/// The options of a reboot.
#[derive(Clone, Debug)]
pub struct RebootRequest {
    /// Whether to also reboot nodes that do not require it.
    pub all: bool,
    pub update: bool,
    pub soak: Span,
    /// How Belay reaches the nodes that are not this machine.
    pub ssh: BTreeMap<String, Destination>,
    pub without: Vec<String>,
    pub accepted: Vec<Acceptance>,
    pub backup_to: Option<String>,
    /// The checks of the user's applications, and the names of those that the user left out.
    pub own_checks: (Vec<ApplicationCheck>, Vec<String>),
    pub date: jiff::civil::Date,
    pub survey: RebootSurvey,
}

impl RebootRequest {
    /// What would block the run on its nodes.
    #[must_use]
    pub fn blockers(&self, facts: &Facts, drain: Option<&DrainRequest>) -> Vec<Blocker> {
        let of_node = |node: &NodeFacts| {
            let of_drain = drain.map(|drain| drain.blockers(&[&node.name])).unwrap_or_default();
            [of_drain, self.survey.blockers(facts, node, is_drained(drain, node))].concat()
        };
        self.nodes(facts).into_iter().flat_map(of_node).collect()
    }

    /// The nodes of the run, in order. Agents come first, because a bad kernel does the least harm there. The machine that runs Belay
    /// comes last, so that Belay can monitor all others.
    #[must_use]
    pub fn nodes<'a>(&self, facts: &'a Facts) -> Vec<&'a NodeFacts> {
        let is_due = |node: &&NodeFacts| self.all || self.update || node.helper.asks_for_reboot.is_some();
        let mut nodes: Vec<_> =
            facts.nodes.iter().filter(|it| !self.without.contains(&it.name)).filter(is_due).collect();
        nodes
            .sort_by_key(|it| (!self.ssh.contains_key(&it.name), it.role != NodeRole::Agent, leads_etcd(it), &it.name));
        nodes
    }
}

/// # Errors
/// The refusal says what prevents the plan.
pub fn plan_reboot(facts: &Facts, request: &RebootRequest, drain: Option<&DrainRequest>) -> Result<Plan, Refusal> {
    plan_nodes(facts, request, drain)?.with_host_work(facts, drain, request.date)
}

fn plan_nodes(facts: &Facts, request: &RebootRequest, drain: Option<&DrainRequest>) -> Result<Plan, Refusal> {
    let nodes = request.nodes(facts);
    let lacks_hook = |node: &&&NodeFacts| request.update && update_hooks(facts, &node.name).is_empty();
    let nodes_without_hook: Vec<String> = nodes.iter().filter(lacks_hook).map(|node| node.name.clone()).collect();
    if !nodes_without_hook.is_empty() {
        return Err(Refusal::NoUpdateHook(nodes_without_hook));
    }
    let of_node = |node: &&NodeFacts| {
        let moves_dns = can_move_dns(facts, &node.name);
        let absence = request.survey.absence(facts, node, is_drained(drain, node), moves_dns);
        let reboot = Reboot { always: request.all, asks: node.helper.asks_for_reboot.clone(), moves_dns, absence };
        plan_node(
            &facts.of_node(&node.name).ok_or(Refusal::Facts)?,
            request,
            reboot,
            database_on(facts, node).is_some(),
        )
    };
    let plans = nodes.iter().map(of_node).collect::<Result<Vec<NodePlan>, Refusal>>()?;
    let to = match plans.as_slice() {
        [] => return Err(Refusal::NobodyAsks),
        // Only a single server with its own datastore has this mode.
        [only] if only.way_back.class == RollbackMode::Untouched => return Ok(Plan::of_one(only.clone())),
        [first, ..] => first.to.clone(),
    };
    let servers = facts.nodes.iter().filter(|node| node.role == NodeRole::Server);
    let servers = servers.map(|it| Server { name: it.name.clone(), ssh: request.ssh.get(&it.name).cloned() }).collect();
    let order = Group {
        name: "nodes".to_owned(),
        nodes: nodes.iter().map(|it| it.name.clone()).collect(),
        at_once: 1,
        overlaps: false,
    };
    Plan::of_nodes(to, servers, plans, vec![order], request.without.clone(), request.date)
}

fn is_drained(drain: Option<&DrainRequest>, node: &NodeFacts) -> bool {
    drain.is_some_and(|drain| !drain.of_node(&node.name).is_left_out)
}

fn can_move_dns(facts: &Facts, from: &str) -> bool {
    facts.cluster.as_ref().is_some_and(|cluster| {
        let is_dns = |it: &Workload| [&it.kind, &it.namespace, &it.name] == ["Deployment", "kube-system", "coredns"];
        cluster.dns.is_some()
            && cluster.workloads.iter().flatten().any(is_dns)
            && cluster.nodes.iter().any(|it| it.name != from && it.ready && !it.unschedulable)
    })
}

fn plan_node(facts: &Facts, request: &RebootRequest, reboot: Reboot, has_database: bool) -> Result<NodePlan, Refusal> {
    let preconditions = Preconditions::of(facts).ok_or(Refusal::Facts)?;
    let (node, touched) = only_node(facts, &preconditions)?;
    if node.unit.as_ref().is_some_and(|unit| !unit.enabled) {
        return Err(Refusal::NotEnabled { node: node.name.clone(), unit: touched.unit.clone() });
    }
    let class = rollback_mode_of(facts, node, RollbackMode::Untouched);
    let is_agent = class == RollbackMode::Swap;
    let ssh = request.ssh.get(&node.name).cloned();
    let (mut gates, mut skipped_gates) = possible_health_checks(facts);
    // A reboot changes no chart. After its own machine has rebooted, Belay may lack the user's SSH agent, and so cannot check the other
    // servers.
    let is_relevant = |gate: &GateName| *gate != GateName::Charts && (*gate != GateName::Peers || ssh.is_some());
    gates.retain(is_relevant);
    skipped_gates.retain(is_relevant);
    let (application_checks, _skipped) = &request.own_checks;
    if !application_checks.is_empty() {
        gates.push(GateName::Checks);
    }
    gates.sort();
    let measures = Measures::of(node, node.binary.as_ref().map_or(0, |binary| binary.size), request.soak);
    let mut wanted = backup_steps(node);
    let backs_up = !wanted.is_empty();
    let backup_to = if backs_up { request.backup_to.clone() } else { None };
    if backup_to.is_some() {
        wanted.push(StepKind::CopyBackup);
    }
    let mut steps = measures.steps(&node.name, (Goal::Reboot, class), (&gates, &skipped_gates), &wanted);
    for step in steps.iter_mut().filter(|step| step.kind == StepKind::Gate) {
        step.deadline = GATE_PATIENCE;
    }
    let usual = if is_agent { measures.expect_of_agent() } else { measures.expect() };
    let causes_api_downtime = has_database || !is_agent && !keeps_api(facts, node);
    let undoable = if request.update { "a system update or a reboot" } else { "a reboot" };
    let draft = Draft {
        goal: Goal::Reboot,
        ssh,
        to: touched.version.clone(),
        artifacts: Vec::new(),
        restore: None,
        add_ons: None,
        way_back: RollbackPlan {
            class,
            estimate: Span::ZERO,
            point_of_no_return: Some(if request.update { StepKind::Update } else { StepKind::Reboot }.to_string()),
            why: format!(
                "none: Belay cannot undo {undoable}. A node that is not healthy afterwards needs manual intervention"
            ),
            loses: "the pods on a node are down until it is up again".to_owned(),
        },
        expect: Expect {
            api_gap: if causes_api_downtime { usual.api_gap + USUAL_BOOT } else { Span::ZERO },
            duration: usual.duration + USUAL_BOOT,
            disk: Mebibytes::of_bytes(if backs_up { measures.size_of_backup() } else { 0 }),
        },
        backup_to,
        boot_backup: false,
        accepted: request.accepted.clone(),
        own_checks: request.own_checks.clone(),
        group: "reboot",
        steps,
    };

    let updates = if request.update { update_hooks(facts, &node.name) } else { Vec::new() };
    let mut plan = draft.into_plan(facts, preconditions, request.date)?;
    plan.host.reboot = Some(reboot);
    plan.host.updates = updates;
    Ok(plan)
}

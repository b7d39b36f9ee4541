//! The order in which agents are upgraded: the canaries one by one, then the others in waves.

use std::collections::BTreeSet;
use std::str::FromStr;

use belay_facts::NodeFacts;

use crate::{GateName, Group, NodePlan, StepKind};

/// How many agents may be down at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum AtOnce {
    Nodes(usize),
    /// A percentage of all agents that the user has not left out.
    #[display("{_0}%")]
    Percent(usize),
}

impl AtOnce {
    /// The resulting number of agents. A percentage is rounded down, but the result is at least 1.
    #[must_use]
    pub fn of(self, agents: usize) -> usize {
        match self {
            Self::Nodes(count) => count,
            Self::Percent(share) => agents.saturating_mul(share) / 100,
        }
        .max(1)
    }
}

impl FromStr for AtOnce {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let read = match text.trim().strip_suffix('%') {
            Some(share) => share.trim().parse().ok().filter(|share| (1..=100).contains(share)).map(Self::Percent),
            None => text.trim().parse().ok().map(Self::Nodes),
        };
        read.ok_or_else(|| "specify a number of agents such as 3, or a percentage from 1% to 100%".to_owned())
    }
}

/// Groups the agents, starting with the chosen canaries. Each combination of architecture and operating system that has no canary then
/// gets one, because a release may fail on only one of them.
pub(crate) fn groups_of_upgrade(agents: &[&NodeFacts], chosen: &[String], at_once: usize) -> Vec<Group> {
    let mut canaries: Vec<&NodeFacts> = Vec::new();
    for agent in chosen.iter().filter_map(|name| agents.iter().find(|agent| agent.name == *name)) {
        if canaries.iter().all(|other| other.name != agent.name) {
            canaries.push(*agent);
        }
    }
    let mut platforms: BTreeSet<(&str, &str)> = canaries.iter().map(|it| (it.arch.as_str(), it.os.as_str())).collect();
    for &agent in agents {
        let is_new_platform = platforms.insert((agent.arch.as_str(), agent.os.as_str()));
        if is_new_platform {
            canaries.push(agent);
        }
    }
    let canaries: Vec<String> = canaries.iter().map(|agent| agent.name.clone()).collect();
    let others: Vec<String> =
        agents.iter().map(|agent| agent.name.clone()).filter(|name| !canaries.contains(name)).collect();
    let groups = [
        Group { name: "canary".to_owned(), nodes: canaries, at_once: 1, overlaps: false },
        Group { name: "agents".to_owned(), overlaps: others.len() > 1, nodes: others, at_once: at_once.max(1) },
    ];
    groups.into_iter().filter(|group| !group.nodes.is_empty()).collect()
}

impl Group {
    /// Whether another node may be stopped while this one soaks.
    pub(crate) fn overlaps_with_next(&self, node: &str) -> bool {
        self.overlaps && self.nodes.split_last().is_some_and(|(_, earlier)| earlier.iter().any(|name| name == node))
    }
}

impl NodePlan {
    /// Limits the soak to the health checks of its own node, so that it does not fail because of another node. The `gate` step runs the
    /// other checks, while the next node is still waiting.
    pub(crate) fn soak_only_own_node(&mut self) {
        let is_of_cluster = |gate: &GateName| matches!(gate, GateName::Dns | GateName::Network | GateName::Checks);
        let soaks = self.steps().filter(|step| step.kind == StepKind::Soak);
        let moved: Vec<GateName> = soaks.flat_map(|step| &step.gates).copied().filter(is_of_cluster).collect();
        for step in &mut self.work.steps {
            if step.kind == StepKind::Soak {
                step.gates.retain(|gate| !is_of_cluster(gate));
            } else if step.kind == StepKind::Gate {
                step.gates = step.gates.iter().chain(&moved).copied().collect::<BTreeSet<_>>().into_iter().collect();
            }
        }
    }
}

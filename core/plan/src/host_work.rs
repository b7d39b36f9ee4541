//! What an upgrade or a reboot does before and after it stops a node: it blocks kured, waits for storage, runs hooks, and drains the
//! node.

use std::collections::BTreeSet;

use belay_facts::{Blocker, BlockerKind, Facts, HookFacts, NodePods, Span};
use serde::{Deserialize, Serialize};

use crate::absence::blockers_of;
use crate::{Changed, Drain, Plan, Reboot, Refusal, StepKind, StorageKind};

/// The deadline for moving CoreDNS. The other node may first have to pull its image.
const DNS_TIME: Span = Span::seconds(180);

/// The additional work around the stop of a node. If there is none, the plan has neither this field nor the corresponding steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct HostWork {
    /// The DaemonSet of kured, as `namespace/name`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kured: Option<String>,
    /// The nodes that held kured's lock when the plan was made, each as a sentence.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kured_held: Vec<String>,
    /// The storage that must have recovered before this node is stopped. The facts of the run name the objects.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub storage: Vec<StorageKind>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hooks: Vec<HookFacts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drain: Option<Drain>,
    /// The hooks that update the system.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub updates: Vec<HookFacts>,
    /// Only in the plan of a reboot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot: Option<Reboot>,
}

/// The user's request to drain nodes, and the data that Belay has read to plan the drains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrainRequest {
    pub within: Span,
    /// The nodes that are ready and not cordoned. `None` if they could not be read.
    pub open_nodes: Option<BTreeSet<String>>,
    /// The pods of each node that could be read.
    pub pods: Vec<NodePods>,
}

impl HostWork {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The steps for this work, each with its deadline.
    pub(crate) fn steps(&self) -> impl Iterator<Item = (StepKind, Span)> + use<> {
        let of_hooks =
            |kind, hooks: &[HookFacts]| (!hooks.is_empty()).then(|| (kind, hooks.iter().map(|it| it.deadline).sum()));
        let steps = [
            self.kured.as_ref().map(|_| (StepKind::Kured, belay_steps::KURED_TIME)),
            (!self.storage.is_empty()).then_some((StepKind::Storage, belay_steps::STORAGE_TIME)),
            of_hooks(StepKind::Hooks, &self.hooks),
            of_hooks(StepKind::Update, &self.updates),
            self.drain.as_ref().filter(|drain| !drain.is_left_out).map(|drain| (StepKind::Drain, drain.within)),
            self.reboot.as_ref().filter(|reboot| reboot.moves_dns).map(|_| (StepKind::SparePods, DNS_TIME)),
        ];
        steps.into_iter().flatten()
    }

    /// How the hooks on the node differ from the planned ones.
    pub(crate) fn changed_hooks(&self, node: &str, facts: &Facts) -> Option<Changed> {
        let list = |hooks: &[HookFacts]| {
            let each = hooks.iter().map(|hook| {
                let fault = hook.fault.as_ref().map_or_else(String::new, |fault| format!(", but {fault}"));
                format!("{} ({}{fault})", hook.name, hook.sha256.short(12))
            });
            if hooks.is_empty() { "empty".to_owned() } else { each.collect::<Vec<_>>().join(", ") }
        };
        let what = format!("the list of hooks on {node}");
        let now = ordinary_hooks(facts, node);
        (now != self.hooks).then(|| Changed { what, was: list(&self.hooks), is: list(&now) })
    }

    /// The display names of the kinds of storage.
    #[must_use]
    pub fn storage_names(&self) -> String {
        let mut names: Vec<&str> = self.storage.iter().map(|kind| kind.what.as_str()).collect();
        names.dedup();
        names.join(", ")
    }
}

impl DrainRequest {
    /// The budgets that refuse an eviction on these nodes.
    #[must_use]
    pub fn blockers(&self, nodes: &[&str]) -> Vec<Blocker> {
        let of = |node: &&str| {
            let node = (*node).to_owned();
            self.of_node(&node).blocks.into_iter().map(move |says| Blocker {
                kind: BlockerKind::Budget,
                node: node.clone(),
                says,
            })
        };
        nodes.iter().flat_map(of).collect()
    }

    pub(crate) fn of_node(&self, node: &str) -> Drain {
        // A node is not drained if no other node can take its pods.
        if self.open_nodes.as_ref().is_some_and(|open| open.iter().all(|other| other == node)) {
            return Drain { within: self.within, is_left_out: true, ..Drain::default() };
        }
        Drain::predict(self.within, self.pods.iter().find(|pods| pods.node == node))
    }
}

impl Plan {
    /// Adds the hooks, storage and kured that these facts show to the plan, and drains if they were requested.
    ///
    /// # Errors
    /// If a hook cannot run.
    pub fn with_host_work(
        mut self,
        facts: &Facts,
        drain: Option<&DrainRequest>,
        date: jiff::civil::Date,
    ) -> Result<Self, Refusal> {
        let mut storage = StorageKind::all();
        let is_found =
            |kind: &&StorageKind| facts.cluster.as_ref().is_some_and(|it| it.healthy_storage.contains_key(&kind.name));
        // Entries with the same `what` are levels of health, and the level may change until the plan is applied.
        let found: BTreeSet<String> = storage.iter().filter(is_found).map(|kind| kind.what.clone()).collect();
        storage.retain(|kind| found.contains(&kind.what));
        let kured = kured_of(facts);
        for plan in &mut self.nodes {
            let node = plan.node().to_owned();
            let hooks = ordinary_hooks(facts, &node);
            let mut all = hooks.iter().chain(&plan.host.updates);
            if let Some((hook, why)) = all.find_map(|hook| Some((hook.name.clone(), hook.fault.clone()?))) {
                return Err(Refusal::Hook { node, hook, why });
            }
            let kured = kured.clone();
            let storage = storage.clone();
            let drain = drain.map(|drain| drain.of_node(&node));
            let kured_held = blockers_of(facts, BlockerKind::KuredLock).map(|it| it.says.clone()).collect();
            plan.host = HostWork { kured, kured_held, storage, hooks, drain, ..std::mem::take(&mut plan.host) };
            if plan.host.reboot.as_ref().is_some_and(|reboot| reboot.moves_dns) {
                plan.host.drain.iter_mut().for_each(Drain::count_dns_as_moved);
            }
            for (kind, deadline) in plan.host.steps() {
                plan.add_step(kind, deadline);
            }
        }
        Ok(if self.nodes.iter().all(|plan| plan.host.is_empty()) { self } else { self.signed_again(date) })
    }
}

/// The hooks of a node that update the system's packages.
pub(crate) fn update_hooks(facts: &Facts, node: &str) -> Vec<HookFacts> {
    hooks_of(facts, node, true)
}

/// The other hooks of a node, which run before and after it is stopped.
fn ordinary_hooks(facts: &Facts, node: &str) -> Vec<HookFacts> {
    hooks_of(facts, node, false)
}

fn hooks_of(facts: &Facts, node: &str, updates: bool) -> Vec<HookFacts> {
    let hooks = facts.nodes.iter().filter(|it| it.name == node).flat_map(|it| &it.helper.hooks);
    hooks.filter(|hook| hook.updates == updates).cloned().collect()
}

/// The DaemonSet of kured, as `namespace/name`.
#[must_use]
pub fn kured_of(facts: &Facts) -> Option<String> {
    let mut workloads = facts.cluster.iter().flat_map(|cluster| cluster.workloads.iter().flatten());
    workloads
        .find(|it| it.kind == "DaemonSet" && it.name.contains("kured"))
        .map(|it| format!("{}/{}", it.namespace, it.name))
}

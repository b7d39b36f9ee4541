//! Whether an upgrade verifies that a new pod gets a volume.

use belay_facts::{Facts, StorageClassFacts};

use crate::{GateName, NodePlan, Plan, StepKind};

/// These provisioners only create a directory. Others take a minute, or bill for each volume.
const QUICK_PROVISIONERS: [&str; 2] = ["rancher.io/local-path", "openebs.io/local"];

impl Plan {
    /// Adds a test of the default storage class on each API server, because upgrading any of them may deploy K3s' new provisioner.
    #[must_use]
    pub fn with_canary_volume(mut self, facts: &Facts, date: jiff::civil::Date) -> Self {
        let is_usable = |it: &&StorageClassFacts| {
            it.is_default && !it.retains && QUICK_PROVISIONERS.contains(&it.provisioner.as_str())
        };
        let class = facts.cluster.iter().flat_map(|it| it.storage_classes.iter().flatten()).find(is_usable);
        let is_unread = facts.unread.iter().any(|it| it.fact == "cluster.storage_classes");
        if class.is_none() && !is_unread {
            return self;
        }
        let has_canary = |plan: &&mut NodePlan| plan.steps().any(|step| step.gates.contains(&GateName::CanaryPod));
        for plan in self.nodes.iter_mut().filter(has_canary).filter(|plan| plan.has_api()) {
            if let Some(class) = class {
                plan.volume_class = Some(class.name.clone());
                plan.add_gate(GateName::CanaryVolume);
            } else {
                // The storage classes could not be read, so the plan lists the check as skipped.
                for baseline in plan.work.steps.iter_mut().filter(|step| step.kind == StepKind::Baseline) {
                    baseline.not_asked.push(GateName::CanaryVolume);
                }
            }
        }
        self.signed_again(date)
    }
}

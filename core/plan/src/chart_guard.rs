//! Which charts a run protects from a reinstall (ADR 0052).

use belay_facts::{Chart, Facts, Undo};
use belay_steps::GuardCharts;

use crate::{Goal, Plan, StepKind};

impl Plan {
    /// The same plan, in which each API server protects the charts that a rollback of its binary would downgrade.
    #[must_use]
    pub fn with_chart_guard(mut self, facts: &Facts, date: jiff::civil::Date) -> Self {
        // The earlier release may have another failure policy than the installed one.
        let is_rollback = self.goal() == Goal::Restore;
        let needs_guard = |chart: &&Chart| {
            chart.packaged && !chart.configured && (chart.reinstalls() || is_rollback && chart.release.is_some())
        };
        let charts = facts.cluster.iter().flat_map(|cluster| cluster.charts.iter().flatten());
        let names: Vec<String> = charts.filter(needs_guard).map(|chart| chart.name.clone()).collect();
        if names.is_empty() {
            return self;
        }
        for plan in &mut self.nodes {
            if plan.has_api() && plan.way_back.class.undos().first() == Some(&Undo::Binary) {
                plan.guarded_charts.clone_from(&names);
                plan.add_step(StepKind::GuardCharts, GuardCharts::TIME);
            }
        }
        self.signed_again(date)
    }
}

//! Makes the report of the first node that of the whole cluster.

use std::collections::BTreeMap;

use belay_engine::{ClusterEnd, EndState, WatchedSite};

use super::{EndReport, NodeReport, Report, client_gap, dns};
use crate::{cluster_verdict, quantity, verdict};

impl Report {
    /// Adds how the run went on each of several nodes. `end` is that of the whole run, and `without` are the nodes that
    /// the user left out.
    #[must_use]
    pub fn with_nodes(mut self, per_node: Vec<NodeReport>, end: Option<ClusterEnd>, without: Vec<String>) -> Self {
        let reports = || per_node.iter().map(|node| &node.report);
        let asked = reports().any(|own| own.state() != Some(EndState::Committed) && own.exit_code == Some(0));
        let last = reports().filter_map(|own| own.journal.last).max();
        self.nodes = per_node.iter().map(|node| node.node.clone()).collect();
        self.result = end.map(ClusterEnd::name);
        self.exit_code = end.map(|end| end.exit_code(asked));
        self.took = self.started.zip(last).map(|(first, last)| quantity::between(first, last));
        self.client_gap = client_gap::client_gap(&per_node);
        self.dns = dns::total(per_node.iter().filter_map(|node| node.dns));
        self.sites = sites(&per_node);
        self.posture = reports().flat_map(|own| own.posture.clone()).collect();
        // One `belay resume` writes a record for each open node, so the node that stayed open longest has them all.
        self.resumes = reports().map(|own| &own.resumes).max_by_key(|all| all.len()).cloned().unwrap_or_default();
        self.journal.unsound = reports().find_map(|own| own.journal.unsound.clone());
        (self.per_node, self.without) = (per_node, without);
        let worst = self.worst_node().and_then(|node| node.report.end.clone());
        self.end = end.and(worst).map(|own| EndReport { at: last.unwrap_or(own.at), ..own });
        let looked = |own: &Self| own.last_look.as_ref().map(|(at, _)| *at);
        let newest = self.per_node.iter().filter_map(|node| looked(&node.report)).max();
        for own in self.per_node.iter_mut().map(|node| &mut node.report).filter(|own| looked(own) < newest) {
            own.last_look = None;
            own.conclude(verdict::verdict, verdict::next);
        }
        self.conclude(cluster_verdict::verdict, cluster_verdict::next);
        self
    }

    /// The first of the nodes that fared worst. `None` in the report of one node.
    pub(crate) fn worst_node(&self) -> Option<&NodeReport> {
        self.per_node.iter().rev().max_by_key(|node| node.urgency())
    }

    /// Whether some nodes have the new version and some the old one, and all are healthy.
    pub(crate) fn is_halted(&self) -> bool {
        self.result == Some(ClusterEnd::Halted.name())
    }
}

/// How each site answered before the first node and after the last one, and how long it was away in all.
fn sites(nodes: &[NodeReport]) -> Vec<WatchedSite> {
    let mut reports: Vec<&Report> = nodes.iter().map(|node| &node.report).collect();
    reports.sort_by_key(|own| own.journal.last);
    let mut sites: BTreeMap<String, WatchedSite> = BTreeMap::new();
    for site in reports.iter().flat_map(|own| &own.sites) {
        let known = sites.entry(site.to_string()).and_modify(|known| {
            known.now = site.now.clone().or(known.now.take());
            known.away = known.away + site.away;
        });
        known.or_insert_with(|| site.clone());
    }
    sites.into_values().collect()
}

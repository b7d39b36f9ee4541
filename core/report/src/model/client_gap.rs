//! The API downtime for a client that can fail over between all servers.

use belay_facts::Span;
use belay_plan::RollbackMode;
use jiff::Timestamp;
use serde::Serialize;

use super::NodeReport;
use crate::{duration, quantity};

type Period = (Timestamp, Timestamp);

/// The time during which no server responded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ClientGap {
    pub gap: Span,
    /// The start and the end of each outage.
    pub outages: Vec<(Timestamp, Timestamp)>,
    /// `false` if a part was not measured. Belay stops probing a server when its upgrade has ended, so no other server is probed
    /// when the last server restarts.
    pub complete: bool,
    /// Whether the run of a server was interrupted, so that the API was not probed for a while.
    pub interrupted: bool,
    /// Whether the run is unfinished on a server. That server's probe results are journalled only when it ends.
    #[serde(skip)]
    pub is_open: bool,
}

impl ClientGap {
    /// `8.1 s`, `at least 8.1 s`, `none`, `none seen` or `not measured`.
    #[must_use]
    pub fn figure(&self) -> String {
        match (self.outages.is_empty(), self.complete) {
            (true, true) => "none".to_owned(),
            (true, false) if self.interrupted || self.is_open => "not measured".to_owned(),
            (true, false) => "none seen".to_owned(),
            (false, true) => duration(self.gap),
            (false, false) => format!("at least {}", duration(self.gap)),
        }
    }
}

/// `None` if the run has only agents.
pub(super) fn client_gap(nodes: &[NodeReport]) -> Option<ClientGap> {
    // Every agent has the rollback mode `Swap`.
    let servers: Vec<&NodeReport> = nodes.iter().filter(|node| node.way_back.class != RollbackMode::Swap).collect();
    let mut complete = servers.iter().all(|server| server.api.complete);
    let mut periods = Vec::new();
    for server in &servers {
        for outage in outages(server) {
            // A single server has no failover, and one of two servers has no quorum alone.
            if !server.way_back.class.has_shared_datastore() || server.expect.api_gap != Span::ZERO {
                periods.push(outage);
                continue;
            }
            // Otherwise clients notice the outage only while all other servers that were still being probed are down too.
            let (_, outage_end) = outage;
            let is_probed = |other: &&&NodeReport| other.api.probes > 0 && other.journal.last >= Some(outage_end);
            let others: Vec<_> = servers.iter().filter(|other| other.node != server.node).filter(is_probed).collect();
            complete &= !others.is_empty();
            if !others.is_empty() {
                periods.extend(others.iter().fold(vec![outage], |shared, other| overlaps(&shared, &outages(other))));
            }
        }
    }
    let outages = joined(periods);
    let gap = outages.iter().map(|(from, to)| quantity::between(*from, *to)).sum();
    let interrupted = servers.iter().any(|server| !server.api.unmeasured.is_empty());
    let is_open = servers.iter().any(|server| server.end.is_none());
    (!servers.is_empty()).then_some(ClientGap { gap, outages, complete, interrupted, is_open })
}

fn outages(server: &NodeReport) -> Vec<Period> {
    let observed_outages = server.api.outages.iter().filter(|outage| !outage.is_unseen());
    observed_outages.filter_map(|outage| Some((outage.from, outage.to.or(server.journal.last)?))).collect()
}

/// The periods that both lists cover.
fn overlaps(these: &[Period], those: &[Period]) -> Vec<Period> {
    let pairs = these.iter().flat_map(|this| those.iter().map(|that| (this.0.max(that.0), this.1.min(that.1))));
    pairs.filter(|(from, to)| from < to).collect()
}

/// Merges periods that overlap.
fn joined(mut periods: Vec<Period>) -> Vec<Period> {
    periods.sort_unstable();
    let mut joined: Vec<Period> = Vec::new();
    for (from, to) in periods {
        match joined.last_mut() {
            Some(last) if from <= last.1 => last.1 = last.1.max(to),
            _ => joined.push((from, to)),
        }
    }
    joined
}

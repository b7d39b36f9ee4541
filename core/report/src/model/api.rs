//! How long the API was unavailable during a run, from the results of the prober.

use std::collections::BTreeMap;

use belay_engine::{Event, NodeProbe, Outage, Record};
use belay_facts::Span;
use jiff::Timestamp;
use serde::Serialize;

use super::unmeasured::unmeasured;
use super::{StepReport, Unmeasured};
use crate::duration;

/// How long the API did not answer, as measured by the prober.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ApiGap {
    /// The total time before the rollback started; `None` if there was no outage.
    pub forward: Option<Span>,
    /// The total time after the rollback started.
    pub back: Option<Span>,
    /// The total time of outages that began before the rollback started and ended after it, because the API did not work
    /// in between.
    pub through: Option<Span>,
    /// `false` if a part was not measured, because the run was interrupted and resumed, or the API was still down at
    /// the end.
    pub complete: bool,
    /// The periods that were not measured because the run was interrupted.
    pub unmeasured: Vec<Unmeasured>,
    pub outages: Vec<OutageReport>,
    /// The number of probes.
    #[serde(rename = "shots")]
    pub probes: u64,
    /// The highest revision of the datastore that the prober read.
    pub seen: u64,
    /// For a node that is reached over SSH, how long its API port was closed. This is a different measurement from that of the prober,
    /// so the two are never added or compared.
    pub on_node: Option<PortReport>,
}

/// How long the port of the API was closed on the node, as measured by the helper there.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct PortReport {
    pub port: u16,
    /// The closed time before the rollback started, as in [`ApiGap::forward`].
    pub forward: Option<Span>,
    /// The closed time after the rollback started.
    pub back: Option<Span>,
    /// The closed time that began before the rollback started and ended after it.
    pub through: Option<Span>,
    /// `false` if a part was not measured, because the run was interrupted and resumed, or the connection was lost.
    pub complete: bool,
    pub closed: Vec<OutageReport>,
    /// How often the helper checked the port.
    pub looks: u64,
}

impl PortReport {
    /// A sentence such as `On the node, port 6443 was closed for 5.2 s.`
    #[must_use]
    pub fn sentence(&self) -> String {
        let remark = if self.complete { "" } else { ", as far as it was measured" };
        match sum_of_spans([self.forward, self.through, self.back]).as_str() {
            "" => format!("On the node, port {} was always open{remark}.", self.port),
            gaps => format!("On the node, port {} was closed for {gaps}{remark}.", self.port),
        }
    }
}

/// Writes the known durations with `+` between them.
fn sum_of_spans(spans: [Option<Span>; 3]) -> String {
    let known: Vec<String> = spans.into_iter().flatten().map(|span| duration(span).replace(' ', "\u{a0}")).collect();
    known.join(" + ")
}

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct OutageReport {
    pub direction: Direction,
    /// The start of the last successful probe before the outage.
    pub from: Timestamp,
    /// The end of the first successful probe after it; `None` if the API was still down when the prober ended.
    pub to: Option<Timestamp>,
    pub gap: Span,
    /// The number of failed probes by cause.
    pub causes: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    Forward,
    /// The outage began before the rollback started and ended after it.
    Through,
    Back,
}

impl OutageReport {
    /// Whether only the connection to the node was lost, so that nothing is known about the API.
    pub(super) fn is_unseen(&self) -> bool {
        !self.causes.is_empty() && self.causes.keys().all(|cause| cause == Outage::UNSEEN)
    }
}

impl ApiGap {
    /// The downtime before and during the rollback, such as `8.1 s + 7.9 s`, with a remark if a part was not measured.
    #[must_use]
    pub fn sentence(&self) -> String {
        let (gaps, remark) = self.parts();
        if remark.is_empty() { gaps } else { format!("{gaps} {remark}") }
    }

    /// The downtime, and a remark about it.
    #[must_use]
    pub fn parts(&self) -> (String, String) {
        let gaps = sum_of_spans([self.forward, self.through, self.back]);
        let still_down = self.outages.last().is_some_and(|outage| outage.to.is_none());
        let remark = match (self.complete, self.through) {
            _ if still_down => "and still down when Belay stopped measuring",
            (false, _) if self.probes == 0 => "",
            (false, _) => self.unmeasured_remark(),
            (true, Some(_)) => "including the rollback",
            (true, None) => "",
        };
        let least = if self.unmeasured.is_empty() { "" } else { "at least " };
        let gaps = if !gaps.is_empty() {
            format!("{least}{gaps}")
        } else if self.complete {
            "none".to_owned()
        } else if self.probes == 0 {
            "not measured".to_owned()
        } else {
            "none seen".to_owned()
        };
        (gaps, remark.to_owned())
    }

    /// Says which part was not measured.
    fn unmeasured_remark(&self) -> &'static str {
        let killed = self.unmeasured.iter().any(|part| part.killed);
        let down = self.unmeasured.iter().any(|part| part.down);
        match (self.unmeasured.is_empty(), killed, down) {
            (true, ..) => "(incomplete)",
            (_, true, true) => "(not measured until the run was resumed, and K3s was down then)",
            (_, true, false) => "(not measured until the run was resumed)",
            (_, false, true) => "(not measured while the run was interrupted, and K3s was down then)",
            (_, false, false) => "(not measured while the run was interrupted)",
        }
    }
}

/// What one Belay process has measured.
struct Measurement<'a> {
    outages: &'a [Outage],
    probes: u64,
    highest_revision: u64,
}

/// Adds up the measurements of all processes that worked on the run. `rollback_index` is the record that started the rollback.
pub(super) fn api(records: &[Record], rollback_index: Option<usize>, steps: &[StepReport]) -> ApiGap {
    // Each record contains everything that its process has measured so far, so only the last record of a process
    // counts. The generation identifies the process, because each resume raises it.
    let mut processes: BTreeMap<u64, Measurement<'_>> = BTreeMap::new();
    let mut port_probes: BTreeMap<u64, &NodeProbe> = BTreeMap::new();
    for record in records {
        if let Event::Measured { outages, probes, seen, on_node, .. } = &record.event {
            processes.insert(record.generation, Measurement { outages, probes: *probes, highest_revision: *seen });
            if let Some(probe) = on_node {
                port_probes.insert(record.generation, probe);
            }
        }
    }
    let rollback_start = rollback_index.and_then(|index| records.get(index)).map(|record| record.at);
    let outages: Vec<OutageReport> = processes
        .values()
        .flat_map(|process| Outage::merged(process.outages))
        .map(|outage| outage_report(&outage, rollback_start))
        .collect();
    // If the connection to the node was lost, the API may have worked. That time is listed, but it does not count as an
    // outage.
    let lost_connection = processes.values().any(|process| process.outages.iter().any(Outage::is_unseen));
    let was_resumed = records.iter().any(|record| matches!(record.event, Event::Resumed { .. }));
    ApiGap {
        forward: sum(&outages, Direction::Forward),
        back: sum(&outages, Direction::Back),
        through: sum(&outages, Direction::Through),
        unmeasured: unmeasured(records, steps),
        complete: !processes.is_empty()
            && !was_resumed
            && !lost_connection
            && outages.iter().all(|outage| outage.to.is_some()),
        probes: processes.values().map(|process| process.probes).fold(0, u64::saturating_add),
        seen: processes.values().map(|process| process.highest_revision).max().unwrap_or(0),
        on_node: port_report(&port_probes, rollback_start, was_resumed),
        outages,
    }
}

/// Adds up what the helper on the node measured for each process. `None` if it measured nothing.
fn port_report(
    probes: &BTreeMap<u64, &NodeProbe>,
    rollback_start: Option<Timestamp>,
    was_resumed: bool,
) -> Option<PortReport> {
    let last = probes.values().next_back()?;
    let closed: Vec<OutageReport> = probes
        .values()
        .flat_map(|probe| Outage::merged(&probe.closed))
        .map(|closed| outage_report(&closed, rollback_start))
        .collect();
    Some(PortReport {
        port: last.port,
        forward: sum(&closed, Direction::Forward),
        back: sum(&closed, Direction::Back),
        through: sum(&closed, Direction::Through),
        complete: !was_resumed && probes.values().all(|probe| probe.whole) && closed.iter().all(|c| c.to.is_some()),
        looks: probes.values().map(|probe| probe.looks).fold(0, u64::saturating_add),
        closed,
    })
}

/// The total time of the outages in one direction; `None` if there was none.
fn sum(outages: &[OutageReport], direction: Direction) -> Option<Span> {
    let counted = outages.iter().filter(|o| o.direction == direction && !o.is_unseen());
    let gaps: Vec<Span> = counted.map(|o| o.gap).collect();
    (!gaps.is_empty()).then(|| gaps.into_iter().sum())
}

/// Records whether an outage was before or during the rollback.
fn outage_report(outage: &Outage, rollback_start: Option<Timestamp>) -> OutageReport {
    let direction = match rollback_start {
        Some(rollback_start) if outage.from >= rollback_start => Direction::Back,
        Some(rollback_start) if outage.to.is_none_or(|to| to > rollback_start) => Direction::Through,
        _ => Direction::Forward,
    };
    OutageReport { direction, from: outage.from, to: outage.to, gap: outage.gap, causes: outage.causes.clone() }
}

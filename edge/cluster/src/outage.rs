//! Computes outages of the API from the probes of the [`Prober`](crate::Prober).
//!
//! An outage is never reported as shorter than it was: it is counted from the start of the last successful probe before
//! it to the end of the first successful one after it.

use std::collections::BTreeMap;

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Answer, Probe};

/// A time during which no probe succeeded: from the **start** of the last success before it to the **end** of the first
/// success after it. Times count from the start of the prober.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    pub from: Span,
    /// `None` if it had not ended yet.
    pub to: Option<Span>,
    /// The time until `to`, or until the end of the last failed probe if the outage had not ended.
    pub length: Span,
    /// Whether an earlier probe succeeded. If not, `from` is the time of the first failed probe, and the outage may have started earlier.
    pub seen_to_begin: bool,
    pub causes: Causes,
}

/// The number of failed probes of an outage by their result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Causes {
    pub refused: u32,
    pub unreachable: u32,
    pub timeout: u32,
    pub untrusted: u32,
    pub broken: u32,
    /// The SSH connection to the server's machine was lost, so nothing is known about the server at that time.
    pub severed: u32,
    /// By HTTP status.
    pub status: BTreeMap<u16, u32>,
}

impl Causes {
    fn add(&mut self, answer: Answer) {
        match answer {
            Answer::Up => {}
            Answer::Refused => self.refused += 1,
            Answer::Unreachable => self.unreachable += 1,
            Answer::Timeout => self.timeout += 1,
            Answer::Untrusted => self.untrusted += 1,
            Answer::Broken => self.broken += 1,
            Answer::Severed => self.severed += 1,
            Answer::Status(status) => *self.status.entry(status).or_insert(0) += 1,
        }
    }
}

/// Finds the outages in a list of probes that is sorted by `at`. Probes overlap, because one that hangs does not delay
/// the next, so the order in which they were sent counts. If there is only one success between two outages, its
/// duration belongs to both.
#[must_use]
pub fn outages(probes: &[Probe]) -> Vec<Outage> {
    let probes = mark_severed(probes);
    let mut found = Vec::new();
    let mut last_up: Option<Probe> = None;
    let mut open: Option<OpenOutage> = None;
    for probe in &probes {
        if probe.is_up() {
            if let Some(open) = open.take() {
                found.push(open.close(Some(probe.end())));
            }
            last_up = Some(*probe);
        } else {
            open.get_or_insert_with(|| OpenOutage::begin(last_up, probe)).add(probe);
        }
    }
    found.extend(open.map(|open| open.close(None)));
    found
}

/// How long it may take to notice that the SSH connection is lost, in microseconds. Probes hang during that time.
const SSH_LOSS_DETECTION_MICROS: u64 = 25_000_000;
/// How long before the loss was noticed a probe may have failed because of it, in microseconds.
const IN_FLIGHT_MICROS: u64 = 300_000;

/// Marks the probes that failed because the SSH connection was lost. The loss is noticed only after some time. Probes
/// that hung until then, or that broke off together with the connection, say nothing about the server. Probes that
/// broke off earlier do count, because the server may have closed their connections.
fn mark_severed(probes: &[Probe]) -> Vec<Probe> {
    let mut marked = probes.to_vec();
    let mut loss_noticed_at = None;
    for probe in marked.iter_mut().rev() {
        let within = |limit: u64| loss_noticed_at.is_some_and(|at: u64| probe.end().saturating_add(limit) >= at);
        match probe.answer {
            Answer::Severed => loss_noticed_at = Some(probe.at),
            Answer::Timeout if within(SSH_LOSS_DETECTION_MICROS) => probe.answer = Answer::Severed,
            Answer::Broken if within(IN_FLIGHT_MICROS) => probe.answer = Answer::Severed,
            _ => loss_noticed_at = None,
        }
    }
    marked
}

/// The total duration of the outages. Time that belongs to two outages counts once.
pub(crate) fn total(outages: &[Outage]) -> Span {
    let mut counted_to = 0;
    let mut total = 0;
    for outage in outages {
        let from = outage.from.as_millis();
        let to = from + outage.length.as_millis();
        total += to.saturating_sub(from.max(counted_to));
        counted_to = counted_to.max(to);
    }
    Span::millis(total)
}

/// An outage whose end has not been found yet.
struct OpenOutage {
    from: u64,
    seen_to_begin: bool,
    last_end: u64,
    causes: Causes,
}

impl OpenOutage {
    fn begin(last_up: Option<Probe>, first: &Probe) -> Self {
        Self {
            from: last_up.map_or(first.at, |up| up.at),
            seen_to_begin: last_up.is_some(),
            last_end: 0,
            causes: Causes::default(),
        }
    }

    fn add(&mut self, probe: &Probe) {
        self.last_end = self.last_end.max(probe.end());
        self.causes.add(probe.answer);
    }

    fn close(self, to: Option<u64>) -> Outage {
        // Round the start down and the end up, so that the outage is never reported as shorter than it was.
        let (from, end) = (self.from / 1000, to.unwrap_or(self.last_end).div_ceil(1000));
        Outage {
            from: Span::millis(from),
            to: to.map(|_| Span::millis(end)),
            length: Span::millis(end.saturating_sub(from)),
            seen_to_begin: self.seen_to_begin,
            causes: self.causes,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn probe(at_ms: u64, took_ms: u32, answer: Answer) -> Probe {
        Probe { at: at_ms * 1000, took: took_ms * 1000, answer }
    }

    #[test]
    fn an_outage_lasts_from_the_start_of_a_success_to_the_end_of_the_next() {
        let probes = [
            probe(0, 5, Answer::Up),
            probe(100, 7, Answer::Up),
            probe(200, 1, Answer::Refused),
            probe(300, 1000, Answer::Timeout),
            probe(400, 3, Answer::Status(503)),
            probe(500, 40, Answer::Up),
        ];
        let causes = Causes { refused: 1, timeout: 1, status: [(503, 1)].into(), ..Causes::default() };
        let expected = Outage {
            from: Span::millis(100),
            to: Some(Span::millis(540)),
            length: Span::millis(440),
            seen_to_begin: true,
            causes,
        };
        assert_eq!(outages(&probes), vec![expected]);
    }

    #[test]
    fn each_outage_is_listed_and_the_last_may_have_no_end() {
        let probes = [
            probe(0, 1, Answer::Refused),
            probe(100, 5, Answer::Up),
            probe(200, 5, Answer::Broken),
            probe(300, 5, Answer::Up),
            probe(400, 500, Answer::Timeout),
            probe(500, 1, Answer::Refused),
        ];
        let found = outages(&probes);
        assert_eq!(found.len(), 3);
        assert!(!found[0].seen_to_begin);
        assert_eq!((found[1].from, found[1].to), (Span::millis(100), Some(Span::millis(305))));
        assert_eq!((found[2].to, found[2].length), (None, Span::millis(600)));
        // 0–105, 100–305, 300–900: the time that two outages share counts once.
        assert_eq!(total(&found), Span::millis(900));
    }

    #[test]
    fn probes_that_hang_until_the_loss_of_ssh_is_noticed_say_nothing_about_the_server() {
        let probes = [
            probe(0, 5, Answer::Up),
            probe(100, 1, Answer::Refused),
            probe(200, 1000, Answer::Timeout),
            probe(300, 2, Answer::Broken),
            probe(400, 1, Answer::Severed),
            probe(500, 1000, Answer::Timeout),
            probe(600, 5, Answer::Up),
        ];
        let causes = outages(&probes).remove(0).causes;
        assert_eq!(causes, Causes { refused: 1, severed: 3, timeout: 1, ..Causes::default() });
        // K3s was stopped, which breaks a forwarded connection off, and the SSH connection was lost some time later.
        let stopped = [probe(0, 5, Answer::Up), probe(100, 2, Answer::Broken), probe(3000, 1, Answer::Severed)];
        assert_eq!(outages(&stopped).remove(0).causes, Causes { broken: 1, severed: 1, ..Causes::default() });
    }

    fn answer() -> impl Strategy<Value = Answer> {
        prop_oneof![
            4 => Just(Answer::Up),
            1 => Just(Answer::Refused),
            1 => Just(Answer::Unreachable),
            1 => Just(Answer::Timeout),
            1 => Just(Answer::Untrusted),
            1 => Just(Answer::Broken),
            1 => Just(Answer::Severed),
            1 => prop_oneof![Just(401u16), Just(500), Just(503)].prop_map(Answer::Status),
        ]
    }

    prop_compose! {
        fn timeline()(steps in prop::collection::vec((1u64..200_000, 0u32..1_000_000, answer()), 0..80)) -> Vec<Probe> {
            let mut at = 0;
            steps.into_iter().map(|(step, took, answer)| { at += step; Probe { at, took, answer } }).collect()
        }
    }

    proptest! {
        #[test]
        fn each_failed_probe_belongs_to_exactly_one_outage(probes in timeline()) {
            let found = outages(&probes);
            let failed = probes.iter().filter(|probe| !probe.is_up()).count();
            prop_assert_eq!(found.iter().map(|outage| failed_probes(&outage.causes) as usize).sum::<usize>(), failed);
            prop_assert!(found.iter().all(|outage| failed_probes(&outage.causes) > 0));
        }

        #[test]
        fn each_series_of_failures_is_one_outage(probes in timeline()) {
            let runs = probes.chunk_by(|a, b| a.is_up() == b.is_up()).filter(|run| !run[0].is_up()).count();
            prop_assert_eq!(outages(&probes).len(), runs);
        }

        #[test]
        fn an_outage_begins_and_ends_with_successful_probes(probes in timeline()) {
            for outage in outages(&probes) {
                let (from, to) = (outage.from.as_millis(), outage.to.map(Span::as_millis));
                let starts_at = |probe: &Probe| probe.at / 1000 == from;
                prop_assert!(probes.iter().any(|probe| starts_at(probe) && probe.is_up() == outage.seen_to_begin));
                if let Some(to) = to {
                    prop_assert!(probes.iter().any(|probe| probe.is_up() && probe.end().div_ceil(1000) == to));
                    prop_assert_eq!(outage.length.as_millis(), to - from);
                }
            }
        }

        #[test]
        fn the_last_outage_is_open_if_the_last_probe_failed(probes in timeline()) {
            let found = outages(&probes);
            let open = found.iter().filter(|outage| outage.to.is_none()).count();
            let down = probes.last().is_some_and(|probe| !probe.is_up());
            prop_assert_eq!(open, usize::from(down));
            prop_assert_eq!(found.last().is_some_and(|outage| outage.to.is_none()), down);
        }

        #[test]
        fn the_total_counts_no_time_twice(probes in timeline()) {
            let found = outages(&probes);
            let sum: Span = found.iter().map(|outage| outage.length).sum();
            let longest = found.iter().map(|outage| outage.length).max().unwrap_or(Span::ZERO);
            let end = probes.iter().map(Probe::end).max().unwrap_or(0).div_ceil(1000);
            prop_assert!(total(&found) <= sum && total(&found) >= longest && total(&found).as_millis() <= end);
        }
    }

    fn failed_probes(it: &Causes) -> u32 {
        [it.refused, it.unreachable, it.timeout, it.untrusted, it.broken, it.severed]
            .iter()
            .chain(it.status.values())
            .sum()
    }
}

use belay_engine::{NodeProbe, Outage};
use belay_facts::Span;
use belay_node::Link;
use belay_wire::{PortClosed, PortHistory, Reply, Request};
use jiff::{SignedDuration, Timestamp};

/// The helper's observations of the API port on a remote node.
///
/// Each connection starts a new helper, which has only its own observations, so this type aggregates them. They are
/// used only in the report, so errors are ignored.
pub(crate) struct NodeWatch {
    /// The outages that earlier helpers saw.
    earlier: Vec<Outage>,
    /// How many times earlier helpers probed the port.
    earlier_probes: u64,
    /// The last response of the current helper.
    last: Option<NodeProbe>,
    /// Whether the port was watched without a gap.
    is_complete: bool,
}

/// How long the helper may take to answer. An idle helper answers at once, and the run does not need the result.
const TIMEOUT: Span = Span::seconds(5);

impl NodeWatch {
    /// Makes the helper start monitoring the port.
    pub async fn begin(link: &mut Link) -> Self {
        let is_complete = watch_port(link).await;
        Self { earlier: Vec::new(), earlier_probes: 0, last: None, is_complete }
    }

    /// Makes the helper of a new connection monitor the port.
    pub async fn continue_on(&mut self, link: &mut Link) {
        self.keep_last_answer();
        watch_port(link).await;
    }

    /// Keeps the last answer of a helper that is gone. What it saw after that answer is lost.
    fn keep_last_answer(&mut self) {
        self.is_complete = false;
        if let Some(last) = self.last.take() {
            self.earlier_probes += last.looks;
            self.earlier.extend(last.closed);
        }
    }

    /// What all helpers have seen until now; `None` if none of them has answered.
    pub async fn summary(&mut self, link: &mut Link, now: Timestamp) -> Option<NodeProbe> {
        if !link.is_broken()
            && let Ok(Reply::Port(history)) =
                link.call(&Request::Port, "report the state of its API port", TIMEOUT, |_| {}).await
        {
            self.last = Some(with_calendar_times(&history, now));
        }
        let last = self.last.as_ref()?;
        Some(NodeProbe {
            port: last.port,
            looks: self.earlier_probes + last.looks,
            closed: self.earlier.iter().chain(&last.closed).cloned().collect(),
            whole: self.is_complete,
        })
    }
}

async fn watch_port(link: &mut Link) -> bool {
    matches!(link.call(&Request::WatchPort, "monitor its API port", TIMEOUT, |_| {}).await, Ok(Reply::Noted))
}

/// Converts the helper's relative times to this machine's wall-clock time.
fn with_calendar_times(history: &PortHistory, now: Timestamp) -> NodeProbe {
    let at = |ago: Span| {
        let ago = SignedDuration::from_millis(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX));
        now.checked_sub(ago).unwrap_or(now)
    };
    let outage = |closed: &PortClosed| {
        let until = closed.ended.unwrap_or(Span::ZERO).as_millis();
        Outage {
            from: at(closed.began),
            to: closed.ended.map(at),
            gap: Span::millis(closed.began.as_millis().saturating_sub(until)),
            causes: std::collections::BTreeMap::new(),
        }
    };
    NodeProbe {
        port: history.port,
        looks: history.looks,
        closed: history.closed.iter().map(outage).collect(),
        whole: true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port_seen(closed: &[(u64, Option<u64>)]) -> PortHistory {
        let one = |(began, ended): &(u64, Option<u64>)| PortClosed {
            began: Span::millis(*began),
            ended: ended.map(Span::millis),
        };
        PortHistory { port: 6443, looks: 10, closed: closed.iter().map(one).collect() }
    }

    #[test]
    fn the_times_of_the_helper_are_computed_by_the_calendar_here() {
        let now: Timestamp = "2026-11-27T10:00:10Z".parse().unwrap();
        let probe = with_calendar_times(&port_seen(&[(9_000, Some(4_000)), (1_000, None)]), now);
        let outages: Vec<_> =
            probe.closed.iter().map(|o| (o.from.to_string(), o.to.map(|to| to.to_string()), o.gap)).collect();
        assert_eq!(
            outages,
            [
                ("2026-11-27T10:00:01Z".to_owned(), Some("2026-11-27T10:00:06Z".to_owned()), Span::seconds(5)),
                ("2026-11-27T10:00:09Z".to_owned(), None, Span::seconds(1)),
            ]
        );
    }

    #[test]
    fn the_last_answer_of_a_lost_helper_is_kept_and_the_watch_is_incomplete() {
        let now: Timestamp = "2026-11-27T10:00:10Z".parse().unwrap();
        let mut watch = NodeWatch {
            earlier: Vec::new(),
            earlier_probes: 0,
            last: Some(with_calendar_times(&port_seen(&[(9_000, Some(4_000))]), now)),
            is_complete: true,
        };
        watch.keep_last_answer();
        assert_eq!(
            (watch.earlier.len(), watch.earlier_probes, watch.is_complete, watch.last.is_none()),
            (1, 10, false, true)
        );
    }
}

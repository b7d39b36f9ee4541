//! `watch-dns`: queries the cluster's DNS five times a second, while the helper answers other requests.

use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use belay_wire::Reply;

use crate::requests::resolve::resolve;

const PERIOD: Duration = Duration::from_millis(200);
/// How long a response may take. With a longer timeout, `resolve` would repeat the query and hide that one was lost.
const TIMEOUT: Duration = Duration::from_millis(900);

/// Sends queries from its creation until it is dropped.
pub(crate) struct DnsWatch {
    origin: Instant,
    record: Arc<Mutex<Record>>,
}

impl DnsWatch {
    pub(crate) fn start(server: String, name: String) -> Self {
        let (origin, record) = (Instant::now(), Arc::new(Mutex::new(Record::default())));
        let wanted = Arc::downgrade(&record);
        thread::spawn(move || {
            loop {
                let began = Instant::now();
                let answered = resolve(&server, &name, TIMEOUT).is_ok_and(|(addresses, _)| !addresses.is_empty());
                let Some(record) = wanted.upgrade() else { return };
                record.lock().unwrap_or_else(PoisonError::into_inner).add(origin.elapsed(), answered);
                thread::sleep(PERIOD.saturating_sub(began.elapsed()));
            }
        });
        Self { origin, record }
    }

    pub(crate) fn seen(&self) -> Reply {
        let record = self.record.lock().unwrap_or_else(PoisonError::into_inner);
        Reply::Dns { asked: record.asked, failed: record.failed, away: record.away(self.origin.elapsed()).into() }
    }
}

/// The answers so far. All times count from the start of the watch.
#[derive(Default)]
struct Record {
    asked: u64,
    failed: u64,
    last_good: Duration,
    is_down: bool,
    /// The total duration of the outages that have ended.
    past_downtime: Duration,
}

impl Record {
    fn add(&mut self, at: Duration, answered: bool) {
        self.asked += 1;
        if answered {
            (self.past_downtime, self.last_good) = (self.away(at), at);
        } else {
            self.failed += 1;
        }
        self.is_down = !answered;
    }

    fn away(&self, now: Duration) -> Duration {
        self.past_downtime + if self.is_down { now.saturating_sub(self.last_good) } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_lasts_from_the_last_good_answer_to_the_next() {
        let mut record = Record::default();
        for (second, answered) in [(1, true), (2, false), (3, false), (4, true), (5, true), (6, false)] {
            record.add(Duration::from_secs(second), answered);
        }
        assert_eq!((record.asked, record.failed), (6, 3));
        assert_eq!(record.away(Duration::from_secs(7)), Duration::from_secs(3 + 2));
    }
}

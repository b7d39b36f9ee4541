//! `watch-port`: checks ten times a second whether a process listens on the API's port, while the helper answers other
//! requests.
//!
//! It reads the kernel's tables and does not connect. The helper speaks no TLS, and K3s would log a line for each
//! connection that ends without a handshake.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use belay_facts::Span;
use belay_wire::{PortClosed, PortHistory};

use crate::facts::listeners::is_listened_on;

const PERIOD: Duration = Duration::from_millis(100);

/// Watches the port from its creation until it is dropped.
pub(crate) struct PortWatch {
    port: u16,
    origin: Instant,
    record: Arc<Mutex<Record>>,
    halt: Arc<AtomicBool>,
}

impl PortWatch {
    pub(crate) fn start(proc: &Path, port: u16) -> Self {
        let record = Arc::new(Mutex::new(Record::default()));
        let halt = Arc::new(AtomicBool::new(false));
        let proc = proc.to_owned();
        let (shared_record, halted) = (Arc::clone(&record), Arc::clone(&halt));
        let origin = Instant::now();
        thread::spawn(move || {
            while !halted.load(Ordering::SeqCst) {
                let began = Instant::now();
                // If the tables cannot be read, this check does not count.
                if let Ok(open) = is_listened_on(&proc, port) {
                    lock(&shared_record).add(began.duration_since(origin), open);
                }
                thread::sleep(PERIOD.saturating_sub(began.elapsed()));
            }
        });
        Self { port, origin, record, halt }
    }

    pub(crate) fn seen(&self) -> PortHistory {
        lock(&self.record).seen(self.port, self.origin.elapsed())
    }
}

impl Drop for PortWatch {
    fn drop(&mut self) {
        self.halt.store(true, Ordering::SeqCst);
    }
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The observations. All times count from the start of the watch.
#[derive(Default)]
struct Record {
    looks: u64,
    last_open: Option<Duration>,
    /// When the current gap without a listener began.
    closed_since: Option<Duration>,
    closed: Vec<(Duration, Duration)>,
}

impl Record {
    fn add(&mut self, at: Duration, open: bool) {
        self.looks += 1;
        if open {
            self.closed.extend(self.closed_since.take().map(|since| (since, at)));
            self.last_open = Some(at);
        } else if self.closed_since.is_none() {
            self.closed_since = Some(self.last_open.unwrap_or(at));
        }
    }

    fn seen(&self, port: u16, now: Duration) -> PortHistory {
        let ago = |at: Duration| Span::from(now.saturating_sub(at));
        let over = self.closed.iter().map(|(from, to)| PortClosed { began: ago(*from), ended: Some(ago(*to)) });
        let lasting = self.closed_since.map(|since| PortClosed { began: ago(since), ended: None });
        PortHistory { port, looks: self.looks, closed: over.chain(lasting).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_reaches_from_the_last_listener_to_the_next() {
        let ms = Duration::from_millis;
        let mut record = Record::default();
        for (at, open) in [(0, true), (100, true), (200, false), (300, false), (400, true), (500, false)] {
            record.add(ms(at), open);
        }
        let seen = record.seen(6443, ms(600));
        assert_eq!((seen.port, seen.looks), (6443, 6));
        let closed =
            |began, ended: Option<u64>| PortClosed { began: Span::millis(began), ended: ended.map(Span::millis) };
        assert_eq!(seen.closed, [closed(500, Some(200)), closed(200, None)]);
        let mut down = Record::default();
        down.add(ms(50), false);
        assert_eq!(down.seen(1, ms(60)).closed, [closed(10, None)], "nothing is known before the first look");
    }
}

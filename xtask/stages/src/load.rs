//! Tells whether the processors have time for one more lab.

use std::time::{Duration, Instant};

/// A shorter look would take each pause of a test for free time.
pub const WINDOW: Duration = Duration::from_secs(4);

/// What all processors have done since the boot.
#[derive(Clone, Copy)]
struct Ticks {
    idle: u64,
    all: u64,
}

impl Ticks {
    fn read() -> Option<Self> {
        Self::parse(&std::fs::read_to_string("/proc/stat").ok()?)
    }

    /// `proc_stat(5)` names the columns. Those after the eighth count guests a second time.
    fn parse(stat: &str) -> Option<Self> {
        let ticks: Vec<u64> = stat.split_whitespace().skip(1).take(8).map_while(|it| it.parse().ok()).collect();
        Some(Self { idle: ticks.get(3)? + ticks.get(4)?, all: ticks.iter().sum() })
    }

    fn has_idled_since(self, earlier: Self) -> bool {
        self.idle.saturating_sub(earlier.idle) * 8 >= self.all.saturating_sub(earlier.all)
    }
}

pub struct Load {
    since: Instant,
    ticks: Option<Ticks>,
}

impl Load {
    pub fn from_now() -> Self {
        Self { since: Instant::now(), ticks: Ticks::read() }
    }

    /// Says yes at most once in a window. Without figures, only the width of the lane limits the labs.
    pub fn has_free_time(&mut self) -> bool {
        if self.since.elapsed() < WINDOW {
            return false;
        }
        let earlier = std::mem::replace(self, Self::from_now());
        self.ticks.zip(earlier.ticks).is_none_or(|(now, earlier)| now.has_idled_since(earlier))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_for_the_disk_is_free_time_and_stolen_time_is_not() {
        let earlier = Ticks::parse("cpu  100 0 0 9000 0 0 0 0 0 0\ncpu0 1").unwrap();
        let is_free = |now| Ticks::parse(now).unwrap().has_idled_since(earlier);
        assert!(is_free("cpu  800 0 0 9050 50 0 0 0 700 0"));
        assert!(!is_free("cpu  800 0 0 9050 0 0 0 50 0 0"));
    }
}

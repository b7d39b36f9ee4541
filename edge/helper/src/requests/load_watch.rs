//! `load`: reads every two seconds how busy the node is, while the helper answers other requests.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use belay_vitals::LoadTexts;
use belay_wire::LoadSample;

const PERIOD: Duration = Duration::from_secs(2);
/// How many samples are kept if the coordinator does not fetch them. Beyond that, every second one is dropped. The whole period is still
/// covered, because the kernel's counters only grow.
const MAX_SAMPLES: usize = 600;

type Samples = Vec<(Instant, LoadTexts)>;

/// Watches the load from its creation until it is dropped.
pub(crate) struct LoadWatch {
    samples: Arc<Mutex<Samples>>,
    /// The thread ends when this is dropped.
    _stop: Sender<()>,
}

impl LoadWatch {
    pub(crate) fn start(proc: &Path) -> Self {
        let samples = Arc::new(Mutex::new(vec![(Instant::now(), read(proc))]));
        let (stop, stopped) = channel();
        let (shared_samples, proc) = (Arc::clone(&samples), PathBuf::from(proc));
        thread::spawn(move || {
            while stopped.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
                let mut samples = shared_samples.lock().unwrap_or_else(PoisonError::into_inner);
                samples.push((Instant::now(), read(&proc)));
                if samples.len() > MAX_SAMPLES {
                    halve(&mut samples);
                }
            }
        });
        Self { samples, _stop: stop }
    }

    /// The samples since the last call, oldest first.
    pub(crate) fn take(&self) -> Vec<LoadSample> {
        let samples = std::mem::take(&mut *self.samples.lock().unwrap_or_else(PoisonError::into_inner));
        samples.into_iter().map(|(at, texts)| LoadSample { ago: at.elapsed().into(), texts }).collect()
    }
}

fn halve(samples: &mut Samples) {
    let mut odd = false;
    samples.retain(|_| {
        odd = !odd;
        odd
    });
}

fn read(proc: &Path) -> LoadTexts {
    let text = |name: &str| fs::read_to_string(proc.join(name)).unwrap_or_default();
    LoadTexts {
        // The lines about interrupts are long on large machines, and nobody needs them.
        stat: text("stat")
            .lines()
            .filter(|line| !line.contains("intr") && !line.contains("irq"))
            .fold(String::new(), |text, line| text + line + "\n"),
        meminfo: text("meminfo"),
        diskstats: text("diskstats"),
        cpu_pressure: text("pressure/cpu"),
        memory_pressure: text("pressure/memory"),
        io_pressure: text("pressure/io"),
    }
}

#[cfg(test)]
mod tests {
    use belay_vitals::LoadMeter;

    use super::*;

    #[test]
    fn this_machine_tells_its_load() {
        let watch = LoadWatch::start(Path::new("/proc"));
        let first = watch.take();
        assert_eq!((first.len(), watch.take().len()), (1, 0), "each look is told once");
        assert!(!first[0].texts.stat.contains("intr"));
        let mut meter = LoadMeter::default();
        let now: jiff::Timestamp = "2026-12-22T10:00:00Z".parse().unwrap();
        meter.add(now, &first[0].texts);
        meter.add(now + Duration::from_secs(2), &read(Path::new("/proc")));
        assert!(meter.load().is_some_and(|load| load.points[0].memory > 0), "{first:?}");
    }

    #[test]
    fn a_silent_coordinator_gets_fewer_looks_over_the_whole_time() {
        let begin = Instant::now();
        let mut samples: Samples = (0..5).map(|n| (begin + PERIOD * n, LoadTexts::default())).collect();
        halve(&mut samples);
        assert_eq!(samples.iter().map(|(at, _)| at.duration_since(begin).as_secs()).collect::<Vec<_>>(), [0, 4, 8]);
    }
}

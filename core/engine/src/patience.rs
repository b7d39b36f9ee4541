//! How long a health check keeps waiting for K3s.
//!
//! This module decides when to stop waiting, from the progress and the log lines that a health check passes in. It reads nothing
//! itself.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::Span;

/// How long a complaint (a repeated error or blocker) may last without any progress. K3s normally needs only seconds to start each of
/// its components.
const LONGEST_COMPLAINT: Span = Span::seconds(25);
/// A complaint has ended if it was not repeated for this long.
const COMPLAINT_ENDS_AFTER: Span = Span::seconds(15);
/// How many kinds of log lines to remember. Beyond this limit, a new kind no longer counts as new activity.
const MAX_KINDS: usize = 2000;

/// How long an image pull counts as progress. The kubelet does not report a pull's progress, and its runtime cancels a pull that
/// stalls.
const LONGEST_PULL: Span = Span::seconds(30 * 60);
/// If containerd uses more CPU time than this to start, it is considered stuck in a loop.
const LONGEST_LOAD: Span = Span::seconds(300);
/// What K3s logs once a second while one of its components does not start. It does not mark these lines as errors.
const WAITING_FOR_PART: [&str; 2] = ["Waiting for containerd startup", "Waiting for CRI startup"];

/// Lets a health check wait for as long as the node makes progress. The health check reports progress and log lines with their times,
/// and asks whether waiting still makes sense.
///
/// Progress is a number, such as the imported bytes of an archive or the pods that are ready at the same time. It only counts if it is
/// higher than ever before, so that a health check does not wait forever for a value that goes up and down.
#[derive(Clone, Debug)]
pub struct Patience {
    /// The longest time allowed without progress.
    longest_pause: Span,
    /// When progress was last made.
    last_progress: Span,
    /// The highest number for each kind of progress.
    highest: BTreeMap<String, u64>,
    /// When the pull of each image started. `None` if its pull has ended.
    pulls: BTreeMap<String, Option<Span>>,
    complaints: BTreeMap<String, Complaint>,
    /// When the log last had a new kind of line.
    last_news: Span,
    kinds: BTreeSet<String>,
    /// The lines that were passed in last time. The next call contains some of them again.
    lines: BTreeSet<String>,
}

#[derive(Clone, Debug)]
struct Complaint {
    since: Span,
    last: Span,
    says: String,
    /// Whether the cause of this complaint blocks everything else. If so, other new log lines do not extend the wait.
    blocks_all: bool,
}

/// Why waiting no longer makes sense.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StallReason {
    /// The same complaint was repeated again and again without progress.
    #[error("no progress for {}: {says}", whole_seconds(*since))]
    Repeats { says: String, since: Span },
    /// There was no progress.
    #[error("no progress for {}", whole_seconds(*since))]
    Still { since: Span },
}

/// Messages show whole seconds.
const fn whole_seconds(span: Span) -> Span {
    Span::seconds(span.as_millis() / 1000)
}

impl Patience {
    /// Starts waiting at `now`. `longest_pause` is the longest time allowed without progress.
    #[must_use]
    pub const fn new(longest_pause: Span, now: Span) -> Self {
        Self {
            longest_pause,
            last_progress: now,
            highest: BTreeMap::new(),
            pulls: BTreeMap::new(),
            complaints: BTreeMap::new(),
            last_news: now,
            kinds: BTreeSet::new(),
            lines: BTreeSet::new(),
        }
    }

    /// Reports the current number for a kind of progress.
    pub fn report_progress(&mut self, now: Span, what: &str, amount: u64) {
        let highest = self.highest.entry(what.to_owned()).or_insert(0);
        if amount > *highest {
            *highest = amount;
            self.last_progress = now;
        }
    }

    /// Reports the images that are being pulled, on any node. Only the first pull of an image counts as progress, because the kubelet
    /// retries a failing pull forever.
    pub fn report_pulls(&mut self, now: Span, images: &BTreeSet<String>) {
        self.pulls.iter_mut().filter(|(image, _)| !images.contains(*image)).for_each(|(_, since)| *since = None);
        for image in images {
            let since = *self.pulls.entry(image.clone()).or_insert(Some(now));
            if since.is_some_and(|since| elapsed(since, now) < LONGEST_PULL) {
                self.last_progress = now;
            }
        }
    }

    /// Reports the CPU time of containerd, which loads all containers before it responds. That counts as progress only while K3s waits
    /// for containerd, and only up to a limit.
    pub fn report_runtime_work(&mut self, now: Span, used: Span) {
        let is_waiting_for_runtime = |it: &Complaint| {
            elapsed(it.last, now) <= COMPLAINT_ENDS_AFTER && WAITING_FOR_PART.iter().any(|text| it.says.contains(text))
        };
        if self.complaints.values().any(is_waiting_for_runtime) {
            self.report_progress(now, "containerd", used.min(LONGEST_LOAD).as_seconds());
        }
    }

    /// Reports that something blocks everything else now.
    pub fn report_blocker(&mut self, now: Span, says: &str) {
        self.complain(now, says, says, true);
    }

    /// Reports the last lines of a log. Lines that were already in the previous call do not count again.
    pub fn report_log(&mut self, now: Span, lines: &[String]) {
        let is_first_call = self.lines.is_empty();
        for line in lines.iter().filter(|line| !self.lines.contains(*line)).cloned().collect::<Vec<_>>() {
            let kind = kind_of_line(&line);
            let blocks_all = WAITING_FOR_PART.iter().any(|text| line.contains(text));
            // The lines of the first call may come from an earlier K3s process.
            if !is_first_call && (blocks_all || is_error(&line)) {
                self.complain(now, &kind, &line, blocks_all);
            }
            if self.kinds.len() < MAX_KINDS && self.kinds.insert(kind) && !is_first_call {
                self.last_news = now;
            }
        }
        self.lines = lines.iter().cloned().collect();
    }

    fn complain(&mut self, now: Span, kind: &str, says: &str, blocks_all: bool) {
        let complaint = self.complaints.entry(kind.to_owned()).or_insert_with(|| Complaint {
            since: now,
            last: now,
            says: String::new(),
            blocks_all,
        });
        if elapsed(complaint.last, now) > COMPLAINT_ENDS_AFTER {
            complaint.since = now;
        }
        complaint.last = now;
        says.clone_into(&mut complaint.says);
    }

    /// How long there has been no progress.
    #[must_use]
    pub const fn time_without_progress(&self, now: Span) -> Span {
        elapsed(self.last_progress, now)
    }

    /// Returns a reason to stop waiting if there has been no progress for too long.
    #[must_use]
    pub fn lasting_standstill(&self, now: Span) -> Option<StallReason> {
        let since = self.time_without_progress(now);
        (since >= self.longest_pause).then_some(StallReason::Still { since })
    }

    /// The complaint that has lasted too long without progress. Only health checks that wait for K3s itself should use this, because
    /// even a healthy cluster repeats some errors.
    #[must_use]
    pub fn lasting_complaint(&self, now: Span) -> Option<StallReason> {
        let current = self.complaints.values().filter(|complaint| elapsed(complaint.last, now) <= COMPLAINT_ENDS_AFTER);
        let lasting = current.filter_map(|complaint| {
            let begun = complaint.since.max(self.last_progress);
            let begun = if complaint.blocks_all { begun } else { begun.max(self.last_news) };
            let since = elapsed(begun, now);
            (since >= LONGEST_COMPLAINT).then(|| StallReason::Repeats { says: complaint.says.clone(), since })
        });
        lasting.max_by_key(|reason| match reason {
            StallReason::Repeats { since, .. } | StallReason::Still { since } => *since,
        })
    }
}

const fn elapsed(since: Span, now: Span) -> Span {
    Span::millis(now.as_millis().saturating_sub(since.as_millis()))
}

/// Whether a line is an error in the format of logrus (`level=error`) or klog (`E1218 17:52:14.310 …`).
fn is_error(line: &str) -> bool {
    let is_klog_error = |word: &str| {
        let digits = word.strip_prefix('E').or_else(|| word.strip_prefix('F'));
        digits.is_some_and(|digits| digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_digit()))
    };
    ["level=error", "level=fatal"].iter().any(|word| line.contains(word)) || line.split(' ').any(is_klog_error)
}

/// The letters of a line. Lines that differ only in times, numbers or ids are of the same kind.
fn kind_of_line(line: &str) -> String {
    line.chars().filter(|c| c.is_alphabetic()).take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_pull_is_progress_and_one_that_is_repeated_is_not() {
        let (dns, none) = (BTreeSet::from(["coredns:2".to_owned()]), BTreeSet::new());
        let mut patience = Patience::new(Span::seconds(180), Span::ZERO);
        for second in [5, 400] {
            patience.report_pulls(Span::seconds(second), &dns);
        }
        assert_eq!(patience.lasting_standstill(Span::seconds(500)), None);
        patience.report_pulls(Span::seconds(510), &none);
        patience.report_pulls(Span::seconds(570), &dns);
        assert_eq!(patience.time_without_progress(Span::seconds(580)), Span::seconds(180));

        let mut endless = Patience::new(Span::seconds(180), Span::ZERO);
        for minute in 0..40 {
            endless.report_pulls(Span::seconds(minute * 60), &dns);
        }
        assert_eq!(endless.time_without_progress(Span::seconds(39 * 60)), Span::seconds(600));
    }

    const START: Span = Span::seconds(1000);

    fn at(seconds: u64) -> Span {
        START + Span::seconds(seconds)
    }

    fn patience() -> Patience {
        Patience::new(Span::seconds(180), START)
    }

    /// A good upgrade once went back after 30 s, because the import of eight archives took 70 s.
    #[test]
    fn a_gate_waits_for_an_import_for_as_long_as_it_advances() {
        let mut patience = patience();
        for second in 0..1000 {
            patience.report_progress(at(second), "importing web.tar", second + 1);
            assert_eq!(
                (patience.lasting_standstill(at(second)), patience.lasting_complaint(at(second))),
                (None, None),
                "{second}"
            );
        }
        assert_eq!(patience.lasting_standstill(at(999 + 179)), None);
        assert_eq!(patience.lasting_standstill(at(999 + 180)), Some(StallReason::Still { since: Span::seconds(180) }));
    }

    #[test]
    fn a_number_that_goes_up_and_down_is_no_progress() {
        let mut patience = patience();
        for second in 0..180 {
            patience.report_progress(at(second), "pods that are ready", 3 + second % 2);
        }
        assert_eq!(patience.time_without_progress(at(180)), Span::seconds(179));
        assert!(patience.lasting_standstill(at(181)).is_some());
    }

    fn line(second: u64, says: &str) -> String {
        format!("2026-12-18T17:52:{second} n1 k3s[{second}]: time={second} level=info msg=\"{says}\"")
    }

    /// These are log lines of a real K3s whose containerd never listens, among the other lines of a new cluster.
    #[test]
    fn a_gate_gives_up_after_half_a_minute_if_containerd_never_starts() {
        let mut patience = patience();
        let waiting = "Waiting for containerd startup: rpc error: connection refused";
        let mut gave_up = None;
        for second in (0..60).step_by(5) {
            let word = "abcdefghijkl".get(..=usize::try_from(second / 5).unwrap()).unwrap();
            patience.report_log(at(second), &[line(second, waiting), line(second, word)]);
            gave_up = gave_up.or_else(|| patience.lasting_complaint(at(second)).map(|hope| (second, hope)));
        }
        let (second, hope) = gave_up.unwrap();
        assert_eq!(second, 30);
        assert!(hope.to_string().contains(waiting), "{hope}");
    }

    #[test]
    fn a_stopped_process_is_a_complaint_until_it_continues() {
        let mut patience = patience();
        for second in 0..25 {
            patience.report_blocker(at(second), "kubelet is stopped");
            assert_eq!(patience.lasting_complaint(at(second)), None, "{second}");
        }
        patience.report_blocker(at(25), "kubelet is stopped");
        assert!(patience.lasting_complaint(at(25)).is_some());
        assert_eq!(patience.lasting_complaint(at(25 + 16)), None, "it was not reported again");
        patience.report_blocker(at(50), "kubelet is stopped");
        assert_eq!(patience.lasting_complaint(at(50)), None, "it is a new complaint");
    }

    #[test]
    fn a_repeated_error_does_not_matter_while_the_log_has_news() {
        let error = |second: u64| format!("E1218 17:52:{second}.3 1 reflector.go:200] failed to list");
        let (mut stuck, mut moving) = (patience(), patience());
        for second in (0..100).step_by(5) {
            stuck.report_log(at(second), &[error(second)]);
            let news = "abcdefghijklmnopqrstuvw".get(..=usize::try_from(second / 5).unwrap()).unwrap();
            moving.report_log(at(second), &[error(second), line(second, news)]);
        }
        assert!(stuck.lasting_complaint(at(95)).is_some());
        assert_eq!(moving.lasting_complaint(at(95)), None);
    }

    #[test]
    fn lines_of_an_earlier_k3s_process_do_not_count() {
        let mut patience = patience();
        let old = [line(1, "Waiting for containerd startup: no"), "level=fatal msg=dead".to_owned()];
        for second in 0..60 {
            patience.report_log(at(second), &old);
            assert_eq!(patience.lasting_complaint(at(second)), None, "{second}");
        }
    }

    #[test]
    fn a_containerd_that_works_gets_time_and_one_that_hangs_or_spins_does_not() {
        let gives_up_at = |percent: u64| {
            let mut patience = Patience::new(Span::seconds(120), Span::ZERO);
            (0..1000).find(|second| {
                let now = Span::seconds(*second);
                patience.report_log(now, &[format!("{second} Waiting for CRI startup")]);
                patience.report_runtime_work(now, Span::millis(second * percent * 10));
                patience.lasting_complaint(now).is_some()
            })
        };
        assert_eq!([0, 10, 100].map(gives_up_at), [Some(26), None, Some(325)]);
    }
}

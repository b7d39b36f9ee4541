//! Compares K3s before and after an upgrade: new kinds of errors in its log, and its latencies, error rates and memory usage.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{K3sVersion, Span};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::usual_errors::is_usual;
use crate::{Latency, MetricsSnapshot, error_kind, logged_at};

/// An error counts as ongoing if it occurred within this time before the end of the log.
const STILL_COMING: SignedDuration = SignedDuration::from_secs(15);
/// A normally harmless error is reported anyway if it occurred this many times and is ongoing.
const MANY: u64 = 30;
/// The minimum number of requests for a latency to be compared.
const FEW_REQUESTS: u64 = 100;

/// A kind of error that the old version never logged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct NewError {
    pub kind: String,
    pub count: u64,
    /// Whether the error still occurred at the end of the soak. Other errors are attributed to the startup of the new version.
    pub still_coming: bool,
}

/// The kinds of errors in the log of the new version that are not in `known`, the most frequent first. A kind is ignored if a healthy
/// K3s also logs it, or if it stopped occurring within `start` of the first line.
#[must_use]
pub fn new_errors(log: &str, known: &BTreeSet<String>, start: Option<Span>) -> Vec<NewError> {
    // For each kind of error: how often it occurred, and when it last did.
    let mut occurrences: BTreeMap<String, (u64, Option<Timestamp>)> = BTreeMap::new();
    let mut log_start = None;
    let mut line_time = None;
    let mut log_end = None;
    for line in log.lines() {
        // Lines in klog format have no full date, but the lines around them do.
        line_time = logged_at(line).or(line_time);
        log_start = log_start.or(line_time);
        log_end = log_end.max(line_time);
        if let Some(kind) = error_kind(line).filter(|kind| !known.contains(kind)) {
            let (count, last) = occurrences.entry(kind).or_default();
            *count += 1;
            *last = line_time;
        }
    }
    let is_near_log_end = |last: Option<Timestamp>| {
        last.zip(log_end).is_some_and(|(last, log_end)| log_end.duration_since(last) <= STILL_COMING)
    };
    let to_error = |(kind, (count, last))| NewError { kind, count, still_coming: count > 1 && is_near_log_end(last) };
    let startup_end = log_start
        .zip(start)
        .and_then(|(log_start, start): (Timestamp, Span)| log_start.checked_add(start.duration()).ok());
    occurrences.retain(|_, (_, last)| last.zip(startup_end).is_none_or(|(last, startup_end)| last > startup_end));
    let is_worth_reporting = |error: &NewError| !is_usual(&error.kind) || error.still_coming && error.count >= MANY;
    let mut new: Vec<NewError> = occurrences.into_iter().map(to_error).filter(is_worth_reporting).collect();
    new.sort_by(|a, b| (b.still_coming, b.count).cmp(&(a.still_coming, a.count)).then_with(|| a.kind.cmp(&b.kind)));
    new
}

/// The kinds of errors that the `old` version has logged since a rollback restarted it. The new version did not cause them.
pub fn errors_after_return(log: &str, old: &K3sVersion, new: &K3sVersion) -> BTreeSet<String> {
    // The first line of a server and of an agent (`pkg/cli` of K3s).
    let starts = [format!("Starting k3s {old} ("), format!("Starting k3s agent {old} (")];
    let is_return = |line: &str| old != new && starts.iter().any(|start| line.contains(start));
    log.lines().skip_while(|line| !is_return(line)).filter_map(error_kind).collect()
}

/// What an upgrade changed about K3s on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Changes {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compared: Vec<Comparison>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub new_errors: Vec<NewError>,
}

/// One figure before and after.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Comparison {
    pub what: String,
    pub before: Figure,
    pub now: Figure,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Figure {
    Time(Span),
    Bytes(u64),
    /// How often something happened in an hour.
    Hourly(u64),
}

impl Comparison {
    /// How many times the figure has grown, in tenths; `None` if it was 0.
    #[must_use]
    pub fn growth(&self) -> Option<u64> {
        let size = |figure| match figure {
            Figure::Time(time) => time.as_millis(),
            Figure::Bytes(number) | Figure::Hourly(number) => number,
        };
        size(self.now).saturating_mul(10).checked_div(size(self.before))
    }
}

impl Changes {
    /// Compares the metrics of the old version over its whole uptime with those of the new version during the soak. Each snapshot comes
    /// with the duration that it covers.
    #[must_use]
    pub fn new(
        (before, old_uptime): (&MetricsSnapshot, Span),
        (now, soak_time): (&MetricsSnapshot, Span),
        new_errors: Vec<NewError>,
    ) -> Self {
        let latency = |what: &str, before: &Latency, now: &Latency| {
            let enough = before.requests() >= FEW_REQUESTS && now.requests() >= FEW_REQUESTS;
            if !enough {
                return None;
            }
            let (before, now) = before.slowest_percent().zip(now.slowest_percent())?;
            Some(Comparison { what: what.to_owned(), before: Figure::Time(before), now: Figure::Time(now) })
        };
        let hourly = |count: u64, time: Span| count.saturating_mul(3600) / time.as_seconds().max(1);
        let errors = |what: &str, before: u64, now: u64| {
            (now > 0).then(|| Comparison {
                what: what.to_owned(),
                before: Figure::Hourly(hourly(before, old_uptime)),
                now: Figure::Hourly(hourly(now, soak_time)),
            })
        };
        let memory = (before.memory > 0 && now.memory > 0).then(|| Comparison {
            what: "memory".to_owned(),
            before: Figure::Bytes(before.memory),
            now: Figure::Bytes(now.memory),
        });
        let compared = [
            latency("API, slowest 1 %", &before.api, &now.api),
            latency("datastore, slowest 1 %", &before.datastore, &now.datastore),
            errors("API errors", before.api_errors, now.api_errors),
            errors("datastore errors", before.datastore_errors, now.datastore_errors),
            errors("scheduler errors", before.scheduling_errors, now.scheduling_errors),
            memory,
        ];
        Self { compared: compared.into_iter().flatten().collect(), new_errors }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_the_old_version_never_logged_are_new() {
        let line = |second: u32, text: &str| {
            format!("2026-12-22T09:20:{second:02}+00:00 n1 k3s[47]: E1222 09:20:00.1   7 {text}\n")
        };
        let log = [
            line(1, "reflector.go:230] \"Failed to watch\""),
            line(2, "start.go:1] \"Not ready yet\""),
            line(3, "start.go:1] \"Not ready yet\""),
            line(30, "noisy.go:1] \"Failed again\""),
            line(31, "noisy.go:1] \"Failed again\""),
            line(32, "once.go:1] \"Happened once\""),
        ]
        .concat();
        let known = BTreeSet::from(["reflector.go \"Failed to watch\"".to_owned()]);
        let new = |kind: &str, count, still_coming| NewError { kind: kind.to_owned(), count, still_coming };
        assert_eq!(
            new_errors(&log, &known, None),
            [
                new("noisy.go \"Failed again\"", 2, true),
                new("start.go \"Not ready yet\"", 2, false),
                new("once.go \"Happened once\"", 1, false),
            ]
        );
        let after_start = new_errors(&log, &known, Some(Span::seconds(10)));
        assert_eq!(
            after_start,
            [new("noisy.go \"Failed again\"", 2, true), new("once.go \"Happened once\"", 1, false)]
        );
    }

    #[test]
    fn the_errors_of_a_replaced_pod_are_new_only_if_they_do_not_end() {
        let line = "2026-12-22T09:20:00+00:00 n1 k3s[47]: E1222 09:20:00.1 7 log.go:32] \"ContainerStatus from runtime service failed\"\n";
        assert_eq!(new_errors(&line.repeat(3), &BTreeSet::new(), None), []);
        assert_eq!(new_errors(&line.repeat(30), &BTreeSet::new(), None).len(), 1);
    }

    #[test]
    fn errors_are_compared_by_the_hour_and_latencies_only_with_enough_requests() {
        let counted = |errors, requests: u64| {
            let text = format!(
                "etcd_request_duration_seconds_bucket{{le=\"0.01\"}} {requests}\netcd_request_errors_total {errors}\n"
            );
            MetricsSnapshot::parse(&text)
        };
        let changes =
            Changes::new((&counted(48, 5000), Span::seconds(86_400)), (&counted(3, 99), Span::seconds(60)), Vec::new());
        assert_eq!(changes.compared.len(), 1, "{changes:?}");
        assert_eq!((changes.compared[0].before, changes.compared[0].now), (Figure::Hourly(2), Figure::Hourly(180)));
        assert_eq!(changes.compared[0].growth(), Some(900));
        let changes = Changes::new((&counted(0, 5000), Span::ZERO), (&counted(0, 100), Span::ZERO), Vec::new());
        assert_eq!(changes.compared[0].what, "datastore, slowest 1 %");
    }

    #[test]
    fn what_the_old_version_logs_after_a_way_back_is_not_new() {
        let [old, new] = ["v1.36.2+k3s1", "v1.36.2+k3s12"].map(|tag| tag.parse::<K3sVersion>().unwrap());
        let line = |level: &str, says: &str| format!("time=\"2026-12-28T10:00:00Z\" level={level} msg=\"{says}\"\n");
        for role in ["k3s", "k3s agent"] {
            let start = |version| line("info", &format!("Starting {role} {version} (abc)"));
            let log = [
                start(&new),
                line("error", "Of both"),
                line("error", "Of the new"),
                start(&old),
                line("error", "Of both"),
                line("error", "Of the old"),
            ]
            .concat();
            let found = new_errors(&log, &errors_after_return(&log, &old, &new), None);
            assert!(matches!(found.as_slice(), [only] if only.kind.contains("Of the new")), "{found:?}");
            assert_eq!(errors_after_return(&log, &old, &old), BTreeSet::new());
        }
    }
}

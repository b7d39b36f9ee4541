//! The counters and latency histograms that Belay reads from K3s' `/metrics`.

use std::collections::BTreeMap;

use belay_facts::{LatencySince, Span};
use serde::{Deserialize, Serialize};

use crate::{Sample, samples};

/// What the components of K3s have counted since they started, from one reading of `/metrics`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MetricsSnapshot {
    /// Requests to the API, excluding long-running requests such as watches.
    pub api: Latency,
    /// Requests of the API server to the datastore.
    pub datastore: Latency,
    /// API responses with a 5xx status.
    pub api_errors: u64,
    pub datastore_errors: u64,
    pub scheduling_errors: u64,
    /// How often controllers had to retry.
    pub retries: u64,
    /// The current memory usage, in bytes.
    pub memory: u64,
    /// When the process began, in seconds since 1970.
    pub started: u64,
}

/// How long requests took: the number of requests up to each bound.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// By upper bound in microseconds. The last one is `u64::MAX`.
    up_to: BTreeMap<u64, u64>,
}

impl MetricsSnapshot {
    /// Reads the text of `/metrics`. Metrics that are missing count as 0.
    #[must_use]
    pub fn parse(metrics: &str) -> Self {
        let mut snapshot = Self::default();
        for sample in samples(metrics).filter(|it| it.value.is_finite() && it.value >= 0.0) {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "the value is finite and not negative"
            )]
            let value = sample.value as u64;
            match sample.name {
                "apiserver_request_sli_duration_seconds_bucket" if !is_long_running(sample) => {
                    snapshot.api.add(sample, value)
                }
                "etcd_request_duration_seconds_bucket" => snapshot.datastore.add(sample, value),
                "apiserver_request_total" if sample.label("code").is_some_and(|it| it.starts_with('5')) => {
                    snapshot.api_errors += value
                }
                "etcd_request_errors_total" => snapshot.datastore_errors += value,
                "scheduler_schedule_attempts_total" if sample.label("result").is_some_and(|it| it == "error") => {
                    snapshot.scheduling_errors += value
                }
                "workqueue_retries_total" => snapshot.retries += value,
                "process_start_time_seconds" => snapshot.started = snapshot.started.max(value),
                "process_resident_memory_bytes" => snapshot.memory = snapshot.memory.max(value),
                _ => {}
            }
        }
        snapshot
    }

    /// What was counted since an earlier reading of the same process.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        Self {
            api: self.api.since(&earlier.api),
            datastore: self.datastore.since(&earlier.datastore),
            api_errors: self.api_errors.saturating_sub(earlier.api_errors),
            datastore_errors: self.datastore_errors.saturating_sub(earlier.datastore_errors),
            scheduling_errors: self.scheduling_errors.saturating_sub(earlier.scheduling_errors),
            retries: self.retries.saturating_sub(earlier.retries),
            memory: self.memory,
            started: self.started,
        }
    }

    /// Compares the latencies of the old version with those since the run. `after` was read at the end of the run.
    #[must_use]
    pub fn compare_latencies(&self, after: &Self, now: &Self) -> Vec<LatencySince> {
        // If the process has restarted since then, its counters cover only the time after the run.
        let since = if after.started == now.started { now.since(after) } else { now.clone() };
        let compare = |what: &str, before: &Latency, now: &Latency| {
            let (before_time, now_time) = before.slowest_percent().zip(now.slowest_percent())?;
            Some(LatencySince {
                what: what.to_owned(),
                before_ms: before_time.as_millis(),
                now_ms: now_time.as_millis(),
                requests: before.requests().min(now.requests()),
            })
        };
        let compared = [compare("API", &self.api, &since.api), compare("datastore", &self.datastore, &since.datastore)];
        compared.into_iter().flatten().collect()
    }
}

/// Whether requests with these labels stay open until the client closes them.
fn is_long_running(sample: Sample<'_>) -> bool {
    matches!(sample.label("verb").as_deref(), Some("WATCH" | "WATCHLIST" | "CONNECT"))
}

impl Latency {
    fn add(&mut self, sample: Sample<'_>, requests: u64) {
        let micros = match sample.bound() {
            Some(seconds) if seconds.is_finite() && seconds >= 0.0 => {
                #[expect(
                    clippy::cast_possible_truncation,
                    clippy::cast_sign_loss,
                    reason = "bounds are minutes at most"
                )]
                let micros = (seconds * 1e6).round() as u64;
                micros
            }
            Some(_) => u64::MAX,
            None => return,
        };
        *self.up_to.entry(micros).or_default() += requests;
    }

    fn since(&self, earlier: &Self) -> Self {
        let less = |(bound, requests): (&u64, &u64)| {
            (*bound, requests.saturating_sub(earlier.up_to.get(bound).copied().unwrap_or(0)))
        };
        Self { up_to: self.up_to.iter().map(less).collect() }
    }

    /// The number of requests.
    #[must_use]
    pub fn requests(&self) -> u64 {
        self.up_to.values().next_back().copied().unwrap_or(0)
    }

    /// The 99th percentile of the latency, or `None` if there were no requests. Latencies are assumed to be evenly distributed within a
    /// bucket.
    #[must_use]
    pub fn slowest_percent(&self) -> Option<Span> {
        let requests = self.requests();
        let rank = requests.saturating_mul(99).div_ceil(100);
        let mut lower_bound = 0;
        let mut requests_below = 0;
        for (&bound, &up_to) in &self.up_to {
            if up_to >= rank && requests > 0 {
                let requests_in_bucket = up_to.saturating_sub(requests_below).max(1);
                // The last bucket has no upper bound.
                let width = if bound == u64::MAX { 0 } else { bound.saturating_sub(lower_bound) };
                let micros =
                    lower_bound + width.saturating_mul(rank.saturating_sub(requests_below)) / requests_in_bucket;
                return Some(Span::millis(micros.div_ceil(1000)));
            }
            lower_bound = bound;
            requests_below = up_to;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: &str = r#"# HELP etcd_request_duration_seconds Etcd request latency
# TYPE etcd_request_duration_seconds histogram
etcd_request_duration_seconds_bucket{operation="get",type="/registry/pods",le="0.005"} 90
etcd_request_duration_seconds_bucket{operation="get",type="/registry/pods",le="0.025"} 99
etcd_request_duration_seconds_bucket{operation="get",type="/registry/pods",le="+Inf"} 100
etcd_request_duration_seconds_bucket{operation="list",type="/registry/pods",le="0.005"} 100
etcd_request_duration_seconds_bucket{operation="list",type="/registry/pods",le="0.025"} 100
etcd_request_duration_seconds_bucket{operation="list",type="/registry/pods",le="+Inf"} 100
apiserver_request_sli_duration_seconds_bucket{verb="WATCH",le="+Inf"} 7
apiserver_request_sli_duration_seconds_bucket{verb="GET",le="+Inf"} 3
apiserver_request_total{code="200",verb="GET"} 1000
apiserver_request_total{code="503",verb="GET"} 4
workqueue_retries_total{name="a"} 2
workqueue_retries_total{name="b"} 3
process_resident_memory_bytes 5.24288e+08
etcd_request_errors_total NaN
"#;

    #[test]
    fn counters_are_added_up_over_their_labels() {
        let counted = MetricsSnapshot::parse(METRICS);
        assert_eq!((counted.datastore.requests(), counted.api.requests()), (200, 3));
        assert_eq!((counted.api_errors, counted.retries, counted.memory), (4, 5, 524_288_000));
        // 198 of 200 requests: 190 took up to 5 ms, 9 more up to 25 ms.
        assert_eq!(counted.datastore.slowest_percent(), Some(Span::millis(23)));
        assert_eq!(MetricsSnapshot::parse("").datastore.slowest_percent(), None);
    }

    #[test]
    fn only_what_was_counted_since_the_earlier_reading_counts() {
        let earlier = MetricsSnapshot::parse(METRICS);
        let later = MetricsSnapshot::parse(&METRICS.replace("le=\"+Inf\"} 100", "le=\"+Inf\"} 150"));
        let since = later.since(&earlier);
        assert_eq!((since.datastore.requests(), since.api_errors, since.memory), (100, 0, 524_288_000));
        assert_eq!(
            since.datastore.slowest_percent(),
            Some(Span::millis(25)),
            "all of them took longer than the last bound"
        );
        let compared = earlier.compare_latencies(&earlier, &later);
        assert_eq!((compared.len(), compared[0].requests, compared[0].now_ms), (1, 100, 25));
        assert!(compared[0].before_ms < compared[0].now_ms && compared[0].what == "datastore");
        let json = serde_json::to_value(&later).unwrap();
        assert_eq!(serde_json::from_value::<MetricsSnapshot>(json).unwrap(), later);
    }
}

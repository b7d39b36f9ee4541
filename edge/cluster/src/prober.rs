//! Measures how long the API is unavailable during an upgrade.
//! [`crate::outages`] computes the outages.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belay_facts::{Secret, Span};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio::time::{MissedTickBehavior, interval};

use crate::address::Address;
use crate::outage::{Outage, outages, total};
use crate::probe::{Probe, Target, probe};
use crate::{ClusterError, Endpoint, tls};

/// The time between two probes.
const INTERVAL: Duration = Duration::from_millis(100);
/// The time between two probes in test builds with [`few_probes`].
const LONG_INTERVAL: Duration = Duration::from_millis(300);
/// Every tenth probe also reads the datastore's revision, which makes 11 requests a second in total.
const REVISION_EVERY: u64 = 10;

/// Sends a probe to one API server ten times a second and keeps the results. A run starts it before it stops K3s, and
/// stops it after the soak.
///
/// A probe that hangs does not delay the next one; at most ten are active at a time. The prober runs as a task of the
/// tokio runtime, and ends when it is stopped or dropped.
pub struct Prober {
    record: Arc<Record>,
    target: watch::Sender<Arc<Target>>,
    halt: watch::Sender<bool>,
    /// The task that sends the probes. It is aborted when the prober is dropped.
    task: JoinSet<()>,
}

/// The results of the prober so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    /// When the prober started, by the wall clock. The times of outages count from here and come from a monotonic
    /// clock.
    pub began: Timestamp,
    pub lasted: Span,
    #[serde(rename = "shots")]
    pub probes: u64,
    pub failed: u64,
    /// Every outage, in order.
    pub outages: Vec<Outage>,
    /// The total time during which the API was unavailable.
    pub away: Span,
    /// The highest revision of the datastore that was read.
    pub seen_revision: Option<u64>,
    /// The longest time between the starts of two probes. It is about 100 ms, unless this machine was too busy. The
    /// prober may have missed an outage that was shorter than this.
    pub blind: Span,
}

impl Prober {
    /// Starts to send probes immediately. Must be called inside a tokio runtime. Takes the same parameters as
    /// `Api::connect`.
    ///
    /// # Errors
    /// `Credentials` and `Address`. An unreachable server is not an error, because that is what the prober measures.
    pub fn start(
        endpoint: impl Into<Endpoint>,
        server_ca: &str,
        client_certificate: &str,
        client_key: &Secret,
    ) -> Result<Self, ClusterError> {
        let target = target(&endpoint.into(), server_ca, client_certificate, client_key)?;
        let (target, targets) = watch::channel(Arc::new(target));
        let (halt, halted) = watch::channel(false);
        let record = Arc::new(Record {
            began: Timestamp::now(),
            origin: Instant::now(),
            probes: Mutex::default(),
            latest: watch::Sender::new(None),
            revision: AtomicU64::new(0),
        });
        let mut task = JoinSet::new();
        task.spawn(send_probes(Arc::clone(&record), targets, halted));
        Ok(Self { record, target, halt, task })
    }

    /// Changes the server's address and the credentials for all later probes. This is needed after K3s has started,
    /// because it may have renewed its certificates, and after a new SSH connection, which has a new port forward.
    ///
    /// # Errors
    /// `Credentials` and `Address`. The old ones then stay in use.
    pub fn update_credentials(
        &self,
        endpoint: impl Into<Endpoint>,
        server_ca: &str,
        client_certificate: &str,
        client_key: &Secret,
    ) -> Result<(), ClusterError> {
        let target = target(&endpoint.into(), server_ca, client_certificate, client_key)?;
        self.target.send_replace(Arc::new(target));
        Ok(())
    }

    /// The highest revision of the datastore that the prober has read. It reads one about once a second while the API
    /// is available. All revisions that the datastore assigns later must be higher, or clients would miss changes.
    #[must_use]
    pub fn seen_revision(&self) -> Option<u64> {
        Some(self.record.revision.load(Ordering::Acquire)).filter(|revision| *revision > 0)
    }

    /// The latest finished probe, for a live display or to wait until the API is available again.
    #[must_use]
    pub fn latest(&self) -> watch::Receiver<Option<Probe>> {
        self.record.latest.subscribe()
    }

    /// All finished probes, sorted by their start.
    #[must_use]
    pub fn probes(&self) -> Vec<Probe> {
        let mut probes = self.record.probes().clone();
        probes.sort_by_key(|probe| probe.at);
        probes
    }

    /// The time since the prober started. With it the runner marks its own steps on the time scale of the outages.
    #[must_use]
    pub fn now(&self) -> Span {
        self.record.origin.elapsed().into()
    }

    /// Computes the outages so far.
    #[must_use]
    pub fn measure(&self) -> Measured {
        let probes = self.probes();
        let outages = outages(&probes);
        let blind = probes.windows(2).filter_map(|pair| pair.last()?.at.checked_sub(pair.first()?.at)).max();
        Measured {
            began: self.record.began,
            lasted: self.now(),
            probes: probes.len() as u64,
            failed: probes.iter().filter(|probe| !probe.is_up()).count() as u64,
            away: total(&outages),
            outages,
            seen_revision: self.seen_revision(),
            blind: Span::from(Duration::from_micros(blind.unwrap_or(0))),
        }
    }

    /// Stops sending probes, waits at most a second for the active ones, and returns the results.
    pub async fn stop(mut self) -> Measured {
        self.halt.send_replace(true);
        while self.task.join_next().await.is_some() {}
        self.measure()
    }
}

impl fmt::Debug for Prober {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prober").field("address", &self.target.borrow().address.text).finish_non_exhaustive()
    }
}

fn target(
    endpoint: &Endpoint,
    server_ca: &str,
    client_certificate: &str,
    client_key: &Secret,
) -> Result<Target, ClusterError> {
    let tls = tls::client_config(server_ca, client_certificate, client_key)?;
    Ok(Target { address: Address::of_endpoint(endpoint)?, tls })
}

/// What the prober has recorded. A probe takes 24 bytes, so an hour takes less than a megabyte.
struct Record {
    began: Timestamp,
    origin: Instant,
    /// In the order in which the probes finished.
    probes: Mutex<Vec<Probe>>,
    latest: watch::Sender<Option<Probe>>,
    revision: AtomicU64,
}

impl Record {
    fn probes(&self) -> MutexGuard<'_, Vec<Probe>> {
        self.probes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn probe_once(&self, target: Arc<Target>, with_revision: bool) {
        let started = Instant::now();
        let at = micros(started.duration_since(self.origin));
        let (answer, connection) = probe(&target).await;
        let took = u32::try_from(micros(started.elapsed())).unwrap_or(u32::MAX);
        let finished = Probe { at, took, answer };
        self.probes().push(finished);
        self.latest.send_replace(Some(finished));
        if with_revision
            && let Some(connection) = connection
            && let Some(revision) = connection.revision().await
        {
            self.revision.fetch_max(revision, Ordering::AcqRel);
        }
    }
}

async fn send_probes(record: Arc<Record>, targets: watch::Receiver<Arc<Target>>, mut halted: watch::Receiver<bool>) {
    let mut ticks = interval(if few_probes() { LONG_INTERVAL } else { INTERVAL });
    // After a delay, do not send the missed probes at once, because a starting server should not get extra load.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut active = JoinSet::new();
    let mut number: u64 = 0;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = halted.wait_for(|halted| *halted) => break,
        }
        while active.try_join_next().is_some() {}
        let (record, target) = (Arc::clone(&record), Arc::clone(&targets.borrow()));
        let with_revision = number.is_multiple_of(REVISION_EVERY);
        active.spawn(async move { record.probe_once(target, with_revision).await });
        number += 1;
    }
    while active.join_next().await.is_some() {}
}

/// Whether fewer probes are sent. The crash tests use this in their own build, because so many handshakes slow them
/// down.
pub fn few_probes() -> bool {
    cfg!(feature = "few-probes") && std::env::var_os("BELAY_FEW_PROBES").is_some()
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

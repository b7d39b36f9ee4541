//! Determines who has changed the cluster since the run started. Health checks use this only when they find a regression.
//!
//! It compares two *snapshots*: listings of the applications' objects from the API, not snapshots of the datastore.

use std::sync::Arc;
use std::time::Duration;

use belay_cluster::ClusterError;
use belay_engine::Expectation;
use belay_vitals::{Blame, Snapshot};
use tokio::time::Instant;

use super::ClusterAccess;
use crate::facts::retry::retry;
use crate::records::clock::Clock;

/// A snapshot is reused for this many times as long as it took to read, so that it does not keep a small server busy.
const IDLE_PER_READ: u32 = 10;
const MIN_IDLE: Duration = Duration::from_secs(3);
const MAX_IDLE: Duration = Duration::from_secs(30);
/// Limits the time for a snapshot, because the node's lease is not renewed while it is read.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct RecentSnapshot {
    snapshot: Arc<Snapshot>,
    valid_until: Instant,
}

impl ClusterAccess {
    pub async fn read_snapshot(&mut self) -> Result<Snapshot, ClusterError> {
        let api = self.api().await?;
        let timeout_error = |_| ClusterError::Timeout {
            asking: "listing the applications' objects".to_owned(),
            within: TIMEOUT.into(),
        };
        Box::pin(tokio::time::timeout(TIMEOUT, retry(|| api.snapshot(Clock::of_this_machine().wall()))))
            .await
            .map_err(timeout_error)?
    }

    /// Returns a snapshot that may be a few seconds old. If it cannot be read, it is empty, so no failure is attributed
    /// to a user's change.
    pub async fn recent_snapshot(&mut self) -> Arc<Snapshot> {
        let began = Instant::now();
        if let Some(recent) = self.recent_snapshot.as_ref().filter(|it| began < it.valid_until) {
            return Arc::clone(&recent.snapshot);
        }
        let snapshot = Arc::new(self.read_snapshot().await.unwrap_or_default());
        let valid_until = Instant::now() + (began.elapsed() * IDLE_PER_READ).clamp(MIN_IDLE, MAX_IDLE);
        self.recent_snapshot = Some(RecentSnapshot { snapshot: Arc::clone(&snapshot), valid_until });
        snapshot
    }

    /// Returns what users have changed since the baseline. It uses a recent snapshot, for a health check that will be
    /// repeated.
    pub async fn blame(&mut self, expected: &Expectation) -> Blame {
        let Some(before) = expected.snapshot.clone() else { return Blame::default() };
        Blame::new(before, self.recent_snapshot().await)
    }

    /// Like [`Self::blame`], but reads a new snapshot, for a health check that is about to fail.
    pub async fn current_blame(&mut self, expected: &Expectation) -> Blame {
        self.recent_snapshot = None;
        self.blame(expected).await
    }

    /// Whether this session has needed a recent snapshot.
    pub const fn has_asked_for_blame(&self) -> bool {
        self.recent_snapshot.is_some()
    }
}

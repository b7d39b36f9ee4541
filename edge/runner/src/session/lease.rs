//! Maintains the coordinator's lease on the node. If the lease expires, the rollback watchdog takes over and rolls back.
//!
//! The *generation* is a number that rises with each takeover of the run. Each renewal carries it, and the node rejects
//! a lower one than it knows with a `Fenced` fault.

use std::time::Duration;

use belay_engine::{Fault, FaultKind};
use belay_node::LinkError;
use belay_wire::{GuardReport, Request};
use tokio::time::Instant;

use super::requests::QUESTION_TIMEOUT;
use super::{ClusterAccess, NodeHelper, Session, link_fault};

/// How often a waiting coordinator renews its lease. This is far below the shortest lease that a plan can have.
const RENEW_INTERVAL: Duration = Duration::from_secs(5);

impl Session {
    /// Describes what the rollback watchdog did, for the journal and the report.
    pub(super) fn watchdog_warning(&self, report: &GuardReport) -> String {
        let at = i64::try_from(report.wall).ok().and_then(|wall| jiff::Timestamp::from_millisecond(wall).ok());
        let at = at.map(|at| format!(" at {}", at.strftime("%F %T UTC"))).unwrap_or_default();
        let action = report.did.clone().unwrap_or_else(|| "it has not finished".to_owned());
        let attempt = if report.attempt > 1 { format!(" (attempt {})", report.attempt) } else { String::new() };
        format!(
            "the rollback watchdog on {} took over{at}{attempt}: Belay had not contacted the node for {} (the limit is \
             {}); {action}",
            self.node(),
            report.silent,
            report.lease
        )
    }

    /// See [`NodeHelper::renew_lease`].
    pub async fn renew_lease(&mut self) -> Result<(), Fault> {
        self.helper.renew_lease(&mut self.cluster).await
    }

    /// See [`NodeHelper::claim_node`].
    pub async fn claim_node(&mut self) -> Result<(), Fault> {
        self.helper.claim_node(&mut self.cluster).await
    }
}

impl NodeHelper {
    /// Renews the lease while this coordinator waits, unless it did so a moment ago.
    ///
    /// # Errors
    /// If the rollback watchdog or another Belay process has taken over the node. Any other fault is ignored here,
    /// because the next request encounters it too.
    pub async fn renew_lease(&mut self, cluster: &mut ClusterAccess) -> Result<(), Fault> {
        match self.claim_node(cluster).await {
            Err(fault) if fault.kind == FaultKind::Fenced => Err(fault),
            _ => Ok(()),
        }
    }

    /// Renews the lease and makes sure that the node knows it. The first time, this raises the generation that the node
    /// knows to that of this coordinator.
    ///
    /// # Errors
    /// Like [`Self::renew_lease`], and also if the node did not answer or could not write the generation down.
    pub async fn claim_node(&mut self, cluster: &mut ClusterAccess) -> Result<(), Fault> {
        if self.lease_renewed_at.is_some_and(|at| at.elapsed() < RENEW_INTERVAL) {
            return Ok(());
        }
        if self.link.is_broken() {
            self.reconnect(cluster).await.map_err(|error| link_fault(&error))?;
        }
        self.renew_lease_once().await.map_err(|error| link_fault(&error))
    }

    /// Renews the lease over the current link.
    pub(super) async fn renew_lease_once(&mut self) -> Result<(), LinkError> {
        let request = Request::Renew { run: self.run.clone(), generation: self.generation };
        self.link.call(&request, "renew the run's lease", QUESTION_TIMEOUT, |_| {}).await?;
        self.lease_renewed_at = Some(Instant::now());
        Ok(())
    }
}

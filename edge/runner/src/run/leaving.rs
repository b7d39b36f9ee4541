//! Leaves a run unfinished for a later resume: when another process has taken over its node, a machine shuts down, or
//! the node is unreachable for too long.
//!
//! The probe's measurements are recorded first, because no other process has them. This file also waits for a node that
//! may soon be reachable again.

use std::time::Duration;

use belay_engine::{Event, Fault, FaultKind, NodeProbe, Outage};
use belay_facts::Span;
use belay_node::Away;
use belay_wire::Request;
use serde_json::Value;

use crate::records::error::RunError;
use crate::run::node_runner::NodeRunner;
use crate::run::shutdown::shuts_down;

/// The number of consecutive reconnection attempts before the run is left unfinished.
const RECONNECTS: u32 = 5;
/// How long to wait before the first of these attempts. Each next one waits twice as long.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// How long a remote node may be unresponsive before attempts count against the limit. A server with a lot of memory
/// tests it at each boot.
const BOOT_TIME: Span = Span::seconds(600);
/// How long a node may refuse connections before attempts count against the limit. During a shutdown, sshd exits early.
const REFUSAL_TIME: Span = Span::seconds(90);
/// How long the node may take to write a small file.
const PUBLISH_TIMEOUT: Span = Span::seconds(5);
/// How often Belay tries to reach the node during these times.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

impl NodeRunner {
    /// Exits the run because the rollback watchdog or another Belay process has taken over the node. No further request
    /// is sent to the node.
    pub(super) fn leave_to_new_owner(&mut self, why: String) -> RunError {
        let measured = self.measured_by_probe(None);
        if let Err(error) = self.recorder.record(measured) {
            return error;
        }
        RunError::Superseded { run: self.recorder.plan().id.clone(), why }
    }

    /// Leaves the run because its journal cannot be written any more. K3s is up.
    pub(super) fn leave_unwritten(&mut self) -> RunError {
        let instead = match (self.recorder.state().end(), self.recorder.is_rolling_back()) {
            (Some(end), _) => format!("A rollback was attempted without the journal; result: {end}."),
            (None, true) => {
                "The previous version was started without the journal; its health checks have not run yet.".to_owned()
            }
            (None, false) => "K3s is up.".to_owned(),
        };
        let run = self.recorder.plan().id.clone();
        match self.recorder.take_journal_error() {
            Some(source) => RunError::Unwritten { run, source, instead },
            None => RunError::Plan { run, why: "its journal can be written again".to_owned() },
        }
    }

    /// What the probe, and the helper on another machine, have measured since this process began.
    pub(super) async fn measure(&mut self) -> Event {
        self.session.read_load().await;
        self.session.read_dns().await;
        let on_node = self.session.node_probe().await;
        self.measured_by_probe(on_node)
    }

    /// Reports the API downtime to the node, for Prometheus. Errors are ignored.
    pub(super) async fn publish_api_downtime(&mut self) {
        if self.session.lacks_api() {
            return;
        }
        let measured = self.session.cluster.measure();
        let outages: Vec<_> = measured.outages.iter().map(|outage| dated_outage(measured.began, outage)).collect();
        let api_gap = Some(Outage::downtimes(&outages).sum());
        let request = Request::Tell { run: self.session.info.run.clone(), api_gap, worse: None };
        let _ = self.session.ask_helper(&request, "publish the API downtime", PUBLISH_TIMEOUT).await;
    }

    fn measured_by_probe(&self, on_node: Option<NodeProbe>) -> Event {
        let measured = self.session.cluster.measure();
        let outages = measured.outages.iter().map(|outage| dated_outage(measured.began, outage)).collect();
        let seen = self.session.cluster.probed_revision();
        let load = self.session.helper.load.load().cloned();
        Event::Measured { outages, probes: measured.probes, seen, on_node, load, dns: self.session.helper.dns.total() }
    }

    /// Leaves the run unfinished because this machine is shutting down, which is not a request to roll back. This must
    /// not wait for anything, because it would delay the shutdown.
    pub(super) fn leave_for_shutdown(&mut self) -> RunError {
        // An error here does no harm: the resume after the boot finds out what was done.
        let measured = self.measured_by_probe(None);
        let _ = self.recorder.record(measured);
        let (run, node) = (self.recorder.plan().id.clone(), self.session.node().to_owned());
        if !self.session.is_remote() && self.recorder.state().has_begun_reboot(self.recorder.plan()) {
            return RunError::Reboots { run, node };
        }
        let says = "this machine is shutting down: the run stays open and continues after the next boot".to_owned();
        let _ = self.recorder.record(Event::Note { says });
        RunError::ShutsDown { run }
    }

    /// If a step failed while its node shuts down, blames the shutdown and not the new version. The engine then finds
    /// out after the boot whether the step was done.
    pub(super) async fn blame_node_shutdown(&mut self, result: Result<Value, Fault>) -> Result<Value, Fault> {
        let Err(fault) = &result else { return result };
        if fault.kind.leaves_outcome_unknown()
            || fault.kind == FaultKind::Fenced
            || self.session.helper.link.is_broken()
        {
            return result;
        }
        match self.session.startup_work().await {
            Ok(status) if status.shuts_down => {
                let message = format!("{} is shutting down: {}", self.session.node(), fault.message);
                Err(Fault::new(FaultKind::Channel, message))
            }
            _ => result,
        }
    }

    async fn node_shuts_down(&mut self) -> bool {
        self.session.startup_work().await.is_ok_and(|status| status.shuts_down)
    }

    /// Waits until the node is reachable again, so that no attempt at a step is wasted on an unavailable node. A remote
    /// node may reboot in the meantime. `times` is the number of consecutive times that the link was found broken.
    pub(super) async fn reopen_link(&mut self, times: u32, fault: &Fault) -> Result<(), RunError> {
        // If systemd does not respond, it is hung and no reboot will follow. The run must then continue or roll back now.
        if !self.session.is_remote() && shuts_down().await == Some(true) {
            return Err(self.leave_for_shutdown());
        }
        let began = self.session.clock.since_boot();
        let mut last_error = fault.message.clone();
        let mut attempt = times;
        let mut wait = RECONNECT_DELAY * 2u32.saturating_pow(times.saturating_sub(1));
        let mut is_noted = false;
        while attempt <= RECONNECTS {
            tokio::time::sleep(wait).await;
            // Within this time from the start of the wait, a failed attempt does not count against the limit.
            let grace_period = match self.session.reconnect().await {
                Ok(()) if self.session.is_remote() && self.node_shuts_down().await => BOOT_TIME,
                Ok(()) => return Ok(()),
                Err(error) => {
                    last_error = error.to_string();
                    match error.away() {
                        Some(Away::Silent) => BOOT_TIME,
                        Some(Away::Refuses) => REFUSAL_TIME,
                        None => Span::ZERO,
                    }
                }
            };
            let elapsed_millis = self.session.clock.since_boot().as_millis().saturating_sub(began.as_millis());
            if elapsed_millis >= grace_period.as_millis() {
                wait = RECONNECT_DELAY * 2u32.saturating_pow(attempt);
                attempt += 1;
                continue;
            }
            wait = POLL_INTERVAL;
            if !is_noted {
                is_noted = true;
                let node = self.session.node();
                let says = format!("{node} is unreachable ({last_error}); it may be booting, so the run waits for it");
                self.recorder.record(Event::Note { says })?;
            }
        }
        let measured = self.measure().await;
        self.recorder.record(measured)?;
        Err(RunError::Lost {
            run: self.recorder.plan().id.clone(),
            node: self.session.node().to_owned(),
            times: RECONNECTS + 1,
            last: last_error,
        })
    }
}

/// Converts an outage to its journal form, with wall-clock times and its causes counted by name.
fn dated_outage(began: jiff::Timestamp, outage: &belay_cluster::Outage) -> Outage {
    let at = |span: Span| {
        began
            .checked_add(jiff::SignedDuration::from_millis(i64::try_from(span.as_millis()).unwrap_or(0)))
            .unwrap_or(began)
    };
    let causes = &outage.causes;
    let mut counted = std::collections::BTreeMap::new();
    for (name, count) in [
        ("refused", causes.refused),
        ("unreachable", causes.unreachable),
        ("timeout", causes.timeout),
        ("untrusted", causes.untrusted),
        ("broken", causes.broken),
        (Outage::UNSEEN, causes.severed),
    ] {
        if count > 0 {
            counted.insert(name.to_owned(), u64::from(count));
        }
    }
    for (status, count) in &causes.status {
        counted.insert(format!("status {status}"), u64::from(*count));
    }
    Outage { from: at(outage.from), to: outage.to.map(at), gap: outage.length, causes: counted }
}

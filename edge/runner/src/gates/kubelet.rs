use belay_facts::Span;
use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::records::clock::Clock;
use crate::session::{ClusterAccess, NodeHelper};

/// The duration of a node lease. Before K3s is stopped, a lease that was renewed within this time shows that the
/// kubelet is running.
const LEASE: Span = Span::seconds(40);

/// Checks that the kubelet has renewed its lease since the start, and reports the expected version.
///
/// Nothing else shows that the kubelet is running. Without a kubelet, systemd still reports K3s as ready, `/readyz`
/// returns ok, and the Node stays Ready for 40 s. systemd's READY does not indicate when the kubelet starts either: K3s
/// sends it immediately if it writes its own log file, and it imports images before it starts the kubelet.
pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &str,
    clock: &Clock,
    expected: &Expectation,
) -> GateResult {
    let api = match cluster.api().await {
        Ok(api) => api,
        Err(error) => return unchecked("The kubelet", error),
    };
    let (lease, version) = match (api.lease_renewed(node).await, api.kubelet_version(node).await) {
        (Ok(lease), Ok(version)) => (lease, version),
        (Err(error), _) | (_, Err(error)) => return unchecked("The kubelet", error),
    };
    let here = Moment { wall: clock.wall(), since_boot: clock.since_boot() };
    let Ok(observation) = helper.observe(cluster).await else {
        return GateResult::not_yet(format!("The state of the K3s service on {node} could not be read"));
    };
    // The lease's timestamp comes from the node's clock. The node may be another machine, so use its clock for all comparisons.
    let Some(now) = timestamp(observation.wall) else {
        return GateResult::not_yet(format!("The clock on {node} could not be read"));
    };
    let begun = if expected.rebooted {
        now.checked_sub(signed(observation.uptime)).ok()
    } else {
        start_by_node_clock(expected, here, now)
    };
    let is_renewed = lease.is_some_and(|at| match begun {
        Some(begun) => at > begun,
        None => time_between(at, now) <= LEASE,
    });
    let expected_version = expected.version.tag();
    let has_expected_version = version.as_deref() == Some(expected_version.as_str());
    // How long K3s took to start. Unlike systemd's READY, this means the same on every server.
    let up_after = match (lease, begun) {
        (Some(at), Some(begun)) if is_renewed => Some(time_between(begun, at)),
        _ => None,
    };
    let containerd = observation.containerd;
    let evidence = json!({
        "lease-renewed": is_renewed, "lease": lease, "start-begun": begun, "ready": expected.ready,
        "kubelet-version": version, "expected-version": expected_version, "containerd-answers": containerd,
        "up-after": up_after,
    });
    if is_renewed && has_expected_version {
        return GateResult::Yes {
            says: format!("The kubelet on {node} renewed its lease and reports {expected_version}"),
            evidence,
        };
    }
    let says = if is_renewed {
        format!(
            "The kubelet on {node} reports {} instead of {expected_version}",
            version.as_deref().unwrap_or("no version")
        )
    } else {
        let socket = if containerd == Some(false) { "; containerd is not responding on its socket" } else { "" };
        let since = if begun.is_some() { "since K3s started" } else { "for 40 s" };
        format!("The kubelet on {node} has not renewed its node lease {since}{socket}")
    };
    GateResult::NotYet { says, evidence }
}

/// The same moment on both clocks of this machine.
#[derive(Clone, Copy)]
struct Moment {
    wall: jiff::Timestamp,
    since_boot: Span,
}

/// Returns when the start of K3s began according to the node's clock, which currently shows `node_now`.
///
/// The clock of either machine may have been adjusted since. The elapsed time is therefore taken from this machine's
/// boot clock, unless this machine has rebooted.
fn start_by_node_clock(
    expected: &Expectation,
    local_now: Moment,
    node_now: jiff::Timestamp,
) -> Option<jiff::Timestamp> {
    match expected.start_begun_since_boot {
        Some(begun) => {
            let passed = local_now.since_boot.as_millis().saturating_sub(begun.as_millis());
            node_now.checked_sub(signed(Span::millis(passed))).ok()
        }
        None => expected.start_begun.and_then(|begun| begun.checked_add(node_now.duration_since(local_now.wall)).ok()),
    }
}

fn timestamp(millis: u64) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_millisecond(i64::try_from(millis).ok()?).ok()
}

fn signed(span: Span) -> jiff::SignedDuration {
    jiff::SignedDuration::from_millis(i64::try_from(span.as_millis()).unwrap_or(0))
}

fn time_between(from: jiff::Timestamp, to: jiff::Timestamp) -> Span {
    Span::millis(u64::try_from(to.as_millisecond() - from.as_millisecond()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> jiff::Timestamp {
        text.parse().unwrap()
    }

    fn started_at(wall: &str, since_boot: Option<Span>) -> Expectation {
        Expectation {
            health: None,
            volume_class: None,
            restarts: Vec::new(),
            accepted: Vec::new(),
            posture: None,
            is_rolling_back: false,
            is_earlier: false,
            unsettled: belay_steps::Unsettled::default(),
            owners: None,
            snapshot: None,
            required_nodes: Vec::new(),
            first_sites: Vec::new(),
            first_reached: Default::default(),
            version: "v1.36.3+k3s1".parse().unwrap(),
            start_begun: Some(at(wall)),
            start_begun_since_boot: since_boot,
            rebooted: false,
            ready: None,
            invocation: None,
            data_hash: None,
            executable: None,
            workloads: Vec::new(),
            sites: Vec::new(),
            reached: Default::default(),
            own_checks: Vec::new(),
        }
    }

    #[test]
    fn the_start_is_found_although_the_clock_was_set_back_in_the_soak() {
        // K3s was started at 12:00:00, 30 s ago. Since then the clock of this machine was set back by an hour, and the
        // node's was not.
        let expected = started_at("2026-11-24T12:00:00Z", Some(Span::seconds(500)));
        let here = Moment { wall: at("2026-11-24T11:00:30Z"), since_boot: Span::seconds(530) };
        assert_eq!(start_by_node_clock(&expected, here, at("2026-11-24T12:00:30Z")), Some(at("2026-11-24T12:00:00Z")));
        // If the node is this machine, its clock was set back as well, and the leases since then have the new time.
        assert_eq!(start_by_node_clock(&expected, here, at("2026-11-24T11:00:30Z")), Some(at("2026-11-24T11:00:00Z")));
    }

    #[test]
    fn the_clock_of_the_node_may_differ_from_this_one() {
        let here = Moment { wall: at("2026-11-24T12:00:30Z"), since_boot: Span::seconds(20) };
        // This machine has booted since, so only its calendar tells how much time has passed.
        let expected = started_at("2026-11-24T12:00:00Z", None);
        let start = start_by_node_clock(&expected, here, at("2026-11-24T14:00:30Z"));
        assert_eq!(start, Some(at("2026-11-24T14:00:00Z")));
    }
}

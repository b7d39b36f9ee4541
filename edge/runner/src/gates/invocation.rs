//! The health check `invocation`. systemd gives each start of a unit a new invocation ID, so a changed ID shows that
//! K3s has restarted.

use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::session::{ClusterAccess, NodeHelper};

/// Checks that the K3s that the run started is still running from the staged binary, and has not restarted.
///
/// It is not enough that the unit is active: the unit that K3s' install.sh writes has `Restart=always`, which hides a crash loop.
pub async fn ask(helper: &mut NodeHelper, cluster: &mut ClusterAccess, expected: &Expectation) -> GateResult {
    // Hashing the executable takes time, so it is done only if there is a staged binary to compare it with.
    let response = match expected.executable {
        Some(_) => helper.observe_executable(cluster).await,
        None => helper.observe(cluster).await,
    };
    let state = match response {
        Ok(state) => state,
        Err(error) => return unchecked("The K3s service", error),
    };
    let evidence = json!({
        "active-state": state.active_state, "sub-state": state.sub_state, "result": state.result,
        "invocation": state.invocation, "restarts": state.restarts, "main-pid": state.main_pid,
        "executable": state.exe, "executable-digest": state.exe_digest,
    });
    let unit = &helper.target.unit;
    if state.queued {
        let says = format!("K3s has not started: systemd is waiting for the units ordered before {unit}");
        return GateResult::NotYet { says, evidence };
    }
    if state.active_state != "active" {
        let says =
            describe_inactive(&state.active_state, &state.sub_state, &state.result, expected.invocation.is_some());
        let is_failure = matches!(state.active_state.as_str(), "failed" | "inactive" | "deactivating")
            // After a boot the network may come up later than K3s, which then fails and is started again.
            || (state.sub_state == "auto-restart" && !expected.rebooted)
            || (expected.invocation.is_some() && state.active_state == "activating");
        return if is_failure { GateResult::No { says, evidence } } else { GateResult::NotYet { says, evidence } };
    }
    // systemd assigns a new invocation ID to each start. Its restart count is not a reliable signal, because after a
    // boot K3s may have failed until the network was up.
    if let Some(started) = &expected.invocation
        && state.invocation != *started
    {
        let says = format!("K3s restarted unexpectedly (automatic restarts by systemd: {})", state.restarts);
        return GateResult::No { says, evidence };
    }
    if let Some(hash) = &expected.data_hash
        && state.data_hash.as_ref() != Some(hash)
    {
        let says = format!(
            "K3s is not running the expected binary: it runs {} instead of the one in data/{hash}",
            state.exe.as_deref().unwrap_or("an unknown executable")
        );
        // The K3s binary first extracts the actual executable under data/ and then runs it. With `Type=exec`, systemd
        // reports the unit as active before that happens.
        return if state.data_hash.is_some() {
            GateResult::No { says, evidence }
        } else {
            GateResult::NotYet { says, evidence }
        };
    }
    if let (Some(wanted), Some(actual)) = (expected.executable, state.exe_digest)
        && wanted != actual
    {
        return GateResult::No {
            says: format!("K3s is not running the staged binary: its digest is {actual} instead of {wanted}"),
            evidence,
        };
    }
    GateResult::Yes { says: format!("{unit} is running the expected binary and has not restarted"), evidence }
}

/// Says what happened to a K3s whose unit is not active. `was_up`: this run has already seen it running.
fn describe_inactive(active_state: &str, sub_state: &str, result: &str, was_up: bool) -> String {
    let is_restarting = sub_state.starts_with("auto-restart");
    let happened = match result {
        "success" | "" if is_restarting => "exited".to_owned(),
        "success" | "" => {
            return match active_state {
                "activating" if was_up => "K3s restarted unexpectedly, and is still starting".to_owned(),
                "activating" => "K3s has not finished starting".to_owned(),
                "deactivating" => "K3s is shutting down".to_owned(),
                "inactive" | "failed" => "K3s is not running".to_owned(),
                other => format!("The K3s service is not active (systemd state: {other})"),
            };
        }
        "signal" => "crashed (killed by a signal)".to_owned(),
        "core-dump" => "crashed (core dumped)".to_owned(),
        "exit-code" => "exited with an error".to_owned(),
        "oom-kill" => "ran out of memory (oom-kill)".to_owned(),
        "timeout" => "timed out while starting or stopping".to_owned(),
        "start-limit-hit" => "was restarted too often".to_owned(),
        other => format!("failed (systemd result: {other})"),
    };
    let now = if is_restarting || active_state == "activating" { "systemd is restarting it" } else { "is not running" };
    format!("K3s {happened}, and {now}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_of_the_unit_is_described_as_what_happened_to_k3s() {
        assert_eq!(
            describe_inactive("activating", "auto-restart", "signal", true),
            "K3s crashed (killed by a signal), and systemd is restarting it"
        );
        assert_eq!(describe_inactive("activating", "start", "success", false), "K3s has not finished starting");
        assert!(describe_inactive("failed", "failed", "oom-kill", true).contains("oom-kill"));
    }
}

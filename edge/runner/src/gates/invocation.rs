use serde_json::json;

use super::{Expectation, GateResult, unchecked};
use crate::session::{ClusterAccess, NodeHelper};

/// Checks that the K3s that the run started is still running from the staged binary, and has not restarted.
///
/// It is not enough that the unit is active: the unit that K3s' install.sh writes has `Restart=always`, which hides a crash loop.
pub async fn ask(helper: &mut NodeHelper, cluster: &mut ClusterAccess, expected: &Expectation) -> GateResult {
    // Hashing the executable takes time, so it is done only if there is a staged binary to compare it with.
    let observed = match expected.executable {
        Some(_) => helper.observe_executable(cluster).await,
        None => helper.observe(cluster).await,
    };
    let seen = match observed {
        Ok(seen) => seen,
        Err(error) => return unchecked("The K3s service", error),
    };
    let evidence = json!({
        "active-state": seen.active_state, "sub-state": seen.sub_state, "result": seen.result,
        "invocation": seen.invocation, "restarts": seen.restarts, "main-pid": seen.main_pid,
        "executable": seen.exe, "executable-digest": seen.exe_digest,
    });
    let unit = &helper.target.unit;
    if seen.queued {
        let says = format!("K3s has not started: systemd is waiting for the units ordered before {unit}");
        return GateResult::NotYet { says, evidence };
    }
    if seen.active_state != "active" {
        let says = describe_inactive(&seen.active_state, &seen.sub_state, &seen.result, expected.invocation.is_some());
        let is_over = matches!(seen.active_state.as_str(), "failed" | "inactive" | "deactivating")
            // After a boot the network may come up later than K3s, which then fails and is started again.
            || (seen.sub_state == "auto-restart" && !expected.rebooted)
            || (expected.invocation.is_some() && seen.active_state == "activating");
        return if is_over { GateResult::No { says, evidence } } else { GateResult::NotYet { says, evidence } };
    }
    // systemd assigns a new invocation ID to each start. Its restart count is not a reliable signal, because after a
    // boot K3s may have failed until the network was up.
    if let Some(started) = &expected.invocation
        && seen.invocation != *started
    {
        let says = format!("K3s restarted unexpectedly (automatic restarts by systemd: {})", seen.restarts);
        return GateResult::No { says, evidence };
    }
    if let Some(hash) = &expected.data_hash
        && seen.data_hash.as_ref() != Some(hash)
    {
        let says = format!(
            "K3s is not running the expected binary: it runs {} instead of the one in data/{hash}",
            seen.exe.as_deref().unwrap_or("an unknown executable")
        );
        // The K3s binary first extracts the actual executable under data/ and then runs it. With `Type=exec`, systemd
        // reports the unit as active before that happens.
        return if seen.data_hash.is_some() {
            GateResult::No { says, evidence }
        } else {
            GateResult::NotYet { says, evidence }
        };
    }
    if let (Some(wanted), Some(is)) = (expected.executable, seen.exe_digest)
        && wanted != is
    {
        return GateResult::No {
            says: format!("K3s is not running the staged binary: its digest is {is} instead of {wanted}"),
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

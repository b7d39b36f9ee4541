use serde_json::json;

use super::{Expectation, GateResult};
use crate::session::Session;

/// Does the K3s that the run started still run, without a restart, and from the staged binary?
///
/// It is not enough that the unit is active: the unit that K3s' install.sh writes has `Restart=always`, which hides a
/// crash loop.
pub async fn ask(session: &mut Session, expected: &Expectation) -> GateResult {
    // The digest is compared only with that of a staged binary. To read the executable without need would only take
    // time.
    let observed = match expected.executable {
        Some(_) => session.observe_executable().await,
        None => session.observe().await,
    };
    let seen = match observed {
        Ok(seen) => seen,
        Err(error) => return GateResult::not_yet(error),
    };
    let evidence = json!({
        "active-state": seen.active_state, "sub-state": seen.sub_state, "result": seen.result,
        "invocation": seen.invocation, "restarts": seen.restarts, "main-pid": seen.main_pid,
        "executable": seen.exe, "executable-digest": seen.exe_digest,
    });
    let unit = &session.helper.target.unit;
    if seen.queued {
        let says = format!("{unit} is not started yet: systemd does so after what is ordered before it");
        return GateResult::NotYet { says, evidence };
    }
    if seen.active_state != "active" {
        let says = format!("{unit} is {} ({}, result {})", seen.active_state, seen.sub_state, seen.result);
        let is_over = matches!(seen.active_state.as_str(), "failed" | "inactive" | "deactivating")
            // After a boot the network may come up later than K3s, which then fails and is started again.
            || (seen.sub_state == "auto-restart" && !expected.rebooted)
            || (expected.invocation.is_some() && seen.active_state == "activating");
        return if is_over { GateResult::No { says, evidence } } else { GateResult::NotYet { says, evidence } };
    }
    // systemd gives each start an invocation ID of its own. Its count of restarts proves nothing, because K3s may have
    // failed after a boot until the network was up.
    if let Some(started) = &expected.invocation
        && seen.invocation != *started
    {
        let says = format!("{unit} was started again since this run started it ({} automatic restarts)", seen.restarts);
        return GateResult::No { says, evidence };
    }
    if let Some(hash) = &expected.data_hash
        && seen.data_hash.as_ref() != Some(hash)
    {
        let says = format!("What runs is {}, not data/{hash}", seen.exe.as_deref().unwrap_or("unknown"));
        // The K3s binary first extracts the real program below data/ and then runs that. With `Type=exec` systemd calls
        // the unit active before that.
        return if seen.data_hash.is_some() {
            GateResult::No { says, evidence }
        } else {
            GateResult::NotYet { says, evidence }
        };
    }
    if let (Some(wanted), Some(is)) = (expected.executable, seen.exe_digest)
        && wanted != is
    {
        return GateResult::No { says: format!("What runs has digest {is}, staged was {wanted}"), evidence };
    }
    GateResult::Yes { says: format!("{unit} was started once and runs what it should"), evidence }
}

//! Lets a rollback succeed although the previous version of K3s has restarted since.
//!
//! K3s can exit soon after its start without any fault of its version. For example, its network policy controller fails if a
//! pod's interface appears while it lists the interfaces (`startNetwork` in K3s' `pkg/agent/run.go`). systemd then starts it again.

use std::time::Duration;

use belay_facts::Span;
use belay_plan::Step;
use tokio::time::Instant;

use super::Expectation;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;

/// How long the restarted K3s must run. The health checks alone could pass between two crashes of a crash loop.
const STABLE_FOR: Span = Span::seconds(60);
const INTERVAL: Duration = Duration::from_secs(1);

/// Makes the health checks of a rollback evaluate the restarted K3s, if it stays up. Otherwise `expected` stays as it
/// is, and the health check `invocation` reports the state of K3s.
pub async fn accept_stable_restart(
    session: &mut Session,
    step: &Step,
    expected: &mut Expectation,
    recorder: &mut Recorder,
) -> StepResult<()> {
    if !expected.is_rolling_back {
        return Ok(());
    }
    let Some(original_invocation) = expected.invocation.clone() else { return Ok(()) };
    let began = Instant::now();
    // The invocation ID of the restarted K3s, and when it was first seen active.
    let mut running: Option<(String, Instant)> = None;
    loop {
        session.renew_lease().await?;
        let Ok(unit) = session.observe().await else { return Ok(()) };
        let is_active = unit.active_state == "active";
        match &running {
            // systemd counts from the rollback's start of K3s, so all attempts of this step together accept one restart.
            _ if unit.restarts > 1 => return Ok(()),
            Some((invocation, _)) if !is_active || *invocation != unit.invocation => return Ok(()),
            Some((_, since)) if since.elapsed() >= STABLE_FOR.duration() => {
                expected.invocation = Some(unit.invocation);
                let says =
                    format!("K3s restarted after the rollback, and then stayed up for {} s", STABLE_FOR.as_seconds());
                return Ok(recorder.note(says)?);
            }
            Some((_, since)) => recorder.set_progress(
                "K3s has restarted; verifying that it stays up",
                Span::from(since.elapsed()).as_millis(),
                STABLE_FOR.as_millis(),
            ),
            None if is_active && unit.invocation == original_invocation => return Ok(()),
            None if is_active => running = Some((unit.invocation, Instant::now())),
            None if unit.active_state != "activating" => return Ok(()),
            None if began.elapsed() >= step.deadline.duration() => return Ok(()),
            None => recorder.set_activity("K3s has exited; waiting for systemd to restart it"),
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

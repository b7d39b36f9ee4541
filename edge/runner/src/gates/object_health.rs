//! Reads the APIServices and GitOps objects. [`belay_engine::ObjectHealthGate`] judges them.

use std::time::Duration;

use belay_facts::Span;
use belay_steps::Evidence;
use belay_vitals::{HealthKind, HealthReading};
use serde_json::json;
use tokio::time::Instant;

use super::{Expectation, GateResult, unchecked};
use crate::facts::retry::retry;
use crate::session::Session;
use crate::session::short_deadlines::shortened_in_tests;

/// Flux' controllers exit while the API is down, and may wait half a minute for their leases afterwards.
const GRACE: Span = Span::seconds(90);
/// Hundreds of Applications are slow to list, and must not keep a small server busy.
const IDLE_PER_READ: u32 = 5;
const LONGEST_IDLE: Duration = Duration::from_secs(15);

pub async fn ask(session: &mut Session, expected: &Expectation) -> GateResult {
    let api = match session.cluster.api().await {
        Ok(api) => api,
        Err(error) => return unchecked("The APIServices and GitOps objects", error),
    };
    let Some(before) = &expected.health else {
        let read = || async {
            let reading = api.object_health(HealthKind::all()).await;
            if reading.unread.is_empty() { Ok(reading) } else { Err(reading) }
        };
        return baseline(retry(read).await.unwrap_or_else(|partial| partial));
    };
    let (since_start, began) = (&mut session.cluster.since_start, Instant::now());
    let (valid_until, reading) = match since_start.health_reading.take() {
        Some((valid_until, reading)) if began < valid_until => (valid_until, reading),
        _ => {
            let reading = api.object_health(before.kinds()).await;
            (Instant::now() + (began.elapsed() * IDLE_PER_READ).min(LONGEST_IDLE), reading)
        }
    };
    let (now, grace) = (session.clock.since_boot().duration(), shortened_in_tests(GRACE).duration());
    let result = since_start.object_health.judge(before, &reading, now, grace);
    since_start.health_reading = Some((valid_until, reading));
    result
}

/// A kind that cannot be listed does not prevent the upgrade. The report says that it was not compared.
fn baseline(reading: HealthReading) -> GateResult {
    let health = reading.into_baseline();
    let mut says = format!("{} APIServices and GitOps objects are healthy", health.healthy.len());
    says.extend(health.unread.values().map(|why| format!("; {why}")));
    GateResult::Yes { says, evidence: json!(Evidence { health: Some(health), ..Evidence::default() }) }
}

//! What the upgrade changed about K3s itself: errors that the old version never logged, latencies, and memory.
//!
//! None of this affects the outcome of the run. A part that cannot be read is left out.

use std::collections::BTreeSet;
use std::time::Duration;

use belay_engine::first_intent;
use belay_facts::Span;
use belay_steps::{Baseline, BaselineProof, K3sLife, SoakProof};
use belay_vitals::{Changes, MetricsSnapshot, errors_after_return, new_errors};
use belay_wire::{Reply, Request};

use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;
use crate::steps::disturbed::list_pods;

/// The timeout for the node to collect the kinds of errors that were logged in the past week.
const WEEK_TIME: Span = Span::seconds(60);
/// The timeout for reading the API's metrics.
const METRICS_TIME: Duration = Duration::from_secs(10);
/// How many new errors a note names.
const MAX_NAMED_ERRORS: usize = 3;
/// How much of the log is kept if it is unknown when K3s was started.
const USUAL_TIME: Span = Span::seconds(15 * 60);

/// The kinds of errors that the old version has logged.
pub async fn read_known_errors(session: &mut Session) -> Option<BTreeSet<String>> {
    let request = Request::KnownErrors {
        unit: session.helper.target.unit.clone(),
        data_dir: session.helper.target.data_dir.clone(),
    };
    match session.ask_helper(&request, "read which errors K3s has logged", WEEK_TIME).await {
        Ok(Reply::KnownErrors { kinds }) => Some(kinds.into_iter().collect()),
        _ => None,
    }
}

/// Reads the K3s metrics, which count from its start. Returns `None` for an agent, whose session uses the API of a server.
pub async fn read_metrics(session: &mut Session) -> Option<MetricsSnapshot> {
    if session.lacks_api() {
        return None;
    }
    let api = session.cluster.api().await.ok()?;
    let metrics = tokio::time::timeout(METRICS_TIME, api.metrics()).await.ok()?.ok()?;
    Some(MetricsSnapshot::parse(&metrics))
}

/// Keeps what K3s has logged since the start of the new version, in the directory of the run, and returns the text. `begun` is
/// the time of that start on the boot clock.
pub async fn keep_log(session: &mut Session, begun: Option<Span>, recorder: &Recorder) -> Option<String> {
    let now = session.clock.since_boot().as_millis();
    let since = begun.map(|begun| Span::millis(now.saturating_sub(begun.as_millis())));
    let target = &session.helper.target;
    let (unit, data_dir) = (target.unit.clone(), target.data_dir.clone());
    let log = session.helper.link.recent_log(&unit, &data_dir, since.unwrap_or(USUAL_TIME)).await.ok()?;
    recorder.keep_log(&log);
    Some(log)
}

/// Records the errors that the new version logged and the previous one never did. They may explain why it was rolled back.
pub fn note_new_errors(node: &str, recorder: &mut Recorder, log: &str) -> StepResult<()> {
    let Some(mut known) = recorder.proof::<Baseline>()?.and_then(|proof| proof.known_errors) else { return Ok(()) };
    known.extend(errors_after_return(log, &recorder.plan().from, &recorder.plan().to));
    let new = new_errors(log, &known, None);
    if new.is_empty() {
        return Ok(());
    }
    let named: Vec<String> =
        new.iter().take(MAX_NAMED_ERRORS).map(|error| format!("{} {} ×", error.kind, error.count)).collect();
    let says = format!(
        "{node} logged errors that the previous version never logged: {}. See: belay logs --new",
        named.join(", ")
    );
    Ok(recorder.note(says)?)
}

/// The time from the start of K3s until the health checks passed. An error that stopped within this time counts as a
/// startup error.
fn length_of_start(node: &str, recorder: &Recorder) -> Option<Span> {
    let begun = |step: &str| first_intent(recorder.records(), &format!("{node}.{step}")).map(|record| record.at);
    Duration::try_from(begun("soak")?.duration_since(begun("start")?)).ok().map(Span::from)
}

/// Adds to the result of `soak` how the new version behaves differently, and the data that a later comparison needs.
/// `soak_start` holds the metrics from the start of the soak.
pub async fn add_changes(
    session: &mut Session,
    recorder: &Recorder,
    (soak_start, soak_duration): (Option<MetricsSnapshot>, Span),
    log: Option<&str>,
    proof: &mut SoakProof,
) -> StepResult<()> {
    let now = read_metrics(session).await;
    let BaselineProof { counted: before, known_errors, .. } = recorder.proof::<Baseline>()?.unwrap_or_default();
    if let Some((log, known)) = log.zip(known_errors) {
        let new = new_errors(log, &known, length_of_start(session.node(), recorder));
        let changes = match (before, soak_start, &now) {
            (Some(before), Some(soak_start), Some(now)) => {
                let seconds = u64::try_from(session.clock.wall().as_second()).unwrap_or(0);
                let previous_uptime = Span::seconds(seconds.saturating_sub(before.started));
                Changes::new((&before, previous_uptime), (&now.since(&soak_start), soak_duration), new)
            }
            _ => Changes { compared: Vec::new(), new_errors: new },
        };
        proof.impact.changes = Some(changes);
    }
    proof.pods = list_pods(&mut session.cluster, &session.info.name).await;
    proof.counted = now;
    proof.k3s = session.observe().await.ok().map(|unit| K3sLife { boot: unit.boot_id, restarts: unit.restarts });
    Ok(())
}

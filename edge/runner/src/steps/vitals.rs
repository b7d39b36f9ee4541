//! What the upgrade changed about K3s itself: errors that the old version never logged, latencies, and memory.
//!
//! None of it decides about the run. A part that cannot be read is left out.

use std::collections::BTreeSet;
use std::time::Duration;

use belay_engine::{Event, Fault, FaultKind};
use belay_facts::Span;
use belay_vitals::{Changes, Counted, errors_after_return, new_errors};
use belay_wire::{Reply, Request};
use serde_json::{Map, Value, json};

use crate::records::book::Book;
use crate::records::error::RunError;
use crate::records::evidence::part_of;
use crate::session::Session;
use crate::since::K3sLife;
use crate::steps::disturbed::list_pods;
use crate::steps::gate::first_intent;

/// How long the node may take to find the kinds of errors of a week.
const WEEK_TIME: Span = Span::seconds(60);
/// How long the API may take to tell its metrics.
const METRICS_TIME: Duration = Duration::from_secs(10);
/// How many new errors a note names.
const NAMED: usize = 3;
/// How much of the log is kept if it is unknown when K3s was started.
const USUAL_TIME: Span = Span::seconds(15 * 60);

/// Adds to the proof of `baseline` what the old version has counted and which errors it knows.
pub async fn add_vitals(session: &mut Session, proof: &mut Value) {
    let request = Request::KnownErrors {
        unit: session.helper.target.unit.clone(),
        data_dir: session.helper.target.data_dir.clone(),
    };
    let known = match session.ask_helper(&request, "read which errors K3s has logged", WEEK_TIME).await {
        Ok(Reply::KnownErrors { kinds }) => Some(kinds),
        _ => None,
    };
    let counted = count(session).await;
    if let Some(map) = proof.as_object_mut() {
        map.extend(known.map(|known| ("known-errors".to_owned(), json!(known))));
        map.extend(counted.map(|counted| ("counted".to_owned(), json!(counted))));
    }
}

/// What K3s has counted since it started. `None` for an agent, whose session asks the API of its server.
pub async fn count(session: &mut Session) -> Option<Counted> {
    if session.lacks_api() {
        return None;
    }
    let api = session.cluster.api().await.ok()?;
    let metrics = tokio::time::timeout(METRICS_TIME, api.metrics()).await.ok()?.ok()?;
    Some(Counted::parse(&metrics))
}

/// Whether the node still belongs to this run and can be asked, whatever the gates said.
pub fn may_be_asked(answered: &Result<Value, Fault>) -> bool {
    answered.as_ref().err().is_none_or(|fault| matches!(fault.kind, FaultKind::GateNo | FaultKind::Inconclusive))
}

/// Keeps what K3s has logged since the start of the new version, in the directory of the run, and returns the text. `begun` is
/// the time of that start on the boot clock.
pub async fn keep_log(session: &mut Session, begun: Option<Span>, book: &Book) -> Option<String> {
    let now = session.clock.since_boot().as_millis();
    let since = begun.map(|begun| Span::millis(now.saturating_sub(begun.as_millis())));
    let target = &session.helper.target;
    let (unit, data_dir) = (target.unit.clone(), target.data_dir.clone());
    let log = session.helper.link.recent_log(&unit, &data_dir, since.unwrap_or(USUAL_TIME)).await.ok()?;
    book.keep_log(&log);
    Some(log)
}

/// Notes which errors the new version has logged that the old one never did. They may explain why it is taken back.
pub fn note_new_errors(node: &str, book: &mut Book, log: &str) -> Result<(), RunError> {
    let Some(mut known) = known_errors(node, book) else { return Ok(()) };
    known.extend(errors_after_return(log, &book.plan().from, &book.plan().to));
    let new = new_errors(log, &known, None);
    if new.is_empty() {
        return Ok(());
    }
    let named: Vec<String> = new.iter().take(NAMED).map(|error| format!("{} {} ×", error.kind, error.count)).collect();
    let says =
        format!("{node} logged errors that the old version never did: {}. See: belay logs --new", named.join(", "));
    book.record(Event::Note { says })
}

/// How long it took from the start until the gates had said yes. An error that ended in this time belongs to the start.
fn length_of_start(node: &str, book: &Book) -> Option<Span> {
    let begun = |step: &str| first_intent(book.records(), &format!("{node}.{step}")).map(|record| record.at);
    Duration::try_from(begun("soak")?.duration_since(begun("start")?)).ok().map(Span::from)
}

/// The kinds of errors that the old version has logged, from the proof of `baseline`.
fn known_errors(node: &str, book: &Book) -> Option<BTreeSet<String>> {
    part_of(book.state().proof(&format!("{node}.baseline"))?, "known-errors")
}

/// Adds to the proof of `soak` what the new version does differently, and what a later comparison needs. `begun` was counted
/// when the soak began.
pub async fn add_changes(
    session: &mut Session,
    book: &Book,
    (begun, soaked): (Option<Counted>, Span),
    log: Option<&str>,
    proof: &mut Map<String, Value>,
) {
    let now = count(session).await;
    let baseline = book.state().proof(&format!("{}.baseline", session.node()));
    let before: Option<Counted> = baseline.and_then(|baseline| part_of(baseline, "counted"));
    if let Some((log, known)) = log.zip(known_errors(session.node(), book)) {
        let new = new_errors(log, &known, length_of_start(session.node(), book));
        let changes = match (before, begun, &now) {
            (Some(before), Some(begun), Some(now)) => {
                let seconds = u64::try_from(session.clock.wall().as_second()).unwrap_or(0);
                let lived = Span::seconds(seconds.saturating_sub(before.started));
                Changes::new((&before, lived), (&now.since(&begun), soaked), new)
            }
            _ => Changes { compared: Vec::new(), new_errors: new },
        };
        proof.insert("changes".to_owned(), json!(changes));
    }
    proof.extend(now.map(|now| ("counted".to_owned(), json!(now))));
    proof.extend(list_pods(session).await.map(|pods| ("pods".to_owned(), json!(pods))));
    proof.extend(session.observe().await.ok().map(|seen| ("k3s".to_owned(), json!(K3sLife::of(&seen)))));
}

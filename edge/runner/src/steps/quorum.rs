//! The step `quorum`: waits until the other servers can do without this one. Also asked again right before a stop that
//! comes too late after the step.

use std::time::{Duration, Instant};

use belay_engine::{Event, Fault, FaultKind, keeps_api, keeps_quorum};
use belay_facts::Span;
use belay_plan::Step;
use serde_json::{Value, json};

use crate::records::book::Book;
use crate::records::error::RunError;
use crate::session::Session;

/// How old an answer may be when the server is stopped.
const FRESH: Duration = Duration::from_secs(2);
/// How long to wait between two questions.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Takes the step. A failure leaves K3s as it is.
pub async fn take_quorum(session: &mut Session, deadline: Span, book: &Book) -> Result<Value, Fault> {
    let begun = Instant::now();
    loop {
        session.renew_lease().await?;
        let why = match ask(session, book.state().turn().is_some()).await {
            Ok(proof) => return Ok(proof),
            Err(why) => why,
        };
        let refused = |why: String| Fault {
            kind: FaultKind::Refused,
            message: format!("{} was not stopped: {why}", session.node()),
            hint: Some("bring the other servers back, then type the same command again".to_owned()),
        };
        if begun.elapsed() >= deadline.duration() {
            return Err(refused(why));
        }
        if let Some(halt) = book.forward_halt_reason() {
            return Err(refused(format!("{why}; {halt}")));
        }
        book.set_activity(&format!("waiting: {why}"));
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Makes sure that the answers are fresh just before a stop, and journals new ones. On the way back, a server whose own
/// etcd does not serve may always be stopped: the others lose nothing.
pub async fn ensure_fresh_quorum(
    session: &mut Session,
    step: &Step,
    book: &mut Book,
) -> Result<Result<(), Fault>, RunError> {
    let goes_back = book.state().turn().is_some();
    if !goes_back && session.peers.age().is_some_and(|age| age <= FRESH) {
        return Ok(Ok(()));
    }
    // A server without etcd takes no vote away, and the bad version must not stay for the sake of the API.
    if goes_back && !session.has_etcd() {
        return Ok(Ok(()));
    }
    if goes_back && session.own_etcd().await.is_ok_and(|own| own.healthy != Some(true)) {
        return Ok(Ok(()));
    }
    match take_quorum(session, step.deadline, book).await {
        Ok(proof) => {
            let says = proof.get("says").and_then(Value::as_str).unwrap_or_default();
            book.record(Event::Note { says: format!("asked again before {}: {says}", step.id) })?;
            Ok(Ok(()))
        }
        Err(fault) => Ok(Err(fault)),
    }
}

async fn ask(session: &mut Session, goes_back: bool) -> Result<Value, String> {
    if !session.has_etcd() {
        return Ok(json!({ "says": keeps_api(&session.ask_other_apis().await)? }));
    }
    // Where every member of etcd has the API, the majority says enough.
    if session.is_split() && !session.lacks_api() && !goes_back {
        keeps_api(&session.ask_other_apis().await)?;
    }
    let own = session.own_etcd().await?;
    let peers = session.ask_members().await;
    let says = keeps_quorum(&own, &peers)?;
    let told = |etcd: &belay_facts::EtcdFacts| json!({ "healthy": etcd.healthy, "leads": etcd.leads, "applied": etcd.applied });
    let servers: serde_json::Map<String, Value> =
        peers.iter().filter_map(|(name, etcd)| Some((name.clone(), told(etcd.as_ref().ok()?)))).collect();
    Ok(json!({ "says": says, "own": told(&own), "servers": servers }))
}

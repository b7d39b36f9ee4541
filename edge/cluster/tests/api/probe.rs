use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use belay_cluster::{Answer, Prober};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::authority::{Authority, Client};
use crate::server::{Handler, Server, SilentServer};

/// Ends a test that hangs. No result depends on it.
const LONG: Duration = Duration::from_secs(60);

fn start(server: &Server, authority: &Authority, client: &Client) -> Prober {
    Prober::start(server.at(), &authority.pem, &client.certificate, &client.key).unwrap()
}

/// Waits until a probe has this result.
async fn wait_for(prober: &Prober, answer: Answer) {
    let mut latest = prober.latest();
    let seen = latest.wait_for(|probe| probe.is_some_and(|probe| probe.answer == answer));
    timeout(LONG, seen).await.unwrap_or_else(|_| panic!("never saw {answer:?}")).unwrap();
}

/// Answers every request with the present value of `status`.
fn answer_with(status: &Arc<AtomicU32>) -> Handler {
    let status = Arc::clone(status);
    Arc::new(move |_| (u16::try_from(status.load(Ordering::SeqCst)).unwrap(), "ok".to_owned()))
}

#[tokio::test]
async fn each_cause_is_counted_and_a_success_ends_the_outage() {
    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    let client = ours.client("system:admin");
    let code = Arc::new(AtomicU32::new(200));
    // The server has an address of its own, so that no other test takes the port while the server is stopped.
    let server = Server::start_at(([127, 0, 0, 77], 0).into(), &ours, answer_with(&code)).await;
    let address = server.address;
    let prober = start(&server, &ours, &client);
    wait_for(&prober, Answer::Up).await;
    code.store(503, Ordering::SeqCst);
    wait_for(&prober, Answer::Status(503)).await;
    server.stop().await;
    wait_for(&prober, Answer::Refused).await;
    let silent = SilentServer::start_at(address).await;
    wait_for(&prober, Answer::Timeout).await;
    silent.stop().await;
    let stranger = Server::start_at(address, &theirs, answer_with(&code)).await;
    wait_for(&prober, Answer::Untrusted).await;
    assert_eq!(stranger.counts.certificates.load(Ordering::SeqCst), 0);
    stranger.stop().await;
    code.store(200, Ordering::SeqCst);
    let _server = Server::start_at(address, &ours, answer_with(&code)).await;
    wait_for(&prober, Answer::Up).await;
    let measured = prober.stop().await;

    let count = |number: fn(&belay_cluster::Causes) -> u32| {
        measured.outages.iter().map(|outage| number(&outage.causes)).sum::<u32>()
    };
    assert!(count(|causes| causes.status.get(&503).copied().unwrap_or(0)) > 0);
    assert!(count(|causes| causes.refused) > 0);
    assert!(count(|causes| causes.timeout) > 0);
    assert!(count(|causes| causes.untrusted) > 0);
    assert_eq!(u64::from(count(failed_probes)), measured.failed);
    assert!(measured.outages.iter().all(|outage| outage.seen_to_begin));
    assert!(measured.away >= measured.outages.iter().map(|outage| outage.length).max().unwrap());
}

#[tokio::test]
async fn every_probe_is_a_new_connection_with_the_client_certificate() {
    let ours = Authority::new("ours");
    let client = ours.client("system:admin");
    let (seen, mut requests) = watch::channel((0u32, 0u32));
    let der = client.der.clone();
    let handler: Handler = Arc::new(move |request| {
        assert_eq!(request.client.as_ref(), Some(&der));
        seen.send_modify(|(readyz, lists)| *if request.path == "/readyz" { readyz } else { lists } += 1);
        (200, r#"{"metadata":{"resourceVersion":"7"}}"#.to_owned())
    });
    let server = Server::start(&ours, handler).await;
    let prober = start(&server, &ours, &client);
    timeout(LONG, requests.wait_for(|(readyz, lists)| *readyz >= 12 && *lists >= 2)).await.unwrap().unwrap();
    let measured = prober.stop().await;
    let (readyz, lists) = *requests.borrow();
    let connections = server.counts.connections.load(Ordering::SeqCst);
    assert!(connections >= readyz, "{connections} connections for {readyz} probes");
    assert_eq!(u64::from(connections), measured.probes);
    assert_eq!(server.counts.certificates.load(Ordering::SeqCst), readyz);
    assert!(lists <= readyz.div_ceil(10), "{lists} lists for {readyz} probes");
}

#[tokio::test]
async fn the_next_probe_uses_renewed_credentials() {
    let ours = Authority::new("ours");
    let (old, new) = (ours.client("old"), ours.client("new"));
    let (admit, admitted) = watch::channel(old.der.clone());
    let handler: Handler = Arc::new(move |request| {
        (if request.client.as_ref() == Some(&*admitted.borrow()) { 200 } else { 401 }, String::new())
    });
    let server = Server::start(&ours, handler).await;
    let prober = start(&server, &ours, &old);
    wait_for(&prober, Answer::Up).await;
    admit.send_replace(new.der.clone());
    wait_for(&prober, Answer::Status(401)).await;
    assert!(prober.update_credentials(server.at(), &ours.pem, "no certificate", &new.key).is_err());
    prober.update_credentials(server.at(), &ours.pem, &new.certificate, &new.key).unwrap();
    wait_for(&prober, Answer::Up).await;
}

#[tokio::test]
async fn the_highest_revision_is_kept_when_the_revision_decreases() {
    let ours = Authority::new("ours");
    let client = ours.client("system:admin");
    let revision = Arc::new(AtomicU64::new(1423));
    let (seen, mut lists) = watch::channel((0u32, 0u32));
    let current = Arc::clone(&revision);
    let handler: Handler = Arc::new(move |request| {
        let revision = current.load(Ordering::SeqCst);
        if request.path.starts_with("/api/v1/namespaces?limit=1") {
            seen.send_modify(|(high, low)| *if revision == 1423 { high } else { low } += 1);
        }
        (200, format!(r#"{{"metadata":{{"resourceVersion":"{revision}"}}}}"#))
    });
    let server = Server::start(&ours, handler).await;
    let prober = start(&server, &ours, &client);
    timeout(LONG, lists.wait_for(|(high, _)| *high >= 1)).await.unwrap().unwrap();
    revision.store(1366, Ordering::SeqCst);
    timeout(LONG, lists.wait_for(|(_, low)| *low >= 1)).await.unwrap().unwrap();
    assert_eq!(prober.stop().await.seen_revision, Some(1423));
}

fn failed_probes(it: &belay_cluster::Causes) -> u32 {
    [it.refused, it.unreachable, it.timeout, it.untrusted, it.broken, it.severed].iter().chain(it.status.values()).sum()
}

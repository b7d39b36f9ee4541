//! The part of `spare-pods` that replaces the CoreDNS and Traefik pods with ones that drop no requests when K3s terminates them.
//!
//! In an *exchange*, Belay replaces one running pod with such a pod, and reverts that if the new pod does not become
//! ready.

use std::time::Duration;

use belay_cluster::{Api, Exchange, ExchangedAddOn, SpareOwner};
use belay_facts::Span;
use tokio::time::Instant;

use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::Session;

const POLL: Duration = Duration::from_millis(200);
/// How much longer than the soak spare pods live if nobody removes them. Health checks may wait this long for slow pulls.
const LIFE: Span = Span::seconds(2 * 60 * 60);
/// How long a replacement pod may take to become ready. Reverting to the former pod may take as long again.
const READY: Duration = Duration::from_secs(60);
/// No further pod is exchanged after this time.
const ALL_PODS: Duration = Duration::from_secs(180);

/// A halt ends the current exchange, and starts no other. Without `has_spare_dns`, no CoreDNS exchange is started, but
/// one that a killed process left unfinished is completed.
pub(super) async fn exchange_pods(
    session: &mut Session,
    has_spare_dns: bool,
    recorder: &mut Recorder,
) -> StepResult<()> {
    let Some(add_ons) = session.info.add_ons.clone() else { return Ok(()) };
    let dns_image = add_ons.outgoing_dns();
    let traefik_image = add_ons.outgoing_traefik.as_deref();
    if dns_image.is_none() && traefik_image.is_none() {
        return Ok(());
    }
    recorder.set_activity("replacing add-on pods with ones that shut down gracefully");
    let api = session.cluster.api().await.map_err(|error| error.to_string());
    let owner = &spare_owner(session, recorder);
    let is_halted = &|| recorder.forward_halt_reason().is_some();
    let exchange = async |add_on, image: Option<&str>, may_begin: bool| match image {
        Some(image) => exchange_all(api.as_ref()?, add_on, may_begin.then_some(image), owner, is_halted).await,
        None => Ok(()),
    };
    let (dns, traefik) = tokio::join!(
        exchange(ExchangedAddOn::CoreDns, dns_image, has_spare_dns),
        exchange(ExchangedAddOn::Traefik, traefik_image, true)
    );
    if let Err(why) = dns {
        recorder.note(format!("a DNS query may be dropped when K3s terminates the CoreDNS pod: {why}"))?;
    }
    if let Err(why) = traefik {
        recorder.note(format!("requests to your Ingress routes may fail when K3s replaces Traefik: {why}"))?;
    }
    Ok(())
}

pub(super) fn spare_owner(session: &Session, recorder: &Recorder) -> SpareOwner {
    let life = LIFE + recorder.plan().steps().filter_map(|step| step.length).sum();
    SpareOwner { run: session.info.run.clone(), turn: session.info.name_in_cluster(), life }
}

/// Exchanges the pods with this image, one after the other. Without an image, it only finishes an open exchange.
async fn exchange_all(
    api: &Api,
    add_on: ExchangedAddOn,
    image: Option<&str>,
    owner: &SpareOwner,
    is_halted: &impl Fn() -> bool,
) -> Result<(), String> {
    let began = Instant::now();
    finish(api, add_on, is_halted).await?;
    let Some(image) = image else { return Ok(()) };
    while began.elapsed() < ALL_PODS {
        if is_halted() {
            return Ok(());
        }
        let begun = api.begin_exchange(add_on, image, owner).await;
        // A failed start may have been partly applied, in which case the ReplicaSet creates the successor.
        finish(api, add_on, is_halted).await?;
        match begun.map_err(|error| error.to_string())? {
            Exchange::Begun => {}
            Exchange::Needless => return Ok(()),
            Exchange::Impossible(why) => return Err(why),
        }
    }
    Err(format!("not all of its pods were replaced within {} s", ALL_PODS.as_secs()))
}

/// Ends the open exchange, if there is one.
async fn finish(api: &Api, add_on: ExchangedAddOn, is_halted: &impl Fn() -> bool) -> Result<(), String> {
    let (began, mut why) = (Instant::now(), String::new());
    while began.elapsed() < 2 * READY {
        let is_late = began.elapsed() >= READY;
        let attempt = async {
            if is_late || is_halted() {
                api.undo_exchange(add_on).await?;
            }
            api.finish_exchange(add_on).await
        };
        match attempt.await {
            Ok(true) if is_late => break,
            Ok(true) => return Ok(()),
            Ok(false) => why.clear(),
            Err(error) => why = error.to_string(),
        }
        tokio::time::sleep(POLL).await;
    }
    Err(if why.is_empty() { format!("its replacement pod was not ready after {} s", READY.as_secs()) } else { why })
}

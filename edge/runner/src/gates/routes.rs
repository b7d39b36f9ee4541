//! Checks that the Ingress routes that responded before the upgrade still respond.
//!
//! Pods can be healthy while the ingress controller has lost their routes. Belay therefore requests every route from
//! the load balancer, as a client would. The step `baseline` determines which routes respond, and only those are
//! checked later.
//!
//! In names, a *site* is an Ingress route, and a *place* is its host and path. A *protected* route refuses anonymous
//! clients.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use belay_cluster::{Place, Published};
use belay_engine::{Site, SiteAnswer, WatchedSite};
use belay_facts::{Facts, KubeNode, Span};
use belay_node::Link;
use belay_steps::{Evidence, KnownSite};
use belay_vitals::{Excuse, RouteObjects};
use serde_json::json;
use tokio::time::Instant;

use super::{Expectation, GateResult, unchecked};
use crate::changed::excuse_site;
use crate::session::ClusterAccess;
use crate::sites::endpoints::{nearest_addresses, site_client};
use crate::sites::watch::SiteWatch;

#[derive(Default)]
pub struct State {
    /// When this health check first ran after K3s started. Older responses do not count.
    first_asked: Option<Instant>,
    /// The routes that refuse anonymous clients are probed only at the end.
    pub(super) includes_protected: bool,
}

pub async fn ask(
    link: &Link,
    cluster: &mut ClusterAccess,
    node: &str,
    state: &mut State,
    expected: &Expectation,
) -> GateResult {
    let is_baseline = expected.start_begun.is_none();
    if is_baseline {
        return find_answering_sites(link, cluster, node).await;
    }
    if expected.sites.is_empty() {
        return GateResult::Yes {
            says: "no Ingress route was responding before the run".to_owned(),
            evidence: json!({}),
        };
    }
    if cluster.sites.is_none()
        && let Err(error) = cluster.watch_sites(link, expected.sites.clone()).await
    {
        return unchecked("Ingress routes", error);
    }
    let first_asked = *state.first_asked.get_or_insert_with(Instant::now);
    let Some(watch) = &cluster.sites else {
        return GateResult::not_yet("Ingress routes could not be checked, because monitoring did not start");
    };
    if state.includes_protected || expected.is_rolling_back {
        watch.probe_protected(first_asked);
    }
    if !watch.has_answers_since(first_asked) {
        return GateResult::Working { says: format!("probing {} Ingress routes", watch.known().len()) };
    }
    let reports = watch.report();
    let is_in_baseline = |watched: &&WatchedSite| expected.sites.iter().any(|known| known.site.url == watched.url);
    let failing: Vec<WatchedSite> =
        unexcused_failures(cluster, expected).await.iter().filter(is_in_baseline).cloned().collect();
    if failing.is_empty() {
        let tested = reports
            .iter()
            .filter(is_in_baseline)
            .filter(|site| site.now.is_some() && !site.is_worse() && !site.is_untested())
            .count();
        return GateResult::Yes { says: format!("{tested} Ingress routes respond as before"), evidence: json!({}) };
    }
    let changes = failing.iter().map(|site| site.describe_change()).collect::<Vec<_>>().join("; ");
    let routes = if failing.len() == 1 { "An Ingress route" } else { "Ingress routes" };
    let says = format!("{routes} stopped working: {changes}");
    GateResult::NotYet { says, evidence: json!(Evidence { lost: Some(failing), ..Evidence::default() }) }
}

/// Returns the routes that are less healthy than before, unless their owners caused that.
async fn unexcused_failures(cluster: &mut ClusterAccess, expected: &Expectation) -> Vec<WatchedSite> {
    let reports = cluster.sites.iter().flat_map(SiteWatch::report);
    let mut failing: Vec<(usize, WatchedSite)> = reports.enumerate().filter(|(_, site)| site.is_worse()).collect();
    if !failing.is_empty() && expected.snapshot.is_some() {
        let blame = cluster.blame(expected).await;
        if let Ok(published) = async { cluster.api().await?.published().await }.await
            && let Some(watch) = &cluster.sites
        {
            failing.retain(|(index, _)| {
                let excuse = watch.known().get(*index).and_then(|known| excuse_site(&blame, &published, known));
                watch.set_removed(*index, excuse.as_ref().is_some_and(Excuse::is_removal));
                excuse.is_none()
            });
        }
    }
    failing.into_iter().map(|(_, site)| site).collect()
}

/// Returns the routes that responded at the baseline, and now keep failing for as long as `patience`.
pub async fn failing_sites(
    link: &Link,
    cluster: &mut ClusterAccess,
    expected: &Expectation,
    patience: Span,
    includes_protected: bool,
) -> Result<Vec<WatchedSite>, String> {
    if cluster.sites.is_none() {
        cluster.watch_sites(link, expected.sites.clone()).await?;
    }
    let Some(watch) = &cluster.sites else { return Ok(Vec::new()) };
    let begun = Instant::now();
    if includes_protected {
        watch.probe_protected(begun);
    }
    loop {
        let is_fresh = cluster.sites.iter().all(|watch| watch.has_answers_since(begun));
        let failing = unexcused_failures(cluster, expected).await;
        if is_fresh && failing.is_empty() || begun.elapsed() >= patience.duration() {
            return Ok(failing);
        }
        tokio::time::sleep(Duration::from_millis(if failing.is_empty() { 200 } else { 1000 })).await;
    }
}

/// Requests every published route twice, and records those that responded both times.
async fn find_answering_sites(link: &Link, cluster: &mut ClusterAccess, node: &str) -> GateResult {
    let api = match cluster.api().await {
        Ok(api) => api,
        Err(error) => return unchecked("Ingress routes", error),
    };
    let published = match api.published().await {
        Ok(published) => published,
        Err(error) => return unchecked("Ingress routes", error),
    };
    let candidates = candidates(&published, &node_addresses(&cluster.before, node));
    if candidates.is_empty() {
        let says = match published.places.len() {
            0 => "the cluster has no Ingress routes",
            _ => "no Ingress route is monitored, because no ingress controller Service has an HTTP or HTTPS port",
        };
        return GateResult::Yes {
            says: says.to_owned(),
            evidence: json!(Evidence { sites: Some(Vec::new()), ..Evidence::default() }),
        };
    }
    match ask_twice(link, &candidates).await {
        Ok((known, failing)) => {
            let says = describe_baseline(&candidates, &known);
            let details = json!({ "failing": failing, "places": published.places.len() });
            let evidence = json!(Evidence { sites: Some(known.clone()), details, ..Evidence::default() });
            match cluster.watch_sites(link, known).await {
                Ok(()) => GateResult::Yes { says, evidence },
                Err(error) => unchecked("Ingress routes", error),
            }
        }
        Err(error) => unchecked("Ingress routes", error),
    }
}

/// Each host and path is tried on every port, so it is mentioned only if it responds on none.
fn describe_baseline(candidates: &[Candidate], known: &[KnownSite]) -> String {
    let urls: BTreeSet<&String> = known.iter().map(|known| &known.site.url).collect();
    let responds =
        |candidate: &&Candidate| ["http", "https"].iter().any(|scheme| urls.contains(&candidate.site(scheme).url));
    let answering: BTreeSet<&Place> = candidates.iter().filter(responds).map(|candidate| &candidate.place).collect();
    let named = candidates.iter().map(|candidate| &candidate.place).filter(|place| !place.host.is_empty());
    let silent: BTreeSet<String> = named.filter(|place| !answering.contains(place)).map(Place::to_string).collect();
    let summary = format!(
        "{} {}",
        known.len(),
        if known.len() == 1 { "Ingress route responds" } else { "Ingress routes respond" }
    );
    if silent.is_empty() {
        return summary;
    }
    format!("{summary}; not monitored, because they are not responding now: {}", Vec::from_iter(silent).join(", "))
}

/// The addresses of a node, as the cluster knew them before the run.
fn node_addresses(before: &Facts, name: &str) -> Vec<IpAddr> {
    let nodes = before.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let addresses_of_node = nodes.filter(|node| node.name == name).flat_map(KubeNode::addresses);
    addresses_of_node.filter_map(|address| address.parse().ok()).collect()
}

/// Lists the hosts and paths of every endpoint, for each of its addresses that this node probes.
fn candidates(published: &Published, addresses_of_node: &[IpAddr]) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for endpoint in &published.endpoints {
        for address in nearest_addresses(endpoint, addresses_of_node) {
            for place in published.places_at(endpoint) {
                candidates.push(Candidate {
                    objects: published.objects_at(endpoint, &place),
                    place,
                    endpoint: address.clone(),
                });
            }
        }
    }
    candidates
}

#[derive(Clone, Debug)]
struct Candidate {
    place: Place,
    objects: RouteObjects,
    /// The host and the port.
    endpoint: String,
}

impl Candidate {
    /// The route for this scheme, with the URL that clients use.
    fn site(&self, scheme: &str) -> Site {
        let (address, port) = self.endpoint.rsplit_once(':').unwrap_or_default();
        let host = if self.place.host.is_empty() { address } else { &self.place.host };
        let port = if matches!((scheme, port), ("http", "80") | ("https", "443")) {
            String::new()
        } else {
            format!(":{port}")
        };
        Site { url: format!("{scheme}://{host}{port}{}", self.place.path), endpoint: self.endpoint.clone() }
    }
}

/// Determines whether a port serves a route over https, from the responses to an https and an http request.
///
/// Traefik returns 404 for https on its http port. Other servers return 400 for http on their https port.
fn uses_https(by_https: Option<&SiteAnswer>, by_http: Option<&SiteAnswer>) -> bool {
    let is_good = |answer: Option<&SiteAnswer>| answer.is_some_and(SiteAnswer::is_good);
    let rejects_plain_http = by_http.is_some_and(|answer| answer.status == Some(400));
    let has_status = by_https.is_some_and(|answer| answer.status.is_some());
    is_good(by_https) || has_status && (rejects_plain_http || !is_good(by_http))
}

/// Returns the routes that gave the same kind of successful response twice, and the other routes with their responses.
/// On each port, either https or http is used.
async fn ask_twice(
    link: &Link,
    candidates: &[Candidate],
) -> Result<(Vec<KnownSite>, Vec<(String, SiteAnswer)>), String> {
    let endpoints = candidates.iter().map(|candidate| candidate.endpoint.clone()).collect();
    let client = Arc::new(site_client(link, endpoints).await.map_err(|error| error.why)?);
    let secure: Vec<Site> = candidates.iter().map(|candidate| candidate.site("https")).collect();
    let plain: Vec<Site> = candidates.iter().map(|candidate| candidate.site("http")).collect();
    let by_https = client.ask_all(&secure).await;
    let by_http = client.ask_all(&plain).await;
    let (mut sites, mut first) = (Vec::new(), Vec::new());
    for ((secure, by_https), (plain, by_http)) in secure.into_iter().zip(by_https).zip(plain.into_iter().zip(by_http)) {
        let (site, answer) =
            if uses_https(by_https.as_ref(), by_http.as_ref()) { (secure, by_https) } else { (plain, by_http) };
        sites.push(site);
        first.push(answer);
    }
    // Tools such as fail2ban ban a client after several rejected requests, so these are not repeated.
    let is_refusal = |answer: &Option<SiteAnswer>| answer.as_ref().is_some_and(SiteAnswer::is_refusal);
    let repeated: Vec<Site> =
        sites.iter().zip(&first).filter(|(_, it)| !is_refusal(it)).map(|(site, _)| site.clone()).collect();
    let mut answers = client.ask_all(&repeated).await.into_iter();
    let mut second = Vec::new();
    for answer in &first {
        second.push(if is_refusal(answer) { answer.clone() } else { answers.next().flatten() });
    }
    let (mut known, mut failing) = (Vec::new(), Vec::new());
    for ((site, answers), candidate) in sites.into_iter().zip(first.into_iter().zip(second)).zip(candidates) {
        match answers {
            (Some(first), Some(answer)) if !first.is_worse_than(&answer) && !answer.is_worse_than(&first) => {
                known.push(KnownSite { site, answer, objects: candidate.objects.clone() })
            }
            (first, second) => failing.extend(second.or(first).map(|answer| (site.url, answer))),
        }
    }
    Ok((known, failing))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_baseline_names_only_a_site_that_answers_at_no_port() {
        let at = |(host, port): (&str, u16)| Candidate {
            place: Place { host: host.to_owned(), path: "/".to_owned() },
            endpoint: format!("192.0.2.1:{port}"),
            objects: RouteObjects::default(),
        };
        let candidates = [("farm", 80), ("farm", 443), ("old", 80), ("old", 443)].map(at);
        let known = [KnownSite {
            site: candidates[0].site("http"),
            answer: SiteAnswer::default(),
            objects: RouteObjects::default(),
        }];
        assert_eq!(describe_baseline(&candidates[..2], &known), "1 Ingress route responds");
        assert!(describe_baseline(&candidates, &known).ends_with("because they are not responding now: old/"));
    }

    #[test]
    fn each_port_is_asked_by_the_scheme_that_it_serves() {
        let answer = |status| Some(SiteAnswer { status, ..SiteAnswer::default() });
        let https = |by_https, by_http| uses_https(answer(by_https).as_ref(), answer(by_http).as_ref());
        assert!(https(Some(200), Some(400)) && https(Some(200), Some(301)));
        assert!(!https(Some(404), Some(200)), "Traefik's port for http");
        assert!(!https(None, Some(200)));
        assert!(https(Some(404), Some(400)), "a site that is broken at the port for https");
        assert!(!https(None, Some(404)) && !https(None, None));
    }

    #[test]
    fn a_site_has_the_address_that_users_type() {
        let url = |host: &str, endpoint: &str, scheme| {
            let place = Place { host: host.to_owned(), path: "/a".to_owned() };
            Candidate { place, endpoint: endpoint.to_owned(), objects: RouteObjects::default() }.site(scheme).url
        };
        assert_eq!(url("shop.example", "192.0.2.1:443", "https"), "https://shop.example/a");
        assert_eq!(url("shop.example", "192.0.2.1:80", "https"), "https://shop.example:80/a");
        assert_eq!(url("", "192.0.2.1:8080", "http"), "http://192.0.2.1:8080/a");
        assert_eq!(url("", "[2001:db8::1]:443", "https"), "https://[2001:db8::1]/a");
    }
}

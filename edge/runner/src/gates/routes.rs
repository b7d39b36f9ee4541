//! Do the sites still answer that answered before the upgrade?
//!
//! Pods can run well while the ingress controller has forgotten their sites. So Belay asks the load balancer for every site,
//! as users do. `baseline` finds out which sites answer, and only these count later.

use std::sync::Arc;
use std::time::Instant;

use belay_cluster::{Door, Place, Published};
use belay_engine::{Site, SiteAnswer, WatchedSite};
use serde_json::json;

use super::{Answer, Expectation};
use crate::session::Session;
use crate::sites::doors::site_client;
use crate::sites::watch::KnownSite;

/// How many hosts and paths are asked for.
const MAX_PLACES: usize = 100;

pub async fn ask(session: &mut Session, expected: &Expectation) -> Answer {
    if expected.start_begun.is_none() {
        return find_answering_sites(session).await;
    }
    if expected.sites.is_empty() {
        return Answer::Yes { says: "no site answered before".to_owned(), evidence: json!({}) };
    }
    if session.cluster.sites.is_none()
        && let Err(error) = session.watch_sites(expected.sites.clone()).await
    {
        return Answer::not_yet(error);
    }
    let first_asked = *session.cluster.since_start.sites_asked.get_or_insert_with(Instant::now);
    let Some(watch) = &session.cluster.sites else { return Answer::not_yet("no site is watched") };
    let seen = watch.seen();
    if seen.iter().any(|seen| seen.last.as_ref().is_none_or(|(at, _)| *at < first_asked)) {
        return Answer::Working { says: format!("asking {} sites", seen.len()), late: false };
    }
    let reports = watch.report();
    let failing: Vec<&WatchedSite> =
        reports.iter().filter(|site| !site.now.as_ref().is_some_and(SiteAnswer::is_good)).collect();
    if failing.is_empty() {
        return Answer::Yes { says: format!("{} sites answer as before", seen.len()), evidence: json!({}) };
    }
    let says = failing.iter().map(|site| describe(site)).collect::<Vec<_>>().join("; ");
    Answer::NotYet { says, evidence: json!({ "lost": failing }) }
}

/// How a site answered before, and how it answers now.
fn describe(site: &WatchedSite) -> String {
    let now = site.now.as_ref().map_or_else(|| "nothing".to_owned(), SiteAnswer::to_string);
    format!("{} answered {} before, and answers {now} now", site.url, site.before)
}

/// Asks for every published site twice, and remembers those that answered both times.
async fn find_answering_sites(session: &mut Session) -> Answer {
    let api = match session.cluster.api().await {
        Ok(api) => api,
        Err(error) => return Answer::not_yet(error),
    };
    let published = match api.published().await {
        Ok(published) => published,
        Err(error) => return Answer::not_yet(error),
    };
    let candidates = candidates(session, &published);
    if candidates.is_empty() {
        return Answer::Yes { says: "the cluster publishes no site".to_owned(), evidence: json!({ "sites": [] }) };
    }
    match ask_twice(session, &candidates).await {
        Ok((known, failing)) => {
            let says = format!("{} of {} sites answer", known.len(), known.len() + failing.len());
            let evidence = json!({ "sites": known, "failing": failing, "places": published.places.len() });
            match session.watch_sites(known).await {
                Ok(()) => Answer::Yes { says, evidence },
                Err(error) => Answer::not_yet(error),
            }
        }
        Err(error) => Answer::not_yet(error),
    }
}

/// Every place at every port of a load balancer.
fn candidates(session: &Session, published: &Published) -> Vec<Candidate> {
    let nearest = |door: &Door| session.nearest_address(door);
    let doors: Vec<std::net::SocketAddr> = published.doors.iter().filter_map(nearest).collect();
    let places = published.places.iter().take(MAX_PLACES);
    places.flat_map(|place| doors.iter().map(|door| Candidate { place: place.clone(), door: *door })).collect()
}

#[derive(Clone, Debug)]
struct Candidate {
    place: Place,
    door: std::net::SocketAddr,
}

impl Candidate {
    /// The site by this scheme, with the address that users type.
    fn site(&self, scheme: &str) -> Site {
        let address = match self.door {
            std::net::SocketAddr::V4(door) => door.ip().to_string(),
            std::net::SocketAddr::V6(door) => format!("[{}]", door.ip()),
        };
        let host = if self.place.host.is_empty() { &address } else { &self.place.host };
        let port = match (scheme, self.door.port()) {
            ("http", 80) | ("https", 443) => String::new(),
            (_, port) => format!(":{port}"),
        };
        Site { url: format!("{scheme}://{host}{port}{}", self.place.path), door: self.door.to_string() }
    }
}

/// Whether a site is served by https at a port, by the answers to both kinds of requests.
///
/// Traefik answers 404 to https at its port for http. Other servers answer 400 to http at their port for https.
fn uses_https(by_https: Option<&SiteAnswer>, by_http: Option<&SiteAnswer>) -> bool {
    let is_good = |answer: Option<&SiteAnswer>| answer.is_some_and(SiteAnswer::is_good);
    let is_misled = by_http.is_some_and(|answer| answer.status == Some(400));
    let has_status = by_https.is_some_and(|answer| answer.status.is_some());
    is_good(by_https) || has_status && (is_misled || !is_good(by_http))
}

/// The sites that gave a good answer twice, and the others with their answers. Each is asked by https or by http at a port.
async fn ask_twice(
    session: &Session,
    candidates: &[Candidate],
) -> Result<(Vec<KnownSite>, Vec<(String, SiteAnswer)>), String> {
    let doors = candidates.iter().map(|candidate| candidate.door.to_string()).collect();
    let client = Arc::new(site_client(&session.helper.link, doors).await?);
    let secure: Vec<Site> = candidates.iter().map(|candidate| candidate.site("https")).collect();
    let plain: Vec<Site> = candidates.iter().map(|candidate| candidate.site("http")).collect();
    let (by_https, by_http) = (client.ask_all(&secure).await, client.ask_all(&plain).await);
    let (mut sites, mut first) = (Vec::new(), Vec::new());
    for ((secure, by_https), (plain, by_http)) in secure.into_iter().zip(by_https).zip(plain.into_iter().zip(by_http)) {
        let (site, answer) =
            if uses_https(by_https.as_ref(), by_http.as_ref()) { (secure, by_https) } else { (plain, by_http) };
        sites.push(site);
        first.push(answer);
    }
    let second = client.ask_all(&sites).await;
    let (mut known, mut failing) = (Vec::new(), Vec::new());
    for (site, answers) in sites.into_iter().zip(first.into_iter().zip(second)) {
        match answers {
            (Some(first), Some(answer)) if first.is_good() && answer.is_good() => {
                known.push(KnownSite { site, answer })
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
    fn each_port_is_asked_by_the_scheme_that_it_serves() {
        let answer = |status| Some(SiteAnswer { status, took: belay_facts::Span::ZERO, why: String::new() });
        let https = |by_https, by_http| uses_https(answer(by_https).as_ref(), answer(by_http).as_ref());
        assert!(https(Some(200), Some(400)) && https(Some(200), Some(301)));
        assert!(!https(Some(404), Some(200)), "Traefik's port for http");
        assert!(!https(None, Some(200)));
        assert!(https(Some(404), Some(400)), "a site that is broken at the port for https");
        assert!(!https(None, Some(404)) && !https(None, None));
    }

    #[test]
    fn a_site_has_the_address_that_users_type() {
        let url = |host: &str, door: &str, scheme| {
            let place = Place { host: host.to_owned(), path: "/a".to_owned() };
            Candidate { place, door: door.parse().unwrap() }.site(scheme).url
        };
        assert_eq!(url("shop.example", "192.0.2.1:443", "https"), "https://shop.example/a");
        assert_eq!(url("shop.example", "192.0.2.1:80", "https"), "https://shop.example:80/a");
        assert_eq!(url("", "192.0.2.1:8080", "http"), "http://192.0.2.1:8080/a");
        assert_eq!(url("", "[2001:db8::1]:443", "https"), "https://[2001:db8::1]/a");
    }

    #[test]
    fn a_lost_site_is_named_with_both_answers() {
        let answer = |status| SiteAnswer { status: Some(status), took: belay_facts::Span::ZERO, why: String::new() };
        let site = WatchedSite {
            url: "https://shop.example/".into(),
            before: answer(200),
            now: Some(answer(404)),
            away: belay_facts::Span::seconds(70),
        };
        assert_eq!(describe(&site), "https://shop.example/ answered 200 before, and answers 404 now");
    }
}

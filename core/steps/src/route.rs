//! Ingress routes and their responses before and after an upgrade. *Site* is the identifier for an Ingress route.

use std::fmt;

use belay_facts::Span;
use belay_vitals::RouteObjects;
use serde::{Deserialize, Serialize};

/// An Ingress route: one host and path that an ingress controller publishes on one port of its load balancer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Site {
    /// The URL that clients use, such as `https://shop.example/api`. If the route has no hostname, the host is the load balancer's
    /// address.
    pub url: String,
    /// The address and port of the load balancer, such as `192.0.2.10:443`.
    #[serde(rename = "door")]
    pub endpoint: String,
}

/// How an Ingress route responded to one request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SiteAnswer {
    /// The HTTP status, or `None` if there was no response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    pub took: Span,
    /// Why there was no response.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// Whether the certificate is valid for the route's hostname. `None` without TLS, and for a route without a hostname.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_fits: Option<bool>,
    /// Whether the response redirects to another host, as a login portal does, or from HTTP to HTTPS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leads_away: bool,
}

impl SiteAnswer {
    /// Whether the request reached the application. A login page or a redirect counts as success. An ingress controller returns 404 if
    /// it does not know the route, and 502 to 504 if it cannot reach the application.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.status.is_some_and(|status| status != 404 && status < 500)
    }

    /// Whether the route refuses a client without credentials. Tools such as fail2ban ban an address after a few of these.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        self.is_good() && self.status.is_some_and(|status| status >= 400)
    }

    /// Whether a rate limiter responded instead of the application. Such a response says nothing about the application.
    #[must_use]
    pub fn is_rate_limited(&self) -> bool {
        self.status == Some(429)
    }

    /// Whether the route has regressed for clients: it is down, denies access, no longer requires a login, or lost its valid
    /// certificate.
    #[must_use]
    pub fn is_worse_than(&self, before: &Self) -> bool {
        let has_changed = match (before.status, self.status) {
            // Belay's own requests may have used up a rate limit.
            (_, Some(429)) => false,
            (Some(200..=399), Some(400..)) | (Some(401 | 403), Some(200..300)) => true,
            // Clients could log in before, and now all of them are denied.
            (Some(401), Some(403)) => true,
            (_, Some(200..300)) => before.leads_away,
            _ => false,
        };
        let has_lost_certificate = (before.certificate_fits, self.certificate_fits) == (Some(true), Some(false));
        !self.is_good() || has_changed || has_lost_certificate
    }
}

impl fmt::Display for SiteAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            Some(status) if self.certificate_fits == Some(false) => {
                write!(f, "{status} with a certificate for another name")
            }
            Some(status) => write!(f, "{status}"),
            None => write!(f, "nothing ({})", self.why),
        }
    }
}

/// An Ingress route that responded before the upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownSite {
    pub site: Site,
    pub answer: SiteAnswer,
    /// Empty in the journals of earlier versions.
    #[serde(default, skip_serializing_if = "RouteObjects::is_empty")]
    pub objects: RouteObjects,
}

impl KnownSite {
    /// Combines the route with its current response and its downtime.
    #[must_use]
    pub fn with_answer(&self, now: Option<SiteAnswer>, away: Span) -> WatchedSite {
        let ipv6 = self.site.endpoint.starts_with('[');
        WatchedSite { url: self.site.url.clone(), ipv6, before: self.answer.clone(), now, away }
    }
}

/// How an Ingress route responded before the upgrade, how it responds now, and how long it was down in between.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display("{}{}", self.url, if self.ipv6 { " over IPv6" } else { "" })]
pub struct WatchedSite {
    pub url: String,
    /// Whether it was probed at an IPv6 address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ipv6: bool,
    pub before: SiteAnswer,
    /// The last response, with the median duration of all successful responses since K3s last started. `None` if the route was not
    /// probed again.
    pub now: Option<SiteAnswer>,
    /// The total downtime. Each outage counts from the last successful response before it to the first one after it.
    pub away: Span,
}

impl WatchedSite {
    /// Whether the last response was worse than the one before the upgrade.
    #[must_use]
    pub fn is_worse(&self) -> bool {
        self.now.as_ref().is_some_and(|now| now.is_worse_than(&self.before))
    }

    /// Whether probing stopped because of a rate limit.
    #[must_use]
    pub fn is_untested(&self) -> bool {
        self.now.as_ref().unwrap_or(&self.before).is_rate_limited()
    }

    /// Describes the response before the upgrade and the current one.
    #[must_use]
    pub fn describe_change(&self) -> String {
        let now = self.now.as_ref().map_or_else(|| "nothing".to_owned(), SiteAnswer::to_string);
        format!("{self} returned {} before, and now returns {now}", self.before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_404_and_errors_of_the_server_and_silence_are_bad_answers() {
        let answer = |status| SiteAnswer { status, why: "connection refused".into(), ..SiteAnswer::default() };
        for status in [200, 204, 301, 302, 400, 401, 403, 405, 418, 429] {
            assert!(answer(Some(status)).is_good(), "{status}");
        }
        for status in [Some(404), Some(500), Some(502), Some(503), Some(504), None] {
            assert!(!answer(status).is_good(), "{status:?}");
        }
        assert_eq!(
            (answer(Some(404)).to_string(), answer(None).to_string()),
            ("404".to_owned(), "nothing (connection refused)".to_owned())
        );
    }

    fn answer(status: u16) -> SiteAnswer {
        SiteAnswer { status: Some(status), ..SiteAnswer::default() }
    }

    #[test]
    fn a_new_refusal_and_a_lost_login_are_worse() {
        for (before, now) in [(200, 403), (200, 401), (301, 400), (401, 200), (403, 204), (401, 403), (401, 404)] {
            assert!(answer(now).is_worse_than(&answer(before)), "{before} to {now}");
        }
        for (before, now) in [(200, 204), (200, 302), (302, 200), (401, 401), (403, 403), (401, 302), (200, 429)] {
            assert!(!answer(now).is_worse_than(&answer(before)), "{before} to {now}");
        }
        assert!(answer(200).is_worse_than(&SiteAnswer { leads_away: true, ..answer(302) }), "a login portal is gone");
    }

    #[test]
    fn a_wrong_certificate_is_worse_only_if_it_was_right() {
        let with = |certificate_fits| SiteAnswer { certificate_fits, ..answer(200) };
        let site = |before| WatchedSite {
            url: "https://shop.example/".into(),
            ipv6: true,
            before: with(before),
            now: Some(with(Some(false))),
            away: Span::ZERO,
        };
        assert!(site(Some(true)).is_worse() && !site(Some(false)).is_worse() && !site(None).is_worse());
        assert_eq!(
            site(Some(true)).describe_change(),
            "https://shop.example/ over IPv6 returned 200 before, and now returns 200 with a certificate for another name"
        );
    }
}

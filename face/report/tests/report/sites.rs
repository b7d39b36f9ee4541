//! Tests what a report claims of sites and DNS.

use belay_engine::{DnsProbe, SiteAnswer, WatchedSite};
use belay_facts::Span;
use belay_report::{Style, html, text};

use crate::story::{self, Story};

/// The text and the page of a run in which a site and DNS were away for so long.
fn shown(story: &Story, seconds: u64) -> (String, String) {
    let mut report = story.report();
    let (good, away) = (SiteAnswer { status: Some(200), ..SiteAnswer::default() }, Span::seconds(seconds));
    let url = "http://shop.example/".into();
    report.sites = vec![WatchedSite { url, ipv6: false, before: good.clone(), now: Some(good), away }];
    report.dns = Some(DnsProbe { asked: 100, failed: seconds * 5, away });
    (text(&report, Style { width: 400, ..Style::default() }, None), html(&report))
}

fn assert_away(page: &str, words: &str) {
    let page = page.replace('\u{a0}', " ");
    for place in [format!("<td>{words}</td></tr>"), format!(" · DNS {words} · ")] {
        assert!(page.contains(&place), "{place}");
    }
}

#[test]
fn a_whole_run_states_its_outages() {
    let (text, page) = shown(&story::committed(), 0);
    assert!(text.contains("1 of 1 Ingress route responds as before; no probe failed\n"), "{text}");
    assert_away(&page, "none");
    let (text, page) = shown(&story::committed(), 4);
    assert!(text.contains("as before; the longest downtime was 4.0 s\n"), "{text}");
    assert_away(&page, "4.0 s");
}

/// Regression: a power cut took a site away for 42 s, and the report said "the longest outage was 4.1 s".
#[test]
fn an_interrupted_run_claims_no_longest_outage() {
    let unwatched = "not measured while the run was interrupted";
    let (text, page) = shown(&story::resumed(), 0);
    assert!(text.contains(&format!("as before; {unwatched}\n")), "{text}");
    assert_away(&page, "none seen");
    let (text, page) = shown(&story::resumed(), 4);
    assert!(text.contains(&format!("was at least 4.0 s; {unwatched}\n")) && page.contains(unwatched), "{text}");
    assert_away(&page, "at least 4.0 s");
}

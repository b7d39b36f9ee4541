//! Tests what plans and reports say about add-ons, DNS and sites.

use crate::story;

use belay_engine::{DnsProbe, Event, Verdict};
use belay_facts::Span;
use belay_plan::AddOns;
use belay_report::{Report, Style, html, markdown, plan_text, text};
use serde_json::json;
use story::Story;

fn report(story: &Story) -> Report {
    story.report()
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_plan_names_the_add_ons_that_are_replaced_or_says_that_it_cannot() {
    let base: serde_json::Value =
        serde_json::from_str(include_str!("../../../../core/checks/fixtures/base.json")).unwrap();
    let facts = belay_facts::Facts::from_json(&base["facts"].to_string()).unwrap();
    let shown = |list: Option<&[String]>| {
        let add_ons = AddOns::of(facts.cluster.as_ref().unwrap(), &facts.nodes[0], list, None);
        words(&plan_text(&belay_plan::NodePlan { add_ons, ..Story::begin().plan }, Style::default()))
    };
    let known = shown(Some(&["docker.io/rancher/mirrored-coredns-coredns:1.14.4".to_owned()]));
    assert!(
        known.contains("add-ons K3s replaces coredns (1.14.2 → 1.14.4) images 1 image must be on the node"),
        "{known}"
    );
    assert!(shown(None).contains("images pulled only after the stop; an add-on is down until its image is pulled"));
}

#[test]
fn every_form_of_the_report_says_how_long_dns_was_away() {
    let mut story = story::committed();
    for record in &mut story.records {
        if let Event::Measured { dns, .. } = &mut record.event {
            *dns = Some(DnsProbe { asked: 483, failed: 12, away: Span::millis(2400) });
        }
    }
    let report = report(&story);
    let says = "DNS was down for 2.4 s: 12 of 483 queries failed";
    assert!(words(&text(&report, Style::default(), None)).contains(says));
    assert!(markdown(&report).contains(says));
    assert_eq!(serde_json::to_value(&report).unwrap()["dns"]["failed"], 12);
    let page = words(&html(&report));
    assert!(page.contains("DNS 2.4 s"));
    assert!(page.contains("12 of 483 queries failed"));
}

#[test]
fn a_way_back_does_not_call_the_cluster_as_it_was_while_a_site_is_away_and_prints_no_json() {
    let mut story = story::kubelet_no();
    let site = json!({ "url": "https://shop.example/", "before": { "status": 200, "took": "5ms" },
        "now": { "status": 503, "took": "5ms" }, "away": "200s" });
    for record in &mut story.records {
        match &mut record.event {
            Event::Outcome { step, proof, .. } if step == "n1.back.gate" => *proof = json!({ "sites": [site] }),
            Event::Gate { answer, .. } if answer.verdict == Verdict::No => {
                answer.evidence = json!({ "now": [{ "ready": 0 }] })
            }
            _ => {}
        }
    }
    let report = report(&story);
    let shown = words(&text(&report, Style::default(), None));
    assert!(shown.contains("the cluster is not healthy yet: https://shop.example/ is still down."), "{shown}");
    assert!(!shown.contains("is healthy") && !report.verdict.contains("is healthy") && !shown.contains('{'), "{shown}");
    assert!(report.next[0].starts_with("find out why https://shop.example/ is down"));
}

#[test]
fn a_rollback_whose_routes_could_not_be_checked_is_not_called_healthy() {
    let says = "Ingress routes could not be checked";
    let mut story = story::kubelet_no();
    for record in &mut story.records {
        if let Event::Outcome { step, proof, .. } = &mut record.event
            && step == "n1.back.gate"
        {
            *proof = json!({ "routes-problem": says });
        }
    }
    let verdict = report(&story).verdict;
    assert!(verdict.contains(says) && !verdict.contains("is healthy"), "{verdict}");
}

#[test]
fn an_add_on_that_did_not_arrive_stands_in_every_form_and_in_next() {
    let says = "Traefik runs 3.6.9, not 3.7.1";
    for (mut story, last) in [(story::committed(), "n1.soak"), (story::kubelet_no(), "n1.back.gate")] {
        for record in &mut story.records {
            if let Event::Outcome { step, proof, .. } = &mut record.event
                && step == last
            {
                *proof = json!({ "left-open": [{ "what": "add-on", "name": "traefik", "says": says, "next": "look at it" }] });
            }
        }
        let report = report(&story);
        for form in
            [report.verdict.clone(), words(&text(&report, Style::default(), None)), markdown(&report), html(&report)]
        {
            assert!(
                form.contains(says) && !form.contains("passed all health checks") && !form.contains("is healthy"),
                "{form}"
            );
        }
        assert_eq!(serde_json::to_value(&report).unwrap()["left-open"][0]["says"], says);
        assert!(report.next[0] == "look at it" && !report.next.concat().contains("nothing"), "{:?}", report.next);
    }
}

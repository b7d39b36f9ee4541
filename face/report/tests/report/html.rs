//! Tests the HTML page: it must contain everything from the journal, and must not execute any of it.

use crate::story;

use belay_engine::{Event, FaultKind, GateAnswer, ProbeState, Verdict};
use belay_facts::Span;
use belay_plan::{GateName, Reached, StepKind};
use belay_report::{html, markdown};
use serde_json::{Value, json};
use story::Story;

/// Adds all texts in a JSON value to `into`.
fn texts(value: &Value, into: &mut Vec<String>) {
    match value {
        Value::String(text) => into.push(text.clone()),
        Value::Array(items) => items.iter().for_each(|item| texts(item, into)),
        Value::Object(map) => map.values().for_each(|item| texts(item, into)),
        _ => {}
    }
}

fn page(story: &Story) -> String {
    html(&story.report())
}

/// A run in whose journal each text field has a unique text, and the list of these texts.
fn run_with_unique_texts() -> (Story, Vec<String>) {
    let mut story = Story::begin();
    story.generation = 8;
    story.event(Event::Resumed { by: "canary-resumed-by".into(), belay: "canary-resumed-belay".into(), back: false });
    story.event(Event::Note { says: "canary-note".into() });
    let fault = |n: u32| {
        belay_engine::Fault::new(FaultKind::Failed, format!("canary-fault-message-{n}"))
            .with_hint(format!("canary-fault-hint-{n}"))
    };
    story.intent("n1.fence");
    let state = ProbeState::Partial;
    let proof = json!({"canary-probed-key": {"deep": ["canary-probed-proof", {"x": "canary-probed-deep"}]}});
    story.event(Event::Probed { step: "n1.fence".into(), state, proof, says: "canary-probed-says".into() });
    story.intent("n1.fence");
    let (ok, took) = (true, Span::millis(1234));
    let proof = json!({"canary-proof-key": "canary-proof", "list": [1, "canary-proof-list"]});
    story.event(Event::Outcome { step: "n1.fence".into(), ok, proof, fault: None, took });
    story.fails("n1.stage", 5, fault(1));
    for (index, name) in GateName::ALL.into_iter().enumerate() {
        let answer = GateAnswer {
            name,
            verdict: [Verdict::Yes, Verdict::No, Verdict::Inconclusive][index % 3],
            says: format!("canary-gate-says-{index}"),
            evidence: json!({format!("canary-gate-key-{index}"): [format!("canary-gate-evidence-{index}")]}),
            after: Span::millis(70),
        };
        story.event(Event::Gate { step: "n1.baseline".into(), answer });
    }
    story.turn(Reached::Prepared, Some("n1.stage"), "canary-turn-why", Some(fault(2)));
    story.measured(&[(10, 900)]);
    if let Event::Measured { outages, .. } = &mut story.records.last_mut().unwrap().event {
        outages[0].causes = [("canary-outage-cause".to_owned(), 4)].into();
    }
    story.event(Event::Outcome {
        step: "canary-strange-step".into(),
        ok,
        proof: json!("canary-strange-proof"),
        fault: None,
        took,
    });
    story.event(Event::End { state: belay_engine::EndState::Unchanged, why: "canary-end-why".into() });
    let mut all = Vec::new();
    for record in &story.records {
        texts(&serde_json::to_value(record).unwrap(), &mut all);
    }
    let mut wanted: Vec<String> = all.into_iter().filter(|text| text.starts_with("canary-")).collect();
    // The names of fields in evidence and proofs must be on the page too.
    wanted
        .extend(["canary-probed-key", "canary-proof-key", "canary-gate-key-0", "canary-gate-key-8"].map(str::to_owned));
    (story, wanted)
}

#[test]
fn every_text_of_the_journal_is_in_the_report() {
    let (story, wanted) = run_with_unique_texts();
    let report = story.report();
    let (page, json) = (html(&report), serde_json::to_string(&report).unwrap());
    assert!(wanted.len() > 30, "{wanted:?}");
    for canary in wanted {
        assert!(page.contains(&canary), "{canary} is not on the page");
        assert!(json.contains(&canary), "{canary} is not in the JSON");
    }
    for word in ["root@n1", "b1", "1.2 s"] {
        assert!(page.contains(word), "{word}");
    }
}

#[test]
fn every_answer_of_a_gate_is_on_the_page() {
    for story in [story::committed(), story::kubelet_no(), story::needs_human()] {
        let page = page(&story);
        let answers = story.records.iter().filter(|r| matches!(r.event, Event::Gate { .. })).count();
        // Each answer has one row. The one that made the run go back is also shown in another section, which does not
        // count here.
        let rows =
            page.split(r#"<div class="steps gates">"#).skip(1).flat_map(|part| part.split("</details></div>").next());
        let shown: usize = rows.map(|part| part.matches(r#"class="name""#).count()).sum();
        assert_eq!(shown, answers);
    }
}

#[test]
fn all_lost_objects_are_named_and_heartbeats_are_counted() {
    let page = page(&story::kubelet_no());
    for word in [
        "settings",
        "db-login",
        "belay-canary",
        "14 leases",
        "9 events",
        "manifests/mine.yaml",
        "server.belay-abandoned",
    ] {
        assert!(page.contains(word), "{word}");
    }
}

#[test]
fn texts_from_the_cluster_are_escaped() {
    const EVIL: &str = "<script>alert(1)</script>\"><img src=x onerror=alert(2)> & `x`";
    let mut story = Story::begin();
    story.forward(StepKind::Gate);
    story.gate("n1.gate", GateName::Workloads, Verdict::No, EVIL, json!({EVIL: [EVIL, {EVIL: EVIL}]}), 10);
    story.turn(Reached::Started, Some("n1.gate"), EVIL, Some(story::fault(FaultKind::GateNo, EVIL, Some(EVIL))));
    let mut put_back = story::proof("n1.back.put-back");
    for field in ["resource", "namespace", "name", "change", "key"] {
        put_back["lost"][0][field] = json!(EVIL);
    }
    put_back["abandoned"] = json!(EVIL);
    put_back["carried"] = json!([EVIL]);
    put_back["uncounted"] = json!({EVIL: 3});
    story.intent("n1.back.put-back");
    let (ok, took) = (true, Span::millis(9));
    story.event(Event::Outcome { step: "n1.back.put-back".into(), ok, proof: put_back, fault: None, took });
    story.event(Event::Note { says: EVIL.into() });
    story.event(Event::Resumed { by: EVIL.into(), belay: EVIL.into(), back: false });
    story.event(Event::Intent { step: EVIL.into(), attempt: 1 });
    story.plan.cluster.id = EVIL.into();
    story.plan.artifacts[0].source = EVIL.into();
    story.plan.accepted[0].reason = EVIL.into();
    let mut facts = story::facts("v1.35.4+k3s1", 3);
    facts.cluster.as_mut().unwrap().workloads.as_mut().unwrap()[0].name = EVIL.into();
    let report = story.report().with_facts(Some(&facts), Some(&facts), None);
    let page = html(&report);
    assert!(page.contains("&lt;script&gt;"));
    for tag in ["<script", "<img", "<iframe", "<object", "<link", "<form", "\"><img"] {
        assert!(!page.contains(tag), "{tag}");
    }
    assert!(!markdown(&report).contains("<script"));
}

#[test]
fn the_page_loads_nothing() {
    for story in [story::committed(), story::kubelet_no(), story::open()] {
        let page = page(&story);
        for reference in [" src=", " href=", "url(", "@import", "<script", "javascript:"] {
            assert!(!page.contains(reference), "{reference}");
        }
        assert!(page.contains("default-src 'none'"));
    }
}

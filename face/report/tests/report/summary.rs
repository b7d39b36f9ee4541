//! Tests the summary at the end of a run.

use belay_engine::Event;
use belay_report::{Style, Vanished, outcome_text};

use crate::story::{self, Story};

fn summary(story: &Story, width: usize) -> String {
    outcome_text(
        &story.report(),
        Style { width, brief: true, ..Style::default() },
        Some("/var/lib/belay/runs/r/report.html"),
    )
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn every_end_answers_the_four_questions_in_ten_lines() {
    let failed = [
        story::kubelet_no(),
        story::unchanged(),
        story::needs_human(),
        story::never_ready(),
        story::swapped_back(),
        story::fell(),
        story::asked_back(),
    ];
    let stories = failed.iter().map(|story| (story, true));
    for (story, has_cause) in
        stories.chain([(&story::committed(), false), (&story::resumed(), false), (&story::open(), false)])
    {
        for width in [60, 80, 120] {
            let text = summary(story, width);
            assert!(text.lines().count() <= 10 && text.lines().all(|line| line.chars().count() <= width), "{text}");
            let labels: Vec<&str> =
                text.lines().filter_map(|line| line.strip_prefix("  ")?.split("  ").next()).collect();
            let asked: Vec<&str> =
                labels.into_iter().filter(|it| ["Cause", "Downtime", "Data", "Next"].contains(it)).collect();
            assert_eq!(asked, ["Cause", "Downtime", "Data", "Next"][usize::from(!has_cause)..], "{text}");
        }
    }
}

#[test]
fn a_long_cause_is_cut_and_the_report_is_named() {
    let mut story = story::never_ready();
    for record in &mut story.records {
        if let Event::Turn { cause, .. } = &mut record.event {
            cause.fault.as_mut().unwrap().message = "very long ".repeat(200);
        }
    }
    let text = summary(&story, 80);
    assert_eq!(text.lines().count(), 10, "{text}");
    assert!(
        text.contains("…\n") && words(&text).ends_with(&format!("More `belay report {}`", story.plan.id)),
        "{text}"
    );
    assert_eq!(story.report().verdict.matches("very long").count(), 200, "JSON has all of it");
}

#[test]
fn manual_intervention_and_an_interruption_keep_the_command_that_continues() {
    for story in [story::needs_human(), story::open()] {
        let text = summary(&story, 80);
        assert!(text.contains(&format!("`belay resume {}`", story.plan.id)), "{text}");
    }
}

#[test]
fn discarded_writes_are_never_called_no_loss() {
    assert!(words(&summary(&story::kubelet_no(), 120)).contains("Data Writes to 2 of your objects were discarded"));
}

#[test]
fn nothing_was_lost_is_said_only_after_a_comparison() {
    let data = |vanished| story::swapped_back().report().with_vanished(vanished).data_sentence();
    assert_eq!(data(Some(Vanished::default())), "Data: Nothing was lost.");
    assert_eq!(data(None), "Data: The datastore was kept; its objects were not compared.");
    let failed = Vanished { unknown: Some("the API is down".to_owned()), ..Vanished::default() };
    assert_eq!(data(Some(failed)), "Data: It is unknown whether objects were lost: the API is down.");
}

#[test]
fn an_interrupted_run_does_not_deny_what_the_watchdog_may_have_discarded() {
    let mut story = Story::begin();
    story.forward(belay_plan::StepKind::Gate);
    assert!(
        words(&summary(&story, 120)).contains("Data Intact up to the restart. A rollback may discard later writes")
    );
    assert!(words(&summary(&story::open(), 120)).contains("Data Nothing was discarded"), "the new version has not run");
}

#[test]
fn effects_and_the_commands_that_repair_them_are_never_cut_off() {
    let mut report = story::kubelet_no().report();
    for (resource, name, kind) in [("cronjobs", "bills", "runs-again"), ("nodes", "a1", "drops-out")] {
        let object = serde_json::json!({ "resource": resource, "namespace": "shop", "name": name, "change": "changed", "key": "", "consequence": { "kind": kind } });
        report.nodes[0].lost.as_mut().unwrap().objects.push(serde_json::from_value(object).unwrap());
    }
    // With something left open, the command comes last.
    report.left_open.push(belay_engine::LeftOpen::changed(&belay_facts::UnhealthyObject {
        name: "web".into(),
        says: "fails".into(),
    }));
    let command = "k3s kubectl apply -f /var/lib/belay/lost/r.json";
    let saved = belay_report_model::SavedObjects { objects: 1, command: command.to_owned(), ..Default::default() };
    let report = report.with_facts(None, None, None).with_saved_objects(Some(saved));
    let text = words(&outcome_text(&report, Style { width: 60, brief: true, ..Style::default() }, None));
    for part in [command, "node a1 drops out", "CronJob shop/bills runs again", "systemctl restart k3s-agent"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

//! Tests the exact texts for the screen and for tickets.

use crate::story;

use belay_checks::{Finding, Severity, Verdict};
use belay_report::{CheckVerdict, Report, Style, findings_text, markdown, plan_text, text, versions_text};
use story::Story;

const HTML_PATH: &str = "/var/lib/belay/runs/2026-11-23-3fa9/report.html";
const WATCHDOG: &str = "the rollback watchdog on n1 took over at 2026-11-23 17:20:01 UTC: Belay had not contacted the \
                        node for 212s (the limit is 210s)";

fn brief() -> Style {
    Style { brief: true, ..Style::default() }
}

fn report(story: &Story) -> Report {
    story.report()
}

fn shown(story: &Story) -> String {
    let text = text(&report(story), Style::default(), Some(HTML_PATH));
    // The id contains a part of the plan's digest. Replace it, so that the snapshots do not change with the plan.
    text.replace(&story.plan.id, "2026-11-23-3fa9")
}

#[test]
fn a_brief_report_fits_on_one_screen() {
    let stories = [
        story::committed(),
        story::kubelet_no(),
        story::never_ready(),
        story::asked_back(),
        story::guarded(WATCHDOG),
        story::halted(&belay_engine::Halt::CtrlC),
        story::halted(&belay_engine::Halt::Command { by: "root on n1 (process 4711)".to_owned() }),
        story::swapped_back(),
        story::fell(),
        story::unchanged(),
        story::needs_human(),
        story::open(),
        story::resumed(),
    ];
    let texts = stories.iter().map(|story| text(&report(story), brief(), Some(HTML_PATH)));
    let too_long: Vec<String> = texts.filter(|text| text.lines().count() > 24).collect();
    assert!(too_long.is_empty(), "{}", too_long.join("\n"));
}

#[test]
fn committed() {
    insta::assert_snapshot!(shown(&story::committed()));
}

#[test]
fn restored_after_the_kubelet_gate_said_no() {
    insta::assert_snapshot!(shown(&story::kubelet_no()));
}

#[test]
fn restored_after_it_was_never_ready() {
    insta::assert_snapshot!(shown(&story::never_ready()));
}

#[test]
fn restored_because_a_person_asked() {
    insta::assert_snapshot!(shown(&story::asked_back()));
    let text = shown(&story::asked_back());
    assert!(text.contains("mara@laptop"), "the report must say who asked:\n{text}");
}

/// The report must say who went back, when and why.
#[test]
fn restored_by_the_guard_of_the_node() {
    let story = story::guarded(WATCHDOG);
    // The report starts a sentence with it.
    let says = WATCHDOG.trim_start_matches("the ");
    let text = shown(&story).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(matches!(text.matches(says).count(), 1 | 2), "{text}");
    assert!(!report(&story).next.concat().contains(says), "the lines above have the cause");
    let ticket = markdown(&report(&story));
    assert!(ticket.contains("was interrupted and was rolled back. n1 runs v1.35.4+k3s1"), "{ticket}");
    assert!(ticket.contains(&format!("**Cause:** The {says}")), "{ticket}");
    assert!(!ticket.contains("failed"), "the release was not tested: {ticket}");
}

/// After Ctrl-C the report must not advise to fix the release.
#[test]
fn after_a_halt_the_release_is_not_blamed() {
    let by = "root on n1 (process 4711)".to_owned();
    for halt in [belay_engine::Halt::CtrlC, belay_engine::Halt::Command { by }] {
        let story = story::halted(&halt);
        let report = report(&story);
        let headline = "Upgrade to v1.36.3+k3s1 was stopped and was rolled back. n1 runs v1.35.4+k3s1 and is healthy.";
        assert_eq!(report.verdict, format!("{headline} Cause: The run was {halt}."));
        assert_eq!(
            (report.exit_code, report.nodes[0].clone().journal.unsound),
            (Some(3), None),
            "the upgrade did not happen"
        );
        let text = shown(&story).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains(&format!("Cause The run was {halt}.")), "{text}");
        assert!(text.contains("To try again, run `belay upgrade --to v1.36.3+k3s1` with the same options."), "{text}");
        assert!(!text.to_lowercase().contains("fix the cause"), "{text}");
    }
    let guarded = report(&story::guarded(WATCHDOG)).next.join(" ");
    assert!(guarded.contains("belay upgrade --to v1.36.3+k3s1") && !guarded.contains("fix"), "{guarded}");
}

#[test]
fn restored_by_class_binary() {
    insta::assert_snapshot!(shown(&story::swapped_back()));
}

#[test]
fn restored_by_class_keep_after_binary_did_not_hold() {
    insta::assert_snapshot!(shown(&story::fell()));
}

#[test]
fn unchanged_after_a_bad_artifact() {
    insta::assert_snapshot!(shown(&story::unchanged()));
}

#[test]
fn needs_human() {
    insta::assert_snapshot!(shown(&story::needs_human()));
}

#[test]
fn open() {
    insta::assert_snapshot!(shown(&story::open()));
}

#[test]
fn resumed_and_committed() {
    insta::assert_snapshot!(shown(&story::resumed()));
}

#[test]
fn ascii_on_a_narrow_console() {
    let story = story::kubelet_no();
    let shown = text(&report(&story), Style { ascii: true, color: false, width: 72, brief: false }, Some(HTML_PATH));
    assert!(shown.is_ascii(), "{shown}");
    insta::assert_snapshot!(shown.replace(&story.plan.id, "2026-11-23-3fa9"));
}

#[test]
fn colours_do_not_change_the_words() {
    let report = report(&story::kubelet_no());
    let coloured = text(&report, Style { color: true, ..Style::default() }, None);
    assert!(coloured.contains("\u{1b}["));
    let mut plain = String::new();
    let mut inside = false;
    for c in coloured.chars() {
        match c {
            '\u{1b}' => inside = true,
            'm' if inside => inside = false,
            c if !inside => plain.push(c),
            _ => {}
        }
    }
    assert_eq!(plain, text(&report, Style::default(), None));
}

#[test]
fn a_plan() {
    let plan = story::plan();
    let short = plan_text(&plan, brief());
    assert!(short.lines().count() <= 24, "one screen:\n{short}");
    let shown = plan_text(&plan, Style::default()).replace(&plan.id, "2026-11-23-3fa9");
    let digests = [plan.digest.short(12), plan.parent.short(12)];
    insta::assert_snapshot!(digests.iter().fold(shown, |text, digest| text.replace(digest, "0123456789ab")));
}

#[test]
fn the_brief_log_keeps_each_caveat_of_the_plan() {
    let mut plan = story::plan();
    plan.unwatched = vec!["shop.example/".into()];
    plan.skipped_checks = vec!["till".into()];
    plan.way_back.point_of_no_return = Some("start".into());
    let shown = belay_report::caveats_text(&belay_plan::Plan::of_one(plan), Style::default());
    let rows = [
        "skipped     health check Cluster DNS · health check Helm charts",
        "untested    shop.example/",
        "skipped     till",
        "accepted    belay-unknown-release",
        "no rollback after the step start on n1",
        "binary      verified by sums over https",
    ];
    assert_eq!(shown.lines().map(str::trim).collect::<Vec<_>>(), rows);
}

#[test]
fn the_plan_of_class_binary_explains_its_way_back() {
    let shown = plan_text(&story::within_a_minor(), Style::default()).replace('\u{a0}', " ");
    let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in [
        "restores only the previous binary, and keeps the data (about 20 s).",
        "both releases have Kubernetes 1.35",
        "Belay then restores the rollback copy",
        "discards nothing, unless",
        "possible until the commit",
    ] {
        assert!(shown.contains(part), "{part}:\n{shown}");
    }
}

#[test]
fn a_report_for_a_ticket() {
    let story = story::kubelet_no();
    insta::assert_snapshot!(markdown(&report(&story)).replace(&story.plan.id, "2026-11-23-3fa9"));
}

fn finding(rule: &str, severity: Severity, verdict: Verdict, evidence: &[&str]) -> Finding {
    Finding {
        rule: rule.to_owned(),
        title: "The kubelet of 1.35 and later refuses to start on cgroup v1".to_owned(),
        severity,
        verdict,
        node: Some("n1".to_owned()),
        means: "After the restart the kubelet exits; the API stays green and pods keep running, but the node is lost."
            .to_owned(),
        fix: "Move the host to cgroup v2, or add `kubelet-arg: fail-cgroupv1=false` to config.yaml on n1 before the \
              upgrade."
            .to_owned(),
        evidence: evidence.iter().map(|&text| text.to_owned()).collect(),
        cases: Vec::new(),
        sources: vec!["KEP-5573".to_owned()],
        accepted: None,
        missing: Vec::new(),
        subjects: Vec::new(),
    }
}

#[test]
fn findings() {
    let mut accepted = finding("belay-unknown-release", Severity::Block, Verdict::Yes, &[]);
    accepted.accepted = Some(story::plan().accepted[0].clone());
    let findings = [
        finding(
            "belay-cgroup-v1-kubelet",
            Severity::Block,
            Verdict::Yes,
            &["node.cgroup = v1", "no fail-cgroupv1", "a", "b", "c"],
        ),
        finding(
            "belay-sqlite-integrity",
            Severity::Block,
            Verdict::Unknown,
            &["node.datastore.integrity could not be read"],
        ),
        finding("belay-certificate-expiry", Severity::Warn, Verdict::Yes, &[]),
        finding("belay-removed-api", Severity::Info, Verdict::Yes, &["x"]),
        accepted,
    ];
    insta::assert_snapshot!(findings_text(&findings, false, Style::default()));
    assert_eq!(findings_text(&[], false, Style::default()), "");
}

#[test]
fn brief_findings_lead_with_the_verdict_and_fit_on_a_screen() {
    let many: Vec<_> =
        (0..40).map(|rule| finding(&format!("belay-{rule}"), Severity::Block, Verdict::Yes, &["seen"])).collect();
    let facts = story::facts("v1.35.4+k3s1", 3);
    let verdict = CheckVerdict {
        to: None,
        facts: &facts,
        findings: &many,
        known: &[],
        unreached: &[],
        other_warnings: 0,
        age: None,
    };
    let text = verdict.text(brief()) + "\n" + &findings_text(&many, false, brief());
    assert!(text.starts_with("✗ Cannot upgrade yet: 40 blockers,") && text.lines().count() <= 18, "{text}");
    let shown = text.matches("[belay-").count();
    assert!(text.contains("  fix ") && text.ends_with(&format!("and {} more\n", 40 - shown)), "{text}");
}

/// A single unreadable file affects many rules. It must not fill the screen with a finding for each.
#[test]
fn rules_affected_by_the_same_unreadable_file_are_one_finding() {
    let why = "/etc/rancher/k3s/config.yaml: line 8 is not valid YAML";
    let unknown = |rule: usize| {
        let severity = [Severity::Block, Severity::Warn, Severity::Info][rule % 3];
        let mut finding =
            finding(&format!("belay-{rule}"), severity, Verdict::Unknown, &["not known: node.config", why]);
        finding.fix = "Correct the file.".to_owned();
        finding
    };
    let mut findings = vec![finding("belay-config-unreadable", Severity::Block, Verdict::Yes, &[why])];
    findings.extend((0..60).map(unknown));
    let text = findings_text(&findings, false, Style::default());
    insta::assert_snapshot!(text);
    assert!(!text.contains("belay-59"));
    assert!(findings_text(&findings, true, Style::default()).contains("belay-59"));
}

#[test]
fn versions() {
    let tables = belay_checks::Knowledge::embedded().unwrap().releases;
    let channel = |name: &str, tag: &str| belay_checks::Channel { name: name.to_owned(), latest: tag.parse().ok() };
    let channels =
        vec![channel("stable", "v1.35.9+k3s1"), channel("latest", "v1.37.2+k3s1"), channel("v1.36", "v1.36.5+k3s1")];
    let survey = belay_checks::Survey::new(&tables, channels, jiff::civil::date(2026, 11, 23));
    insta::assert_snapshot!(versions_text(&survey, Style::default()));
}

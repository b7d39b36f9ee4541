//! Tests what `belay status` says in each trouble, and that its next command is the way out.

use belay_engine::{NodeState, NodeStatus, PolicyLine, Proven, RunStatus, Status};
use belay_facts::Life;
use belay_report::{Style, status_text};

fn node(name: &str) -> NodeStatus {
    NodeStatus {
        name: name.into(),
        is_server: name == "n1",
        version: "v1.36.3+k3s1".parse().ok(),
        state: NodeState::Ready,
    }
}

fn well() -> Status {
    let backup = Proven { run: "r1".into(), at: "2026-11-23T16:40:02Z".parse().unwrap(), held: true };
    let run = RunStatus { run: "r2".into(), says: "Upgraded.".into(), open: None, by: None, needs_human: false };
    Status {
        nodes: vec![node("n1"), node("a1")],
        unit: "k3s".into(),
        run: Some(run),
        backup: Some(backup),
        ..Status::default()
    }
}

fn next(change: impl FnOnce(&mut Status)) -> (bool, String) {
    let mut status = well();
    change(&mut status);
    (status.advice().well, status.advice().next)
}

#[test]
fn each_trouble_has_its_next_command() {
    let state = |place: usize, state| next(|status| status.nodes[place].state = state);
    let policy = Some(PolicyLine { says: "blocked".into(), needs_user: true });
    for (found, wanted) in [
        (state(0, NodeState::HeldDown), "belay restore r1"),
        (state(0, NodeState::DatastoreDamaged), "belay restore r1"),
        (state(0, NodeState::DatabaseDamaged), "belay restore r1"),
        (state(0, NodeState::DatabaseAway), "belay check"),
        (state(0, NodeState::Stopped), "systemctl start k3s"),
        (state(0, NodeState::NoApi), "journalctl -u k3s -e"),
        (state(1, NodeState::NotReady), "k3s kubectl describe node a1"),
        (
            next(|status| (status.nodes[0].state, status.backup) = (NodeState::DatastoreDamaged, None)),
            "belay restore --backup DIR",
        ),
        (state(0, NodeState::Unknown), "belay status --node root@SERVER"),
        (
            next(|status| (status.nodes[0].state, status.nodes[1].is_server) = (NodeState::DatastoreDamaged, true)),
            "belay status --node root@SERVER",
        ),
        (next(|status| status.drill = Some(Proven { held: false, ..status.backup.clone().unwrap() })), "belay drill"),
        (next(|status| status.policy = policy), "belay auto status"),
    ] {
        assert_eq!(found, (false, wanted.to_owned()));
    }
}

#[test]
fn a_k3s_that_was_started_in_the_middle_of_a_rollback_keeps_its_data() {
    let advice = next(|status| {
        status.is_started_mid_rollback = true;
        status.run = Some(RunStatus { open: Some(Life::Gone), ..status.run.clone().unwrap() });
    });
    assert_eq!(advice, (false, "belay abandon r2".to_owned()));
}

#[test]
fn an_unreadable_drill_is_shown_as_unknown() {
    let status = Status { drill_error: Some("its file is damaged".into()), ..well() };
    let text = status_text(&status, Style::default());
    assert!(text.contains("unknown: its file is damaged") && !text.contains("none yet"), "{text}");
}

#[test]
fn a_failed_upload_is_a_trouble() {
    assert_eq!(next(|it| it.upload_trouble = Some("failed".into())), (false, "journalctl -u belay-s3".to_owned()));
}

#[test]
fn an_open_run_comes_before_the_node_that_it_holds_down() {
    let open = |life, needs_human| {
        next(|status| {
            status.nodes[0].state = NodeState::HeldDown;
            status.run = Some(RunStatus { open: Some(life), needs_human, ..status.run.clone().unwrap() });
        })
        .1
    };
    assert_eq!(open(Life::Gone, false), "belay resume r2");
    assert_eq!(open(Life::Lives, false), "belay watch r2");
    assert_eq!(open(Life::Gone, true), "belay report r2");
}

/// Regression: after a kill at the stop, K3s was called held down, and `systemctl start k3s` started it.
#[test]
fn only_a_marker_that_belay_has_seen_holds_k3s_down() {
    let shown = |open| {
        let mut status = well();
        status.nodes[0].state = NodeState::HeldDown;
        status.run = Some(RunStatus { open, ..status.run.clone().unwrap() });
        belay_report::status_text(&status, belay_report::Style::default())
    };
    assert!(shown(None).contains("K3s is blocked from starting"));
    let in_run = shown(Some(Life::Gone));
    assert!(in_run.contains("K3s is down (unfinished run)") && !in_run.contains("blocked"), "{in_run}");
}

#[test]
fn a_run_at_work_is_not_marked_as_a_fault() {
    let mark = |open| {
        let mut status = well();
        status.run = Some(RunStatus { open: Some(open), ..status.run.clone().unwrap() });
        belay_report::status_text(&status, belay_report::Style::default()).chars().next().unwrap()
    };
    assert_eq!([Life::Lives, Life::Gone].map(mark), ['·', '✗']);
}

#[test]
fn a_healthy_cluster_is_well() {
    assert_eq!(next(|_| {}), (true, "belay check stable".to_owned()));
    assert_eq!(next(|status| status.backup = None), (true, "belay backup".to_owned()));
    assert_eq!(next(|status| status.nodes[1].version = "v1.35.4+k3s1".parse().ok()).1, "belay report");
}

#[test]
fn fifty_nodes_fit_on_a_screen_with_the_one_that_is_not_ready() {
    let mut status = well();
    status.nodes.extend((2..50).map(|number| node(&format!("a{number}"))));
    status.nodes[40].state = NodeState::NotReady;
    let text = status_text(&status, Style { brief: true, ..Style::default() });
    assert!(text.starts_with("✗ a40 is not ready.\n\n✗ a40 ") && text.lines().count() <= 24, "{text}");
    assert!(text.contains("and 42 other nodes") && text.ends_with("Next: k3s kubectl describe node a40\n"), "{text}");
}

#[test]
fn the_next_command_acts_on_the_server_that_was_asked() {
    let remote = |state| next(|status| (status.nodes[0].state, status.ssh) = (state, "root@shop".parse().ok())).1;
    assert_eq!(remote(NodeState::DatastoreDamaged), "belay restore r1 --node root@shop");
    assert_eq!(remote(NodeState::Stopped), "on n1: systemctl start k3s");
}

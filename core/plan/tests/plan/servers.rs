//! Tests plans for several servers: who goes when, what leads back, and from where nothing does.

use crate::given;

use belay_facts::{DatastoreKind, EtcdMember, Facts, Span};
use belay_plan::{GateName, Part, Plan, Reached, Refusal, RollbackMode, StepKind, plan_cluster};
use given::request;

/// Servers n1 and so on, of which `leader` leads etcd, and one agent.
fn servers(count: usize, leader: &str) -> Facts {
    let mut facts = given::facts(1);
    let mut first = facts.nodes.remove(0);
    let etcd = serde_json::json!({
        "cluster": "c1", "server": "3.6.7", "cluster_version": "3.6.0", "storage": "3.6.0", "members": [], "alarms": [],
        "healthy": true, "leader": true, "quota": null, "in_use": null,
    });
    let datastore = first.datastore.as_mut().unwrap();
    datastore.kind = DatastoreKind::Etcd;
    datastore.etcd = Some(serde_json::from_value(etcd).unwrap());
    let member =
        |number| EtcdMember { id: format!("{number}"), name: format!("n{number}-1a"), learner: false, address: None };
    datastore.etcd.as_mut().unwrap().members = (1..=count).map(member).collect();
    for number in (1..=count).rev() {
        first.name = format!("n{number}");
        first.datastore.as_mut().unwrap().etcd.as_mut().unwrap().leads = Some(first.name == leader);
        facts.nodes.insert(0, first.clone());
    }
    facts
}

fn order(plan: &Plan) -> Vec<String> {
    plan.order.iter().flat_map(|group| group.nodes.clone()).collect()
}

fn new_etcd() -> Part {
    Part { name: "etcd".into(), from: Some("3.6".into()), to: Some("3.7".into()) }
}

#[test]
fn servers_go_one_at_a_time_and_the_leader_of_etcd_last() {
    let plan = plan_cluster(&servers(3, "n1"), &[], &request()).unwrap();
    assert_eq!(order(&plan), ["n2", "n3", "n1", "a1"]);
    assert_eq!((plan.order[0].name.as_str(), plan.order[0].at_once), ("servers", 1));
    assert_eq!(plan.lint(), []);
    // The run asks the server that the user named, whichever goes first.
    assert_eq!(plan.server.name, "n1");
    assert_eq!(plan.servers.iter().map(|server| server.name.as_str()).collect::<Vec<_>>(), ["n1", "n2", "n3"]);
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
}

#[test]
fn one_of_several_servers_is_backed_up_and_gets_only_its_binary_back() {
    let plan = plan_cluster(&servers(3, "n1"), &[], &request()).unwrap();
    let node = plan.node("n2").unwrap();
    assert_eq!((node.way_back.class, node.expect.api_gap), (RollbackMode::Member, Span::ZERO));
    let kinds: Vec<StepKind> = node.steps().map(|step| step.kind).collect();
    assert!(kinds.contains(&StepKind::ProveBackup) && !kinds.contains(&StepKind::SaveRollbackCopy), "{kinds:?}");
    let stop = kinds.iter().position(|kind| *kind == StepKind::Stop).unwrap();
    assert_eq!(kinds[stop - 1], StepKind::Quorum, "the last question before the stop");
    let back: Vec<StepKind> = node.inverse(Reached::Started).iter().map(|step| step.kind).collect();
    assert_eq!(back, [StepKind::Stop, StepKind::SwapBack, StepKind::Start, StepKind::Gate, StepKind::Cleanup]);
    assert!(node.steps().any(|step| step.kind == StepKind::Gate && step.gates.contains(&GateName::Peers)));
}

#[test]
fn two_servers_announce_an_outage_for_each() {
    let plan = plan_cluster(&servers(2, "n2"), &[], &request()).unwrap();
    assert!(plan.nodes.iter().filter(|node| node.node() != "a1").all(|node| node.expect.api_gap > Span::ZERO));
}

#[test]
fn only_the_last_server_with_an_old_etcd_has_no_way_back_after_its_start() {
    let mut request = request();
    request.each.parts = vec![new_etcd()];
    let classes = |plan: &Plan| -> Vec<RollbackMode> {
        ["n2", "n3", "n1"].iter().filter_map(|node| Some(plan.node(node)?.way_back.class)).collect()
    };
    let plan = plan_cluster(&servers(3, "n1"), &[], &request).unwrap();
    assert_eq!(classes(&plan), [RollbackMode::Member, RollbackMode::Member, RollbackMode::LastMember]);
    let last = plan.node("n1").unwrap();
    assert_eq!(last.way_back.point_of_no_return.as_deref(), Some("start"));
    assert!(last.way_back.why.contains("etcd 3.7"), "{}", last.way_back.why);
    assert!(last.can_roll_back_from(Reached::Stopped) && !last.can_roll_back_from(Reached::Started));
    assert_eq!(plan.lint(), []);

    // Another tool has upgraded two servers already. The third one is still the last.
    let mut half = servers(3, "n1");
    for node in half.nodes.iter_mut().filter(|node| ["n1", "n2"].contains(&node.name.as_str())) {
        node.binary.as_mut().unwrap().version = Some(request.each.to.clone());
    }
    let plan = plan_cluster(&half, &[], &request).unwrap();
    assert_eq!((order(&plan), classes(&plan)), (vec!["n3".into(), "a1".into()], vec![RollbackMode::LastMember]));

    // A server that is left out keeps the old etcd, so nothing moves.
    request.without = vec!["n3".into()];
    let plan = plan_cluster(&servers(3, "n1"), &[], &request).unwrap();
    assert_eq!(classes(&plan), [RollbackMode::Member, RollbackMode::Member]);
}

/// Regression: the plan promised a way back to a binary that might not start any more.
#[test]
fn an_unknown_etcd_is_a_point_of_no_return_and_an_unchanged_one_is_none() {
    let last = |from: Option<&str>, to: Option<&str>| {
        let mut request = request();
        request.each.parts = vec![Part { name: "etcd".into(), from: from.map(Into::into), to: to.map(Into::into) }];
        plan_cluster(&servers(3, "n1"), &[], &request).unwrap().node("n1").unwrap().way_back.clone()
    };
    for way_back in [last(Some("3.6"), None), last(None, Some("3.6")), last(None, None)] {
        assert_eq!((way_back.class, way_back.point_of_no_return.as_deref()), (RollbackMode::LastMember, Some("start")));
        assert!(way_back.why.contains("cannot tell"), "{}", way_back.why);
    }
    assert_eq!(last(Some("3.6"), Some("3.6")).class, RollbackMode::Member);
}

#[test]
fn after_a_run_etcd_itself_tells_whether_it_has_moved() {
    let before = servers(3, "n1");
    let may_move = |server: Option<&str>, agreed: &str, all_have_new| {
        let mut now = before.clone();
        now.nodes.truncate(1);
        let etcd = now.nodes[0].datastore.as_mut().unwrap().etcd.as_mut().unwrap();
        (etcd.server, etcd.cluster_version) = (server.map(Into::into), Some(agreed.into()));
        Part::etcd_between(&before, &now, all_have_new).may_move()
    };
    assert!(!may_move(Some("3.6.16"), "3.6.0", true));
    assert!(may_move(Some("3.7.1"), "3.6.0", true) && may_move(None, "3.6.0", true));
    // A server that was left out holds the files back, until somebody upgrades it.
    assert!(!may_move(Some("3.7.1"), "3.6.0", false) && may_move(Some("3.7.1"), "3.7.0", false));
}

#[test]
fn a_node_that_another_tool_has_taken_further_stays_as_it_is() {
    let mut facts = servers(3, "n1");
    facts.nodes[1].binary.as_mut().unwrap().version = Some("v1.36.5+k3s1".parse().unwrap());
    let plan = plan_cluster(&facts, &[], &request()).unwrap();
    assert_eq!(order(&plan), ["n3", "n1", "a1"]);
}

#[test]
fn a_run_of_the_only_server_that_is_left_knows_the_others() {
    let mut facts = servers(3, "n1");
    facts.nodes.pop();
    let to = request().each.to;
    facts.nodes.iter_mut().skip(1).for_each(|node| node.binary.as_mut().unwrap().version = Some(to.clone()));
    let plan = plan_cluster(&facts, &[], &request()).unwrap();
    assert_eq!((order(&plan), plan.servers.len()), (vec!["n1".into()], 3));
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
}

#[test]
fn servers_that_share_no_etcd_are_refused() {
    let mut facts = servers(2, "n1");
    facts.nodes[1].datastore.as_mut().unwrap().etcd = None;
    assert!(matches!(plan_cluster(&facts, &[], &request()), Err(Refusal::Servers(2))));
}

//! What a reboot takes away from the cluster.

use belay_facts::{DisruptionBudget, NodePod, NodePods, Span, Surroundings};
use belay_plan::{Plan, RebootRequest, RebootSurvey, plan_reboot};
use serde_json::json;

use crate::given::cluster::{OLD, database_and_backup, facts};
use crate::reboot::request;

fn pod(owner: &str, budgets: &[&str]) -> NodePod {
    NodePod {
        namespace: "shop".into(),
        owner: Some(owner.into()),
        ready: true,
        budgets: budgets.iter().map(|it| (*it).into()).collect(),
        ..NodePod::default()
    }
}

/// The budget `full` allows no loss, and `one` that of one pod.
fn survey(pods: Vec<NodePod>) -> RebootSurvey {
    let full = DisruptionBudget {
        namespace: "shop".into(),
        name: "full".into(),
        asks: "minAvailable 2".into(),
        healthy: 2,
        expected: 3,
    };
    let pods = NodePods {
        node: "a1".into(),
        pods,
        blocking_budgets: vec![full],
        allowed: [("shop/one".into(), 1)].into(),
        unread: Vec::new(),
    };
    RebootSurvey { pods: vec![pods], ..RebootSurvey::default() }
}

fn player() -> NodePod {
    NodePod {
        network_volumes: [("films".into(), "driver.longhorn.io".into())].into(),
        ..pod("StatefulSet player", &[])
    }
}

#[test]
fn the_budget_of_every_pod_that_ends_with_the_node_is_asked() {
    let refuses = |pods| {
        let survey = survey(pods);
        [false, true].map(|is_drained| !survey.refusing_budgets("a1", is_drained).is_empty())
    };
    let vault =
        NodePod { cannot_move: Some("its volume is on this node".into()), ..pod("StatefulSet vault", &["full"]) };
    assert_eq!(refuses(vec![vault.clone()]), [true, true]);
    assert_eq!(refuses(vec![pod("DaemonSet proxy", &["one", "full"])]), [true, true]);
    assert_eq!(refuses(vec![pod("Deployment web", &["one"]); 2]), [true, false]);
    assert_eq!(
        refuses(vec![
            NodePod { ready: false, ..vault },
            pod("Deployment web", &["one"]),
            pod("InstanceManager a", &["full"])
        ]),
        [false, false]
    );
}

#[test]
fn only_the_last_healthy_replica_of_a_volume_that_others_need_is_refused() {
    let is_last = |user: &str, replicas: &[(&str, &str)]| {
        let replica = |(node, since): &(&str, &str)| json!({ "spec": { "volumeName": "films", "nodeID": node, "healthyAt": since }, "status": { "currentState": "running" } });
        let volumes = vec![json!({ "metadata": { "name": "films" }, "status": { "currentNodeID": user } })];
        let survey = RebootSurvey {
            volumes,
            replicas: replicas.iter().map(replica).collect(),
            ..survey(Vec::from_iter((user == "a1").then(player)))
        };
        [false, true].map(|is_drained| !survey.last_replicas("a1", is_drained).is_empty())
    };
    assert_eq!(is_last("a2", &[("a1", "May")]), [true, true]);
    assert_eq!(is_last("a2", &[("a1", "May"), ("a1", "June"), ("n1", "")]), [true, true]);
    assert_eq!(is_last("a1", &[("a1", "May")]), [false, true]);
    assert_eq!(is_last("", &[("a1", "May")]), [false, false]);
    assert_eq!(is_last("a2", &[("a1", "May"), ("a2", "May"), ("n1", "May")]), [false, false]);
}

#[test]
fn the_plan_names_what_is_away_what_ends_and_what_is_mounted() {
    let facts = facts(3, OLD);
    let survey = survey(vec![player(), pod("Job import", &[]), pod("DaemonSet logs", &[])]);
    let plan = plan_reboot(&facts, &RebootRequest { survey, ..request(&facts, true, false) }, None).unwrap();
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    assert_eq!(
        json!(plan.node("a1").unwrap().host.reboot.as_ref().unwrap().absence),
        json!({ "away": ["StatefulSet shop/player"], "ended-jobs": ["Job shop/import"],
        "mounted": ["films of StatefulSet shop/player (driver.longhorn.io)"], "blocks": [] })
    );
}

#[test]
fn the_plan_names_who_on_other_nodes_uses_a_volume_that_the_node_serves() {
    let facts = facts(3, OLD);
    let user =
        |owner: &str, server: &str| NodePod { served_by: [("films".into(), server.into())].into(), ..pod(owner, &[]) };
    let mut survey = survey(vec![user("Deployment beside", "a1")]);
    let pods = vec![user("Deployment web", "a1"), user("Deployment web", "a1"), user("Deployment other", "n1")];
    survey.pods.push(NodePods { node: "a2".into(), pods, ..NodePods::default() });
    let plan = plan_reboot(&facts, &RebootRequest { survey, ..request(&facts, true, false) }, None).unwrap();
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    let absence = plan.node("a1").unwrap().host.reboot.as_ref().unwrap().absence.as_ref().unwrap();
    assert_eq!(json!(absence.stalled), json!(["Deployment shop/web (volume films)"]));
}

#[test]
fn the_api_is_away_with_the_node_that_has_the_database() {
    let away = |hosts: [&str; 2]| {
        let mut facts = database_and_backup(2).0.facts;
        for (place, node) in facts.nodes.iter_mut().enumerate() {
            node.around =
                Some(Surroundings { addresses: Some(vec![format!("192.0.2.{place}")]), ..Surroundings::default() });
            node.datastore
                .iter_mut()
                .flat_map(|it| &mut it.external)
                .for_each(|it| it.host_addresses = vec![hosts[place].into()]);
        }
        let plan = plan_reboot(&facts, &request(&facts, true, false), None).unwrap();
        plan.nodes.iter().filter(|it| it.expect.api_gap > Span::ZERO).map(|it| it.node()).collect::<String>()
    };
    assert_eq!(
        [["127.0.0.1", "192.0.2.0"], ["192.0.2.2"; 2], ["192.0.2.99"; 2], ["::1"; 2]].map(away),
        ["n1", "a1", "", ""]
    );
}

//! Tests who is a canary, what the soak of a wave asks, and which drains wait for each other.

use belay_facts::{NodePod, NodePods};
use belay_plan::{AtOnce, ClusterRequest, GateName, Moving, Plan, StepKind, plan_cluster};

use crate::given::{facts, request};

/// The cluster has five agents, and a4 has another system.
fn planned(canaries: &[&str]) -> Plan {
    let mut facts = facts(5);
    facts.nodes[4].os = "Alpine".into();
    let canaries = canaries.iter().map(|name| (*name).to_owned()).collect();
    plan_cluster(&facts, &[], &ClusterRequest { canaries, ..request() }).unwrap()
}

#[test]
fn the_chosen_canaries_go_first_and_each_other_kind_gets_one() {
    let order = |canaries| planned(canaries).order[1..].iter().map(|it| it.nodes.join(" ")).collect::<Vec<_>>();
    assert_eq!(order(&[]), ["a1 a4", "a2 a3 a5"]);
    assert_eq!(order(&["a5", "a2", "a5"]), ["a5 a2 a4", "a1 a3"]);
    assert_eq!(order(&["a4"]), ["a4 a1", "a2 a3 a5"]);
}

#[test]
fn a_soak_beside_other_agents_leaves_the_whole_cluster_to_the_gate() {
    let plan = planned(&[]);
    let asks = |kind| {
        let has =
            |node: &&belay_plan::NodePlan| node.steps().any(|it| it.kind == kind && it.gates.contains(&GateName::Dns));
        plan.nodes.iter().filter(has).map(|node| node.node()).collect::<Vec<_>>()
    };
    assert_eq!(asks(StepKind::Soak), ["n1", "a1", "a4", "a5"]);
    assert!(["a2", "a3"].iter().all(|node| asks(StepKind::Gate).contains(node)));
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
}

#[test]
fn a_share_is_rounded_down_to_at_least_one() {
    let of = |text: &str, agents| text.parse::<AtOnce>().ok().map(|it| it.of(agents));
    assert_eq!([of("25%", 11), of(" 10 % ", 5), of("100%", 7), of("3", 2)], [2, 1, 7, 3].map(Some));
    assert_eq!(["0%", "101%", "-1", "2.5", "%", ""].map(|text| of(text, 9)), [None; 6]);
}

#[test]
fn drains_wait_for_each_other_if_they_share_a_budget_or_all_replicas() {
    let moving = |owner: &str, budgets: &[&str]| {
        let budgets = budgets.iter().map(|name| (*name).to_owned()).collect();
        let pod = NodePod { namespace: "shop".into(), owner: Some(owner.into()), budgets, ..NodePod::default() };
        Moving::of(&NodePods { node: "a1".into(), pods: vec![pod], ..NodePods::default() })
    };
    let (web, ready) = (moving("Deployment web", &[]), [("Deployment shop/web".to_owned(), 3)].into());
    assert_eq!(web.clash(&[&web, &moving("Deployment db", &[])], &ready), None);
    assert_eq!(web.clash(&[&web, &web], &ready).unwrap(), "together they run all replicas of Deployment shop/web");
    let (kept, everywhere) = (moving("Deployment web", &["web"]), moving("DaemonSet logs", &["logs"]));
    assert_eq!(kept.clash(&[&kept], &ready).unwrap(), "PodDisruptionBudget shop/web protects pods on both");
    assert_eq!(everywhere.clash(&[&everywhere], &ready), None, "such a pod stays");
}

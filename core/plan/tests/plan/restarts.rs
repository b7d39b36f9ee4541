//! Tests which workloads a plan restarts, at which servers, and where it mounts a canary volume.

use belay_facts::{Facts, RestartCandidate, StorageClassFacts, Workload};
use belay_plan::{GateName, Plan, Refusal, RestartChoice, StepKind, plan_cluster};
use proptest::prelude::*;

use crate::given::cluster::{OLD, facts, upgrade_request};

fn cluster(servers: usize, version: &str) -> Facts {
    let mut facts = facts(servers, version);
    let cluster = facts.cluster.as_mut().unwrap();
    let candidate = |workload: &str, is_operator, obstacle: Option<&str>| RestartCandidate {
        workload: workload.to_owned(),
        is_operator,
        obstacle: obstacle.map(str::to_owned),
        copy_obstacle: obstacle.map(str::to_owned),
        floating_image: None,
    };
    cluster.restart_candidates = Some(vec![
        candidate("Deployment flux/source", true, Some("Recreate")),
        candidate("Deployment kube-system/coredns", true, None),
        candidate("Deployment ops/issuer", true, None),
        candidate("StatefulSet shop/db", false, Some("stateful")),
    ]);
    let workload = |(kind, name): (&str, &str)| {
        let (kind, namespace, name) = (kind.to_owned(), "shop".to_owned(), name.to_owned());
        Workload { kind, namespace, name, desired: 1, ready: 1, images: Vec::new() }
    };
    cluster.workloads = Some([("Deployment", "web"), ("StatefulSet", "db")].map(workload).into());
    facts
}

fn planned(facts: &Facts, choice: &str) -> Result<Plan, Refusal> {
    let (request, choice) = (upgrade_request(false), RestartChoice::read(&[choice.to_owned()]).unwrap());
    let plan = plan_cluster(facts, &[], &request)?.with_canary_volume(facts, request.each.date);
    plan.with_restarts(facts, &choice, request.each.date)
}

fn nodes_with(plan: &Plan, has: impl Fn(&belay_plan::Step) -> bool) -> Vec<&str> {
    plan.nodes.iter().filter(|node| node.steps().any(&has)).map(|node| node.node()).collect()
}

#[test]
fn operators_are_tested_in_a_minor_upgrade_unless_the_user_chooses_otherwise() {
    let lists = |version, choice| {
        let restarts = planned(&cluster(1, version), choice).unwrap().nodes.remove(0).restarts.unwrap_or_default();
        format!("{}; {}", restarts.workloads.join(", "), Vec::from_iter(restarts.skipped.into_keys()).join(", "))
    };
    let (patch, operators) = ("v1.36.2+k3s1", "Deployment ops/issuer; Deployment flux/source");
    assert_eq!([lists(OLD, ""), lists(patch, "Operators")], [operators; 2]);
    assert_eq!([lists(OLD, "none"), lists(patch, "")], ["; "; 2]);
    assert_eq!(
        lists(patch, "Shop/Web, shop/db"),
        "Deployment ops/issuer, Deployment shop/web; Deployment flux/source, StatefulSet shop/db"
    );
}

#[test]
fn an_image_that_may_change_is_copied_by_default_and_replaced_only_by_name() {
    let mut facts = cluster(1, OLD);
    facts.cluster.as_mut().unwrap().restart_candidates = Some(vec![RestartCandidate {
        workload: "Deployment shop/web".into(),
        is_operator: true,
        floating_image: Some("web:latest".into()),
        ..RestartCandidate::default()
    }]);
    let tested = ["", "operators", "shop/web"].map(|choice| {
        let restarts = planned(&facts, choice).unwrap().nodes.remove(0).restarts.unwrap();
        (restarts.copies, restarts.workloads.len())
    });
    assert_eq!(tested, [(true, 1), (false, 0), (false, 1)]);
}

#[test]
fn the_first_server_tries_the_restarts_and_the_last_one_repeats_them() {
    let plan = planned(&cluster(3, OLD), "").unwrap();
    assert_eq!(nodes_with(&plan, |step| step.kind == StepKind::RestartOperators), ["n1"]);
    assert_eq!(nodes_with(&plan, |step| step.gates.contains(&GateName::Operators)), ["n1", "n2"]);
    assert_eq!(plan.nodes[0].restarts.as_ref().unwrap().last_server, "n2", "it leads etcd");
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
}

#[test]
fn a_misspelled_workload_and_unknown_operators_are_refused() {
    assert!(matches!(planned(&cluster(1, OLD), "shop/wbe"), Err(Refusal::NoWorkload(name)) if name == "shop/wbe"));
    assert!(matches!(planned(&facts(1, OLD), ""), Err(Refusal::OperatorsUnknown)));
    assert!(planned(&facts(1, OLD), "none").is_ok());
    for wrong in ["none,operators", "web", "a/b/c", "a/", "a/b?c"] {
        assert!(RestartChoice::read(&[wrong.to_owned()]).is_err(), "{wrong}");
    }
}

#[test]
fn only_a_quick_default_class_that_deletes_its_volumes_gets_a_canary_volume() {
    let nodes = |provisioner: &str, is_default, retains| {
        let (mut facts, provisioner) = (cluster(3, OLD), provisioner.to_owned());
        let (name, path_pattern) = ("fast".to_owned(), String::new());
        let class = StorageClassFacts { name, provisioner, path_pattern, any_pattern: false, is_default, retains };
        facts.cluster.as_mut().unwrap().storage_classes = Some(vec![class]);
        nodes_with(&planned(&facts, "none").unwrap(), |step| step.gates.contains(&GateName::CanaryVolume)).join(" ")
    };
    assert_eq!(nodes("rancher.io/local-path", true, false), "n1 n3 n2");
    assert_eq!(nodes("rancher.io/local-path", false, false), "");
    assert_eq!(nodes("rancher.io/local-path", true, true), "");
    assert_eq!(nodes("csi.hetzner.cloud", true, false), "");
}

proptest! {
    #[test]
    fn a_choice_is_read_again_from_its_option(values in prop::collection::vec("(none|Operators|[a-cA /,é-]{0,6})", 0..4)) {
        if let Ok(choice) = RestartChoice::read(&values) {
            prop_assert_eq!(RestartChoice::read(&Vec::from_iter(choice.option())), Ok(choice));
        }
    }
}

//! Tests which images a plan brings to a node, and which steps it has for the add-ons.

use crate::given;

use belay_facts::{Chart, ChartValues, ConfigKey, Facts, Workload};
use belay_plan::{AddOns, GateName, NodePlan, Plan, SpareDns, StepKind, plan_cluster};

const LIST: [&str; 7] = [
    "docker.io/rancher/klipper-helm:v2",
    "docker.io/rancher/local-path-provisioner:v1",
    "docker.io/rancher/mirrored-coredns-coredns:1.14.4",
    "docker.io/rancher/mirrored-library-busybox:1.37.0",
    "docker.io/rancher/mirrored-library-traefik:3.7.4",
    "docker.io/rancher/mirrored-metrics-server:v0.8.1",
    "docker.io/rancher/mirrored-pause:3.10",
];

fn add_ons(facts: &Facts, node: usize) -> AddOns {
    AddOns::of(facts.cluster.as_ref().unwrap(), &facts.nodes[node], Some(&LIST.map(str::to_owned)), None).unwrap()
}

fn run(facts: &mut Facts, name: &str, image: &str) {
    let workloads = facts.cluster.as_mut().unwrap().workloads.as_mut().unwrap();
    workloads.push(Workload { name: name.to_owned(), images: vec![image.to_owned()], ..workloads[0].clone() });
}

fn set(facts: &mut Facts, key: &str, value: &str) {
    let key = ConfigKey { key: key.into(), values: vec![value.into()], source: "unit".into(), line: 0, append: false };
    facts.nodes[0].config.keys.push(key);
}

#[test]
fn a_node_gets_the_images_that_change_and_from_an_archive_all_that_run() {
    let mut facts = given::facts(0);
    facts.nodes[0].sandbox_image = Some("rancher/mirrored-pause:3.6".into());
    run(&mut facts, "local-path-provisioner", "nas.example/rancher/local-path-provisioner:v1");
    run(&mut facts, "own-tool", "rancher/mirrored-library-busybox:1.30");
    let chart = Chart {
        name: "apps/shop".into(),
        floats: false,
        job_image: Some("rancher/klipper-helm:v1".into()),
        release: None,
        failure_policy: None,
        packaged: false,
        configured: false,
    };
    facts.cluster.as_mut().unwrap().charts = Some(vec![chart.clone(), chart]);
    let found = add_ons(&facts, 0);
    assert_eq!(
        found.images,
        [
            "docker.io/rancher/klipper-helm:v2",
            "docker.io/rancher/mirrored-coredns-coredns:1.14.4",
            "docker.io/rancher/mirrored-pause:3.10",
        ]
    );
    assert_eq!(found.optional_on_agents(), ["docker.io/rancher/klipper-helm:v2"]);
    let archive = belay_plan::ImageArchive { name: "a.tar".into(), sha256: belay_facts::Digest::of(b""), size: 1 };
    let all =
        AddOns::of(facts.cluster.as_ref().unwrap(), &facts.nodes[0], Some(&LIST.map(str::to_owned)), Some(archive));
    assert_eq!(
        all.unwrap().images[3..],
        ["nas.example/rancher/local-path-provisioner:v1", "nas.example/rancher/mirrored-library-busybox:1.37.0"]
    );
    let replaced: Vec<&str> = found.replaced.iter().map(|it| it.workload.as_str()).collect();
    assert_eq!(replaced, ["the jobs that install charts", "Deployment kube-system/coredns"]);
}

#[test]
fn images_and_limits_that_the_user_chose_stay() {
    let mut facts = given::facts(0);
    facts.nodes[0].sandbox_image = Some("rancher/mirrored-pause:3.6".into());
    set(&mut facts, "pause-image", "rancher/mirrored-pause:3.6");
    set(&mut facts, "kubelet-arg", "image-gc-high-threshold=95");
    run(&mut facts, "traefik", "rancher/mirrored-library-traefik:3.0.0");
    let values = ChartValues {
        chart: "traefik".into(),
        keys: vec!["image".into(), "image.tag".into()],
        ..ChartValues::default()
    };
    facts.cluster.as_mut().unwrap().chart_values = Some(vec![values]);
    let found = add_ons(&facts, 0);
    assert_eq!(
        (found.images, found.deleted_at),
        (vec!["docker.io/rancher/mirrored-coredns-coredns:1.14.4".to_owned()], 95)
    );
}

#[test]
fn only_a_single_coredns_pod_gets_a_spare_one_and_the_plan_knows_when_it_must_give_way() {
    let mut facts = given::facts(1);
    assert_eq!((add_ons(&facts, 0).spare_dns, add_ons(&facts, 1).spare_dns), (Some(SpareDns::Bridges), None));
    let nodes = &mut facts.cluster.as_mut().unwrap().nodes;
    nodes.push(belay_facts::KubeNode { name: "a1".into(), unschedulable: true, ..nodes[0].clone() });
    assert_eq!(add_ons(&facts, 0).spare_dns, Some(SpareDns::GivesWay));
    let agent = facts.cluster.as_mut().unwrap().nodes.last_mut().unwrap();
    (agent.unschedulable, agent.tainted) = (false, true);
    assert_eq!(add_ons(&facts, 0).spare_dns, Some(SpareDns::GivesWay));
    facts.cluster.as_mut().unwrap().workloads.as_mut().unwrap()[0].desired = 2;
    assert_eq!(add_ons(&facts, 0).spare_dns, None);
}

#[test]
fn load_balancers_get_spare_pods_unless_they_are_known_to_stay() {
    let mut facts = given::facts(0);
    run(&mut facts, "svclb-traefik", "rancher/klipper-lb:v1");
    let spares = |tag: Option<&str>| {
        let list = tag.map(|tag| [format!("docker.io/rancher/klipper-lb:{tag}")]);
        let list = list.as_ref().map(|list| list.as_slice());
        AddOns::of(facts.cluster.as_ref().unwrap(), &facts.nodes[0], list, None).unwrap().spare_balancers
    };
    assert_eq!([spares(Some("v2")), spares(Some("v1")), spares(None)], [true, false, true]);
}

#[test]
fn every_node_has_its_images_before_anything_is_asked_and_the_soak_of_a_server_judges_the_add_ons() {
    use StepKind::{ArmGuard, Baseline, Fence, Images, SparePods, Stage};
    let (facts, mut request) = (given::facts(1), given::request());
    request.each.add_ons = [("n1".to_owned(), add_ons(&facts, 0)), ("a1".to_owned(), add_ons(&facts, 1))].into();
    let plan = plan_cluster(&facts, &[], &request).unwrap();
    let kinds = |plan: &NodePlan| -> Vec<StepKind> {
        plan.steps()
            .map(|step| step.kind)
            .filter(|it| [Fence, Stage, Images, Baseline, SparePods, ArmGuard].contains(it))
            .collect()
    };
    assert_eq!(kinds(&plan.nodes[0]), [Fence, Stage, Images, Baseline, SparePods, ArmGuard]);
    assert_eq!(kinds(&plan.nodes[1]), [Fence, Stage, Images, Baseline, ArmGuard]);
    let asking = plan.nodes.iter().flat_map(NodePlan::steps).filter(|step| step.gates.contains(&GateName::AddOns));
    assert_eq!(asking.map(|step| step.id.as_str()).collect::<Vec<_>>(), ["n1.soak"]);
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
}

#[test]
fn nothing_waits_for_an_add_on_that_is_pinned_skipped_disabled_or_the_users_own() {
    let mut facts = given::facts(0);
    facts.nodes[0].config.keys.retain(|it| !it.key.starts_with("disable"));
    run(&mut facts, "traefik", "rancher/mirrored-library-traefik:3.0.0");
    run(&mut facts, "metrics-server", "rancher/mirrored-metrics-server:v0.7.0");
    run(&mut facts, "second-storage", "rancher/local-path-provisioner:v0");
    assert_eq!(
        add_ons(&facts, 0).replaced.iter().map(|it| it.name()).collect::<Vec<_>>(),
        ["coredns", "traefik", "metrics-server"]
    );

    set(&mut facts, "disable", "servicelb, metrics-server");
    facts.nodes[0].around.get_or_insert_default().skipped_manifests = vec!["coredns.yaml".into()];
    let values = ChartValues { chart: "traefik".into(), keys: vec!["image.tag".into()], ..ChartValues::default() };
    facts.cluster.as_mut().unwrap().chart_values = Some(vec![values]);
    let found = add_ons(&facts, 0);
    assert_eq!(found.replaced, []);
    assert_eq!(
        found.kept.iter().map(|it| it.why.as_str()).collect::<Vec<_>>(),
        [
            "your own workload",
            "skipped by coredns.yaml.skip",
            "pinned by image.tag in its HelmChartConfig",
            "disabled in K3s, so you manage it"
        ]
    );
}

#[test]
fn a_server_exchanges_the_traefik_pods_that_the_release_may_replace() {
    let outgoing = |tag: &str, key: &str| {
        let mut facts = given::facts(1);
        run(&mut facts, "traefik", &format!("rancher/mirrored-library-traefik:{tag}"));
        let values = ChartValues { chart: "traefik".into(), keys: vec![key.into()], ..ChartValues::default() };
        facts.cluster.as_mut().unwrap().chart_values = Some(vec![values]);
        assert_eq!(add_ons(&facts, 0).outgoing_traefik, None, "it is disabled");
        facts.nodes.iter_mut().for_each(|node| node.config.keys.retain(|it| !it.key.starts_with("disable")));
        assert_eq!(add_ons(&facts, 1).outgoing_traefik, None, "an agent replaces no add-on");
        add_ons(&facts, 0).outgoing_traefik
    };
    let old = Some("docker.io/rancher/mirrored-library-traefik:3.0.0".to_owned());
    assert_eq!(
        [outgoing("3.0.0", "logs"), outgoing("3.0.0", "image.tag"), outgoing("3.7.4", "logs")],
        [old.clone(), old, None]
    );
}

use jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::Stuck;

const WEB: &str = "Deployment shop/web";
const EARLIER: &str = "2027-01-01T10:00:00Z";
const LATER: &str = "2027-01-02T10:00:00Z";
const PACKAGED: &str = "https://%{KUBERNETES_API}%/static/charts/web.tgz";
const KINDS: [&str; 12] = [
    "Deployment",
    "DaemonSet",
    "Service",
    "Ingress",
    "IngressRoute",
    "Secret",
    "HelmChart",
    "HelmChartConfig",
    "Node",
    "NetworkPolicy",
    "Kafka",
    "Middleware",
];

type Object = (String, Value);

fn entry(manager: &str, time: &str, fields: &Value) -> Value {
    json!({ "manager": manager, "time": time, "fieldsV1": fields })
}

/// An object `shop/web` whose whole spec one manager has written.
fn object(kind: &str, spec: &Value, manager: &str, time: &str) -> Object {
    let entries = [entry(manager, time, &json!({ "f:spec": {}, "f:data": {} }))];
    let metadata =
        json!({ "namespace": "shop", "name": "web", "uid": "1", "resourceVersion": time, "managedFields": entries });
    (kind.to_owned(), json!({ "metadata": metadata, "spec": spec }))
}

fn with((kind, mut object): Object, path: &str, value: Value) -> Object {
    *path.split('.').fold(&mut object, |part, name| &mut part[name]) = value;
    (kind, object)
}

fn web(image: &str, manager: &str, time: &str) -> Object {
    let container = json!({ "name": "main", "image": image, "envFrom": [{ "secretRef": { "name": "web" } }] });
    let template = json!({ "metadata": { "labels": { "app": "web" } }, "spec": { "containers": [container] } });
    let image = json!({ "f:spec": { "f:containers": { r#"k:{"name":"main"}"#: { ".": {}, "f:image": {} } } } });
    let entries = [entry(manager, time, &json!({ "f:spec": { "f:replicas": {}, "f:template": image } }))];
    with(
        object("Deployment", &json!({ "replicas": 1, "template": template }), "", ""),
        "metadata.managedFields",
        json!(entries),
    )
}

fn old_web() -> Object {
    web("web:1", "helm", EARLIER)
}

fn snapshot(objects: &[Object], pods: &[PodState]) -> Snapshot {
    Snapshot::new(KINDS.map(|kind| (kind.to_owned(), String::new())).into(), objects, pods, LATER.parse().unwrap())
}

/// The baseline passes through the journal's format.
fn compare(before: Snapshot, now: Snapshot) -> Blame {
    Blame::new(Arc::new(serde_json::from_value(json!(before.into_baseline(None))).unwrap()), Arc::new(now))
}

fn blame(before: &[Object], now: &[Object]) -> Blame {
    compare(snapshot(before, &[]), snapshot(now, &[]))
}

fn cause(before: &[Object], now: &[Object]) -> Option<String> {
    Some(blame(before, now).excuse(WEB)?.describe(WEB).replace(" at 2027-01-02 10:00:00 UTC", ""))
}

fn route(kind: &str) -> RouteObjects {
    RouteObjects { publishers: [format!("{kind} shop/web")].into(), backends: ["Service shop/web".to_owned()].into() }
}

#[test]
fn only_a_known_writer_outside_k3s_excuses_a_change() {
    for manager in ["kubectl-set", "helm", "helm-controller", "argocd-controller"] {
        assert_eq!(cause(&[old_web()], &[web("web:2", manager, LATER)]), Some(format!("{manager} changed it")));
    }
    for manager in ["k3s", "helm-controller@n1", "kube-controller-manager", "unknown", "before-first-apply"] {
        assert_eq!(cause(&[old_web()], &[web("web:2", manager, LATER)]), None, "{manager}");
    }
    assert_eq!(cause(&[old_web()], &[with(web("web:2", "", ""), "metadata.managedFields", Value::Null)]), None);
    assert_eq!(Blame::default().excuse(WEB), None);
}

#[test]
fn the_manifests_directory_belongs_to_the_owner_except_for_what_k3s_packages() {
    for (kind, namespace, chart, is_excused) in [
        ("Deployment", "shop", "", true),
        ("Deployment", "kube-system", "", false),
        ("HelmChartConfig", "kube-system", "", true),
        ("HelmChart", "kube-system", "wiki", true),
        ("HelmChart", "kube-system", PACKAGED, false),
    ] {
        let applied = |version, time| {
            let object = object(kind, &json!({ "chart": chart, "version": version }), "deploy@n1", time);
            with(object, "metadata.namespace", json!(namespace))
        };
        let name = object_name(kind, namespace, "web");
        for now in [vec![applied(2, LATER)], vec![]] {
            assert_eq!(blame(&[applied(1, EARLIER)], &now).excuse(&name).is_some(), is_excused, "{name} {chart}");
        }
        assert_eq!(blame(&[applied(1, EARLIER)], &[applied(1, LATER)]).excuse(&name), None, "{name}");
    }
}

#[test]
fn a_new_default_a_replica_count_and_a_new_manager_excuse_nothing() {
    let scaled = with(web("web:1", "helm", LATER), "spec.replicas", json!(5));
    assert_eq!(cause(&[old_web()], &[with(scaled, "spec.template.spec.hostUsers", json!(true))]), None);
    assert_eq!(cause(&[old_web()], &[web("web:1", "kustomize-controller", LATER)]), None);
}

#[test]
fn a_helm_job_acts_for_the_owner_only_if_the_owner_changed_its_chart() {
    let release = json!({ "meta.helm.sh/release-namespace": "shop", "meta.helm.sh/release-name": "web" });
    let installed = |image, time| with(web(image, "helm", time), "metadata.annotations", release.clone());
    let chart =
        |version, time| object("HelmChart", &json!({ "chart": PACKAGED, "version": version }), "deploy@n1", time);
    let config = || object("HelmChartConfig", &json!({ "valuesContent": "a: b" }), "kubectl", LATER);
    let before = [installed("web:1", EARLIER), chart(1, EARLIER)];
    assert_eq!(cause(&before, &[installed("web:2", LATER), chart(1, EARLIER)]), None);
    assert_eq!(cause(&before, &[chart(1, EARLIER)]), None, "its job may have deleted it");
    assert_eq!(cause(&before, &[installed("web:2", LATER), chart(2, LATER), config()]), None);
    let configured = [installed("web:2", LATER), chart(1, EARLIER), config()];
    assert_eq!(cause(&before, &configured).unwrap(), "kubectl created HelmChartConfig shop/web");
    assert!(blame(&before, &configured).excuse_chart_job("shop/helm-install-web").is_some());
}

#[test]
fn an_operator_acts_for_the_owner_only_if_the_owner_changed_its_resource() {
    let owner = json!([{ "kind": "Kafka", "name": "web", "controller": true }]);
    let derived = |image, time| with(web(image, "strimzi", time), "metadata.ownerReferences", owner.clone());
    let kafka = |version, time| object("Kafka", &json!({ "version": version }), "kubectl", time);
    let before = [derived("web:1", EARLIER), kafka(1, EARLIER)];
    assert_eq!(cause(&before, &[derived("web:2", LATER), kafka(1, EARLIER)]), None);
    assert_eq!(cause(&before, &[derived("web:2", LATER), kafka(2, LATER)]).unwrap(), "kubectl changed Kafka shop/web");
}

#[test]
fn the_load_balancer_of_a_new_service_belongs_to_its_owner() {
    let labels =
        json!({ "svccontroller.k3s.cattle.io/svcname": "web", "svccontroller.k3s.cattle.io/svcnamespace": "shop" });
    let balancer = with(object("DaemonSet", &json!({ "a": 1 }), "k3s", LATER), "metadata.labels", labels);
    let now = [object("Service", &json!({ "type": "LoadBalancer" }), "kubectl", LATER), balancer];
    assert!(blame(&[], &now).excuse("DaemonSet shop/web").is_some());
    assert!(blame(&now[..1], &now).excuse("DaemonSet shop/web").is_none());
}

#[test]
fn a_route_follows_its_service_workload_secret_and_policy() {
    let secret = |time| object("Secret", &Value::Null, "kubectl", time);
    let front = [
        object("Ingress", &json!({}), "kubectl", EARLIER),
        object("Service", &json!({ "selector": { "app": "web" } }), "kubectl", EARLIER),
    ];
    let kind = |now: &[Object]| {
        let blame = blame(&[&front[..], &[old_web(), secret(EARLIER)]].concat(), &[&front[..], now].concat());
        blame.excuse_route(&route("Ingress"), &route("Ingress")).map(|it| it.kind)
    };
    let policy =
        |app| object("NetworkPolicy", &json!({ "podSelector": { "matchLabels": { "app": app } } }), "kubectl", LATER);
    assert_eq!(kind(&[old_web(), secret(EARLIER), policy("other")]), None);
    assert_eq!(kind(&[old_web(), secret(EARLIER), policy("web")]), Some(ExcuseKind::Changed));
    assert_eq!(kind(&[old_web(), secret(LATER)]), Some(ExcuseKind::Changed));
    assert_eq!(kind(&[old_web()]), Some(ExcuseKind::Changed));
    assert_eq!(kind(&[secret(EARLIER)]), Some(ExcuseKind::Removed));
    assert_eq!(kind(&[with(old_web(), "spec.replicas", json!(0))]), Some(ExcuseKind::Removed));
    assert_eq!(kind(&[with(web("web:1", "k3s", LATER), "spec.replicas", json!(0))]), None);
}

#[test]
fn a_route_that_vanishes_with_its_crd_or_with_all_others_counts() {
    let in_namespace =
        |name| with(object("IngressRoute", &json!({}), "kubectl", EARLIER), "metadata.namespace", json!(name));
    let all = ["shop", "farm", "home"].map(in_namespace);
    let is_excused = |blame: Blame| blame.excuse_route(&route("IngressRoute"), &RouteObjects::default()).is_some();
    assert!(is_excused(blame(&all[..1], &[])) && is_excused(blame(&all, &all[1..])));
    assert!(!is_excused(blame(&all, &[])));
    let mut recreated = snapshot(&[], &[]);
    recreated.kinds.insert("IngressRoute".to_owned(), "another UID".to_owned());
    assert!(!is_excused(compare(snapshot(&all[..1], &[]), recreated)));
}

#[test]
fn a_rollout_that_began_before_the_baseline_is_the_owners() {
    let rolling = |time| [with(web("web:1", "helm", time), "status", json!({ "replicas": 2, "updatedReplicas": 1 }))];
    assert_eq!(cause(&rolling(LATER), &rolling(LATER)).unwrap(), "helm changed it");
    assert_eq!(cause(&rolling(EARLIER), &rolling(EARLIER)), None, "it has long been stuck");
}

#[test]
fn a_later_writer_of_a_new_object_has_not_created_it() {
    let entries =
        [("helm", EARLIER), ("kubectl-set", LATER)].map(|(name, time)| entry(name, time, &json!({ "f:spec": {} })));
    assert_eq!(
        cause(&[], &[with(old_web(), "metadata.managedFields", json!(entries))]).unwrap(),
        "kubectl-set changed it"
    );
}

#[test]
fn a_workload_that_is_created_again_unchanged_counts() {
    assert_eq!(cause(&[old_web()], &[with(web("web:1", "longhorn-manager", LATER), "metadata.uid", json!("2"))]), None);
}

#[test]
fn an_edit_of_its_service_does_not_excuse_an_ingress_controller_that_the_release_replaced() {
    let service =
        |port, time| object("Service", &json!({ "selector": { "app": "web" }, "port": port }), "kubectl", time);
    let route = RouteObjects { publishers: ["Service shop/web".to_owned()].into(), ..RouteObjects::default() };
    let excuse = |now| blame(&[service(1, EARLIER), old_web()], &[service(2, LATER), now]).excuse_route(&route, &route);
    assert!(excuse(old_web()).is_some() && excuse(web("web:2", "k3s", LATER)).is_none());
}

#[test]
fn a_deleted_node_excuses_only_pods_that_find_no_other() {
    let node = with(object("Node", &json!({}), "k3s", EARLIER), "metadata.namespace", Value::Null);
    let pod =
        PodState { workload: WEB.to_owned(), node: Some("web".to_owned()), is_ready: true, ..PodState::default() };
    let open = |stuck| {
        let now = snapshot(&[old_web()], &[PodState { is_ready: false, stuck: Some(stuck), ..pod.clone() }]);
        compare(snapshot(&[old_web(), node.clone()], std::slice::from_ref(&pod)), now).changed_workloads()
    };
    assert_eq!(open(Stuck::NoNode { why: String::new() })[0].says, "has 0 of 1 ready after Node web was deleted");
    assert_eq!(open(Stuck::Crashes { exit_code: 1 }), []);
}

#[test]
fn old_restarts_and_those_around_a_start_of_k3s_are_no_crash_loop() {
    let ago = |minutes| LATER.parse::<Timestamp>().unwrap() - jiff::SignedDuration::from_mins(minutes);
    let is_excused = |restarts, started, ended, k3s_started| {
        let last_runs = vec![LastRun { restarts, started: ago(started), ended: ago(ended) }];
        let pods = [PodState { workload: WEB.to_owned(), last_runs, ..PodState::default() }];
        compare(snapshot(&[], &pods).into_baseline(Some(ago(k3s_started))), snapshot(&[], &pods)).excuse(WEB).is_some()
    };
    assert!(is_excused(9, 3, 1, 600) && is_excused(3, 50, 20, 600));
    assert!(!is_excused(2, 3, 1, 600));
    assert!(!is_excused(9, 31, 30, 600), "it has been stable since");
    assert!(!is_excused(9, 500, 1, 600), "a single crash");
    assert!(!is_excused(9, 8, 3, 4), "it lost its lease in the previous hop");
}

fn any_json() -> impl Strategy<Value = Value> {
    let key = prop_oneof![r#"(f:)?(spec|name|secret|replicas|selector)"#, r#"[kv]:(\{"name":"a"\}|1|\{)"#, ".{0,3}"];
    prop_oneof![Just(json!({})), Just(json!("a")), Just(json!(1))].prop_recursive(4, 24, 3, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            prop::collection::vec((key.clone(), inner), 0..3).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #[test]
    fn no_content_is_excused_without_a_write(before in any_json(), now in any_json(), fields in any_json()) {
        let entries = json!([entry("kubectl", EARLIER, &json!({ "f:spec": fields }))]);
        let with_spec = |spec| with(object("Deployment", spec, "", ""), "metadata.managedFields", entries.clone());
        prop_assert_eq!(cause(&[with_spec(&before)], &[with_spec(&now)]), None);
    }
}

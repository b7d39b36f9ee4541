//! Storage, hooks and drains in a plan.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{Digest, DisruptionBudget, Facts, HookFacts, NodePod, NodePods, Span};
use belay_plan::{DrainRequest, Plan, PlanError, StorageKind};
use serde_json::{Value, json};

use crate::given::cluster::{OLD, facts, upgrade};

fn planned(facts: &Facts, drain: Option<&DrainRequest>) -> Plan {
    let plan = upgrade(3, false).with_host_work(facts, drain, "2026-11-23".parse().unwrap()).unwrap();
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    plan
}

fn steps(plan: &Plan, node: &str) -> String {
    plan.node(node).unwrap().steps().map(|step| step.kind.name()).collect::<Vec<_>>().join(" ")
}

fn hook(name: &str) -> HookFacts {
    HookFacts { name: name.into(), sha256: Digest::of(b"a"), deadline: Span::seconds(7), updates: false, fault: None }
}

fn drain(open: &[&str], pods: Vec<NodePods>) -> DrainRequest {
    DrainRequest { within: Span::seconds(99), open_nodes: Some(open.iter().map(|it| (*it).to_owned()).collect()), pods }
}

#[test]
fn a_plan_that_uses_none_of_it_stays_as_it_is() {
    assert_eq!(planned(&facts(3, OLD), None), upgrade(3, false));
}

#[test]
fn all_of_it_comes_before_the_guard() {
    let mut facts = facts(3, OLD);
    facts.cluster.as_mut().unwrap().healthy_storage.insert("longhorn-volumes".into(), vec!["l/a".into()]);
    facts.nodes[4].helper.hooks = vec![hook("a"), hook("b")];
    let kured =
        json!({ "kind": "DaemonSet", "namespace": "ops", "name": "my-kured", "images": [], "desired": 1, "ready": 1 });
    facts.cluster.as_mut().unwrap().workloads = Some(vec![serde_json::from_value(kured).unwrap()]);
    let plan = planned(&facts, Some(&drain(&["a1", "a2"], Vec::new())));
    assert_eq!(plan.nodes[0].host.kured.as_deref(), Some("ops/my-kured"));
    assert_eq!(
        steps(&plan, "a2"),
        "fence stage kured storage baseline hooks drain arm-guard stop swap start gate soak commit"
    );
    let deadline = |id| plan.node("a2").unwrap().any_step(id).unwrap().deadline.as_seconds();
    assert_eq!((deadline("a2.hooks"), deadline("a2.drain")), (14, 99));
}

#[test]
fn the_only_node_that_takes_pods_is_not_drained() {
    let plan = planned(&facts(3, OLD), Some(&drain(&["a1"], Vec::new())));
    assert_eq!(["a1", "a2"].map(|node| steps(&plan, node).contains("drain")), [false, true]);
}

#[test]
fn a_faulty_hook_refuses_the_plan_and_a_new_one_makes_it_stale() {
    let mut facts = facts(3, OLD);
    let plan = planned(&facts, None);
    let is_valid = |facts: &Facts| plan.node("n1").unwrap().ensure_still_valid(&facts.of_node("n1").unwrap(), &[]);
    is_valid(&facts).unwrap();
    facts.nodes[0].helper.hooks = vec![hook("a")];
    assert!(matches!(is_valid(&facts), Err(PlanError::Stale(changed)) if changed[0].what == "the list of hooks on n1"));
    facts.nodes[0].helper.hooks[0].fault = Some("why".into());
    let refusal = upgrade(3, false).with_host_work(&facts, None, "2026-11-23".parse().unwrap()).unwrap_err();
    assert_eq!(refusal.to_string(), "the hook /etc/belay/hooks.d/a on n1 cannot run: why");
}

#[test]
fn the_plan_says_what_moves_what_stays_and_what_blocks() {
    let pod = |owner: &str| NodePod {
        namespace: "shop".into(),
        name: "one".into(),
        ready: true,
        owner: Some(owner.to_owned()).filter(|owner| !owner.is_empty()),
        ..NodePod::default()
    };
    let pods = vec![
        NodePod { budgets: vec!["web".into()], ..pod("Deployment web") },
        NodePod { budgets: vec!["web".into()], ready: false, ..pod("Deployment cache") },
        NodePod { empty_dirs: vec!["tmp".into()], ..pod("Deployment cache") },
        NodePod { cannot_move: Some("its volume is on this node".into()), ..pod("StatefulSet db") },
        NodePod { cannot_move: Some("it selects this node by name".into()), ..pod("Deployment till") },
        NodePod { namespace: "kube-system".into(), ..pod("Deployment coredns") },
        pod("DaemonSet logs"),
        pod(""),
    ];
    let budget = DisruptionBudget {
        namespace: "shop".into(),
        name: "web".into(),
        asks: "minAvailable 2".into(),
        healthy: 2,
        expected: 2,
    };
    let pods = NodePods { node: "a1".into(), pods, blocking_budgets: vec![budget], ..NodePods::default() };
    let plan = planned(&facts(3, OLD), Some(&drain(&["a1", "a2"], vec![pods])));
    let foreseen = plan.node("a1").unwrap().host.drain.clone().unwrap();
    let list = |names: BTreeSet<String>| Vec::from_iter(names).join("; ");
    assert_eq!(list(foreseen.moves), "Deployment shop/cache; Deployment shop/web");
    assert_eq!(list(foreseen.loses_files), "Deployment shop/cache");
    assert_eq!(
        list(foreseen.stays),
        "Deployment kube-system/coredns (the cluster needs its DNS); \
         Deployment shop/till (it selects this node by name); Pod shop/one (no controller would recreate it); \
         StatefulSet shop/db (its volume is on this node)"
    );
    assert_eq!(
        list(foreseen.blocks),
        "Deployment shop/web: PodDisruptionBudget web allows no eviction (minAvailable 2, 2 of 2 healthy)"
    );
}

/// Whether an object that changes like this holds the next node. `null` is an object that is gone.
fn holds(kind: &str, before: &Value, now: &Value) -> bool {
    let one = |object: &Value| -> BTreeMap<String, Value> {
        (!object.is_null()).then(|| ("n/a".to_owned(), object.clone())).into_iter().collect()
    };
    let mut kinds = StorageKind::all().into_iter().filter(|it| it.kind == kind);
    kinds.any(|it| !it.unwell(&it.healthy_among(&one(before)), &one(now)).is_empty())
}

#[test]
fn storage_holds_a_node_only_while_it_is_worse_than_before() {
    let volume = |state, robustness| json!({ "status": { "state": state, "robustness": robustness } });
    let [healthy, degraded] = ["healthy", "degraded"].map(|robustness| volume("attached", robustness));
    let [ok, warn, err] =
        ["OK", "WARN", "ERR"].map(|it| json!({ "status": { "ceph": { "health": format!("HEALTH_{it}") } } }));
    let database = |ready: u64, target| json!({ "spec": { "instances": 3 }, "status": { "readyInstances": ready, "currentPrimary": "a", "targetPrimary": target } });
    let [of_rook, other] = ["rook-ceph-osd", "web"].map(|name| json!({ "metadata": { "name": name } }));
    for (kind, before, now, wanted) in [
        ("Volume", &healthy, &degraded, true),
        ("Volume", &healthy, &volume("detached", "faulted"), true),
        ("Volume", &healthy, &volume("detached", "unknown"), false),
        ("Volume", &healthy, &Value::Null, false),
        ("Volume", &degraded, &degraded, false),
        ("CephCluster", &ok, &warn, true),
        ("CephCluster", &warn, &err, true),
        ("CephCluster", &warn, &warn, false),
        ("CephCluster", &warn, &ok, false),
        ("PodDisruptionBudget", &of_rook, &Value::Null, true),
        ("PodDisruptionBudget", &other, &Value::Null, false),
        ("Cluster", &database(3, "a"), &database(2, "a"), true),
        ("Cluster", &database(3, "a"), &database(3, "b"), true),
        ("Cluster", &database(3, "a"), &database(3, "a"), false),
        ("Cluster", &database(2, "a"), &database(2, "a"), false),
    ] {
        assert_eq!(holds(kind, before, now), wanted, "{before} to {now}");
    }
}

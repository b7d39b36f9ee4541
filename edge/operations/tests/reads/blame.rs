//! The release is blamed only for what it did.

use belay_operations::{Exit, Mode, Request};
use serde_json::{Value, json};

use crate::applications::{TYPO, with_image};
use crate::cluster::{Cluster, Defect, OLD};
use crate::neighbour::{Change, world_with_applications};
use crate::objects::{key_of, now};
use crate::operations::{CONTEXT, Ending, Operation, World, upgrade, upgrade_with_restarts};
use crate::reinstalls::{add_chart, helm_record};
use crate::replica_sets::{Start, merge};
use crate::sandbox::in_sandbox;

const MISTYPES: Change = |it| it.patch("kubectl-set", "deployments", "till", &with_image(TYPO));

fn upgraded_while(servers: usize, change: Change) -> Ending {
    let first_start = if servers == 1 { "n1.start" } else { "n2.start" };
    let ending =
        world_with_applications(servers).with(|it| it.neighbour.script.push((first_start, change))).run(&upgrade());
    assert!(ending.world.cluster.neighbour.script.is_empty(), "{}", ending.output);
    ending
}

/// An owner's edit of an object outside the namespace `apps`.
fn edit(cluster: &mut Cluster, (resource, namespace, name): (&str, &str, &str), spec: &Value) {
    let object = cluster.objects.get_mut(&(resource.into(), namespace.into(), name.into())).unwrap();
    let writers = json!([{ "manager": "kubectl-edit", "time": now(), "fieldsV1": { "f:spec": {} } }]);
    merge(object, &json!({ "metadata": { "managedFields": writers }, "spec": spec }));
}

fn stored(file: &str) -> Value {
    CONTEXT.state.find(None).unwrap().read(file).unwrap().unwrap_or_default()
}

#[test]
fn a_deleted_ingress_and_a_stopped_application_are_no_regression_and_no_downtime() {
    in_sandbox(|| {
        let ending = upgraded_while(1, |it| {
            it.delete("ingresses", "till");
            it.patch("kubectl", "deployments", "wiki", &json!({ "spec": { "replicas": 0 } }));
        });
        ending.assert_ends(Exit::Done, &["succeeded"]);
        let sites = stored("report.json")["sites"].take();
        let downtimes: Value = sites.as_array().unwrap().iter().map(|it| json!([it["url"], it["away"]])).collect();
        assert_eq!(downtimes, json!([["http://blog.apps.example/", "0s"], ["http://victim.apps.example/", "0s"]]));
    });
}

#[test]
fn a_mistyped_image_is_left_open_also_by_later_servers() {
    in_sandbox(|| {
        let says = "Deployment apps/till has 0 of 1 ready after kubectl-set changed it at ";
        upgraded_while(3, MISTYPES).assert_ends(Exit::Done, &[says, "http://till.apps.example/ returns 503"]);
    });
}

#[test]
fn a_policy_checks_a_changed_application_until_it_is_healthy() {
    in_sandbox(|| {
        let ending = upgraded_while(1, MISTYPES);
        ending.assert_ends(Exit::Done, &["Left open: Deployment apps/till"]);
        let reconciliation = Operation::Policy(format!("{{version: {}}}", crate::cluster::NEW));
        let still_broken = ending.world.run(&reconciliation);
        assert_eq!(stored("follow-ups.json"), Value::Null, "{}", still_broken.output);
        let fixed = ending.world.with(|it| it.deploy("kustomize-controller", "till")).run(&reconciliation);
        assert_eq!(stored("follow-ups.json")["done"][0]["worse"], json!([]), "{}", fixed.output);
    });
}

#[test]
fn a_resumed_run_knows_what_was_changed_while_it_was_interrupted() {
    in_sandbox(|| {
        let killed = upgraded_while(1, |it| it.restarts.kill_at = Some(0));
        assert_eq!(killed.exit, None);
        let world = killed.world.with(|it| it.restarts.kill_at = None).with(MISTYPES);
        let resume = Request::Resume { run: Some(CONTEXT.state.find(None).unwrap().id()) };
        world.run(&Operation::Request(resume, Mode::Yes)).assert_ends(Exit::Done, &["after kubectl-set changed it"]);
    });
}

#[test]
fn an_agent_may_join_and_is_named() {
    in_sandbox(|| {
        let ending = upgraded_while(1, |it| it.join_agent("a1", OLD));
        ending.assert_ends(Exit::Done, &[&format!("a1 joined during the run, and runs {OLD}")]);
    });
}

#[test]
fn nodes_that_join_and_leave_do_not_fail_a_rollback() {
    in_sandbox(|| {
        let Operation::Request(Request::Upgrade(mut asked), mode) = upgrade() else { panic!("no upgrade") };
        asked.nodes.without.push("a1".to_owned());
        let world = world_with_applications(3).with(|cluster| {
            cluster.join_agent("a1", OLD);
            cluster.defect = Some(Defect::OpensPort);
            cluster.neighbour.script.push(("n2.start", |it| it.remove_agent("a1")));
            cluster.neighbour.script.push(("n2.start", |it| it.join_agent("a2", OLD)));
        });
        let ending = world.run(&Operation::Request(Request::Upgrade(asked), mode));
        ending.assert_ends(Exit::WentBack, &["weakens security"]);
        assert!(ending.world.cluster.neighbour.script.is_empty());
    });
}

#[test]
fn a_workload_that_kept_restarting_causes_no_rollback() {
    in_sandbox(|| {
        let world = world_with_applications(1).with(|cluster| {
            cluster.defect = Some(Defect::CrashesApplication);
            cluster.neighbour.script.push(("n1.fence", |it| {
                let ended =
                    json!({ "exitCode": 1, "startedAt": crate::objects::now(), "finishedAt": crate::objects::now() });
                it.container_history = Some(json!({ "restartCount": 40, "lastState": { "terminated": ended } }));
                it.reconcile_applications();
            }));
        });
        world.run(&upgrade()).assert_ends(Exit::Done, &[]);
    });
}

#[test]
fn an_edit_of_a_file_in_the_manifests_directory_causes_no_rollback() {
    in_sandbox(|| {
        let ending = upgraded_while(1, |it| it.patch("deploy@n1", "deployments", "till", &with_image(TYPO)));
        ending.assert_ends(Exit::Done, &["Deployment apps/till has 0 of 1 ready after deploy@n1 changed it at "]);
    });
}

#[test]
fn an_unreachable_service_counts_unless_its_owner_changed_it() {
    in_sandbox(|| {
        let metadata = json!({ "namespace": "kube-system", "name": "cache" });
        let service = json!({ "metadata": metadata, "spec": { "clusterIP": "10.43.0.9", "ports": [{ "port": 80 }] } });
        let world = World::new(Cluster::of_servers(1)).with(|cluster| {
            cluster.objects.insert(key_of("services", &service), service);
            cluster.neighbour.script.push(("n1.swap", |it| it.closed.push("10.43.0.9:80".to_owned())));
        });
        let recovers = world.clone().with(|it| it.neighbour.script.push(("n1.back.start", |it| it.closed.clear())));
        recovers.run(&upgrade()).assert_ends(Exit::WentBack, &["can no longer reach Service kube-system/cache"]);

        let mistypes: Change =
            |it| edit(it, ("services", "kube-system", "cache"), &json!({ "selector": { "app": TYPO } }));
        let ending = world.with(|it| it.neighbour.script.push(("n1.swap", mistypes))).run(&upgrade());
        ending.assert_ends(Exit::Done, &["Service kube-system/cache is unreachable after kubectl-edit changed it"]);
        let report = stored("report.json").to_string();
        assert!(!report.contains("can reach everything") && report.contains("except Service kube-system/cache"));
    });
}

#[test]
fn a_chart_that_its_owner_broke_is_left_open() {
    in_sandbox(|| {
        let world = World::new(Cluster::of_servers(1)).with(|cluster| {
            add_chart(cluster, "deployed", Some("abort"));
            cluster.neighbour.script.push(("n1.start", |it| {
                edit(it, ("helmcharts", "kube-system", "wiki"), &json!({ "version": TYPO }));
                let status = json!({ "failed": 9, "conditions": [{ "type": "Failed", "status": "True" }] });
                let labels = json!({ "helmcharts.helm.cattle.io/chart": "wiki" });
                let metadata = json!({ "namespace": "kube-system", "name": "helm-install-wiki", "labels": labels });
                let job = json!({ "metadata": metadata, "status": status });
                for (resource, object) in [("jobs", job), ("secrets", helm_record("failed", "first"))] {
                    it.objects.insert(key_of(resource, &object), object);
                }
            }));
        });
        let says = "HelmChart kube-system/wiki has not been applied after kubectl-edit changed it";
        world.run(&upgrade()).assert_ends(Exit::Done, &[says]);
    });
}

#[test]
fn an_operator_that_fails_after_an_edit_delays_the_publication() {
    in_sandbox(|| {
        let world = World::new(Cluster::of_servers(1)).with(|cluster| {
            cluster.add_operator("kafka", Start::CrashesOnNewVersion);
            let edits: Change = |it| edit(it, ("deployments", "ops", "kafka"), &json!({ "minReadySeconds": 5 }));
            cluster.neighbour.script.push(("n1.start", edits));
        });
        let ending = world.run(&upgrade_with_restarts());
        ending.assert_ends(Exit::Done, &["Deployment ops/kafka was not shown to start", "kubectl-edit changed it"]);
        let run = CONTEXT.state.find(None).unwrap();
        let past = belay_policy::PastRun::new(&run.plan().unwrap(), &run.states().unwrap(), None, Default::default());
        assert_eq!(Vec::from_iter(past.unwrap().changed()), ["Deployment ops/kafka"]);
        assert_eq!(stored("report.json")["left-open"].as_array().unwrap().len(), 1);
    });
}

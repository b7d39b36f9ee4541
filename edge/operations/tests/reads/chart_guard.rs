//! A rollback that keeps the data downgrades K3s' charts. That must never make K3s uninstall one.

use belay_operations::request::RollbackData;
use belay_operations::{Exit, Mode};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Defect, OLD};
use crate::neighbour::Change;
use crate::objects::key_of;
use crate::operations::{Ending, Operation, World, rollback_with, upgrade};
use crate::reinstalls::helm_record;
use crate::sandbox::in_sandbox;

const CHART: &str = "traefik-crd";

fn key(resource: &str, name: &str) -> (String, String, String) {
    (resource.to_owned(), "kube-system".to_owned(), name.to_owned())
}

fn add_revision(cluster: &mut Cluster, number: u32, status: &str) {
    let mut record = helm_record(status, "first");
    let labels = json!({ "owner": "helm", "name": CHART, "status": status, "version": number.to_string() });
    record["metadata"] =
        json!({ "namespace": "kube-system", "name": format!("v{number}"), "uid": "first", "labels": labels });
    cluster.objects.insert(key_of("secrets", &record), record);
}

fn end_job(cluster: &mut Cluster, condition: &str) {
    let labels = json!({ "helmcharts.helm.cattle.io/chart": CHART });
    let metadata = json!({ "namespace": "kube-system", "name": format!("helm-install-{CHART}"), "labels": labels });
    let job = json!({ "metadata": metadata, "status": { "conditions": [{ "type": condition, "status": "True" }] } });
    cluster.objects.insert(key_of("jobs", &job), job);
}

const FAILS: Change = |it| {
    add_revision(it, 2, "failed");
    end_job(it, "Failed");
};

/// A start of K3s reruns the job, which uninstalls a failed release unless a HelmChartConfig forbids that.
const IS_SAFE: Change = |it| {
    let policy = it.objects.get(&key("helmchartconfigs", CHART)).map(|config| &config["spec"]["failurePolicy"]);
    assert_eq!(policy, Some(&json!("abort")));
};

fn world(servers: usize) -> World {
    World::new(Cluster::of_servers(servers)).with(|cluster| {
        let spec = json!({ "chart": format!("https://%{{KUBERNETES_API}}%/static/charts/{CHART}-1.tgz") });
        let chart = json!({ "metadata": { "namespace": "kube-system", "name": CHART }, "spec": spec });
        let definition = json!({ "metadata": { "name": "helmchartconfigs.helm.cattle.io" } });
        for (resource, object) in [("helmcharts", chart), ("customresourcedefinitions", definition)] {
            cluster.objects.insert(key_of(resource, &object), object);
        }
        add_revision(cluster, 1, "deployed");
        end_job(cluster, "Complete");
    })
}

fn config(ending: &Ending) -> Option<&Value> {
    assert!(ending.world.cluster.neighbour.script.is_empty(), "{}", ending.output);
    ending.world.cluster.objects.get(&key("helmchartconfigs", CHART))
}

#[test]
fn the_chart_is_protected_from_before_the_first_stop_until_the_last_server_has_committed() {
    in_sandbox(|| {
        for (servers, steps) in [(1, ["n1.stop", "n1.start"]), (3, ["n2.stop", "n1.start"])] {
            let ending =
                world(servers).with(|it| it.neighbour.script.extend(steps.map(|step| (step, IS_SAFE)))).run(&upgrade());
            ending.assert_ends(Exit::Done, &[]);
            assert_eq!(config(&ending), None);
        }
    });
}

#[test]
fn the_config_of_a_user_stays_unchanged_and_may_demand_the_rollback_copy() {
    in_sandbox(|| {
        for (spec, undo) in [
            (json!({ "valuesContent": "a: b" }), "n1 put-back"),
            (json!({ "valuesContent": "a: b", "failurePolicy": "abort" }), "n1 swap-back"),
        ] {
            let own = json!({ "metadata": { "namespace": "kube-system", "name": CHART }, "spec": spec });
            let world = world(1).with(|cluster| {
                cluster.defect = Some(Defect::OpensPort);
                cluster.objects.insert(key("helmchartconfigs", CHART), own.clone());
            });
            let ending = world.run(&upgrade());
            ending.assert_ends(Exit::WentBack, &[]);
            assert_eq!(config(&ending), Some(&own));
            assert!(ending.world.cluster.changes.iter().any(|it| it == undo), "{:?}", ending.world.cluster.changes);
        }
    });
}

#[test]
fn several_servers_have_no_rollback_copy_so_their_plan_warns_about_the_config_of_a_user() {
    in_sandbox(|| {
        let Operation::Request(request, _) = upgrade() else { panic!("no upgrade") };
        for (policy, warns) in [("reinstall", true), ("abort", false)] {
            let metadata = json!({ "namespace": "kube-system", "name": CHART });
            let own = json!({ "metadata": metadata, "spec": { "failurePolicy": policy } });
            let world = world(3).with(|it| _ = it.objects.insert(key("helmchartconfigs", CHART), own));
            let ending = world.run(&Operation::Request(request.clone(), Mode::DryRun));
            ending.assert_ends(Exit::Done, &[]);
            let warning = "K3s would uninstall the chart kube-system/traefik-crd if it failed in a rollback";
            assert_eq!(ending.output.matches(warning).count(), usize::from(warns), "{}", ending.output);
        }
    });
}

#[test]
fn a_job_that_fails_on_the_current_version_ends_the_run_before_the_stop() {
    in_sandbox(|| {
        let ending =
            world(1).with(|it| it.neighbour.script.push(("n1.fence", |it| end_job(it, "Failed")))).run(&upgrade());
        assert!(ending.output.contains("traefik-crd fails on the current version"), "{}", ending.output);
        assert!(!ending.world.cluster.was_disrupted());
    });
}

#[test]
fn a_release_that_fails_in_the_upgrade_is_deployed_again_before_the_earlier_version_starts() {
    in_sandbox(|| {
        let succeeds: Change = |it| {
            assert!(!it.objects.contains_key(&key("secrets", "v2")) && it.objects.contains_key(&key("secrets", "v1")));
            end_job(it, "Complete");
        };
        let world = world(1).with(|it| it.neighbour.script.extend([("n1.start", FAILS), ("n1.back.start", succeeds)]));
        let ending = world.run(&upgrade());
        ending.assert_ends(Exit::WentBack, &["helm-install-traefik-crd", "Nothing was lost"]);
        assert_eq!(config(&ending), None);
    });
}

#[test]
fn a_release_that_keeps_failing_in_the_downgrade_stays_protected_and_is_named() {
    in_sandbox(|| {
        let upgraded = world(1).run(&upgrade()).world.with(|cluster| {
            cluster.neighbour.script.push(("n1.stop", IS_SAFE));
            cluster.neighbour.script.push(("n1.start", |it| it.neighbour.always = Some(FAILS)));
        });
        let ending = upgraded.run(&rollback_with(&upgraded, RollbackData::Keep, Mode::Yes));
        ending.assert_ends(Exit::Done, &["keep the HelmChartConfig traefik-crd"]);
        assert!(config(&ending).is_some());
        assert_eq!(ending.world.cluster.nodes[0].version, OLD);
    });
}

/// With `abort`, the job of a failed release completes.
#[test]
fn a_job_that_completes_between_two_reads_does_not_hide_its_failed_release() {
    in_sandbox(|| {
        const COMPLETES_AFTER_A_READ: Change = |it| {
            add_revision(it, 2, "failed");
            let job = it.objects.get(&key("jobs", &format!("helm-install-{CHART}")));
            let is_running = job.is_some_and(|job| job["status"]["conditions"][0]["type"] == "Running");
            let was_read = matches!(it.reads.seen.as_slice(), [.., jobs, records]
                if jobs.name.contains("/jobs") && records.name.contains("/secrets"));
            if !is_running || was_read {
                end_job(it, "Complete");
            }
        };
        let upgraded = world(1).run(&upgrade()).world.with(|cluster| {
            cluster.neighbour.script.push(("n1.start", |it| end_job(it, "Running")));
            cluster.neighbour.script.push(("n1.start", |it| it.neighbour.always = Some(COMPLETES_AFTER_A_READ)));
        });
        let ending = upgraded.run(&rollback_with(&upgraded, RollbackData::Keep, Mode::Yes));
        ending.assert_ends(Exit::Done, &["the release status is failed", "keep the HelmChartConfig traefik-crd"]);
    });
}

#[test]
fn a_rollback_waits_for_the_job_of_its_retry() {
    in_sandbox(|| {
        const FAILS_AGAIN: Change = |it| {
            add_revision(it, 2, "failed");
            end_job(it, "Complete");
        };
        const REPLACES_THE_JOB_LATE: Change = |it| {
            it.revision += u64::from(!it.objects.contains_key(&key("jobs", &format!("helm-install-{CHART}"))));
            if it.revision == 100 {
                it.revision = 0;
                FAILS_AGAIN(it);
            }
        };
        let world = world(1).with(|cluster| {
            cluster.neighbour.script.extend([("n1.start", FAILS), ("n1.back.start", FAILS_AGAIN)]);
            cluster.neighbour.always = Some(REPLACES_THE_JOB_LATE);
        });
        world.run(&upgrade()).assert_ends(Exit::WentBack, &["not healthy yet", "keep the HelmChartConfig traefik-crd"]);
    });
}

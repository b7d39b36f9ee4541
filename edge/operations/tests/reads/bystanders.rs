//! By default an upgrade tests operators with copies, and leaves every pod of the user alone.

use belay_operations::{Exit, Mode, Request};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::operations::{CONTEXT, Ending, Operation, World, upgrade, upgrade_with_restarts};
use crate::replica_sets::{IMAGE_ID, LAST_WORDS, Start, merge};
use crate::sandbox::in_sandbox;

/// A cluster for which the upgrade is a minor one.
fn world(servers: usize, start: Start) -> World {
    World::new(Cluster::of_servers(servers)).with(|cluster| {
        cluster.nodes.iter_mut().for_each(|node| node.version = "v1.35.4+k3s1".to_owned());
        cluster.add_operator("app", start);
    })
}

fn patched(world: World, resources: &[&str], patch: &Value) -> World {
    world.with(|cluster| {
        let objects = cluster.objects.iter_mut().filter(|(key, _)| resources.contains(&key.0.as_str()));
        objects.for_each(|(_, object)| merge(object, patch));
    })
}

#[track_caller]
fn assert_pods_are_unchanged(world: &World, ending: &Ending, exit: Exit) {
    assert_eq!(ending.exit, Some(exit), "{}", ending.output);
    assert_eq!(ending.world.cluster.pods_of_operators(), world.cluster.pods_of_operators(), "{}", ending.output);
}

#[test]
fn an_application_that_only_reads_the_api_keeps_its_pod() {
    in_sandbox(|| {
        let view = json!({ "rules": [{ "apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"] }] });
        let world = patched(world(1, Start::Works), &["roles"], &view);
        for operation in [upgrade(), upgrade_with_restarts()] {
            let ending = world.run(&operation);
            assert_pods_are_unchanged(&world, &ending, Exit::Done);
            assert_eq!(ending.world.cluster.restarts.writes, 0);
        }
    });
}

#[test]
fn an_operator_with_the_tag_latest_keeps_its_pod_and_its_copy_runs_the_same_image() {
    in_sandbox(|| {
        let containers = json!([{ "name": "main", "image": "app:latest", "imagePullPolicy": "Always" }]);
        let latest = json!({ "spec": { "template": { "spec": { "containers": containers } } } });
        let world = patched(world(1, Start::Works), &["deployments", "replicasets"], &latest);
        for (operation, copies) in [(upgrade(), 2), (upgrade_with_restarts(), 0)] {
            let ending = world.run(&operation);
            assert_pods_are_unchanged(&world, &ending, Exit::Done);
            let images = ending.world.cluster.restarts.copies.iter().map(|it| &it["spec"]["containers"][0]["image"]);
            assert_eq!(Vec::from_iter(images), vec![IMAGE_ID; copies]);
            assert!(!ending.output.contains("Left open"), "{}", ending.output);
        }
    });
}

#[test]
fn no_pod_starts_on_a_node_that_lacks_the_memory() {
    in_sandbox(|| {
        let world = world(1, Start::Works).with(|cluster| cluster.restarts.lacks_memory = true);
        for operation in [upgrade(), upgrade_with_restarts()] {
            let ending = world.run(&operation);
            assert_pods_are_unchanged(&world, &ending, Exit::Done);
            assert_eq!(ending.world.cluster.restarts.writes, 0);
            assert!(ending.output.contains("it uses 1024 MiB, and n1 has 700 MiB"), "{}", ending.output);
        }
    });
}

#[test]
fn a_copy_that_crashes_on_the_new_version_rolls_back_and_no_kill_leaves_it_behind() {
    in_sandbox(|| {
        let world = world(1, Start::CrashesOnNewVersion);
        let whole = world.run(&upgrade());
        assert_pods_are_unchanged(&world, &whole, Exit::WentBack);
        assert!(whole.output.contains(LAST_WORDS), "{}", whole.output);
        assert_eq!(whole.world.cluster.restarts.writes, 4, "two copies are created and deleted");
        for write in 1..=4 {
            let killed = world.clone().with(|it| it.restarts.kill_at = Some(write)).run(&upgrade());
            assert_eq!(killed.exit, None, "{}", killed.output);
            let resume = Request::Resume { run: Some(CONTEXT.state.find(None).unwrap().id()) };
            let ending = killed.world.with(|it| it.restarts.kill_at = None).run(&Operation::Request(resume, Mode::Yes));
            assert_pods_are_unchanged(&world, &ending, Exit::WentBack);
        }
    });
}

#[test]
fn the_last_of_several_servers_also_starts_only_a_copy() {
    in_sandbox(|| {
        let world = world(3, Start::Works);
        let ending = world.run(&upgrade());
        assert_pods_are_unchanged(&world, &ending, Exit::Done);
        assert_eq!(ending.world.cluster.restarts.copies.len(), 3);
    });
}

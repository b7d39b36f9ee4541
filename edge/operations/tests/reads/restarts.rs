//! An upgrade restarts the operators, blames the release only for what the release has broken, and leaves nothing behind.

use belay_operations::{Exit, Mode, Request};
use belay_steps::RESTARTS_TIME;
use serde_json::json;

use crate::cluster::{Cluster, NEW, OLD};
use crate::objects::key_of;
use crate::operations::{CONTEXT, Ending, Operation, World, upgrade, upgrade_with_restarts};
use crate::replica_sets::{LAST_WORDS, Start, is_in_set};
use crate::sandbox::in_sandbox;

fn world(servers: usize, operators: &[(&str, Start)]) -> World {
    World::new(Cluster::of_servers(servers))
        .with(|cluster| operators.iter().for_each(|(name, start)| cluster.add_operator(name, *start)))
}

fn versions(ending: &Ending) -> Vec<&str> {
    ending.world.cluster.nodes.iter().map(|node| node.version.as_str()).collect()
}

/// Each operator has one ready pod, as its ReplicaSet makes it.
#[track_caller]
fn assert_nothing_is_left(ending: &Ending) {
    let (cluster, output) = (&ending.world.cluster, &ending.output);
    let pods = cluster.pods_of_operators();
    assert_eq!(pods.len(), cluster.restarts.operators.len(), "{pods:?}\n{output}");
    for pod in pods {
        let (metadata, is_ready) = (&pod["metadata"], pod["status"]["conditions"][0]["status"] == "True");
        let is_plain = is_in_set(pod) && metadata["labels"].as_object().unwrap().len() == 2;
        assert!(is_ready && is_plain && metadata["ownerReferences"][0]["controller"] == true, "{pod}\n{output}");
    }
}

#[test]
fn an_operator_that_cannot_start_on_the_new_version_rolls_back_all_servers_without_downtime() {
    in_sandbox(|| {
        for servers in [1, 3] {
            let world = world(servers, &[("good", Start::Works), ("kafka", Start::CrashesOnNewVersion)]);
            let ending = world.run(&upgrade_with_restarts());
            assert_eq!(
                (ending.exit, versions(&ending)),
                (Some(Exit::WentBack), vec![OLD; servers]),
                "{}",
                ending.output
            );
            assert!(
                ending.output.contains("Deployment ops/kafka starts on the previous version, but not"),
                "{}",
                ending.output
            );
            assert!(ending.output.contains(LAST_WORDS), "{}", ending.output);
            assert_eq!(ending.world.cluster.restarts.were_down, [""; 0]);
            assert_nothing_is_left(&ending);
        }
    });
}

#[test]
fn an_operator_that_crashes_when_it_takes_over_rolls_back() {
    in_sandbox(|| {
        let ending = world(1, &[("leader", Start::CrashesAsLeader)]).run(&upgrade_with_restarts());
        assert_eq!((ending.exit, versions(&ending)), (Some(Exit::WentBack), vec![OLD]), "{}", ending.output);
        assert_nothing_is_left(&ending);
    });
}

#[test]
fn what_is_not_the_fault_of_the_release_is_left_open() {
    in_sandbox(|| {
        for (servers, start, says) in [
            (1, Start::CrashesAlways, LAST_WORDS),
            (3, Start::CrashesAlways, "could not start a new pod even before the upgrade"),
            (1, Start::LacksImage, "429 Too Many Requests"),
            (1, Start::LacksImageOnNewVersion, "was not shown to start on the new version"),
        ] {
            let ending = world(servers, &[("good", Start::Works), ("odd", start)]).run(&upgrade_with_restarts());
            assert_eq!((ending.exit, versions(&ending)), (Some(Exit::Done), vec![NEW; servers]), "{}", ending.output);
            let open = ending.output.split_once("Left open: Deployment ops/odd ").unwrap_or_default().1;
            assert!(open.contains(says) && !open.contains("ops/good"), "{start:?}: {}", ending.output);
            assert_eq!(ending.world.cluster.restarts.were_down, [""; 0]);
            assert_nothing_is_left(&ending);
        }
    });
}

#[test]
fn a_patch_upgrade_restarts_nothing_by_default_and_mounts_a_volume_before_and_after() {
    in_sandbox(|| {
        let annotations = json!({ "storageclass.kubernetes.io/is-default-class": "true" });
        let class = json!({ "metadata": { "name": "local-path", "annotations": annotations }, "provisioner": "rancher.io/local-path" });
        let world = world(1, &[("kafka", Start::CrashesOnNewVersion)]);
        let ending = world.with(|it| drop(it.objects.insert(key_of("storageclasses", &class), class))).run(&upgrade());
        let cluster = &ending.world.cluster;
        assert_eq!((ending.exit, cluster.restarts.created_pods), (Some(Exit::Done), 0), "{}", ending.output);
        let changes = cluster.changes.iter().filter(|it| ["canary volume", "n1 stop"].contains(&it.as_str()));
        assert_eq!(Vec::from_iter(changes), ["canary volume", "n1 stop", "canary volume"]);
        assert!(cluster.objects.keys().all(|key| !key.2.starts_with("belay-")), "{:?}", cluster.objects.keys());
    });
}

#[test]
fn ten_operators_restart_one_at_a_time_and_within_the_limit() {
    in_sandbox(|| {
        let names: Vec<String> = (0..10).map(|number| format!("operator{number}")).collect();
        let operators: Vec<(&str, Start)> = names.iter().map(|name| (name.as_str(), Start::Works)).collect();
        // The time is virtual.
        let ending = world(1, &operators).run_with(&upgrade_with_restarts(), None, 2 * RESTARTS_TIME.duration());
        assert!(ending.exit == Some(Exit::Done) && !ending.output.contains("Left open"), "{}", ending.output);
        let restarts = &ending.world.cluster.restarts;
        assert_eq!((restarts.created_pods, restarts.most_extra_pods), (20, 1));
        assert_eq!(restarts.were_down, [""; 0]);
        assert_nothing_is_left(&ending);
    });
}

#[test]
fn a_kill_after_any_write_of_a_restart_leaves_nothing_after_a_resume() {
    in_sandbox(|| {
        for (servers, start) in [(1, Start::Works), (1, Start::CrashesOnNewVersion), (3, Start::CrashesOnNewVersion)] {
            let world = world(servers, &[("issuer", start)]);
            let whole = world.run(&upgrade_with_restarts());
            assert!(whole.world.cluster.restarts.writes >= 5);
            for write in 1..=whole.world.cluster.restarts.writes {
                let killed = world.clone().with(|it| it.restarts.kill_at = Some(write)).run(&upgrade_with_restarts());
                assert_eq!(killed.exit, None, "{}", killed.output);
                let resume = Request::Resume { run: Some(CONTEXT.state.find(None).unwrap().id()) };
                let ending =
                    killed.world.with(|it| it.restarts.kill_at = None).run(&Operation::Request(resume, Mode::Yes));
                assert_eq!(
                    (ending.exit, versions(&ending)),
                    (whole.exit, versions(&whole)),
                    "{start:?} {write}: {}",
                    ending.output
                );
                assert_eq!(ending.world.cluster.restarts.were_down, [""; 0]);
                assert_nothing_is_left(&ending);
            }
        }
    });
}

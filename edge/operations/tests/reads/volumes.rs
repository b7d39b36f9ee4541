//! A rollback changes the objects of volumes, and not their files. It must say so before, and check the workloads after.

use belay_operations::{Exit, Mode};
use belay_steps::{LocalVolumes, VolumeDirectory};
use serde_json::json;

use crate::cluster::{Cluster, OLD};
use crate::objects::{deployment, key_of, pod};
use crate::operations::{Operation, World, rollback};
use crate::sandbox::in_sandbox;

const MOUNT_ERROR: &str = "MountVolume.NewMounter initialization failed: path \"/mnt/db\" does not exist";

fn volume(name: &str) -> VolumeDirectory {
    let (claim, node) = (Some(format!("shop/{name}")), Some("n1".to_owned()));
    VolumeDirectory { volume: format!("pvc-{name}"), claim, path: format!("/mnt/{name}"), node }
}

/// Since the upgrade, `db` was deleted with its files, `retained` without them, and `uploads` was created.
fn world() -> World {
    ["retained", "uploads", "kept"].into_iter().for_each(|name| std::fs::create_dir(volume(name).path).unwrap());
    let event = json!({
        "metadata": { "namespace": "shop", "name": "e" }, "involvedObject": { "kind": "Pod", "uid": "db" },
        "type": "Warning", "reason": "FailedMount", "message": MOUNT_ERROR,
    });
    let restored =
        [("deployments", deployment("shop", "db", false)), ("pods", pod("shop", "db", false)), ("events", event)];
    World::upgraded(Cluster::of_servers(1)).with(|cluster| {
        let (earlier, present) = (["db", "retained", "kept"].map(volume), ["kept", "uploads"].map(volume));
        cluster.volumes = LocalVolumes { earlier: earlier.into(), present: Some(present.into()) };
        cluster.reverted_files = vec!["/var/lib/rancher/k3s/server/audit.yaml".to_owned()];
        cluster.restored_objects = restored.map(|(resource, object)| (key_of(resource, &object), object)).into();
    })
}

#[test]
fn volumes_and_reverted_files_are_named_before_the_first_change() {
    in_sandbox(|| {
        let world = world();
        let Operation::Request(request, _) = rollback(&world) else { panic!() };
        for mode in [Mode::Yes, Mode::DryRun] {
            let ending = world.run(&Operation::Request(request.clone(), mode));
            let line = |name: &str| ending.output.lines().find(|line| line.contains(name)).unwrap_or_default();
            assert!(
                line("shop/db").contains("without its files") && line("shop/db").contains("/mnt/db"),
                "{}",
                ending.output
            );
            assert!(line("/mnt/uploads").contains("loses its claim shop/uploads"), "{}", ending.output);
            assert_eq!((line("retained"), line("shop/kept")), ("", ""), "these keep their files");
            assert_ne!(line("server/audit.yaml"), "");
            assert_eq!(ending.world.cluster.changes, [""; 0]);
        }
    });
}

#[test]
fn a_workload_that_does_not_start_is_left_open_and_the_rollback_stays() {
    in_sandbox(|| {
        let world = world();
        let ending = world.run(&world.confirm(&rollback(&world)));
        assert_eq!((ending.exit, ending.world.cluster.nodes[0].version.as_str()), (Some(Exit::Done), OLD));
        let open = ending.output.split_once("Left open: ").unwrap_or_default().1;
        assert!(open.contains("Deployment shop/db") && open.contains(MOUNT_ERROR), "{}", ending.output);
        assert!(!ending.output.contains("passed all health checks"), "{}", ending.output);
    });
}

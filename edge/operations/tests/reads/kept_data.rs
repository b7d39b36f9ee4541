//! A rollback of a single server keeps the data, unless the user or the state of the data demands otherwise.

use belay_operations::request::RollbackData;
use belay_operations::{Exit, Mode, Request};
use belay_plan::RollbackMode;
use serde_json::json;

use crate::cluster::{Cluster, Defect, NEW, OLD};
use crate::neighbour::{Change, world_with_applications};
use crate::operations::{Ending, Operation, World, rollback, rollback_with, upgrade};
use crate::sandbox::in_sandbox;

/// What people and controllers did in the trials on a real K3s.
const WRITES: Change = |it| {
    it.delete("ingresses", "till");
    it.write("kubectl", "secrets", "new", &json!({ "data": { "key": "dmFsdWU=" } }));
    it.write("k3s", "cronjobs", "bills", &json!({ "status": { "lastScheduleTime": "2026-06-01T10:11:00Z" } }));
    it.join_agent("a1", OLD);
};

/// Which of those writes the cluster has.
fn writes(ending: &Ending) -> [bool; 4] {
    let has =
        |resource: &str, name: &str| ending.world.cluster.objects.keys().any(|key| key.0 == resource && key.2 == name);
    [!has("ingresses", "till"), has("secrets", "new"), has("cronjobs", "bills"), has("nodes", "a1")]
}

fn busy_world(defect: Defect) -> World {
    world_with_applications(1).with(|cluster| {
        cluster.defect = Some(defect);
        cluster.neighbour.script.push(("n1.start", WRITES));
    })
}

fn upgraded_and_written() -> World {
    let ending = world_with_applications(1).run(&upgrade());
    ending.assert_ends(Exit::Done, &[]);
    ending.world.with(WRITES)
}

fn version(ending: &Ending) -> &str {
    &ending.world.cluster.nodes[0].version
}

#[test]
fn an_automatic_rollback_keeps_every_write_unless_the_user_chose_the_restore() {
    in_sandbox(|| {
        let policy = |more: &str| Operation::Policy(format!("{{version: {NEW}, soak: 1s{more}}}"));
        let Operation::Request(Request::Upgrade(mut asked), mode) = upgrade() else { panic!("no upgrade") };
        asked.way_back = Some(RollbackMode::Keep);
        for (operation, keeps) in [
            (upgrade(), true),
            (policy(""), true),
            (Operation::Request(Request::Upgrade(asked), mode), false),
            (policy(", rollbackMode: restore-datastore"), false),
        ] {
            let ending = busy_world(Defect::OpensPort).run(&operation);
            ending.assert_ends(Exit::WentBack, if keeps { &["Data: Nothing was lost."] } else { &[] });
            assert_eq!((version(&ending), writes(&ending)), (OLD, [keeps; 4]), "{}", ending.output);
        }
    });
}

#[test]
fn damaged_data_gets_the_rollback_copy() {
    in_sandbox(|| {
        let ending = busy_world(Defect::DamagesData).run(&upgrade());
        ending.assert_ends(Exit::WentBack, &["The rollback copy was restored, because the datastore is corrupt."]);
        assert_eq!((version(&ending), writes(&ending)), (OLD, [false; 4]));
    });
}

#[test]
fn an_application_that_stays_unhealthy_never_costs_the_data() {
    in_sandbox(|| {
        // Nobody has signed this change, so it counts against the release.
        let breaks: Change = |it| it.delete("configmaps", "wiki");
        let world = busy_world(Defect::OpensPort).with(|it| it.neighbour.script.push(("n1.back.start", breaks)));
        let ending = world.run(&upgrade());
        assert!(ending.output.contains("apps/wiki"), "{}", ending.output);
        assert_eq!((version(&ending), writes(&ending)), (OLD, [true; 4]), "{}", ending.output);
    });
}

#[test]
fn a_manual_rollback_keeps_later_writes_also_if_k3s_no_longer_starts() {
    in_sandbox(|| {
        for is_running in [true, false] {
            let world = upgraded_and_written().with(|it| it.node("n1").is_running = is_running);
            let ending = world.run(&rollback_with(&world, RollbackData::Keep, Mode::Yes));
            ending.assert_ends(Exit::Done, &[]);
            assert_eq!((version(&ending), writes(&ending)), (OLD, [true; 4]), "{}", ending.output);
            let place = |step: &str| ending.world.cluster.changes.iter().position(|it| it == step).unwrap();
            assert!(place("n1 prove-backup") < place("n1 stop"));

            let again = ending.world.with(|it| it.remove_agent("a1")).run(&upgrade());
            again.assert_ends(Exit::Done, &[]);
            assert_eq!(version(&again), NEW);
        }
    });
}

#[test]
fn a_manual_rollback_returns_to_the_newer_version_if_the_earlier_one_is_unhealthy() {
    in_sandbox(|| {
        let world = upgraded_and_written().with(|cluster| {
            cluster.neighbour.script.push(("n1.swap", |it| it.closed.push("10.43.0.10:53".to_owned())));
            cluster.neighbour.script.push(("n1.back.start", |it| it.closed.clear()));
        });
        let ending = world.run(&rollback_with(&world, RollbackData::Keep, Mode::Yes));
        ending.assert_ends(Exit::WentBack, &["can no longer reach"]);
        assert_eq!((version(&ending), writes(&ending)), (NEW, [true; 4]), "{}", ending.output);
    });
}

#[test]
fn a_manual_rollback_compares_the_objects_after_the_downgrade() {
    in_sandbox(|| {
        for servers in [1, 3] {
            let world = World::upgraded(Cluster::of_servers(servers));
            let ending = world.run(&rollback_with(&world, RollbackData::Keep, Mode::Yes));
            ending.assert_ends(Exit::Done, &["Data: Nothing was lost."]);
        }
    });
}

#[test]
fn a_plain_rollback_stays_a_preview_and_a_terminal_asks() {
    in_sandbox(|| {
        let world = World::upgraded(Cluster::of_servers(1));
        let recommended = format!("(recommended): belay rollback {} --rollback-mode binary-only", world.first_run());
        for (operation, says) in [
            (rollback(&world), recommended),
            (rollback_with(&world, RollbackData::Offer, Mode::Ask), format!("Roll back to {OLD}, and keep the data?")),
        ] {
            let ending = world.run(&operation);
            assert!(ending.output.contains(&says), "{}", ending.output);
            assert_eq!(ending.world.cluster.changes, [""; 0]);
        }
    });
}

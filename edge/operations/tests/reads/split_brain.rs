//! A restore of some servers must not start a second cluster beside the others.

use belay_facts::ErrorCode;
use belay_operations::Exit;

use crate::cluster::Cluster;
use crate::operations::{Ending, World, confirmed_restore};
use crate::sandbox::in_sandbox;

const TEMPLATED: &str = "/etc/hosts.yml";

/// Three servers after an upgrade. K3s is stopped on `n1`, so its API tells nothing about the others.
fn with_first_stopped() -> World {
    let hosts = "    n2: {ansible_host: 127.0.0.12}\n    n3: {ansible_host: 127.0.0.13}\n";
    std::fs::write(TEMPLATED, format!("server:\n  vars: {{ansible_user: '{{{{ admin }}}}'}}\n  hosts:\n{hosts}"))
        .unwrap();
    World::upgraded(Cluster::of_servers(3)).with(|cluster| cluster.node("n1").is_running = false)
}

#[track_caller]
fn assert_refused(ending: &Ending, words: &str) {
    assert_eq!(ending.world.cluster.changes, [""; 0], "{:?}\n{}", ending.world.cluster.violations, ending.output);
    assert_eq!(ending.exit, Some(Exit::No));
    assert!(ending.output.contains(words), "{}", ending.output);
}

#[test]
fn an_unreadable_inventory_entry_does_not_hide_a_live_majority() {
    in_sandbox(|| {
        let world = with_first_stopped();
        let restore = confirmed_restore(&world, &["n2", "n3"], Some(TEMPLATED));
        assert_refused(&world.run(&restore), "n2, n3 would keep running as the old cluster");
        // Their ports are silent, but the inventory may lead to them by another route.
        let lost = world.with(|cluster| ["n2", "n3"].into_iter().for_each(|name| cluster.lose(name)));
        let ending = lost.run(&restore);
        assert_refused(&ending, "{{ admin }}");
        assert_eq!(ending.error.unwrap().code, ErrorCode::PreconditionFailed, "a retry would not fix the inventory");
    });
}

#[test]
fn servers_that_joined_after_the_backup_count_too() {
    in_sandbox(|| {
        let joined = ["n2", "n3"];
        let world =
            with_first_stopped().with(|it| joined.into_iter().for_each(|name| it.node(name).joined_later = true));
        assert_refused(
            &world.run(&confirmed_restore(&world, &[], None)),
            "n2, n3 would keep running as the old cluster",
        );
        // The hint says to stop them, and to name them.
        let stopped = world.with(|cluster| joined.into_iter().for_each(|name| cluster.node(name).is_running = false));
        let ending = stopped.run(&confirmed_restore(&stopped, &joined, None));
        assert_eq!(ending.exit, Some(Exit::Done), "{}", ending.output);
    });
}

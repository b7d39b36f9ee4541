//! A resumed restore must not keep K3s down for a server that it cannot reach.

use std::time::Duration;

use belay_operations::{Mode, Request};

use crate::cluster::Cluster;
use crate::faults::{Failure, Fault, Read};
use crate::operations::{Operation, World, confirmed_restore};
use crate::sandbox::in_sandbox;

#[test]
fn stopped_servers_start_again_with_their_data_if_another_one_is_unreachable() {
    in_sandbox(|| {
        let world = World::upgraded(Cluster::of_servers(3));
        let restarted = "Belay restarted K3s there, but did not wait for it";
        for (hangs, lost, about_n1) in [
            (vec!["n3"], "n3", restarted),
            (vec!["n2"], "n2", restarted),
            (vec!["n1", "n2"], "n2", "Belay began to stop K3s there, and it may still be down"),
        ] {
            let hanging = world.clone().with(|it| it.hang_at_stop = hangs.iter().map(ToString::to_string).collect());
            let killed = hanging.run(&confirmed_restore(&world, &[], None));
            assert_eq!(killed.exit, None, "{}", killed.output);

            let run = killed.world.cluster.nodes[0].open_run.clone();
            let resume = Operation::Request(Request::Resume { run }, Mode::Yes);
            let read = Read { node: lost.to_owned(), name: "login".to_owned(), after: "plan".to_owned(), nth: 0 };
            let ending = killed.world.with(|it| it.hang_at_stop.clear()).run_with(
                &resume,
                Some(Fault { read, failure: Failure::Error, is_persistent: true }),
                Duration::from_secs(3000),
            );
            let nodes: Vec<_> = ending.world.cluster.nodes.iter().map(|it| (it.is_running, it.is_restored)).collect();
            assert_eq!(nodes, [(true, false); 3], "{lost}: {}", ending.output);
            assert!(ending.error.is_some() && ending.output.contains("Permission denied"), "{}", ending.output);

            let output = ending.world.run(&resume).output;
            assert!(output.contains(about_n1), "{hangs:?}: {output}");
            assert!(output.contains("has not verified that K3s is ready again on n2, n3."), "{hangs:?}: {output}");
            assert_eq!(
                output.matches("`k3s kubectl get --raw /readyz` on each control plane node").count(),
                1,
                "{output}"
            );
        }
    });
}

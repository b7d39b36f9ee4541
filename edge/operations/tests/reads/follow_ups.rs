//! What an acceptance of a follow-up covers.

use std::time::Duration;

use belay_facts::Span;
use belay_operations::{Exit, Request};

use crate::cluster::{Cluster, NEW};
use crate::faults::{Failure, Fault, Read};
use crate::operations::{CONTEXT, Operation, World, upgrade};
use crate::sandbox::in_sandbox;

/// Runs the follow-up that is due while this read fails, and then accepts it. Returns whether there was anything to accept.
fn accept_after_failed_read(world: &mut World, name: &str) -> bool {
    let read = Read { node: "n1".into(), name: name.into(), after: "plan".into(), nth: 0 };
    let fault = Fault { read, failure: Failure::Error, is_persistent: true };
    let policy = Operation::Policy(format!("{{version: {NEW}}}"));
    let followed = world.run_with(&policy, Some(fault), Duration::from_secs(3000));
    let run = CONTEXT.state.run(&world.first_run());
    let follow_up = run.follow_ups().unwrap().unwrap().done.pop().unwrap();
    assert!(followed.world.cluster.reads.has_failed, "{:#?}", followed.world.cluster.reads.seen);
    assert!(follow_up.worse[0].contains("could not look"), "{follow_up:?}");
    assert!(follow_up.worse_ids[0].ends_with(":api-unavailable"), "the ID lacks the cause: {follow_up:?}");
    let accepted = followed.world.run(&Operation::Accept(run.id()));
    *world = accepted.world;
    accepted.exit == Some(Exit::Done)
}

#[test]
fn accepting_one_failed_read_does_not_cover_another() {
    in_sandbox(|| {
        let Operation::Request(Request::Upgrade(mut asked), mode) = upgrade() else { panic!("no upgrade") };
        // Each operation starts one hour after the previous one, and each follow-up here takes two operations.
        asked.follow_ups = [30, 150, 270, 390].map(|minutes| Span::seconds(minutes * 60)).to_vec();
        let mut world =
            World::new(Cluster::of_servers(1)).run(&Operation::Request(Request::Upgrade(asked), mode)).world;
        let services = "GET /api/v1/namespaces/kube-system/services";
        assert!(accept_after_failed_read(&mut world, services));
        assert!(!accept_after_failed_read(&mut world, services), "the same failure is accepted already");
        assert!(accept_after_failed_read(&mut world, "GET /apis/apps/v1/deployments"));
        assert!(accept_after_failed_read(&mut world, "GET /apis/apiregistration.k8s.io/v1/apiservices"));
        assert_eq!(CONTEXT.state.run(&world.first_run()).follow_ups().unwrap().unwrap().done.len(), 4);
    });
}

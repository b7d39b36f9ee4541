//! A script can tell the causes of refusals apart.

use std::time::Duration;

use belay_facts::ErrorCode;
use belay_operations::{Mode, Request};

use crate::cluster::{Cluster, NEW};
use crate::faults::{Failure, Fault, Read};
use crate::neighbour::Change;
use crate::operations::{Ending, Operation, World, upgrade};
use crate::sandbox::in_sandbox;
use crate::scenarios::with_helm_at_work;

const A_DAY: Duration = Duration::from_secs(24 * 3600);

#[track_caller]
fn assert_code(ending: &Ending, place: &str, code: ErrorCode) {
    assert!(ending.output.contains(&format!("code of the {place}: \"{code}\"")), "{}", ending.output);
    assert!(!ending.world.cluster.was_disrupted());
}

#[test]
fn an_unreachable_node_is_retryable_and_a_blocker_is_not() {
    in_sandbox(|| {
        let unreachable = World::new(Cluster::of_servers(3)).with(|it| it.lose("n3")).run(&upgrade()).error.unwrap();
        assert_eq!(
            (unreachable.code, unreachable.is_retryable()),
            (ErrorCode::NodeUnreachable, true),
            "{unreachable:?}"
        );
        assert!(unreachable.blockers().is_empty());

        let newer = World::new(Cluster::of_servers(1)).with(|it| it.node("n1").version = "v1.37.1+k3s1".into());
        let blocked = newer.run(&upgrade()).error.unwrap();
        assert_eq!((blocked.code, blocked.is_retryable()), (ErrorCode::Blocked, false), "{blocked:?}");
        assert!(blocked.blockers().iter().any(|finding| finding.rule.contains("downgrade")), "{blocked:?}");
    });
}

#[test]
fn a_wait_for_helm_or_for_the_quorum_ends_as_a_timeout() {
    in_sandbox(|| {
        let busy = with_helm_at_work(&World::new(Cluster::of_servers(1)));
        assert_code(&busy.run_with(&upgrade(), None, A_DAY), "report", ErrorCode::TimedOut);

        let fails: Change = |cluster| cluster.node("n3").is_etcd_unhealthy = true;
        let unhealthy = World::new(Cluster::of_servers(3)).with(|it| it.neighbour.script.push(("n3.stage", fails)));
        assert_code(&unhealthy.run_with(&upgrade(), None, A_DAY), "report", ErrorCode::TimedOut);
    });
}

#[test]
fn a_policy_reports_an_unreachable_node_and_not_missing_facts() {
    in_sandbox(|| {
        let read = Read { node: "n1".into(), name: "login".into(), after: "plan".into(), nth: 0 };
        let fault = Fault { read, failure: Failure::Garbage, is_persistent: true };
        let policy = Operation::Policy(format!("{{version: {NEW}}}"));
        let ending = World::new(Cluster::of_servers(1)).run_with(&policy, Some(fault), A_DAY);
        assert_code(&ending, "policy", ErrorCode::NodeUnreachable);
    });
}

#[test]
fn resuming_a_run_that_has_ended_is_not_reported_as_nothing_to_do() {
    in_sandbox(|| {
        let world = World::upgraded(Cluster::of_servers(1));
        let ending = world.run(&Operation::Request(Request::Resume { run: Some(world.first_run()) }, Mode::Yes));
        assert_eq!(ending.error.map(|error| error.code), Some(ErrorCode::PreconditionFailed), "{}", ending.output);
    });
}

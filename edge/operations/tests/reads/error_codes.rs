//! A script can tell the causes of refusals apart.

use belay_facts::ErrorCode;

use crate::cluster::Cluster;
use crate::operations::{World, upgrade};
use crate::sandbox::in_sandbox;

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

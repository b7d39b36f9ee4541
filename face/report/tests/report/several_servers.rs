//! Tests what the plan for several servers says before anybody agrees to it.

#[path = "../../../../core/engine/tests/engine/rollout/plans.rs"]
mod plans;

use belay_plan::Part;
use belay_report::{Style, cluster_plan_text};

fn text(parts: Vec<Part>) -> String {
    let text = cluster_plan_text(&plans::made(parts), Style { width: 200, ..Style::default() });
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn three_servers_keep_the_api_up() {
    let text = text(Vec::new());
    assert!(
        text.contains("servers: n1 from v1.35.4+k3s1, n2 from v1.35.4+k3s1, n3 from v1.35.4+k3s1, one after another"),
        "{text}"
    );
    assert!(text.contains("The API stays up"), "{text}");
    assert!(!text.contains("no server can be rolled back"), "{text}");
}

#[test]
fn the_point_of_no_return_is_named() {
    let etcd = Part { name: "etcd".into(), from: Some("3.6".into()), to: Some("3.7".into()) };
    let text = text(vec![etcd]);
    assert!(text.contains("Once n3 has started, no server can be rolled back"), "{text}");
    assert!(text.contains("3.6 can no longer start on it"), "{text}");
}

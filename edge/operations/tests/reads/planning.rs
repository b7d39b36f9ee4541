//! Pins what planning does: the order of its refusals, and the plans that it makes.

use belay_facts::Digest;
use belay_operations::request::{Reboot, Upgrade};
use belay_operations::{Exit, Mode, Request};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::operations::{CONTEXT, Operation, World, reboot, upgrade, upgrade_with_restarts};
use crate::replica_sets::Start;
use crate::sandbox::in_sandbox;

/// A mistake in a request, and a part of the error for it.
type Mistake<R> = (fn(&mut R), &'static str);

const FAILING_CHECK: &str = "/etc/failing-check.yaml";

/// Makes all mistakes at once, and then corrects them from the first to the last. Each time, the first one is refused.
fn assert_refused_in_order<R: Clone>(usual: &R, mistakes: &[Mistake<R>], request: fn(Box<R>) -> Request) {
    std::fs::write(FAILING_CHECK, "checks: [{name: stock, command: [/bin/false]}]").unwrap();
    let world = World::new(Cluster::of_servers(1));
    for (first, (_, expected)) in mistakes.iter().enumerate() {
        let mut asked = usual.clone();
        mistakes[first..].iter().rev().for_each(|(make, _)| make(&mut asked));
        let ending = world.run(&Operation::Request(request(Box::new(asked)), Mode::Yes));
        let error = ending.output.split_once("error: ").map_or("", |(_, error)| error);
        assert!(error.contains(expected), "expected {expected:?}:\n{}", ending.output);
        assert_eq!(ending.world.cluster.changes, [""; 0]);
    }
}

#[test]
fn an_upgrade_refuses_options_first_then_findings_and_downloads_last() {
    in_sandbox(|| {
        let Operation::Request(Request::Upgrade(usual), _) = upgrade() else { panic!("no upgrade") };
        let mistakes: &[Mistake<Upgrade>] = &[
            (|it| it.encrypt_to = vec!["/nowhere/keys".into()], "/nowhere/keys"),
            (|it| it.approval = Some("/nowhere/approval".into()), "/nowhere/approval"),
            (|it| it.accept = vec!["no-such-rule".into()], "no-such-rule"),
            (|it| it.to = "1.36.x y".into(), "1.36.x y"),
            (|it| it.plan_file = Some("/nowhere/plan.yaml".into()), "/nowhere/plan.yaml"),
            (|it| it.nodes.inventory = Some("/nowhere/hosts".into()), "/nowhere/hosts"),
            (|it| it.checks.file = Some("/nowhere/checks.yaml".into()), "/nowhere/checks.yaml"),
            (|it| it.nodes.without = vec!["n9".into()], "n9"),
            (|it| it.canaries = vec!["agent-9".into()], "agent-9"),
            (|it| it.to = "v1.36.1+k3s1".into(), "belay-path-downgrade"),
            (|it| it.checks.file = Some(FAILING_CHECK.into()), "stock"),
            (|it| it.to = "v1.36.4+k3s1".into(), "v1.36.4"),
        ];
        assert_refused_in_order(&*usual, mistakes, Request::Upgrade);
    });
}

#[test]
fn a_reboot_refuses_in_the_same_order() {
    in_sandbox(|| {
        let Operation::Request(Request::Reboot(usual), _) = reboot() else { panic!("no reboot") };
        let mistakes: &[Mistake<Reboot>] = &[
            (|it| it.encrypt_to = vec!["/nowhere/keys".into()], "/nowhere/keys"),
            (|it| it.accept = vec!["no-such-rule".into()], "no-such-rule"),
            (|it| it.nodes.inventory = Some("/nowhere/hosts".into()), "/nowhere/hosts"),
            (|it| it.checks.file = Some("/nowhere/checks.yaml".into()), "/nowhere/checks.yaml"),
            (|it| it.nodes.without = vec!["n9".into()], "n9"),
            (|it| it.checks.file = Some(FAILING_CHECK.into()), "stock"),
        ];
        assert_refused_in_order(&*usual, mistakes, Request::Reboot);
    });
}

/// Removes what depends on the clock, or on the mock's random CA.
fn without_volatile(value: &mut Value) {
    const VOLATILE: [&str; 6] = ["id", "digest", "parent", "date", "facts", "ca"];
    match value {
        Value::Object(members) => {
            members.retain(|name, member| !VOLATILE.contains(&name.as_str()) || member.is_object());
            members.values_mut().for_each(without_volatile);
        }
        Value::Array(items) => items.iter_mut().for_each(without_volatile),
        _ => {}
    }
}

/// If you change plans on purpose, compare the printed plan with that of the commit before, and then update its digest.
#[test]
fn the_same_cluster_gets_the_same_plan() {
    in_sandbox(|| {
        let with_operator = World::new(Cluster::of_servers(1)).with(|it| it.add_operator("issuer", Start::Works));
        let cases = [
            (with_operator, upgrade_with_restarts(), "0362d6cf8d02c8d1"),
            (World::new(Cluster::of_servers(3)), upgrade(), "58933be614c3585c"),
            (World::new(Cluster::of_servers(3)), reboot(), "f109505df7c8c269"),
        ];
        for (world, operation, expected) in cases {
            assert_eq!(world.run(&operation).exit, Some(Exit::Done));
            let run = CONTEXT.state.find(None).unwrap();
            let mut plan = json!(run.plan().unwrap().nodes);
            without_volatile(&mut plan);
            assert_eq!(Digest::of_json(&plan).unwrap().hex().get(..16), Some(expected), "{plan:#}");
        }
    });
}

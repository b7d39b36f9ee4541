//! What one reconciliation of a policy does, and what the next one remembers.

use belay_operations::Exit;

use crate::cluster::{Cluster, Defect, NEW, OLD};
use crate::operations::{Ending, Operation, World};
use crate::sandbox::in_sandbox;

fn reconcile(world: &World, more: &str) -> Ending {
    world.run(&Operation::Policy(format!("{{version: {NEW}, soak: 1s{more}}}")))
}

/// Asserts the policy's state, whether this reconciliation has stopped K3s, and the version afterwards.
fn assert_ends(ending: &Ending, state: &str, was_disrupted: bool, version: &str) {
    let cluster = &ending.world.cluster;
    assert!(ending.output.contains(&format!("{state}: ")), "not {state}:\n{}", ending.output);
    assert_eq!((cluster.was_disrupted(), &*cluster.nodes[0].version), (was_disrupted, version), "{}", ending.output);
}

#[test]
fn a_policy_waits_for_its_window_and_for_approval_and_upgrades_once() {
    in_sandbox(|| {
        let world = World::new(Cluster::of_servers(1));
        let far_day = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(4 * 24);
        let day = far_day.strftime("%a").to_string().to_lowercase();
        let window = format!(", window: {{days: [{day}], startTime: '12:00', endTime: '14:00', timeZone: UTC}}");
        assert_ends(&reconcile(&world, &window), "Waiting", false, OLD);
        assert_ends(&reconcile(&world, ", approval: true"), "NeedsApproval", false, OLD);

        let upgraded = reconcile(&world, "");
        assert_ends(&upgraded, "UpToDate", true, NEW);
        upgraded.assert_ends(Exit::Done, &["code of the report: null", "code of the policy: null"]);
        let again = reconcile(&upgraded.world, "");
        assert_ends(&again, "UpToDate", false, NEW);
        assert_eq!((again.exit, again.steps), (Some(Exit::Done), vec![]));
    });
}

#[test]
fn a_policy_does_not_repeat_an_upgrade_that_was_rolled_back() {
    in_sandbox(|| {
        let world = World::new(Cluster::of_servers(1)).with(|cluster| cluster.defect = Some(Defect::OpensPort));
        let failed = reconcile(&world, "");
        assert_ends(&failed, "WentBack", true, OLD);
        for place in ["report", "policy"] {
            let code = format!("code of the {place}: \"health-check-failed\"");
            assert!(failed.output.contains(&code), "{}", failed.output);
        }
        assert_ends(&reconcile(&failed.world, ""), "WentBack", false, OLD);
    });
}

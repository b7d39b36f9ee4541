//! Which release a rehearsal takes. The mirror has none of them, so an error names the one that Belay has asked for.

use belay_operations::request::{Checks, Mode, RehearsalOptions, Request};

use crate::cluster::Cluster;
use crate::operations::{Operation, World, upgrade};
use crate::sandbox::in_sandbox;

fn rehearse(from: &str, to: &str) -> String {
    let Operation::Request(Request::Upgrade(usual), _) = upgrade() else { panic!("no upgrade") };
    let (to, soak, source, checks) = (to.to_owned(), usual.soak, usual.source, Checks::default());
    let release =
        Some(Box::new(RehearsalOptions { to, allows_hops: true, soak, stays: false, checks, source, approval: None }));
    let world = World::new(Cluster::of_servers(1)).with(|cluster| from.clone_into(&mut cluster.node("n1").version));
    world.run(&Operation::Request(Request::Rehearse { release, from: None }, Mode::DryRun)).output
}

#[test]
fn a_rehearsal_tries_the_first_of_several_upgrades_and_not_the_running_release() {
    in_sandbox(|| {
        let output = rehearse("v1.33.13+k3s2", "v1.36.5+k3s1");
        let (notice, error) = output.split_once("error: ").unwrap();
        assert!(
            notice.contains("needs 3 upgrades. This rehearsal tries only the first one, to v1.34.13+k3s1"),
            "{output}"
        );
        assert!(error.contains("v1.34.13"), "{output}");
        let output = rehearse("v1.35.9+k3s1", "v1.36.5+k3s1");
        assert!(!output.contains("only the first") && output.contains("v1.36.5"), "{output}");
        let output = rehearse("v1.36.5+k3s1", "v1.36.5+k3s1");
        assert!(output.contains("belay drill") && !output.contains("error: "), "{output}");
    });
}

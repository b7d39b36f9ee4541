//! What `belay status` says about records that it cannot read.

use belay_operations::Exit;

use crate::cluster::Cluster;
use crate::operations::{Operation, STATE, World};
use crate::sandbox::in_sandbox;

#[test]
fn unreadable_drills_are_not_absent_ones() {
    in_sandbox(|| {
        let world = World::new(Cluster::of_servers(1));
        let ending = world.run(&Operation::Status);
        ending.assert_ends(Exit::Done, &[r#""drill":null"#, "healthy: true"]);
        assert!(!ending.output.contains("drill-error"), "{}", ending.output);

        let damaged = world.with_file(&format!("{STATE}/rehearsals"), "not a directory");
        damaged.run(&Operation::Status).assert_ends(Exit::Done, &["drill-error", "/rehearsals", "healthy: false"]);
    });
}

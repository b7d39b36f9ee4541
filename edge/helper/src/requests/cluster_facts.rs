//! Returns the cluster's facts to a user whose SSH key may only create plans. That user gets no API access, which would expose Secrets.
//! The helper has no TLS client, so it runs the `belay` binary on this node to query the API.

use std::process::Command;
use std::time::Duration;

use belay_facts::Facts;
use belay_wire::Fault;

use crate::files::command::run_checked;
use crate::files::fault::{Attempt as _, refused};
use crate::files::memory_file::MemoryFile;
use crate::files::node_paths::NodePaths;

const WITHIN: Duration = Duration::from_secs(180);

pub(crate) fn cluster_facts(places: &NodePaths) -> Result<Facts, Fault> {
    let Some(belay) = places.programs.iter().map(|dir| dir.join("belay")).find(|path| path.is_file()) else {
        let hint = Some("Install Belay's package on the server: docs/manual/install.md".to_owned());
        return Err(Fault {
            hint,
            ..refused("a planner's key needs `belay` on the server to query the API, but it is not installed")
        });
    };
    let what = || "the facts of the cluster could not be read";
    let file = MemoryFile::with(b"").attempt(what)?;
    run_checked(Command::new(belay).arg("facts-for-planner").arg(file.path()), WITHIN).attempt(what)?;
    Facts::from_json(&std::fs::read_to_string(file.path()).attempt(what)?).attempt(what)
}

//! Makes sure that K3s could start again, before a step takes it down.

use belay_facts::{NodeRole, Surroundings};
use belay_wire::Fault;

use crate::datastore::external;
use crate::facts::discovery::Installation;
use crate::facts::registries;
use crate::facts::start_inputs::missing_inputs;
use crate::facts::surroundings::node_password;
use crate::files::fault::refused;
use crate::files::node_paths::NodePaths;
use crate::node::step::Step;

/// Why the next start would refuse `registries.yaml` or the settings of the database.
pub(crate) fn refusals(places: &NodePaths, found: &Installation) -> Vec<String> {
    let of_database = (found.role == NodeRole::Server).then(|| external::refusal(places, found)).flatten();
    registries::refusal(places, found).into_iter().chain(of_database).collect()
}

/// Checks the requirements of the next start again, because a node may be upgraded an hour after the preflight checks. Ignores whatever was
/// already missing then: the checks have reported it, and the user may have accepted it.
pub(crate) fn refuse_if_unable_to_start(step: &Step<'_>) -> Result<(), Fault> {
    let found = Installation::of_unit(step.places, &step.target().unit)?;
    let surroundings = Surroundings {
        missing_inputs: Some(missing_inputs(step.places, &found)),
        node_password: node_password(step.places),
        ..Surroundings::default()
    };
    let mut config = found.config.facts();
    config.refused.extend(refusals(step.places, &found));
    let mut problems = surroundings.start_blockers(found.role, &config);
    problems.retain(|problem| !step.target().lacked.contains(problem));
    if problems.is_empty() {
        return Ok(());
    }
    let why = format!("K3s was not stopped, because it would fail to start again: {}", problems.join("; "));
    Err(Fault { hint: Some("fix that on the node, then run the same command again".to_owned()), ..refused(why) })
}

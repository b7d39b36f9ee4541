//! The marker file in the data directory. K3s does not start while it exists, because the interlock (a drop-in of its
//! unit) asserts that it is absent.

use std::path::Path;

use belay_facts::{Mutant, mutated};
use belay_journal::durable;
use belay_wire::Fault;

use crate::files::fault::Attempt as _;
use crate::node::interlock::install_interlock;
use crate::node::step::Step;

/// The marker begins with this and the ID of its run. Helpers of other versions read it, so it is part of the file format.
const RUN_PREFIX: &str = "Belay run ";

/// Whether the content of a marker has a run ID, which begins with a year.
pub(crate) fn names_a_run(content: &str) -> bool {
    content.strip_prefix(RUN_PREFIX).is_some_and(|id| id.starts_with('2'))
}

/// Sets the marker before `live` is exchanged with `other`.
pub(crate) fn create_marker(step: &mut Step<'_>, live: &Path, other: &Path) -> Result<(), Fault> {
    install_interlock(step)?;
    let marker = step.marker();
    if mutated(Mutant::ForgetInterlock) {
        return Ok(());
    }
    let (run, live, other) = (&step.mutation.run, live.display(), other.display());
    let text = format!("{RUN_PREFIX}{run} is exchanging {live} with {other}\n");
    durable::replace(&marker, text.as_bytes(), 0o600).attempt(|| format!("{} could not be written", marker.display()))
}

pub(crate) fn drop_marker(step: &Step<'_>) -> Result<(), Fault> {
    let marker = step.marker();
    durable::remove(&marker).attempt(|| format!("{} could not be removed", marker.display()))
}

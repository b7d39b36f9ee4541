//! Whether `server/` and the binary belong together, so that K3s may start on them.
//!
//! An *exchange* replaces both with an earlier state. The *marker file* keeps K3s from starting meanwhile, and names the run that created
//! it.

use std::path::Path;

use crate::exchange::marker::names_a_run;
use crate::exchange::plan::sides_at;
use crate::exchange::sides::{Exchanged, exchange_progress};
use crate::files::digests::digest_file;
use crate::node::run::NodeRun;

/// Whether the marker in this data directory belongs to `run`; a marker that names no run counts as well. The marker of
/// another, abandoned run does not, but it still keeps K3s down.
pub(crate) fn is_marked_by(data_dir: &Path, run: &str) -> bool {
    let marked = std::fs::read_to_string(data_dir.join(belay_wire::MARKER));
    marked.is_ok_and(|text| text.is_empty() || text.contains(run) || !names_a_run(&text))
}

/// Why K3s must not start: an exchange was begun and not finished. `None` if `server/` and the binary belong together.
///
/// If the exchange has not begun yet or is complete, only its marker is left, and K3s may start. A swap cannot be half
/// done: it exchanges only the binary, atomically, and either version can start on the data.
pub(crate) fn unfinished_exchange(run: &NodeRun) -> Option<String> {
    let target = run.target.as_ref()?;
    let marker = Path::new(&target.data_dir).join(belay_wire::MARKER);
    if !marker.exists() {
        return None;
    }
    let plan = run.put_back_plan.as_ref().filter(|_| run.put_back.is_none());
    let plan = plan.or_else(|| run.restore_plan.as_ref().filter(|_| run.restored.is_none()))?;
    let mixture = |why: String| Some(format!("{why}, and K3s would start on a mix of old and new files"));
    let binary_exchanged = digest_file(Path::new(&target.binary)).is_ok_and(|(digest, _)| digest == plan.binary);
    // A restore of the installed version exchanges only the data.
    let same_version = target.old == target.new;
    match exchange_progress(&sides_at(target, plan)) {
        Ok(Exchanged::All) if binary_exchanged => None,
        Ok(Exchanged::None) if !binary_exchanged || same_version => None,
        Ok(_) => mixture("the replacement of `server/` and the binary was started but not finished".to_owned()),
        Err(fault) => mixture(fault.message),
    }
}

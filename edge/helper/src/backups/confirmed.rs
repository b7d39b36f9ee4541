//! Proves that a copy of the datastore holds every write that was confirmed before it was made.
//!
//! The other proofs compare files. If Belay takes the wrong files for the datastore, they all agree with each other. This
//! one compares revisions, so it needs no path to be right.

use belay_wire::Fault;

use crate::files::fault::{failed, human};
use crate::node::run::NodeRun;

/// Refuses a new copy that ends before the revision `confirmed`.
pub(crate) fn require_confirmed(copy: &str, revision: u64, confirmed: u64) -> Result<(), Fault> {
    if revision >= confirmed {
        return Ok(());
    }
    let why =
        format!("{copy} is missing writes: it ends at revision {revision}, but K3s had already confirmed {confirmed}");
    let next = "run `belay check` to see whether K3s uses a different datastore than the configured one";
    Err(Fault { hint: Some(next.to_owned()), ..failed(why) })
}

/// Refuses to go back to a stopped copy that is older than the backup before it. Earlier versions of Belay made such
/// copies of a linked database. The live datastore has the missing writes, so it stays, and a human decides.
pub(crate) fn refuse_short_copy(run: &NodeRun) -> Result<(), Fault> {
    let Some(why) = why_copy_is_short(run) else { return Ok(()) };
    let id = &run.id;
    let restore = format!("`belay restore {id}` restores the backup, and first lists what would be lost");
    let next = match run.ended {
        Some(_) => restore,
        None => format!(
            "`belay abandon {id}` keeps the current version with all data; start K3s if it is down. After that, \
             {restore}"
        ),
    };
    Err(human(format!("{why}, so Belay does not restore it"), &next))
}

/// Why the stopped copy of this run cannot be complete; `None` if nothing shows that.
pub(crate) fn why_copy_is_short(run: &NodeRun) -> Option<String> {
    let (kept, backed_up) = (run.kept.as_ref()?.revision, run.proven.as_ref()?.revision);
    (kept < backed_up).then(|| {
        format!(
            "the rollback copy of run {} is missing writes from before K3s was stopped: it ends at revision {kept}, \
             but the earlier backup has {backed_up}",
            run.id
        )
    })
}

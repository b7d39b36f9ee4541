//! Verifies that a copy of the datastore contains every write that was confirmed before the copy was made.
//!
//! The other checks compare files, so they all pass if Belay mistakes the wrong files for the datastore. This one compares revisions, so it
//! does not depend on any path being correct.

use belay_wire::Fault;

use crate::files::fault::{failed, needs_human};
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

/// Refuses to restore a rollback copy that is older than the backup taken before it. Earlier versions of Belay made such copies if the
/// database was a link. The live datastore has the missing writes, so it is kept, and the user must decide what to do.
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
    Err(needs_human(format!("{why}, so Belay does not restore it"), &next))
}

/// Why the rollback copy of this run must be incomplete; `None` if nothing indicates that.
pub(crate) fn why_copy_is_short(run: &NodeRun) -> Option<String> {
    let (copy_revision, backup_revision) = (run.kept.as_ref()?.revision, run.proven.as_ref()?.revision);
    (copy_revision < backup_revision).then(|| {
        format!(
            "the rollback copy of run {} is missing writes from before K3s was stopped: it ends at revision {copy_revision}, \
             but the earlier backup has {backup_revision}",
            run.id
        )
    })
}

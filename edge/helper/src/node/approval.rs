//! The approvals that this node has accepted, and which binary a run may stage with them. `requests/approve.rs` verifies them.

use std::fs;
use std::path::PathBuf;

use belay_facts::{Digest, ErrorCode};
use belay_journal::durable;
use belay_wire::{APPROVERS, Fault};
use serde::{Deserialize, Serialize};

use crate::files::clock::Now;
use crate::files::digests::digest_file;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::node::run::NodeRun;
use crate::node::runs::all_runs;
use crate::node::step::Step;

/// An approval with a valid signature, for one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Accepted {
    pub id: Digest,
    pub approver: String,
    pub binary: Digest,
    pub until: jiff::Timestamp,
}

impl NodePaths {
    /// A clone runs its binary as root on the host, so the host's approvers apply to it.
    fn with_approvals(&self) -> &Self {
        self.machine.as_deref().unwrap_or(self)
    }

    pub(crate) fn approvers(&self) -> PathBuf {
        self.with_approvals().root.join(APPROVERS.trim_start_matches('/'))
    }

    /// A dangling link counts too: the node then refuses every binary, and reports why.
    pub(crate) fn needs_approval(&self) -> bool {
        self.approvers().symlink_metadata().is_ok()
    }

    fn approval_of(&self, run: &str) -> PathBuf {
        self.with_approvals().state.join("approvals").join(format!("{run}.json"))
    }
}

impl Accepted {
    pub(crate) fn read(places: &NodePaths, run: &str) -> Option<Self> {
        serde_json::from_slice(&fs::read(places.approval_of(run)).ok()?).ok()
    }

    pub(crate) fn keep(&self, places: &NodePaths, run: &str) -> Result<(), Fault> {
        let path = places.approval_of(run);
        let what = || format!("{} could not be written", path.display());
        path.parent().map_or(Ok(()), |dir| durable::create_dir(dir, 0o700)).attempt(what)?;
        durable::replace(&path, &serde_json::to_vec(self).attempt(what)?, 0o600).attempt(what)
    }

    /// A run consumes an approval when it starts staging. A rehearsal does not, because its journal is removed with its clone.
    pub(crate) fn ensure_usable(&self, places: &NodePaths, run: &str) -> Result<(), Fault> {
        let Self { approver, until, .. } = self;
        if i128::from(Now::read(places).wall) > i128::from(until.as_millisecond()) {
            return Err(not_approved(format!("the approval of {approver} has expired: it was valid until {until:.0}")));
        }
        let has_used_it = |other: &NodeRun| {
            other.id != run && other.tag.is_some() && Self::read(places, &other.id).is_some_and(|its| its.id == self.id)
        };
        match all_runs(places.with_approvals()).into_iter().find(has_used_it) {
            Some(other) => Err(not_approved(format!(
                "run {} has already used the approval of {approver}, which is valid for one run only",
                other.id
            ))),
            None => Ok(()),
        }
    }
}

pub(crate) fn not_approved(why: String) -> Fault {
    let hint = format!("approve the plan with a key from {APPROVERS}: belay approve PLAN --key KEY");
    refused(why).with_code(ErrorCode::ApprovalRequired).with_hint(hint)
}

/// The refusal of a binary that nobody has approved.
pub(crate) fn approval_is_missing(binary: Digest, restores: bool) -> Fault {
    if !restores {
        return not_approved(format!("this node has {APPROVERS}, and the binary {binary} has not been approved"));
    }
    let hint = format!("if you trust the backup, move {APPROVERS} aside on the node until the restore has finished");
    Fault {
        code: ErrorCode::ApprovalRequired,
        hint: Some(hint),
        ..refused(format!("this node has {APPROVERS}, and the binary {binary} has never run here"))
    }
}

/// Whether this binary is installed, or a journal of this node says that it was.
pub(crate) fn has_run_here(places: &NodePaths, binary: Digest, installed: Option<PathBuf>) -> bool {
    let had_it = |run: &NodeRun| {
        run.target.as_ref().is_some_and(|it| run.swap_intended && it.new == binary || it.old == binary && ran_old(run))
    };
    all_runs(places).iter().any(had_it)
        || installed.and_then(|path| digest_file(&path).ok()).is_some_and(|(own, _)| own == binary)
}

/// A run's target only claims which binary was installed. The swap and the backup have compared that claim with the file.
fn ran_old(run: &NodeRun) -> bool {
    run.swap_intended || run.proven.is_some()
}

/// Refuses a binary that the run may not stage. A run that has begun to stage keeps its approval for all its resumes.
pub(crate) fn ensure_approved(step: &Step<'_>, binary: Digest, restores: bool) -> Result<(), Fault> {
    let (places, run) = (step.places, &step.mutation.run);
    if !places.needs_approval() || restores && has_run_here(places, binary, Some(step.binary())) {
        return Ok(());
    }
    match Accepted::read(places, run).filter(|accepted| accepted.binary == binary) {
        Some(_) if step.run().tag.is_some() => Ok(()),
        Some(accepted) => accepted.ensure_usable(places, run),
        None => Err(approval_is_missing(binary, restores)),
    }
}

//! Finds what earlier runs have left to go back with.

use std::path::Path;

use belay_facts::CopyKind;
use belay_plan::GoingBack;
use belay_runner::StoredCopy;

use crate::error::Error;
use crate::reaching::link::open_link;

/// Finds a copy that `--backup-to` made: that of this run, or else the newest.
pub fn find_copy(dir: &Path, run: Option<&str>) -> Result<StoredCopy, Error> {
    let shown = dir.display();
    let copies = StoredCopy::find_in(dir).map_err(|error| {
        Error::refused(format!("{shown} could not be read: {error}"))
            .with_hint("mount the disk or share, and name the same directory as with --backup-to")
    })?;
    let chosen = match run {
        Some(run) => copies.iter().find(|copy| copy.run == run),
        None => copies.last(),
    };
    let Some(copy) = chosen else {
        let there: Vec<&str> = copies.iter().map(|copy| copy.run.as_str()).collect();
        return Err(match (run, there.as_slice()) {
            (Some(run), [_, ..]) => Error::refused(format!("there is no backup of run {run} in {shown}"))
                .with_hint(format!("the directory has backups of these runs: {}", there.join(", "))),
            _ => Error::refused(format!("there is no complete backup in {shown}"))
                .with_hint("name the same directory as with --backup-to; each backup there has a receipt.json"),
        });
    };
    Ok(copy.clone())
}

/// Finds the binary that a run has left on each of these nodes.
pub async fn add_binaries(back: &mut GoingBack, nodes: &[impl AsRef<str>], run: &str) -> Result<(), Error> {
    for node in nodes.iter().map(AsRef::as_ref) {
        let copies = open_link(back.ssh.get(node)).await?.restorables().await?;
        let kept = copies.into_iter().find(|one| one.what == CopyKind::Kept && one.run == run).ok_or_else(|| {
            Error::refused(format!(
                "{node} no longer has its binary from before run {run}: the next run that commits there removes it, and so \
                 does `belay prune`"
            ))
            .with_hint(format!("install the earlier version there by hand, or leave {node} out: --without {node}"))
        })?;
        back.binaries.insert(node.to_owned(), kept);
    }
    Ok(())
}

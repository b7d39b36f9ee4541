use std::path::Path;

use belay_runner::StoredCopy;

use crate::error::CommandError;

/// Finds a copy that `--backup-to` made: that of this run, or else the newest.
pub fn find_copy(dir: &Path, run: Option<&str>) -> Result<StoredCopy, CommandError> {
    let shown = dir.display();
    let copies = StoredCopy::find_in(dir).map_err(|error| {
        CommandError::refused(format!("{shown} could not be read: {error}"))
            .with_hint("mount the disk or share, and name the same directory as with --backup-to")
    })?;
    let chosen = match run {
        Some(run) => copies.iter().find(|copy| copy.run == run),
        None => copies.last(),
    };
    let Some(copy) = chosen else {
        let there: Vec<&str> = copies.iter().map(|copy| copy.run.as_str()).collect();
        return Err(match (run, there.as_slice()) {
            (Some(run), [_, ..]) => CommandError::refused(format!("there is no backup of run {run} in {shown}"))
                .with_hint(format!("the directory has backups of these runs: {}", there.join(", "))),
            _ => CommandError::refused(format!("there is no complete backup in {shown}"))
                .with_hint("name the same directory as with --backup-to; each backup there has a receipt.json"),
        });
    };
    Ok(copy.clone())
}

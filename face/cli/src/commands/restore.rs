//! `belay restore`: restores the backup of a run with the K3s version that wrote it, or lists the backups.

use std::path::Path;

use belay_facts::CopyKind;
use belay_node::Restorable;
use belay_report::{date_and_time, size};

use crate::args::{OutputFormat, RestoreArgs};
use crate::context::Context;
use crate::error::CommandError;
use crate::gathering::stored_copy::find_copy;
use crate::output;
use crate::planning::backup_place::backup_directory;
use crate::reaching::link::open_link;
use crate::root::ensure_root;
use crate::running::take_back::{Earlier, take_back};

pub async fn restore(context: &Context, args: &RestoreArgs) -> Result<u8, CommandError> {
    ensure_root(context.node())?;
    let uploaded = match &args.from {
        Some(dir) => Some(upload_copy(context, dir, args.run.as_deref()).await?),
        None => None,
    };
    let Some(run) = uploaded.as_ref().or(args.run.as_ref()) else { return list_backups(context).await };
    let facts_then = context.state.find(Some(run)).ok().and_then(|dir| dir.facts("facts.json"));
    let earlier = Earlier {
        what: CopyKind::Backup,
        run: run.clone(),
        since: None,
        facts_then,
        of_cluster: None,
        nodes: Some(&args.nodes),
    };
    let to = backup_directory(&args.backup)?;
    take_back(context, context.node().cloned(), earlier, &args.discard, to).await
}

/// Copies a backup that `--backup-to` made to the node, and returns the name of its run.
async fn upload_copy(context: &Context, dir: &Path, run: Option<&str>) -> Result<String, CommandError> {
    let copy = find_copy(dir, run)?;
    let at = jiff::Timestamp::from_second(i64::try_from(copy.taken_at_unix).unwrap_or(0)).unwrap_or_default();
    let text = context.format == OutputFormat::Text;
    if text {
        output::print_note(&format!(
            "Copying the backup of run {} from {} to the node, from {}",
            copy.run,
            date_and_time(at),
            copy.path.display()
        ));
    }
    let mut link = open_link(context.node()).await?;
    let mut last = 0;
    let show_progress = |done: u64, total: u64| {
        let percent = done.saturating_mul(100) / total.max(1);
        if text && (percent >= last + 20 || done == total) {
            last = percent;
            output::print_note(&format!("  {} of {}", size(done), size(total)));
        }
    };
    copy.send(&mut link, show_progress).await?;
    Ok(copy.run.clone())
}

async fn list_backups(context: &Context) -> Result<u8, CommandError> {
    let mut link = open_link(context.node()).await?;
    let mut found = link.restorables().await?;
    found.retain(|one| one.what == CopyKind::Backup);
    match context.format {
        OutputFormat::Json => output::json(&found)?,
        OutputFormat::Text => print_backups(&found),
    }
    Ok(0)
}

fn print_backups(found: &[Restorable]) {
    let style = output::style();
    if found.is_empty() {
        output::print("The node has no backup that can be restored. To make one: belay backup\n");
        return;
    }
    for one in found {
        let at = jiff::Timestamp::from_second(i64::try_from(one.taken_at_unix).unwrap_or(0)).unwrap_or_default();
        let line = format!("{}  {}  {}  revision {}", one.run, date_and_time(at), one.version, one.revision);
        output::print(&format!("{}  {}\n", style.plain(&line), style.dim(&one.path)));
    }
    output::print("To see what a restore would lose: belay restore RUN\n");
}

//! `belay prune`: lists the files left by old runs, with their sizes, and removes them.

use belay_facts::Retention;
use belay_operations::prune::{Item, Pruned};
use belay_operations::{Context, Error, Exit, Mode};
use belay_report::{count, size};

use crate::output;

pub async fn prune(context: &Context, mode: Mode) -> Result<Exit, Error> {
    let retention = belay_operations::unattended::retention_here(context).await;
    let pruned = belay_operations::prune::prune(context, retention, mode, print_items).await?;
    let Pruned { leftovers, removed } = &pruned;
    let counted = leftovers.iter().filter(|item| removed.is_empty() || removed.contains(&item.path));
    let bytes = size(counted.map(|item| item.bytes).sum());
    let retention_note = match retention {
        Some(Retention::All) => "All backups are kept until the policy sets `backups`.",
        Some(Retention::Periods { .. }) => "Backups that the policy retains are kept.",
        Some(Retention::Least) | None => "The last good backup is always kept.",
    };
    output::show(&pruned, || match removed.len() {
        _ if leftovers.is_empty() => format!("Nothing to remove. {retention_note}\n"),
        0 => format!("{bytes} in total. Nothing was removed (--dry-run). {retention_note}\n"),
        items => format!("Removed {}, about {bytes}. {retention_note}\n", count(items, "item", "items")),
    })
}

fn print_items(items: &[Item]) {
    if !output::is_text() {
        return;
    }
    let style = output::style();
    for item in items {
        let owner = item.run.as_ref().map_or_else(String::new, |run| format!("from run {run}"));
        let line = format!("{:>10}  {:16}{}", size(item.bytes), item.what, item.path);
        output::print(&format!("{} {}\n", style.plain(&line), style.dim(&owner)));
    }
    if items.iter().any(|item| matches!(item.what, "other binary" | "kept copy")) {
        let warn = "`belay rollback` needs the previous binary and the rollback copy (listed as \"other binary\" and \
                    \"kept copy\"). Without them, you can return to the old version only by restoring a backup.";
        output::print(&style.paragraph(belay_report::Mark::Unsure, warn));
    }
}

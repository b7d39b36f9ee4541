//! `belay prune`: lists what old runs left, with its size, and removes it.

use belay_facts::Retention;
use belay_operations::prune::{Item, Pruned};
use belay_operations::{Context, Error, Exit, Mode};
use belay_report::{count, size};

use crate::output;

pub async fn prune(context: &Context, mode: Mode) -> Result<Exit, Error> {
    let keep = belay_operations::unattended::retention_here(context).await;
    let pruned = belay_operations::prune::prune(context, keep, mode, print_items).await?;
    let Pruned { leftovers, removed } = &pruned;
    let counted = leftovers.iter().filter(|item| removed.is_empty() || removed.contains(&item.path));
    let bytes = size(counted.map(|item| item.bytes).sum());
    let stays = match keep {
        Some(Retention::All) => "All backups stay until the policy has the key `backups`.",
        Some(Retention::Periods { .. }) => "What the policy keeps stays.",
        Some(Retention::Least) | None => "The last good backup always stays.",
    };
    output::show(&pruned, || match removed.len() {
        _ if leftovers.is_empty() => format!("Nothing to remove. {stays}\n"),
        0 => format!("{bytes} in total. Nothing was removed (--dry-run). {stays}\n"),
        items => format!("Removed {}, about {bytes}. {stays}\n", count(items, "item", "items")),
    })
}

fn print_items(items: &[Item]) {
    let (style, items) = (output::style(), if output::is_text() { items } else { &[] });
    for item in items {
        let owner = item.run.as_ref().map_or_else(String::new, |run| format!("of run {run}"));
        let line = format!("{:>10}  {:16}{}", size(item.bytes), item.what, item.path);
        output::print(&format!("{} {}\n", style.plain(&line), style.dim(&owner)));
    }
    if items.iter().any(|item| matches!(item.what, "other binary" | "kept copy")) {
        let warn = "`belay rollback` needs the other binary and the kept copy. Without them, only the backup leads back to the \
                    old version.";
        output::print(&style.paragraph(belay_report::Mark::Unsure, warn));
    }
}

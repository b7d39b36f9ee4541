//! `belay abandon`: shows what a run leaves behind, and ends the run permanently.

use belay_node::Abandonment;
use belay_operations::abandon::Abandoned;
use belay_operations::{Context, Error, Exit};
use belay_report::{Mark, count, size};

use crate::args::OpenRunArgs;
use crate::output;

pub async fn abandon(context: &Context, args: &OpenRunArgs) -> Result<Exit, Error> {
    let result =
        belay_operations::abandon::abandon(context, args.run.as_deref(), args.consent.mode(), show_preview).await?;
    let (run, node) = (&result.run, result.node.as_ref());
    let ended = format!("Run {run} was abandoned and will make no further changes.");
    output::show(&result, || match node.map_or(0, |node| node.stays.len()) {
        _ if !result.abandoned => "\nNothing was changed (--dry-run).\n".to_owned(),
        _ if node.is_some_and(|node| node.half.is_some()) => {
            format!("{ended} K3s stays down until you restore its backup: belay restore {run}\n")
        }
        0 => format!("{ended}\n"),
        leftovers => {
            let items = count(leftovers, "item remains", "items remain");
            format!("{ended} {items} on the node until you run `belay prune`. `belay restore` lists the backups.\n")
        }
    })
}

fn show_preview(Abandoned { run, node, other_nodes, .. }: &Abandoned) {
    if output::is_text() {
        show_leftovers(run, node.as_ref());
        for other in other_nodes.values() {
            show_leftovers(run, Some(other));
        }
    }
}

fn show_leftovers(run: &str, on_node: Option<&Abandonment>) {
    let say = |mark, text: String| output::print(&output::style().paragraph(mark, &text));
    let Some(on_node) = on_node else {
        return say(Mark::Plain, format!("The node has no unfinished run {run}. It ends only in Belay's own journal."));
    };
    say(Mark::Unsure, format!("Run {run} will end in its current state: {}.", on_node.last));
    for left in &on_node.stays {
        say(Mark::Plain, format!("kept   {:>10}  {} ({})", size(left.bytes), left.path, left.what.name()));
    }
    if let Some(why) = &on_node.half {
        say(Mark::No, format!("K3s stays down: {why}. `belay restore {run}` repairs it from the backup."));
    }
}

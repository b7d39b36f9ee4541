//! `belay prune`: removes what old runs left on the node, and on this machine downloaded releases and kept logs.
//!
//! Lists everything with its size and asks first. Refuses while a run is unfinished, since that run may need the files.

use std::io::{BufRead, IsTerminal};
use std::path::{Path, PathBuf};

use belay_journal::durable;
use belay_report::{count, size};
use belay_runner::Holding;
use serde::Serialize;

use crate::args::{OutputFormat, PruneArgs};
use crate::context::Context;
use crate::error::CommandError;
use crate::output;
use crate::reaching::link::open_link;
use crate::root::ensure_root;
use crate::running::held::find_open_run;

pub async fn prune(context: &Context, args: &PruneArgs) -> Result<u8, CommandError> {
    ensure_root(context.node())?;
    let mut link = open_link(context.node()).await?;
    let mut here = cached_releases(context)?;
    here.extend(kept_logs(context)?);
    // The node would refuse as well, but only Belay can say whether the other process still runs.
    if let Some(holding) = find_open_run(context, &mut link).await {
        return Err(open_run_error(&holding));
    }
    let on_node = link.leftovers().await?;
    let items: Vec<Item> = on_node
        .iter()
        .map(|left| Item {
            what: left.what.name(),
            path: left.path.clone(),
            bytes: left.bytes,
            run: Some(left.run.clone()),
        })
        .chain(here.iter().cloned())
        .collect();
    let only_list = args.dry_run || items.is_empty();
    if context.format == OutputFormat::Text {
        print_items(&items);
    }
    if only_list {
        return print_result(context, &items, &[]);
    }
    if !args.yes {
        confirm()?;
    }
    let paths = on_node.into_iter().map(|left| left.path).collect();
    let gone = link.prune(paths).await?;
    let mut removed: Vec<String> = gone.into_iter().map(|left| left.path).collect();
    for item in &here {
        let path = Path::new(&item.path);
        let removed_here = if path.is_dir() { durable::remove_tree(path) } else { durable::remove(path) };
        removed_here.map_err(|error| CommandError::refused(format!("{} could not be removed: {error}", item.path)))?;
        removed.push(item.path.clone());
    }
    print_result(context, &items, &removed)
}

/// One file or directory that can be removed.
#[derive(Clone, Debug, Serialize)]
struct Item {
    what: &'static str,
    path: String,
    /// The size in bytes.
    bytes: u64,
    /// `None` for a cached release, which belongs to no run.
    run: Option<String>,
}

/// The downloaded releases on this machine. Fails if a run is unfinished, since it may need one of them.
fn cached_releases(context: &Context) -> Result<Vec<Item>, CommandError> {
    for run in context.state.runs()? {
        let is_first_open = run.story().is_ok_and(|story| story.state.is_ok_and(|state| !state.is_over()));
        if is_first_open || run.states().is_ok_and(|states| states.values().any(|state| !state.is_over())) {
            return Err(open_run_error(&run.holding()));
        }
    }
    let entries = std::fs::read_dir(context.state.releases()).into_iter().flatten().flatten();
    let mut releases: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
    releases.sort();
    let item = |path: PathBuf| Item {
        what: "cached release",
        bytes: size_of(&path),
        path: path.to_string_lossy().into_owned(),
        run: None,
    };
    Ok(releases.into_iter().map(item).collect())
}

/// The logs of K3s that runs have kept on this machine.
fn kept_logs(context: &Context) -> Result<Vec<Item>, CommandError> {
    let mut logs = Vec::new();
    for run in context.state.runs()? {
        let item = |path: PathBuf| Item {
            what: "log of K3s",
            bytes: path.metadata().map_or(0, |meta| meta.len()),
            path: path.to_string_lossy().into_owned(),
            run: Some(run.id()),
        };
        logs.extend(run.log_files()?.into_iter().map(|(_, path)| item(path)));
    }
    Ok(logs)
}

/// The error while a run is unfinished. That run may need the files to go back.
fn open_run_error(holding: &Holding) -> CommandError {
    CommandError::refused(format!("Belay removes nothing while a run is unfinished: {holding}"))
        .with_hint(holding.hint())
}

/// The size of a directory in the cache in bytes. It has no subdirectories.
fn size_of(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|meta| meta.len()).sum()
}

fn print_items(items: &[Item]) {
    let style = output::style();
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

fn print_result(context: &Context, items: &[Item], removed: &[String]) -> Result<u8, CommandError> {
    #[derive(Serialize)]
    struct Pruned<'a> {
        leftovers: &'a [Item],
        removed: &'a [String],
    }
    match context.format {
        OutputFormat::Json => output::json(&Pruned { leftovers: items, removed })?,
        OutputFormat::Text if items.is_empty() => {
            output::print("Nothing to remove. The last good backup always stays.\n")
        }
        OutputFormat::Text if removed.is_empty() => {
            let all = size(items.iter().map(|item| item.bytes).sum());
            output::print(&format!(
                "{} in total. Nothing was removed (--dry-run). The last good backup always stays.\n",
                all
            ));
        }
        OutputFormat::Text => {
            let gone = items.iter().filter(|item| removed.contains(&item.path));
            let freed = size(gone.map(|item| item.bytes).sum());
            let items = count(removed.len(), "item", "items");
            output::print(&format!("Removed {items}, about {freed}. The last good backup stays.\n"));
        }
    }
    Ok(0)
}

fn confirm() -> Result<(), CommandError> {
    let input = std::io::stdin();
    if !input.is_terminal() {
        return Err(CommandError::refused("Belay cannot ask for confirmation: the input is not a terminal")
            .with_hint("add --yes, or first list the files: belay prune --dry-run"));
    }
    output::print_note("\nRemove all of this? Type yes: ");
    let mut answer = String::new();
    match input.lock().read_line(&mut answer).map(|_| answer.trim().to_ascii_lowercase()) {
        Ok(answer) if answer == "yes" || answer == "y" => Ok(()),
        _ => Err(CommandError::refused("not confirmed; nothing was removed")),
    }
}

#[cfg(test)]
mod tests {
    use belay_plan::StepKind;
    use belay_runner::StateDir;

    use super::*;
    use crate::story;
    use crate::story::Story;

    #[test]
    fn prune_refuses_during_a_run_and_offers_resume_only_if_its_process_is_gone() {
        let temp = tempfile::tempdir().unwrap();
        let context = Context::new(StateDir::new(temp.path()), OutputFormat::Text, None);
        let mut story = Story::begin();
        story.forward(StepKind::Keep);
        let run = context.state.run(&story.plan.id);
        let mut journal = run.create(&story.plan.to_yaml().unwrap(), &story::facts("v1.35.4+k3s1", 3)).unwrap();
        for record in &story.records {
            journal.append(record).unwrap();
        }
        let active = cached_releases(&context).unwrap_err();
        assert!(active.hints.join(" ").contains("belay watch"), "{active:?}");
        assert!(
            active.message.contains("Belay removes nothing while a run is unfinished")
                && !active.hints.join(" ").contains("resume")
        );
        drop(journal);
        let lock = run.path().join("journal.lock");
        // Another start time: the process with this number is a later one.
        let gone = std::fs::read_to_string(&lock).unwrap().replace("\"started\":", "\"started\":1");
        std::fs::write(&lock, gone).unwrap();
        let left = cached_releases(&context).unwrap_err();
        assert!(left.hints.join(" ").contains("belay resume"), "{left:?}");
    }
}

//! `belay journal`: prints the records of a run (`show`), or checks them for damage (`verify`).
//!
//! Reads the raw journal of Belay or of the helper on the node, even while the run is in progress. Changes nothing.

use std::path::{Path, PathBuf};

use belay_facts::{Destination, ErrorCode};
use belay_journal::{JournalError, Tail};
use belay_operations::{Context, Error, Exit, node_name, open_link};
use belay_plan::Plan;
use belay_runner::{NodeJournalEntry, NodeRecord, RunDir};
use serde_json::Value;

use crate::args::{JournalCommand, JournalSource, OutputFormat};
use crate::{display, output};

mod audit;
mod verify;

pub async fn journal(context: &Context, verb: &JournalCommand) -> Result<Exit, Error> {
    match verb {
        JournalCommand::Show(args) => show(&read_journal(context, args).await?),
        JournalCommand::Verify { source, audit } => verify::verify(context, source, audit.as_deref()).await,
    }
}

/// A journal as it was read.
struct JournalBytes {
    /// The path, for messages. For a node's journal, it starts with the node.
    name: PathBuf,
    bytes: Vec<u8>,
    /// The run, for a journal in the state directory. `None` for a node's journal and for a file that the user named.
    dir: Option<RunDir>,
}

async fn read_journal(context: &Context, args: &JournalSource) -> Result<JournalBytes, Error> {
    if let Some(path) = args.run.as_deref().map(Path::new).filter(|path| path.is_file()) {
        if args.node_side {
            return Err(Error::usage("--node-side needs a run ID, not a file"));
        }
        return Ok(JournalBytes { bytes: read_file(path)?, name: path.to_owned(), dir: None });
    }
    // If another machine started the run, only the node knows it.
    if args.node_side {
        let (known, run) = match (context.state.find(args.run.as_deref()), &args.run) {
            (Ok(dir), _) => (Some(dir.clone()), dir.id()),
            (Err(_), Some(run)) => (None, run.clone()),
            (Err(error), None) => return Err(error.into()),
        };
        return read_node_journal(context, known.as_ref(), &run).await;
    }
    let dir = context.state.find_to_show(args.run.as_deref())?;
    let path = dir.journal_path();
    Ok(JournalBytes { bytes: read_file(&path)?, name: path, dir: Some(dir) })
}

/// Reads the journal that the node keeps of a run.
async fn read_node_journal(context: &Context, dir: Option<&RunDir>, run: &str) -> Result<JournalBytes, Error> {
    let plan = dir.and_then(|dir| dir.shown_plan().ok());
    let destination = context.node_for(plan.as_ref().and_then(|plan| plan.nodes.first()));
    read_journal_of_node(destination.as_ref(), run).await?.ok_or_else(|| no_journal(destination.as_ref(), run))
}

/// Returns `None` if the node has no journal for this run.
async fn read_journal_of_node(destination: Option<&Destination>, run: &str) -> Result<Option<JournalBytes>, Error> {
    let name = PathBuf::from(format!("{}:/var/lib/belay/node/runs/{run}/journal", node_name(destination)));
    Ok(open_link(destination).await?.journal(run).await?.map(|bytes| JournalBytes { name, bytes, dir: None }))
}

fn no_journal(destination: Option<&Destination>, run: &str) -> Error {
    Error::refused(ErrorCode::NotFound, format!("{} has no journal of run {run}", node_name(destination)))
        .with_hint("to list its runs, run on the node: ls /var/lib/belay/node/runs")
}

fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    std::fs::read(path).map_err(|error| {
        Error::refused(ErrorCode::of_io(&error), format!("could not read {}: {error}", path.display()))
    })
}

fn show(journal: &JournalBytes) -> Result<Exit, Error> {
    let damaged = |error: JournalError| {
        let name = journal.dir.as_ref().map_or_else(|| journal.name.display().to_string(), RunDir::id);
        Error::refused(ErrorCode::StateDamaged, error)
            .with_hint(format!("to see which record is damaged: belay journal verify {name}"))
    };
    let (values, tail) = belay_journal::read_bytes::<Value>(&journal.name, &journal.bytes).map_err(damaged)?;
    if output::format() == OutputFormat::Json {
        let records: Vec<Value> = values
            .into_iter()
            .map(|record| serde_json::json!({ "seq": record.seq, "hash": record.hash, "record": record.body }))
            .collect();
        output::json(&records)?;
        return Ok(Exit::Done);
    }
    let style = output::style();
    let node_entries: Vec<NodeJournalEntry> =
        values.iter().filter_map(|record| NodeJournalEntry::from_record(&record.body)).collect();
    let (heading, lines) = if node_entries.is_empty() {
        let (records, _) = belay_journal::read_bytes::<NodeRecord>(&journal.name, &journal.bytes).map_err(damaged)?;
        let records: Vec<NodeRecord> = records.into_iter().map(|record| record.body).collect();
        let heading = records.first().map(|first| (first.record.run.clone(), first.record.at));
        let plan = journal.dir.as_ref().map(RunDir::shown_plan).transpose()?.or_else(|| plan_beside(&journal.name));
        let plan = plan.ok_or_else(|| {
            Error::refused(
                ErrorCode::NotFound,
                format!(
                    "could not show {}: the plan.yaml that describes its steps is not in the same directory",
                    journal.name.display()
                ),
            )
            .with_hint("to print the raw records, add --output json")
        })?;
        (heading, display::journal_lines(&plan, &records, style))
    } else {
        let heading = node_entries.first().map(|first| (format!("{}, node journal", first.run), record_time(first)));
        (heading, node_entries.iter().map(|entry| node_record_line(entry, style)).collect())
    };
    if let Some((run, at)) = heading {
        output::print(&format!("{}\n", style.bold(&format!("{run} · {} (UTC)", belay_report::date_and_time(at)))));
    }
    for (line, seq) in lines.iter().zip(1..) {
        output::print(&format!("{} {line}\n", style.dim(&format!("{seq:>4}"))));
    }
    if let Tail::Torn { bytes, .. } = tail {
        output::print(&style.dim(&format!(
            "     {bytes} bytes of an incomplete record, left by a crash or power loss; nothing relied on it\n"
        )));
    }
    Ok(Exit::Done)
}

/// Reads the plan that is stored next to a coordinator's journal.
fn plan_beside(journal: &Path) -> Option<Plan> {
    let text = std::fs::read_to_string(journal.with_file_name("plan.yaml")).ok()?;
    Plan::outline(&text).ok()?.plan
}

fn record_time(entry: &NodeJournalEntry) -> jiff::Timestamp {
    jiff::Timestamp::from_millisecond(i64::try_from(entry.wall).unwrap_or(0)).unwrap_or_default()
}

fn node_record_line(entry: &NodeJournalEntry, style: belay_report::Style) -> String {
    use belay_report::Mark;
    let (mark, result) = match entry.event.as_str() {
        "intent" => (Mark::Plain, "started"),
        "outcome" => (Mark::Yes, "done"),
        "failed" => (Mark::No, "failed"),
        "vouched" => (Mark::Yes, "health checks passed"),
        "turned" => (Mark::Back, "rolling back"),
        "stood-down" => (Mark::No, "needs manual intervention"),
        "ended" => (Mark::Plain, "ended"),
        other => (Mark::Known, other),
    };
    let text = [entry.step.as_deref(), Some(result)].into_iter().flatten().collect::<Vec<_>>().join(" ");
    let text = entry.says.as_ref().map_or_else(|| text.clone(), |says| format!("{text}: {says}"));
    let (at, generation) = (belay_report::clock(record_time(entry)), entry.generation);
    format!(
        "{} {} {} {}",
        style.dim(&at),
        style.mark(mark),
        style.plain(&text),
        style.dim(&format!("(gen {generation})"))
    )
}

#[cfg(test)]
mod tests;

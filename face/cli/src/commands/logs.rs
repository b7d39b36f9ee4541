//! `belay logs`: prints what K3s and containerd have logged in a run, since the new version was started.

use std::collections::BTreeSet;

use belay_engine::RunState;
use belay_facts::ErrorCode;
use belay_operations::{Context, Error, Exit};
use belay_runner::{RunDir, RunError};
use belay_steps::Baseline;
use belay_vitals::{error_kind, errors_after_return};

use crate::args::{LogsArgs, OutputFormat};
use crate::output;

mod follow;

pub async fn logs(context: &Context, args: &LogsArgs) -> Result<Exit, Error> {
    if args.follow {
        return follow::follow(context, args).await;
    }
    let run = context.state.find_to_show(args.run.as_deref())?;
    let logs = run.logs()?;
    if logs.is_empty() {
        return Err(Error::refused(ErrorCode::NotFound, format!("run {} has no saved log", run.id()))
            .with_hint("only runs that started another K3s version save one; to list all runs: belay report --list"));
    }
    let known = if args.new { Some(known_errors(&run)?) } else { None };
    let mut nodes = serde_json::Map::new();
    for (node, text) in &logs {
        let lines: Vec<&str> = text.lines().filter(|line| is_wanted(line, known.as_ref())).collect();
        if output::format() == OutputFormat::Json {
            nodes.insert(node.clone(), serde_json::json!(lines));
            continue;
        }
        if logs.len() > 1 {
            output::print(&format!("{}\n", output::style().bold(node)));
        }
        for line in lines {
            output::print(&format!("{line}\n"));
        }
    }
    if output::format() == OutputFormat::Json {
        output::json(&nodes)?;
    }
    Ok(Exit::Done)
}

/// Whether to print a line. If `known` is given, only errors that it does not contain are printed.
fn is_wanted(line: &str, known: Option<&BTreeSet<String>>) -> bool {
    known.is_none_or(|known| error_kind(line).is_some_and(|kind| !known.contains(&kind)))
}

/// The kinds of errors that the old version has logged, on all nodes.
fn known_errors(run: &RunDir) -> Result<BTreeSet<String>, Error> {
    let plan = run.shown_plan()?;
    let mut known = BTreeSet::new();
    let logs = run.logs()?;
    for (node, records) in plan.nodes.iter().zip(run.records_by_node(&plan)?) {
        let state =
            RunState::replay(node, &records).map_err(|source| RunError::IllegalRecord { run: run.id(), source })?;
        let baseline = state.proof::<Baseline>(node.node()).map_err(RunError::Proof)?;
        known.extend(baseline.and_then(|proof| proof.known_errors).unwrap_or_default());
        let node_logs = logs.iter().filter(|(name, _)| *name == node.node());
        known.extend(node_logs.flat_map(|(_, log)| errors_after_return(log, &node.from, &node.to)));
    }
    Ok(known)
}

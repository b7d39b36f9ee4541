//! Measures how much of a run's time the journals take: `./dev bench journal`.
//!
//! It takes the two journals of a real run, the coordinator's and the node's, and appends their records to new journals
//! on the disk of the state directory. Like a run, it writes and syncs each record by itself. Then it compares the time
//! with that of the run. It does not imitate the other work of a run on the disk.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a tool for a terminal")]

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use belay_engine::{Event, Record, RunState};
use belay_facts::Span;
use belay_journal::{Journal, durable, read};
use belay_plan::NodePlan;
use serde_json::{Value, json};

/// The largest share of a run's time, without the soak, that the journals may take.
const BOUND: f64 = 0.02;

const USAGE: &str = "usage: ./dev bench journal [--run DIR] [--node-journal FILE] [--runs N] [--state DIR] [--publish]

  --run DIR            the directory of a run that has ended: its plan.yaml and journal [default: the newest in the lab]
  --node-journal FILE  the node's journal of the same run
  --runs N             how often all records are written [default: 100]
  --state DIR          a directory on the disk to measure [default: /var/lib/belay]
  --publish            write benchmark-results/journal.json and the table in docs/performance.md";

struct Options {
    run: PathBuf,
    node_journal: Option<PathBuf>,
    runs: usize,
    state: PathBuf,
    publish: bool,
}

fn main() -> ExitCode {
    match options().and_then(|options| measure(&options)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("bench journal: {error}\n\n{USAGE}");
            ExitCode::from(2)
        }
    }
}

fn options() -> Result<Options, Box<dyn Error>> {
    let (mut run, mut node_journal, mut runs) = (None, None, 100);
    let (mut state, mut publish) = (PathBuf::from("/var/lib/belay"), false);
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        if argument == "--publish" {
            publish = true;
            continue;
        }
        let value = arguments.next().ok_or_else(|| format!("{argument} lacks its value"))?;
        match argument.as_str() {
            "--run" => run = Some(PathBuf::from(value)),
            "--node-journal" => node_journal = Some(PathBuf::from(value)),
            "--runs" => runs = value.parse()?,
            "--state" => state = value.into(),
            other => return Err(format!("`{other}` is unknown").into()),
        }
    }
    let run = run.ok_or("no run is named, and none was found")?;
    if runs == 0 {
        return Err("--runs 0 measures nothing".into());
    }
    Ok(Options { run, node_journal, runs, state, publish })
}

/// How long it took to write all records of each journal once.
struct Pass {
    coordinator: Duration,
    node: Duration,
}

/// Measures, prints the result, and returns whether the journals are within [`BOUND`].
fn measure(options: &Options) -> Result<bool, Box<dyn Error>> {
    let journal = options.run.join("journal");
    let (records, _) = read::<Record>(&journal)?;
    let records: Vec<Record> = records.into_iter().map(|record| record.body).collect();
    let plan = NodePlan::from_yaml(&std::fs::read_to_string(options.run.join("plan.yaml"))?)?;
    let (run_time, soak) = run_and_soak_time(&records)?;
    let coordinator = record_bodies(&journal)?;
    let node = options.node_journal.as_deref().map(record_bodies).transpose()?.unwrap_or_default();
    durable::create_dir(&options.state, 0o700)?;
    let scratch = options.state.join(format!("bench-journal-{}", std::process::id()));
    durable::create_dir(&scratch, 0o700)?;
    let passes = write_journals(options, &scratch, &coordinator, &node);
    durable::remove_tree(&scratch)?;
    let (passes, each) = passes?;
    let folds = fold_times(&journal, &plan, options.runs)?;

    let mut totals: Vec<f64> = passes.iter().map(|pass| millis(pass.coordinator + pass.node)).collect();
    totals.sort_by(f64::total_cmp);
    let (median, worst) = (quantile(&totals, 0.5), quantile(&totals, 1.0));
    let run = millis(run_time.duration().saturating_sub(soak.duration()));
    let share = worst / run;
    let model = json!({
        "plan": plan.id,
        "runs": options.runs,
        "records": { "coordinator": coordinator.len(), "node": node.len() },
        "bytes": { "coordinator": size(&coordinator), "node": size(&node) },
        "run-ms": millis(run_time.duration()),
        "run-without-soak-ms": run,
        "record-ms": { "median": quantile(&each, 0.5), "p99": quantile(&each, 0.99), "max": quantile(&each, 1.0) },
        "run-journal-ms": { "median": median, "max": worst },
        "share": { "median": median / run, "max": share, "bound": BOUND },
        "resume-fold-ms": { "median": quantile(&folds, 0.5), "max": quantile(&folds, 1.0) },
        "state": options.state,
    });
    println!("{model:#}");
    if options.publish {
        publish(&model)?;
    }
    Ok(share < BOUND)
}

/// The time of the run from its first record to its last, and that of its soak, which the user chose.
fn run_and_soak_time(records: &[Record]) -> Result<(Span, Span), Box<dyn Error>> {
    let (Some(first), Some(last)) = (records.first(), records.last()) else {
        return Err("the journal is empty".into());
    };
    if first.boot != last.boot || records.iter().any(|record| matches!(record.event, Event::Resumed { .. })) {
        return Err("the run was interrupted, so its time cannot be compared".into());
    }
    if !matches!(last.event, Event::End { .. }) {
        return Err("the run has not ended".into());
    }
    let soak = records.iter().find_map(|record| match &record.event {
        Event::Outcome { step, took, .. } if step.ends_with(".soak") => Some(*took),
        _ => None,
    });
    Ok((Span::millis(last.up.saturating_sub(first.up)), soak.unwrap_or(Span::ZERO)))
}

fn record_bodies(path: &Path) -> Result<Vec<Value>, Box<dyn Error>> {
    Ok(read::<Value>(path)?.0.into_iter().map(|record| record.body).collect())
}

/// Writes both journals many times. Returns the time of each pass, and the sorted times of all records in milliseconds.
fn write_journals(
    options: &Options,
    scratch: &Path,
    coordinator: &[Value],
    node: &[Value],
) -> Result<(Vec<Pass>, Vec<f64>), Box<dyn Error>> {
    let (mut passes, mut each) = (Vec::new(), Vec::new());
    for pass in 0..options.runs {
        let mut write = |side: &str, bodies: &[Value], reopens: bool| -> Result<Duration, Box<dyn Error>> {
            let path = scratch.join(format!("{side}-{pass}"));
            let mut total = Duration::ZERO;
            let began = Instant::now();
            let mut journal = Journal::create(&path)?;
            total += began.elapsed();
            for body in bodies {
                let began = Instant::now();
                // The helper opens its journal again for each request, and then reads all of it.
                if reopens {
                    drop(journal);
                    journal = Journal::open_exclusive(&path)?;
                }
                journal.append(body)?;
                let took = began.elapsed();
                total += took;
                each.push(millis(took));
            }
            drop(journal);
            durable::remove(&path)?;
            Ok(total)
        };
        let coordinator = write("coordinator", coordinator, false)?;
        passes.push(Pass { coordinator, node: write("node", node, true)? });
    }
    each.sort_by(f64::total_cmp);
    Ok((passes, each))
}

/// How long `belay resume` needs to read and verify the journal and to compute the next command: sorted, in
/// milliseconds.
fn fold_times(journal: &Path, plan: &NodePlan, times: usize) -> Result<Vec<f64>, Box<dyn Error>> {
    let mut folds = Vec::new();
    for _ in 0..times {
        let began = Instant::now();
        let (records, _) = read::<Record>(journal)?;
        let state = RunState::replay(plan, records.iter().map(|record| &record.body))?;
        let _ = std::hint::black_box(state.next(plan));
        folds.push(millis(began.elapsed()));
    }
    folds.sort_by(f64::total_cmp);
    Ok(folds)
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

fn size(bodies: &[Value]) -> usize {
    bodies.iter().map(|body| body.to_string().len()).sum()
}

/// The value at this share of the sorted values: 0.5 is the median, 1.0 the largest.
fn quantile(sorted: &[f64], share: f64) -> f64 {
    let last = sorted.len().saturating_sub(1);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::cast_precision_loss,
        reason = "an index"
    )]
    let index = (last as f64 * share).round() as usize;
    sorted.get(index).copied().unwrap_or(0.0)
}

fn publish(model: &Value) -> Result<(), Box<dyn Error>> {
    durable::create_dir(Path::new("benchmark-results"), 0o755)?;
    durable::replace(Path::new("benchmark-results/journal.json"), format!("{model:#}\n").as_bytes(), 0o644)?;
    let page = Path::new("docs/performance.md");
    let text = std::fs::read_to_string(page)?;
    let (begin, end) = ("<!-- journal: written by ./dev bench journal --publish -->", "<!-- /journal -->");
    let (before, rest) = text.split_once(begin).ok_or("docs/performance.md has no place for the table")?;
    let (_, after) = rest.split_once(end).ok_or("the place of the table in docs/performance.md has no end")?;
    let text = format!("{before}{begin}\n{}{end}{after}", table(model));
    durable::replace(page, text.as_bytes(), 0o644)?;
    Ok(())
}

fn table(model: &Value) -> String {
    let number = |path: &str| model.pointer(path).and_then(Value::as_f64).unwrap_or(0.0);
    let percent = |path: &str| format!("{:.2} %", number(path) * 100.0);
    format!(
        "| | median | worst of {} |\n|---|---|---|\n\
         | one record: write and fsync | {:.2} ms | {:.2} ms |\n\
         | all {} records of the Belay process and {} of the node | {:.1} ms | {:.1} ms |\n\
         | of a run of {:.1} s without its soak | {} | {} (bound {}) |\n\
         | `resume`: read, verify and replay the journal, and decide | {:.2} ms | {:.2} ms |\n",
        number("/runs"),
        number("/record-ms/median"),
        number("/record-ms/max"),
        number("/records/coordinator"),
        number("/records/node"),
        number("/run-journal-ms/median"),
        number("/run-journal-ms/max"),
        number("/run-without-soak-ms") / 1000.0,
        percent("/share/median"),
        percent("/share/max"),
        percent("/share/bound"),
        number("/resume-fold-ms/median"),
        number("/resume-fold-ms/max"),
    )
}

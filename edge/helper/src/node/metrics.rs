//! `belay.prom`: Belay's Prometheus metrics for this node, published through the textfile collector of node_exporter.
//!
//! The helper writes the file after each journal record, so it is correct even if the node acted on its own. Nothing depends on it: errors
//! are ignored, and it is not synced, because the next record rewrites it.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use belay_facts::Span;
use belay_journal::durable;
use belay_journal::metrics_file::{directory, publish};
use serde::{Deserialize, Serialize};

use crate::facts::unit::Unit;
use crate::files::node_paths::NodePaths;
use crate::node::run::NodeRun;

const FILE: &str = "belay.prom";
/// The per-run file for values that only the coordinator knows.
const REPORTED_FILE: &str = "told.json";

/// The values that the coordinator reported, and how often systemd has restarted K3s.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
struct ReportedValues {
    api_gap: Option<Span>,
    worse: Option<u64>,
    k3s_restarts: Option<u32>,
}

/// Writes the file for the last run. `wall` is the time of its last record, in milliseconds since 1970.
pub(crate) fn write(places: &NodePaths, run: &NodeRun, wall: u64) {
    let Some(directory) = directory(&places.root) else { return };
    let reported = read_reported(&places.run_dir(&run.id));
    let _ = publish(&directory, FILE, &text(run, wall, &reported));
}

/// Stores the values that the coordinator reports for a run, and rewrites the metrics file.
pub(crate) fn store_reported(places: &NodePaths, run: &str, api_gap: Option<Span>, worse: Option<u64>) {
    let Ok(Some(run)) = NodeRun::read(places, run) else { return };
    if directory(&places.root).is_none() {
        return;
    }
    let dir = places.run_dir(&run.id);
    let earlier = read_reported(&dir);
    let unit = run.target.as_ref().and_then(|target| Unit::show(places, &target.unit).ok());
    let reported = ReportedValues {
        api_gap: api_gap.or(earlier.api_gap),
        worse: worse.or(earlier.worse),
        k3s_restarts: unit.map(|unit| unit.restarts).or(earlier.k3s_restarts),
    };
    let _ = durable::replace(&dir.join(REPORTED_FILE), &serde_json::to_vec(&reported).unwrap_or_default(), 0o600);
    let wall = run.last_wall;
    write(places, &run, wall);
}

fn read_reported(dir: &Path) -> ReportedValues {
    fs::read(dir.join(REPORTED_FILE)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

fn text(run: &NodeRun, wall: u64, reported: &ReportedValues) -> String {
    let version = |of: fn(&belay_wire::NodeTarget) -> String| run.target.as_ref().map(of).unwrap_or_default();
    let state = match &run.ended {
        _ if run.stood_down => "needs-human",
        Some(state) => state.as_str(),
        None if run.is_rolling_back() => "going-back",
        None => "running",
    };
    let (from, to) =
        (version(|target| target.old_version.to_string()), version(|target| target.new_version.to_string()));
    let labels = format!("run=\"{}\",from=\"{from}\",to=\"{to}\",state=\"{state}\"", run.id);
    let mut text = String::new();
    let mut add = |name: &str, help: &str, labels: &str, value: String| {
        // Writing to a String cannot fail.
        let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name}{labels} {value}\n");
    };
    add("belay_run", "The last Belay run on this node, with its state.", &format!("{{{labels}}}"), "1".to_owned());
    let at = format!("{}.{:03}", wall / 1000, wall % 1000);
    add("belay_last_event_timestamp_seconds", "Time of the last event in that run.", "", at);
    if let Some(gap) = reported.api_gap {
        let seconds = format!("{}.{:03}", gap.as_seconds(), gap.as_millis() % 1000);
        add("belay_api_gap_seconds", "Kubernetes API downtime during that run.", "", seconds);
    }
    if let Some(worse) = reported.worse {
        add("belay_worse", "Number of regressions since before that run.", "", worse.to_string());
    }
    if let Some(restarts) = reported.k3s_restarts {
        add(
            "belay_k3s_restarts",
            "Number of automatic K3s restarts since it was last started.",
            "",
            restarts.to_string(),
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_follows_no_link_in_a_directory_of_another_user() {
        let dir = tempfile::tempdir().unwrap();
        let [victim, link] = ["victim", ".belay.prom.new"].map(|name| dir.path().join(name));
        fs::write(&victim, "as it was").unwrap();
        std::os::unix::fs::symlink(&victim, &link).unwrap();
        publish(dir.path(), FILE, "belay_run 1\n").unwrap();
        assert_eq!(fs::read_to_string(&victim).unwrap(), "as it was");
        assert_eq!(fs::read_to_string(dir.path().join(FILE)).unwrap(), "belay_run 1\n");
        assert!(link.symlink_metadata().is_err() && !dir.path().join(FILE).is_symlink());
    }

    #[test]
    fn the_file_has_the_state_of_the_last_run() {
        let run = NodeRun { id: "r1".into(), ended: Some("restored".into()), ..NodeRun::default() };
        let reported = ReportedValues { api_gap: Some(Span::millis(5230)), worse: Some(2), k3s_restarts: None };
        let text = text(&run, 1_795_452_002_007, &reported);
        assert!(text.contains("\nbelay_run{run=\"r1\",from=\"\",to=\"\",state=\"restored\"} 1\n"), "{text}");
        assert!(text.contains("\nbelay_last_event_timestamp_seconds 1795452002.007\n"), "{text}");
        assert!(text.contains("\nbelay_api_gap_seconds 5.230\n") && text.contains("\nbelay_worse 2\n"), "{text}");
        assert!(!text.contains("restarts"), "{text}");
        let human = NodeRun { stood_down: true, ..run };
        assert!(super::text(&human, 0, &reported).contains("state=\"needs-human\""));
    }
}

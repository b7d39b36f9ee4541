//! `belay logs` on the run of a cluster.

use std::path::Path;

use belay_journal::Journal;
use serde_json::{Value, json};

use crate::later::belay;

#[test]
fn an_old_error_of_any_node_is_not_new() {
    let (temp, run) = (tempfile::tempdir().unwrap(), "2026-12-25-8777");
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../edge/runner/tests/samples/6013cfd3/runs").join(run);
    let dir = temp.path().join("runs").join(run);
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::copy(from.join("plan.yaml"), dir.join("plan.yaml")).unwrap();
    let (mut journal, mut node) = (Journal::create(&dir.join("journal")).unwrap(), String::new());
    for mut record in belay_journal::read::<Value>(&from.join("journal")).unwrap().0 {
        // The records of the first node have no name.
        if let (Some(name), true) = (record.body["node"].as_str(), record.body["proof"]["known-errors"].is_array()) {
            node = name.to_owned();
            record.body["proof"]["known-errors"] = json!(["\"old\""]);
        }
        journal.append(&record.body).unwrap();
    }
    std::fs::write(dir.join(format!("k3s-{node}.log")), "level=error msg=old\nlevel=error msg=new\n").unwrap();
    assert_eq!(belay(temp.path(), &["logs", run, "--new"]).1, "level=error msg=new\n");
}

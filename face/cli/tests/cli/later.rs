//! A run on which a later version of Belay has worked: this version shows it, but does not continue it (ADR 0022).

use std::path::{Path, PathBuf};
use std::process::Command;

use belay_journal::Journal;
use serde_json::{Value, json};

/// Runs `belay`. Returns the exit code, standard output and standard error.
pub fn belay(state: &Path, args: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_belay"));
    let output = command.arg("--state").arg(state).args(args).env_clear().env("COLUMNS", "200").output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Copies a committed upgrade of a released version into the state directory. Returns its name and its directory.
fn sample(state: &Path) -> (String, PathBuf) {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../edge/runner/tests/samples/6c6a90c/runs");
    let mut runs: Vec<PathBuf> = std::fs::read_dir(samples).unwrap().map(|entry| entry.unwrap().path()).collect();
    runs.sort();
    let ended = |run: &&PathBuf| {
        let journal = std::fs::read_to_string(run.join("journal")).unwrap();
        journal.contains("\"state\":\"committed\"") && journal.contains("\"n1.stop\"")
    };
    let from = runs.iter().find(ended).unwrap();
    let id = from.file_name().unwrap().to_str().unwrap().to_owned();
    let to = state.join("runs").join(&id);
    std::fs::create_dir_all(&to).unwrap();
    for name in ["plan.yaml", "journal"] {
        std::fs::copy(from.join(name), to.join(name)).unwrap();
    }
    (id, to)
}

/// Cuts the journal before the stop of K3s, and adds records that a Belay 0.9.0 would write.
fn add_later_records(dir: &Path) {
    let path = dir.join("journal");
    let (records, _) = belay_journal::read::<Value>(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    let mut journal = Journal::create(&path).unwrap();
    let kept: Vec<&Value> =
        records.iter().map(|record| &record.body).take_while(|body| body["step"] != "n1.stop").collect();
    kept.iter().for_each(|body| _ = journal.append(body).unwrap());
    let head = kept.last().unwrap();
    for event in [
        json!({"ev": "resumed", "by": "anna", "belay": "0.9.0"}),
        json!({"ev": "warmed", "bytes": 7}),
        json!({"ev": "intent", "step": "n1.defrag", "try": 1}),
        json!({"ev": "outcome", "step": "n1.defrag", "ok": true, "proof": {"pods": 3}, "took": "1s"}),
    ] {
        let mut record =
            json!({"run": head["run"], "gen": 9, "at": head["at"], "up": head["up"], "boot": head["boot"]});
        record.as_object_mut().unwrap().extend(event.as_object().unwrap().clone());
        journal.append(&record).unwrap();
    }
    drop(journal);
    // The lock names this test process as the writer, but the Belay 0.9.0 should look as if it had ended.
    std::fs::remove_file(dir.join("journal.lock")).unwrap();
}

#[test]
fn reports_show_the_later_steps_and_halt_names_the_version_to_use() {
    let temp = tempfile::tempdir().unwrap();
    let (run, dir) = sample(temp.path());
    assert_eq!(belay(temp.path(), &["report", &run]).0, 0);
    add_later_records(&dir);

    let (code, out, err) = belay(temp.path(), &["report", &run]);
    assert_eq!(code, 0, "{err}");
    for word in
        ["backup", "defrag", "Belay 0.9.0 has continued this run", "the step n1.defrag", "Use Belay 0.9.0 or later"]
    {
        assert!(out.contains(word), "{word}: {out}");
    }
    let (_, model, _) = belay(temp.path(), &["report", &run, "--format", "json"]);
    let model: Value = serde_json::from_str(&model).unwrap();
    assert_eq!(model["later"], json!({"belay": "0.9.0", "what": "the step n1.defrag"}));
    let (code, list, _) = belay(temp.path(), &["report", "--list"]);
    assert!(
        code == 0 && list.contains("interrupted") && list.contains("0.9.0") && !list.contains("cannot be read"),
        "{list}"
    );
    let (code, journal, err) = belay(temp.path(), &["journal", "show", &run]);
    assert!(code == 0 && journal.contains("warmed") && journal.contains("n1.defrag"), "{journal}{err}");

    let (code, _, err) = belay(temp.path(), &["halt", &run]);
    assert!(code == 1 && err.contains("Belay 0.9.0") && err.contains("the step n1.defrag"), "{err}");
}

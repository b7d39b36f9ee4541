//! Runs stages side by side, each with a log of its own.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::cpu::CpuMeter;
use crate::load::{self, Load};
use crate::schedule::{self, Next, State};
use crate::stage::{Lane, Proof, Stage};
use crate::verdict::{self, Tally, Verdict};

const SILENCE: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub struct Outcome {
    pub name: String,
    pub verdict: Verdict,
    pub tally: Tally,
    pub took: Duration,
    pub cpu: Option<Duration>,
    pub log: PathBuf,
}

pub enum Event<'a> {
    Ended(&'a Stage, &'a Outcome),
    /// These stages run, and none has ended for a while.
    Running(Vec<&'a str>),
}

/// Returns the outcomes in the order of their ends.
pub fn run(stages: Vec<Stage>, logs: &Path, mut tell: impl FnMut(Event)) -> Vec<Outcome> {
    let mut stages: Vec<(Stage, State)> = stages.into_iter().map(|stage| (stage, State::Waiting)).collect();
    let ((ends, ended), mut outcomes) = (mpsc::channel(), Vec::new());
    let (mut pending, mut load, mut told) = (0, Load::from_now(), Instant::now());
    loop {
        while let Some(next) = schedule::next(&stages, load.has_free_time()) {
            let (Next::Begin(place) | Next::GiveUp(place)) = next;
            let Some((stage, state)) = stages.get_mut(place) else { break };
            *state = State::Running;
            pending += 1;
            let (stage, ends) = (stage.clone(), ends.clone());
            let log = logs.join(format!("{}.log", stage.name.replace('/', "-")));
            std::thread::spawn(move || {
                let (begun, meter) = (Instant::now(), CpuMeter::new(log.with_extension("cpu")));
                let (verdict, tally) = match next {
                    Next::Begin(_) => run_one(&stage, &log, meter.as_ref()),
                    Next::GiveUp(_) => (Verdict::NotRun, Tally::default()),
                };
                let cpu = meter.and_then(|meter| meter.read());
                ends.send((place, Outcome { name: stage.name, verdict, tally, took: begun.elapsed(), cpu, log }))
            });
        }
        if pending == 0 {
            return outcomes;
        }
        let Ok((place, outcome)) = ended.recv_timeout(load::WINDOW) else {
            if told.elapsed() >= SILENCE {
                let running = stages.iter().filter(|(_, state)| *state == State::Running);
                tell(Event::Running(running.map(|(stage, _)| stage.name.as_str()).collect()));
                told = Instant::now();
            }
            continue;
        };
        told = Instant::now();
        pending -= 1;
        if let Some((stage, state)) = stages.get_mut(place) {
            *state = State::Ended(outcome.verdict);
            tell(Event::Ended(stage, &outcome));
        }
        outcomes.push(outcome);
    }
}

fn run_one(stage: &Stage, log: &Path, meter: Option<&CpuMeter>) -> (Verdict, Tally) {
    // The lab's tests have real deadlines, and wait for builds. Other stages take the time that these leave.
    let is_urgent = matches!(stage.lane, Lane::Lab | Lane::Alone) || stage.proof == Proof::Build;
    let mut command = meter.map_or_else(|| Command::new("nice"), |meter| meter.command("nice"));
    command.args(["-n", if is_urgent { "0" } else { "10" }]);
    command.args(["bash", "-euo", "pipefail", "-c", &stage.command]).current_dir(crate::root()).stdin(Stdio::null());
    let status = File::create(log).and_then(|file| command.stdout(file.try_clone()?).stderr(file).status());
    let output = std::fs::read(log).unwrap_or_default();
    let code = status.ok().and_then(|status| status.code());
    verdict::judge(&stage.proof, code, &String::from_utf8_lossy(&output))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_fails_in_the_middle_fails_its_stage_and_what_needs_it() {
        let logs = std::env::temp_dir().join(format!("belay-stages-{}", std::process::id()));
        std::fs::create_dir_all(&logs).unwrap();
        let stages = vec![
            Stage::build("build", Lane::Cargo, "false | cat; echo installed"),
            Stage::build("test", Lane::Lab, "true").after(&["build"]),
            Stage::build("other", Lane::Alone, "true"),
        ];
        let outcomes = run(stages, &logs, |_| ());
        std::fs::remove_dir_all(logs).unwrap();
        let verdicts: Vec<_> = outcomes.iter().map(|outcome| (outcome.name.as_str(), outcome.verdict)).collect();
        assert_eq!(verdicts, [("build", Verdict::Failed), ("test", Verdict::NotRun), ("other", Verdict::Passed)]);
    }
}

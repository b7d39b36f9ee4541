//! The calls of `./dev test`: which stages each runs, and what it remembers of them.

use std::path::PathBuf;
use std::time::Instant;

use crate::inputs::{self, Inputs};
use crate::part::Part;
use crate::results::{Record, Results, Standing};
use crate::run::{self, Event, Outcome};
use crate::stage::{Stage, When};
use crate::verdict::Verdict;
use crate::{choice, share, show};

pub struct Suite {
    pub table: Vec<Stage>,
    /// The text of [`crate::part::CPU_SECONDS`].
    pub cpu_seconds: String,
    pub root: PathBuf,
    pub cache: PathBuf,
    pub seed: u64,
    /// `BELAY_LAB_SAMPLE`
    pub sample: Option<String>,
}

impl Suite {
    /// Runs what is not green. The totals also count the stages that were. All calls return whether nothing failed.
    pub fn test_part(&self, part: Part) -> bool {
        let began = Instant::now();
        let (green, due): (Vec<_>, Vec<_>) = self.standings(part).into_iter().partition(|it| it.1 == Standing::Green);
        eprintln!("· {} stages are green already, and {} have to run", green.len(), due.len());
        let remembered = |(stage, _, record): (Stage, _, Option<Record>)| {
            let Record { tally, took, cpu, .. } = record?;
            Some(Outcome { name: stage.name, verdict: Verdict::PassedBefore, tally, took, cpu, log: PathBuf::new() })
        };
        let mut outcomes: Vec<Outcome> = green.into_iter().filter_map(remembered).collect();
        outcomes.extend(self.run(choice::clusters_first(&self.table, due.into_iter().map(|it| it.0))));
        self.sum_up(&outcomes, began)
    }

    pub fn test(&self, stages: Vec<Stage>) -> bool {
        let began = Instant::now();
        self.sum_up(&self.run(stages), began)
    }

    pub fn test_share(&self) -> bool {
        let stages = share::stages(&self.table, &self.cpu_seconds, self.seed, |name| self.results().passed_at(name));
        self.test(choice::clusters_first(&self.table, stages.into_iter().cloned()))
    }

    pub fn build(&self, stages: Vec<Stage>) -> bool {
        self.run(stages).iter().all(|outcome| outcome.tally.failed == 0)
    }

    pub fn status(&self, part: Part) -> bool {
        let standings = self.standings(part);
        println!("{}", show::status(&standings, &part.option()));
        standings.iter().all(|it| it.1 == Standing::Green)
    }

    fn results(&self) -> Results {
        Results(self.cache.join("results"))
    }

    fn standings(&self, part: Part) -> Vec<(Stage, Standing, Option<Record>)> {
        let inputs = Inputs::read(&self.root);
        let standing = |stage: &Stage| {
            let record = self.results().of(&stage.name);
            let fingerprint = inputs.as_ref().map(|inputs| inputs.fingerprint(stage, &self.table));
            // Only the long stages have rows to leave out.
            let is_sample = self.sample.is_some() || stage.when == When::Always;
            (stage.clone(), Standing::of(record.as_ref(), fingerprint, is_sample), record)
        };
        part.stages(&self.table, &self.cpu_seconds).into_iter().map(standing).collect()
    }

    /// Records each stage as soon as it has ended, with the inputs that the builds had.
    fn run(&self, stages: Vec<Stage>) -> Vec<Outcome> {
        let (began, commit) = (Instant::now(), inputs::commit(&self.root));
        let inputs = Inputs::read(&self.root).unwrap_or_default();
        run::run(stages, &self.cache.join("logs"), |event| match event {
            Event::Running(names) => {
                eprintln!("·       {:>6}  still running: {}", show::time(began.elapsed()), names.join(", "));
            }
            Event::Ended(stage, outcome) => {
                let Outcome { verdict, tally, took, cpu, .. } = *outcome;
                if stage.when != When::Needed && verdict != Verdict::NotRun {
                    let (is_sample, fingerprint) = (self.sample.is_some(), inputs.fingerprint(stage, &self.table));
                    let record =
                        Record { tally, took, cpu, commit: commit.clone(), seed: self.seed, is_sample, fingerprint };
                    self.results().record(&stage.name, &record).unwrap_or_else(|why| eprintln!("dev: {why}"));
                }
                if tally.failed > 0 {
                    eprintln!("{}\n{}", show::row(outcome), show::end_of_log(outcome));
                } else if stage.when != When::Needed || took.as_secs() >= 10 {
                    // A build that was up to date is no news.
                    eprintln!("{}", show::row(outcome));
                }
            }
        })
    }

    fn sum_up(&self, outcomes: &[Outcome], began: Instant) -> bool {
        let sample = self.sample.as_ref().map(|seed| format!("BELAY_LAB_SAMPLE={seed} ")).unwrap_or_default();
        println!(
            "{}",
            show::summary(outcomes, began.elapsed(), &format!("BELAY_SEED={} {sample}./dev test", self.seed))
        );
        outcomes.iter().all(|outcome| outcome.tally.failed == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::{Lane, Proof};

    #[test]
    fn a_second_call_runs_only_what_is_red_or_stale() {
        let root = std::env::temp_dir().join(format!("belay-suite-{}", std::process::id()));
        std::fs::create_dir_all(root.join("logs")).unwrap();
        assert!(std::process::Command::new("git").args(["init", "-q"]).current_dir(&root).status().unwrap().success());
        let stage = |name, reads, check| {
            let command = format!("cd '{}'; printf {name} >>ran; {check}", root.display());
            Stage::new(When::All, name, Lane::Go, Proof::Check, &command).reading(reads)
        };
        // `b` also demands that `a` is on record before the call ends.
        let table = vec![stage("a", &["source"], "true"), stage("b", &[], "test -s results/a; test -e mended")];
        let suite =
            Suite { table, cpu_seconds: String::new(), root: root.clone(), cache: root.clone(), seed: 1, sample: None };
        let after = |written: &str| {
            ["ran", written].iter().for_each(|file| std::fs::write(root.join(file), "").unwrap());
            (suite.test_part(Part::WHOLE), std::fs::read_to_string(root.join("ran")).unwrap())
        };
        assert_eq!(after("nothing"), (false, "ab".to_owned()));
        assert_eq!(after("mended"), (true, "b".to_owned()));
        assert_eq!(after("other"), (true, String::new()));
        assert_eq!(after("source"), (true, "a".to_owned()));
        std::fs::remove_dir_all(root.join("results")).unwrap();
        assert!(!suite.status(Part::WHOLE));
        assert_eq!(after("nothing"), (true, "ab".to_owned()));
        assert!(suite.status(Part::WHOLE));
        std::fs::remove_dir_all(&root).unwrap();
    }
}

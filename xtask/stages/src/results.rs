//! Remembers how each stage has ended last, so that an interrupted call goes on where it was.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crate::verdict::Tally;

/// The last end of a stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub tally: Tally,
    pub took: Duration,
    pub cpu: Option<Duration>,
    pub commit: String,
    pub seed: u64,
    /// Whether it took only some rows of long tables.
    pub is_sample: bool,
    pub fingerprint: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    Red,
    NeverRun,
    /// It has passed, but with other inputs or with fewer rows than are wanted.
    Stale,
    Green,
}

impl Standing {
    pub fn of(record: Option<&Record>, fingerprint: Option<u64>, is_sample: bool) -> Self {
        match record {
            None => Self::NeverRun,
            Some(it) if it.tally.failed > 0 => Self::Red,
            Some(it) if Some(it.fingerprint) != fingerprint || it.is_sample && !is_sample => Self::Stale,
            Some(_) => Self::Green,
        }
    }
}

/// A folder with one line in a file for each stage. A line that is torn or unreadable counts as none.
pub struct Results(pub PathBuf);

impl Results {
    pub fn of(&self, stage: &str) -> Option<Record> {
        let line = self.read(stage)?;
        let field = |name: &str| line.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        let number = |name| field(name)?.parse::<u64>().ok();
        Some(Record {
            tally: Tally { passed: number("passed")?, failed: number("failed")?, skipped: number("skipped")? },
            took: Duration::from_secs(number("seconds")?),
            cpu: number("cpu").map(Duration::from_secs),
            commit: field("commit")?.to_owned(),
            seed: number("seed")?,
            is_sample: field("sample")?.parse().ok()?,
            fingerprint: number("inputs")?,
        })
    }

    pub fn record(&self, stage: &str, record: &Record) -> Result<(), String> {
        let Record { tally: Tally { passed, failed, skipped }, took, cpu, commit, seed, is_sample, fingerprint } =
            record;
        let counts = format!("passed={passed} failed={failed} skipped={skipped} seconds={}", took.as_secs());
        let cpu = cpu.map(|cpu| format!(" cpu={}", cpu.as_secs())).unwrap_or_default();
        self.write(stage, &format!("{counts} commit={commit} seed={seed} sample={is_sample} inputs={fingerprint}{cpu}"))
    }

    /// `None` unless the stage passed in its last run.
    pub fn passed_at(&self, stage: &str) -> Option<SystemTime> {
        self.of(stage).filter(|record| record.tally.failed == 0)?;
        self.path(stage).metadata().and_then(|file| file.modified()).ok()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name.replace('/', "-"))
    }

    fn read(&self, name: &str) -> Option<String> {
        Some(std::fs::read_to_string(self.path(name)).ok()?.strip_suffix('\n')?.to_owned())
    }

    fn write(&self, name: &str, line: &str) -> Result<(), String> {
        let path = self.path(name);
        let written = std::fs::create_dir_all(&self.0).and_then(|()| std::fs::write(&path, format!("{line}\n")));
        written.map_err(|error| format!("could not write {}: {error}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed() -> Record {
        let (tally, took) = (Tally { passed: 3, failed: 0, skipped: 1 }, Duration::from_secs(61));
        Record {
            tally,
            took,
            cpu: Some(took * 2),
            commit: "abc-dirty".to_owned(),
            seed: 9,
            is_sample: true,
            fingerprint: 77,
        }
    }

    #[test]
    fn a_record_comes_back_whole_or_not_at_all() {
        let results = Results(std::env::temp_dir().join(format!("belay-results-{}", std::process::id())));
        results.record("TestA/b", &passed()).unwrap();
        assert_eq!(results.of("TestA/b"), Some(passed()));
        assert_eq!(results.of("TestA"), None);
        results.record("TestB", &Record { tally: Tally { failed: 1, ..passed().tally }, ..passed() }).unwrap();
        assert_eq!(["TestA/b", "TestA", "TestB"].map(|it| results.passed_at(it).is_some()), [true, false, false]);
        let whole = std::fs::read(results.path("TestA/b")).unwrap();
        for length in 0..whole.len() {
            std::fs::write(results.path("TestA/b"), &whole[..length]).unwrap();
            assert_eq!(results.of("TestA/b"), None);
        }
        std::fs::remove_dir_all(results.0).unwrap();
    }

    #[test]
    fn only_a_pass_with_the_same_inputs_and_enough_rows_is_green() {
        let failed = Record { tally: Tally { failed: 1, ..passed().tally }, ..passed() };
        for (record, fingerprint, is_sample, standing) in [
            (Some(passed()), Some(77), true, Standing::Green),
            (Some(Record { is_sample: false, ..passed() }), Some(77), true, Standing::Green),
            (Some(passed()), Some(77), false, Standing::Stale),
            (Some(passed()), Some(78), true, Standing::Stale),
            (Some(passed()), None, true, Standing::Stale),
            (Some(failed), Some(78), true, Standing::Red),
            (None, Some(77), true, Standing::NeverRun),
        ] {
            assert_eq!(Standing::of(record.as_ref(), fingerprint, is_sample), standing, "{record:?}");
        }
    }
}

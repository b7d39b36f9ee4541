//! Divides the stages of `--all` into parts of about equal CPU time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::stage::{Stage, When};

/// The times are committed, so that all machines compute the same parts. `xtask/scripts/cpu-seconds` updates them.
pub const CPU_SECONDS: &str = "xtask/stages/cpu-seconds.txt";
const MAX_PARTS: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// Starts at 1.
    number: usize,
    count: usize,
}

impl Part {
    pub const WHOLE: Self = Self { number: 1, count: 1 };

    pub fn parse(text: &str) -> Result<Self, String> {
        let numbers = |(number, count): (&str, &str)| number.parse().ok().zip(count.parse().ok());
        match text.split_once('/').and_then(numbers) {
            Some((number, count)) if (1..=count).contains(&number) && count <= MAX_PARTS => Ok(Self { number, count }),
            _ => {
                Err(format!("`{text}` is not a part. Use N/M, with N from 1 to M, and M up to {MAX_PARTS}: --part 2/8"))
            }
        }
    }

    /// The option of `./dev test` that runs this part.
    pub fn option(self) -> String {
        if self == Self::WHOLE { "--all".to_owned() } else { format!("--part {}/{}", self.number, self.count) }
    }

    /// Assigns each stage, the most expensive first, to the part that has the least work so far. An unmeasured stage counts as average.
    pub fn stages<'a>(self, table: &'a [Stage], cpu_seconds: &str) -> Vec<&'a Stage> {
        let measured = measured(cpu_seconds);
        let average = measured.values().sum::<usize>() / measured.len().max(1);
        let cost = |stage: &Stage| measured.get(stage.name.as_str()).copied().unwrap_or(average).max(1);
        let mut stages: Vec<_> = table.iter().filter(|stage| matches!(stage.when, When::Always | When::All)).collect();
        stages.sort_by_cached_key(|stage| Reverse(cost(stage)));
        let mut totals = vec![0; self.count];
        stages.retain(|stage| {
            totals.iter_mut().zip(1..).min().is_some_and(|(total, number)| {
                *total += cost(stage);
                number == self.number
            })
        });
        stages
    }
}

/// Parses the text of [`CPU_SECONDS`].
pub fn measured(cpu_seconds: &str) -> BTreeMap<&str, usize> {
    cpu_seconds.lines().filter_map(row).collect()
}

fn row(line: &str) -> Option<(&str, usize)> {
    let (stage, seconds) = line.split_once(' ')?;
    Some((stage, seconds.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::{Lane, Proof};

    fn read(path: &str) -> String {
        std::fs::read_to_string(crate::root().join(path)).unwrap()
    }

    fn table() -> Vec<Stage> {
        crate::table::stages(&crate::lab::tests(&crate::root()).unwrap())
    }

    fn names<'a>(table: &'a [Stage], count: usize, seconds: &str) -> Vec<Vec<&'a str>> {
        let of = |number| Part { number, count }.stages(table, seconds).iter().map(|it| it.name.as_str()).collect();
        (1..=count).map(of).collect()
    }

    #[test]
    fn the_parts_cover_every_stage_exactly_once() {
        let table = table();
        // Those are builds, or samples and rows of other stages.
        let tests = table.iter().filter(|it| !matches!(it.when, When::Needed | When::Quick | When::Named));
        let mut all: Vec<&str> = tests.map(|it| it.name.as_str()).collect();
        all.sort_unstable();
        for seconds in [read(CPU_SECONDS), String::new()] {
            for count in (1..=8).chain([MAX_PARTS]) {
                let parts = names(&table, count, &seconds);
                assert!(parts.iter().all(|part| !part.is_empty()), "{count}");
                let mut covered = parts.concat();
                covered.sort_unstable();
                assert_eq!(covered, all, "{count}");
            }
        }
    }

    #[test]
    fn the_parts_are_balanced_by_time_and_not_by_number() {
        let table = ["a", "b", "c", "d", "new"].map(|name| Stage::new(When::All, name, Lane::Go, Proof::Check, ""));
        assert_eq!(names(&table, 2, "a 10\nb 100\nc 20\nd 30\n"), [vec!["b"], vec!["new", "d", "c", "a"]]);
    }

    #[test]
    fn each_measured_time_belongs_to_a_stage() {
        let table = table();
        for line in read(CPU_SECONDS).lines() {
            assert!(row(line).is_some_and(|(name, _)| table.iter().any(|it| it.name == name)), "{CPU_SECONDS}: {line}");
        }
    }

    #[test]
    fn the_nightly_workflow_runs_every_part() {
        let workflow = read(".github/workflows/nightly.yml");
        let list = workflow.lines().find_map(|line| line.trim().strip_prefix("part: [")?.strip_suffix(']')).unwrap();
        let parts: Vec<Part> = list.split(", ").map(|part| Part::parse(part).unwrap()).collect();
        let count = parts.len();
        assert_eq!(parts, (1..=count).map(|number| Part { number, count }).collect::<Vec<_>>());
    }

    #[test]
    fn a_part_that_does_not_exist_is_refused() {
        for text in ["", "2", "0/6", "7/6", "0/0", "-1/6", "1/2/3", "a/b", "1/101"] {
            assert!(Part::parse(text).unwrap_err().contains("N/M"), "{text}");
        }
    }
}

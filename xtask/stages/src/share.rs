//! Chooses the rotating sample of the long stages that CI runs.

use std::time::SystemTime;

use crate::stage::{Stage, When};
use crate::{choice, inputs, part};

/// The CPU seconds of a share, as [`part::CPU_SECONDS`] counts them.
const BUDGET: usize = 500;

/// The stages that have not passed for the longest time, as far as they fit. The seed decides among equals.
///
/// A share leaves those stages to the parts whose time it cannot bound: unmeasured or large ones, and those with builds of their own.
pub fn stages<'a>(
    table: &'a [Stage],
    cpu_seconds: &str,
    seed: u64,
    passed_at: impl Fn(&str) -> Option<SystemTime>,
) -> Vec<&'a Stage> {
    let default = choice::by_default(table);
    // A sample builds only one more Kubernetes for all `releases-of-…`.
    let is_usual = |build: &&str| build.starts_with("releases") || default.iter().any(|it| it.name == *build);
    let mut stages: Vec<_> = table.iter().filter(|it| it.when == When::All && it.needs.iter().all(is_usual)).collect();
    stages.sort_by_cached_key(|stage| (passed_at(&stage.name), inputs::hash(&(seed, &stage.name))));
    let (measured, mut left) = (part::measured(cpu_seconds), BUDGET);
    stages.retain(|stage| {
        let cost = measured.get(stage.name.as_str()).filter(|cost| **cost <= left.min(BUDGET / 2));
        cost.inspect(|cost| left -= **cost).is_some()
    });
    stages
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::time::Duration;

    use super::*;
    use crate::stage::{Lane, Proof};

    const SECONDS: &str = "a 200\nb 200\nc 200\nd 200\nlarge 251\nown-build 1\n";

    fn share(seed: u64, passed: &BTreeMap<String, u64>) -> Vec<String> {
        let stage = |name| Stage::new(When::All, name, Lane::Go, Proof::Check, "");
        let mut table = Vec::from(["a", "b", "c", "d", "large", "unmeasured"].map(stage));
        table.push(stage("own-build").after(&["simulator"]));
        let passed_at = |name: &str| passed.get(name).map(|at| SystemTime::UNIX_EPOCH + Duration::from_secs(*at));
        stages(&table, SECONDS, seed, passed_at).iter().map(|it| it.name.clone()).collect()
    }

    #[test]
    fn shares_take_turns_and_repeat_a_stage_until_it_passes() {
        let mut passed = BTreeMap::from([("b", 1), ("c", 2), ("d", 3)].map(|(name, at)| (name.to_owned(), at)));
        for (now, next) in (4..).zip(["b", "c", "d", "b"]) {
            assert_eq!(share(now, &passed), ["a", next]);
            passed.insert(next.to_owned(), now);
        }
    }

    #[test]
    fn without_results_the_seeds_reach_exactly_the_stages_that_fit() {
        let reached: BTreeSet<_> = (0..50).flat_map(|seed| share(seed, &BTreeMap::new())).collect();
        assert_eq!(Vec::from_iter(reached), ["a", "b", "c", "d"]);
    }
}

//! Reads from this machine's runs which releases have already failed on a cluster.

use belay_facts::{Facts, FailedUpgrade, Unread};
use belay_plan::Goal;
use belay_policy::{Aftermath, PastRun};
use belay_runner::{RunDir, StateDir};

/// Adds the releases whose last upgrade of this cluster failed and was rolled back. A run that cannot be read is skipped.
pub fn add_failed_upgrades(state: &StateDir, facts: &mut Facts) {
    let Some(cluster) = &facts.cluster else { return };
    let runs = match state.runs() {
        Ok(runs) => runs,
        Err(error) => {
            let fix = "Make that directory readable, or specify another one with --state.".to_owned();
            return facts.unread.push(Unread::new("failed_upgrades", error.to_string(), Some(fix)));
        }
    };
    let read = |dir: &RunDir| {
        let plan = dir.plan().ok()?;
        plan.nodes.first().filter(|node| node.goal == Goal::Upgrade && node.cluster.id == cluster.id)?;
        PastRun::new(&plan, &dir.replayed().ok()?.0, None, Aftermath::default())
    };
    let mut failed: Vec<FailedUpgrade> = Vec::new();
    for run in runs.iter().filter(|dir| !dir.is_routine()).filter_map(read) {
        if run.gave_up.is_some() || !run.binaries.is_empty() {
            failed.retain(|earlier| earlier.to != run.to);
        }
        if let (Some(to), Some(why)) = (run.gave_up, run.failure) {
            failed.push(FailedUpgrade { run: run.id, to, why });
        }
    }
    facts.failed_upgrades = failed;
}

#[cfg(test)]
mod tests {
    use belay_checks::{AcceptedRisks, Knowledge, Verdict};

    use super::*;
    use crate::context::today;
    use crate::plan_inputs::judge::judge;

    #[test]
    fn unreadable_runs_make_one_finding_unknown_and_do_not_end_the_check() {
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
        let mut facts = Facts::from_json(&facts.to_string()).unwrap();
        let not_a_directory = tempfile::NamedTempFile::new().unwrap();
        let state = StateDir::new(not_a_directory.path());
        crate::readers::facts::add_rehearsals(&state, &mut facts).unwrap();
        add_failed_upgrades(&state, &mut facts);

        let accepted = AcceptedRisks { accepted: Vec::new(), today: today() };
        let mut found = judge(&facts, "v1.36.3+k3s1".parse().ok(), &accepted, &Knowledge::embedded().unwrap()).unwrap();
        found.retain(|finding| finding.verdict == Verdict::Unknown);
        let [finding] = &found[..] else { panic!("{found:?}") };
        assert_eq!(finding.rule, "belay-release-failed-here");
        assert!(finding.evidence.join(" ").contains("/runs") && finding.fix.contains("--state"), "{finding:?}");
    }
}

//! Chooses the stages of a call, and adds the builds that they need.

use std::cmp::Reverse;

use crate::lab;
use crate::stage::{Lane, Proof, Stage, When};

/// The stages of `./dev test`.
pub fn by_default(table: &[Stage]) -> Vec<Stage> {
    in_order_of_table(table, table.iter().filter(|stage| matches!(stage.when, When::Always | When::Quick)).cloned())
}

/// The builds, then the tests that run alone, the virtual machine, those of several servers, those with agents, and the rest.
/// Nothing else proves what the tests of clusters do, so an interrupted call should have run them.
pub fn clusters_first(table: &[Stage], wanted: impl Iterator<Item = Stage>) -> Vec<Stage> {
    let mut chosen = in_order_of_table(table, wanted);
    // The stand-in keeps the processors busy while the last labs only wait.
    let size_of_lab = |it: &Stage| if it.lane == Lane::Lab && it.proof != Proof::Schedules { it.weight } else { 0 };
    chosen.sort_by_key(|it| (it.when != When::Needed, it.lane != Lane::Alone, Reverse(size_of_lab(it))));
    chosen
}

fn in_order_of_table(table: &[Stage], wanted: impl Iterator<Item = Stage>) -> Vec<Stage> {
    let mut chosen = with_needs(table, wanted);
    chosen.sort_by_key(|stage| table.iter().position(|it| it.name == stage.name));
    chosen
}

/// A name may also be that of a lab's subtest, such as `TestMatrix/etcd_local`.
pub fn by_names(table: &[Stage], names: &[&str]) -> Result<Vec<Stage>, String> {
    let find = |name: &str| table.iter().find(|stage| stage.name == name);
    let named = |name: &&str| {
        let stage = match name.split_once('/') {
            Some((test, _)) if test.starts_with("Test") => find(test).map(|whole| lab::subtest(whole, name)),
            _ => find(name).cloned(),
        };
        stage.ok_or_else(|| format!("there is no stage `{name}`. Run: ./dev test --list"))
    };
    Ok(with_needs(table, names.iter().map(named).collect::<Result<Vec<_>, _>>()?.into_iter()))
}

/// Puts each build before the first stage that needs it.
fn with_needs(table: &[Stage], wanted: impl Iterator<Item = Stage>) -> Vec<Stage> {
    fn add(table: &[Stage], stage: Stage, chosen: &mut Vec<Stage>) {
        if chosen.iter().all(|it| it.name != stage.name) {
            for need in table.iter().filter(|it| stage.needs.contains(&it.name.as_str())) {
                add(table, need.clone(), chosen);
            }
            chosen.push(stage);
        }
    }
    let mut chosen = Vec::new();
    wanted.for_each(|stage| add(table, stage, &mut chosen));
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Vec<Stage> {
        crate::table::stages(&lab::tests(&crate::root()).unwrap())
    }

    fn names(stages: &[Stage]) -> Vec<&str> {
        stages.iter().map(|stage| stage.name.as_str()).collect()
    }

    #[test]
    fn a_named_stage_brings_its_builds_and_nothing_else() {
        assert_eq!(names(&by_names(&table(), &["kills"]).unwrap()), ["programs", "stub", "kills"]);
        assert_eq!(names(&by_names(&table(), &["real-releases"]).unwrap()), ["lab", "real-releases"]);
        assert!(names(&by_names(&table(), &["TestAnsible/x"]).unwrap()).ends_with(&["ansible", "TestAnsible/x"]));
        assert!(by_names(&table(), &["TestMatrx"]).unwrap_err().contains("--list"));
    }

    #[test]
    fn the_default_builds_one_kubernetes_and_no_optimised_program() {
        let chosen = by_default(&table());
        let builds: Vec<Stage> = chosen.into_iter().filter(|stage| stage.when == When::Needed).collect();
        assert_eq!(names(&builds), ["programs", "tools", "root", "root-of-debian-13", "releases", "lab-tests", "stub"]);
    }

    #[test]
    fn the_tests_of_clusters_come_first() {
        let table = table();
        let wanted = ["TestSlowLine", "TestRestoreOfServers", "TestDrain", "TestAnsible", "rust", "all-kills"];
        let mut chosen = clusters_first(&table, table.iter().filter(|it| wanted.contains(&it.name.as_str())).cloned());
        assert_eq!(names(&chosen.split_off(chosen.len() - wanted.len())), wanted);
    }
}

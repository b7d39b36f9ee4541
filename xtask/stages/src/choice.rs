//! Chooses the stages of a call, and adds the builds that they need.

use crate::lab;
use crate::stage::{Stage, When};

/// The stages of `./dev test`, and with `all` the long ones too.
pub fn by_default(table: &[Stage], all: bool) -> Vec<Stage> {
    let wanted = table.iter().filter(|stage| stage.when == When::Always || all && stage.when == When::All);
    let mut chosen = with_needs(table, wanted.cloned());
    chosen.sort_by_key(|stage| table.iter().position(|it| it.name == stage.name));
    chosen
}

/// On a fresh machine, each of these builds would use up a share before its test has ended.
const LONGER_THAN_A_SHARE: [&str; 3] = ["packages", "qemu-and-kernels", "releases-of-all-minors"];

fn fits_a_share(stage: &&Stage) -> bool {
    stage.when == When::All && !stage.needs.iter().any(|need| LONGER_THAN_A_SHARE.contains(need))
}

/// The long stages, in an order that the seed decides. The first ones get their turn before the time is over.
pub fn share(table: &[Stage], seed: u64) -> Vec<Stage> {
    let mut long: Vec<Stage> = table.iter().filter(fits_a_share).cloned().collect();
    let first = seed.checked_rem(long.len() as u64).and_then(|first| usize::try_from(first).ok());
    long.rotate_left(first.unwrap_or(0));
    with_needs(table, long.into_iter())
}

/// A name may also be that of a lab's subtest, such as `TestMatrix/etcd_local`.
pub fn by_names(table: &[Stage], names: &[&str]) -> Result<Vec<Stage>, String> {
    let find = |name: &str| table.iter().find(|stage| stage.name == name);
    let named = |name: &&str| match name.split_once('/') {
        Some((test, _)) if test.starts_with("Test") && find(test).is_some() => Ok(lab::whole_test(name)),
        _ => find(name).cloned().ok_or_else(|| format!("there is no stage `{name}`. Type: ./dev test --list")),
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
        crate::table::stages(&["TestAnsible".to_owned(), "TestMatrix".to_owned()])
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
        let chosen = by_default(&table(), false);
        let builds: Vec<Stage> = chosen.into_iter().filter(|stage| stage.when == When::Needed).collect();
        assert_eq!(names(&builds), ["programs", "tools", "root", "root-of-debian-13", "releases", "lab-tests", "stub"]);
    }

    #[test]
    fn a_share_begins_no_build_that_is_longer_than_itself() {
        let tests = ["TestInstalledPackage", "TestMatrix", "TestPolicyClimbs"].map(str::to_owned);
        let chosen = share(&crate::table::stages(&tests), 0);
        let has = |name| names(&chosen).contains(&name);
        assert_eq!(["TestMatrix", "packages", "releases-of-all-minors"].map(has), [true, false, false]);
        assert!(!has("qemu-and-kernels"));
    }

    #[test]
    fn every_long_stage_is_the_first_of_some_share() {
        let table = table();
        let is_shared = |stage: &&Stage| stage.when == When::All && stage.name != "virtual-machine";
        let long: Vec<Stage> = table.iter().filter(is_shared).cloned().collect();
        let first = |seed| share(&table, seed).into_iter().find(|stage| stage.when == When::All).unwrap();
        let firsts: Vec<Stage> = (0..long.len() as u64).map(first).collect();
        assert_eq!(names(&firsts), names(&long));
    }
}

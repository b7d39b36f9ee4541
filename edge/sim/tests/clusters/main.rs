//! Simulates upgrades, reboots, rollbacks and restores of three and five servers with agents, with kills and power cuts.
//!
//! Planners, loops, the order of the nodes and the rule of the quorum are the real ones. A node is only what the cluster sees of it:
//! `belay-sim` has its disks and journals. `BELAY_SCHEDULES` and `BELAY_SEED` choose the schedules, and
//! `BELAY_AGENTS` the size of the large cluster.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test stops where it fails")]

mod cluster;
mod coordinator;
#[path = "../../../../core/plan/tests/plan/given/cluster.rs"]
mod given;
mod node;
mod scenario;
mod schedule;

use std::collections::BTreeMap;
use std::sync::Mutex;

use belay_engine::Halt;
use belay_sim::Dice;
use scenario::{Plans, Scenario};
use schedule::{live, live_through};

/// A deliberate bug is switched on for the whole process.
static ALONE: Mutex<()> = Mutex::new(());

fn setting(name: &str, usual: u64) -> u64 {
    std::env::var(name).map_or(usual, |value| value.parse().unwrap())
}

/// Lives through the schedules with faults that are asked for. Some ends are rare, so it goes on until it has seen each
/// of `expected`. Fewer schedules than usual only repeat a failure, and expect nothing.
#[expect(clippy::print_stdout, reason = "the counts are the figures of docs/reliability.md")]
fn explore(expected: &[&str], live: impl Fn(u64, &mut Plans) -> Result<Option<String>, String>) {
    const USUAL: u64 = 150;
    let _alone = ALONE.lock();
    let (mut plans, mut ends) = (Plans::default(), BTreeMap::<String, u64>::new());
    let (first, schedules) = (setting("BELAY_SEED", 1), setting("BELAY_SCHEDULES", USUAL));
    for seed in first..first + 30 * schedules {
        match live(seed, &mut plans) {
            Ok(end) => end.into_iter().for_each(|end| *ends.entry(end).or_default() += 1),
            Err(broken) => panic!("{broken}\nTo repeat it: BELAY_SEED={seed} BELAY_SCHEDULES=1"),
        }
        let lived: u64 = ends.values().sum();
        if lived >= schedules && (schedules < USUAL || expected.iter().all(|end| ends.contains_key(*end))) {
            return println!("{lived} schedules with faults: {ends:#?}");
        }
    }
    panic!("{schedules} runs should end as {expected:?}, and these ended: {ends:?}");
}

#[test]
fn no_schedule_loses_the_quorum_or_a_write() {
    explore(&["upgrade committed", "upgrade in waves halted", "rollback committed", "restore committed"], live);
}

#[test]
fn no_kine_runs_while_the_rows_of_a_database_are_exchanged() {
    explore(&["restore committed"], restore_database);
}

fn restore_database(seed: u64, plans: &mut Plans) -> Result<Option<String>, String> {
    let mut dice = Dice::new(seed);
    live_through(&Scenario::of_database(1 + dice.place(3)), dice, plans)
}

/// In this schedule an agent obeys Ctrl-C after n1 has decided to exchange the rows, and before its journal says so.
#[test]
fn a_halt_that_comes_too_late_lets_no_server_overtake_the_rows() {
    let _alone = ALONE.lock();
    assert_eq!(restore_database(28_331, &mut Plans::default()), Ok(Some("restore halted".to_owned())));
}

#[test]
fn no_drain_or_reboot_leaves_a_cordon_or_takes_two_nodes_away() {
    explore(&["reboot committed", "reboot halted", "drained upgrade halted"], |seed, plans| {
        live_through(&Scenario::of_drains(!seed.is_multiple_of(3)), Dice::new(seed), plans)
    });
}

/// In this schedule a1 loses its power right before the request, and is back only after the run has ended.
#[test]
fn a_resume_reboots_no_node_whose_cordon_the_end_has_lifted() {
    let _alone = ALONE.lock();
    let end = live_through(&Scenario::of_drains(true), Dice::new(1_798_494_217), &mut Plans::default());
    assert_eq!(end, Ok(Some("reboot unchanged".to_owned())));
}

#[test]
fn a_large_cluster_keeps_its_limit_of_agents_away() {
    let _alone = ALONE.lock();
    let agents = usize::try_from(setting("BELAY_AGENTS", 20)).unwrap();
    let (scenario, mut plans) = (Scenario::of_waves(agents, agents / 10), Plans::default());
    let mut ends = std::collections::BTreeSet::new();
    // Until one run has got through all agents, and one has halted among them.
    for seed in 1..200 {
        let end = live_through(&scenario, Dice::new(seed), &mut plans);
        ends.extend(end.unwrap_or_else(|broken| panic!("{broken}\nSeed {seed}")));
        if ends.contains("upgrade in waves committed") && ends.contains("upgrade in waves halted") {
            return println!("{seed} schedules with {agents} agents: {ends:?}");
        }
    }
    panic!("the runs ended only as {ends:?}");
}

#[cfg(feature = "mutants")]
#[test]
fn each_deliberate_bug_in_the_rules_of_a_cluster_is_found() {
    use belay_facts::Mutant::*;
    let _alone = ALONE.lock();
    for bug in [
        CountOwnVote,
        NoTurns,
        BackWithoutPlace,
        RollBackServersFirst,
        RestoreBeforeAllStopped,
        TrustSilentApi,
        RevisionOfBackup,
    ] {
        belay_facts::mutate(Some(bug));
        let mut plans = Plans::default();
        let found = (1..20_000).find_map(|seed| Some((seed, live(seed, &mut plans).err()?)));
        belay_facts::mutate(None);
        let (seed, broken) = found.unwrap_or_else(|| panic!("{bug} was not found"));
        assert!(live(seed, &mut Plans::default()).is_ok(), "seed {seed} fails without {bug}, too");
        println!("{bug}: seed {seed}: {}", broken.lines().last().unwrap());
    }
}

#[test]
fn the_first_server_that_decides_binds_the_others() {
    use belay_engine::{Act, Command, RestoreDecision, RollbackCause};
    use belay_plan::{Reached, Step, StepKind};
    let step = Step { kind: StepKind::Restore, ..given::upgrade(3, false).nodes[0].steps().next().unwrap().clone() };
    let cause = RollbackCause { asked: true, ..RollbackCause::new(belay_facts::ErrorCode::RolledBack, String::new()) };
    let halts_after = |first: Command, halt| {
        let mut restore_decision = RestoreDecision::Open;
        restore_decision.decide(false, None, |_| Act::Begin(first));
        let next = |why: Option<&Halt>| why.map_or(Act::Wait, |_| Act::LeaveWithoutJournal);
        !matches!(restore_decision.decide(false, halt, next), Act::Wait)
    };
    assert!(!halts_after(Command::Do { step, attempt: 1 }, Some(&Halt::CtrlC)));
    assert!(halts_after(Command::Turn { reached: Reached::Stopped, cause }, None));
}

/// In this schedule the last member of etcd never gets the request to start, and its guard goes back.
#[test]
fn the_way_back_of_a_guard_counts_also_on_the_last_member() {
    let _alone = ALONE.lock();
    assert_eq!(live(2212, &mut Plans::default()), Ok(Some("upgrade halted".to_owned())));
}

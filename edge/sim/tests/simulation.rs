//! The simulation holds against the product, replays byte for byte, and its checks can fail.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test may fail; the exemption in clippy.toml reaches only functions marked as tests"
)]

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use belay_journal::{Disk as _, DiskFile as _, Durable, Journal, JournalError, verify_on};
use belay_sim::{Campaign, Group, Platter, Shape, SimDisk, Station, Wish};

fn disk() -> (Rc<RefCell<Platter>>, SimDisk) {
    let platter = Rc::new(RefCell::new(Platter::new(7)));
    let disk = SimDisk::new(Rc::clone(&platter), Group::Coordinator);
    (platter, disk)
}

/// The power goes and comes back; a process of after that.
fn cut(platter: &Rc<RefCell<Platter>>) -> SimDisk {
    platter.borrow_mut().lose_power();
    platter.borrow_mut().restore_power();
    SimDisk::new(Rc::clone(platter), Group::Coordinator)
}

#[test]
fn no_schedule_breaks_an_invariant() {
    let mut campaign = Campaign::new();
    campaign.run(1, 60, 1);
    assert_eq!(campaign.coverage.violations, []);
    assert_eq!(campaign.coverage.schedules, 60);
}

#[test]
fn a_seed_is_the_same_run_byte_for_byte() {
    let campaign = Campaign::new();
    for seed in 1..12 {
        let wish = Wish { traced: true, undisturbed: false };
        let (one, other) = (campaign.live(seed, wish), campaign.live(seed, wish));
        assert!(!one.trace.is_empty());
        assert_eq!(one.trace, other.trace, "seed {seed}");
    }
}

/// The order of the real runner (`edge/runner/src/run/runner.rs`): open, then an intent and an outcome for each step, then what the
/// probe measured and the end. Gates' answers lie between the two and are left out here.
#[test]
fn an_undisturbed_run_has_the_records_of_the_real_runner() {
    let campaign = Campaign::new();
    for seed in 1..9 {
        let lived = campaign.live(seed, Wish { traced: false, undisturbed: true });
        assert_eq!(lived.violation, None, "seed {seed}");
        let steps: Vec<&String> = lived.records.iter().filter(|record| record.starts_with("intent")).collect();
        let shape = Shape::all().into_iter().find(|shape| shape.plan.steps().count() == steps.len()).unwrap();
        assert!(shape.plan.steps().count() >= 12);
        let mut expected = vec!["open".to_owned()];
        for step in steps {
            expected.extend([step.clone(), step.replace("intent", "outcome")]);
        }
        expected.extend(["measured".to_owned(), "end".to_owned()]);
        assert_eq!(lived.records, expected, "seed {seed}");
    }
}

#[test]
fn there_are_points_for_every_step_and_plans_of_every_kind() {
    assert_eq!(Shape::all().len(), 28);
    assert!(Station::points().len() > 500, "{}", Station::points().len());
    for station in Station::all() {
        assert!(Shape::all().iter().any(|shape| station.is_in(shape)), "{station}");
    }
}

#[test]
fn what_is_not_synced_may_be_lost_and_what_is_stays() {
    let (platter, disk) = disk();
    disk.make_dir(Path::new("/d"), 0o700).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    Durable(&disk).replace(Path::new("/d/a"), b"whole", 0o600).unwrap();
    let mut file = disk.create_new(Path::new("/d/b")).unwrap();
    file.write_all(b"not synced").unwrap();
    assert!(platter.borrow().is_durable(Path::new("/d/a")) && !platter.borrow().is_durable(Path::new("/d/b")));
    let after = cut(&platter);
    assert_eq!(after.read(Path::new("/d/a")).unwrap(), b"whole");
    assert!(disk.read(Path::new("/d/a")).is_err(), "a process does not outlive its machine");
}

/// Found by the simulation, seed 2 of the first hundred: a process whose fsync failed ends; the page cache still has its record,
/// marked clean, so that the next process read it, synced in vain, and went on after a record that was never on the disk.
#[test]
fn a_record_that_a_failed_fsync_dropped_is_durable_once_the_next_process_has_read_it() {
    let (platter, disk) = disk();
    let path = Path::new("/journal");
    let mut journal = Journal::create_on(disk.clone(), path).unwrap();
    journal.append(&1).unwrap();
    platter.borrow_mut().fail_next_sync(Group::Coordinator);
    assert!(matches!(journal.append(&2), Err(JournalError::Append { .. })));
    assert!(matches!(journal.append(&2), Err(JournalError::Poisoned { .. })));
    drop(journal);
    let mut next = Journal::open_exclusive_on(disk, path).unwrap();
    assert_eq!(next.records(), 2, "the page cache has it");
    next.append(&3).unwrap();
    let after = cut(&platter);
    assert_eq!(verify_on(&after, path).unwrap().records, 3);
}

/// Found by the simulation: a process killed between its change and the sync of the directory left it in the cache, and the next
/// one found it there and went on.
#[test]
fn what_a_killed_process_left_in_the_cache_is_synced_when_it_is_found() {
    let (platter, disk) = disk();
    disk.make_dir(Path::new("/state"), 0o700).unwrap();
    assert!(!platter.borrow().is_durable(Path::new("/state")));
    Durable(&disk).create_dir(Path::new("/state"), 0o700).unwrap();
    assert!(platter.borrow().is_durable(Path::new("/state")));
    Durable(&disk).replace(Path::new("/state/marker"), b"x", 0o600).unwrap();
    disk.remove_file(Path::new("/state/marker")).unwrap();
    assert!(!platter.borrow().is_durable(Path::new("/state/marker")));
    Durable(&disk).remove(Path::new("/state/marker")).unwrap();
    assert!(platter.borrow().is_durable(Path::new("/state/marker")));
    Durable(&disk).remove(Path::new("/nowhere/file")).unwrap();
}

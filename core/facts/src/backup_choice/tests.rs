use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use super::*;
use crate::BackupReason::{ByHand, NewCluster, Regular, Restore, Unknown, Upgrade};

const DAY: i64 = 86_400;
const USUAL: Retention = Retention::Periods { daily: 7, weekly: 4, monthly: 6 };

#[derive(Clone, Copy, Debug)]
enum Act {
    BackUp(BackupReason),
    Damage,
    /// Of the backup with this index among those that are left.
    Restore(usize),
    Rollback,
    LoseCluster,
    SetClock {
        days: i64,
    },
    Prune(Retention),
}

/// A node, and what a person who had watched it would know.
#[derive(Default)]
struct World {
    backups: Vec<KnownBackup>,
    seconds: i64,
    runs: u32,
    cluster: String,
    is_damaged: bool,
    /// The last backup of each cluster that somebody had wanted, or had gone back to.
    good: BTreeMap<String, String>,
}

type Rule = fn(&[KnownBackup], Retention) -> Vec<String>;

fn spare(backups: &[KnownBackup], retention: Retention) -> Vec<String> {
    choose_backups(backups, retention).spare.iter().map(|it| it.run.clone()).collect()
}

fn all_but_the_newest(backups: &[KnownBackup], _: Retention) -> Vec<String> {
    let newest = backups.iter().max_by_key(|it| (it.taken_at, &it.run));
    backups.iter().filter(|it| Some(*it) != newest).map(|it| it.run.clone()).collect()
}

impl World {
    /// It begins on Friday, January 1 of 2027.
    fn after(acts: &[Act]) -> Self {
        let mut world = Self { seconds: 1_798_761_600, cluster: "first".to_owned(), ..Self::default() };
        acts.iter().for_each(|act| world.take(*act, spare));
        world
    }

    fn back_up(&mut self, reason: BackupReason) -> String {
        self.runs += 1;
        let origin = BackupOrigin::after(&self.backups, reason, self.cluster.clone(), self.seconds.unsigned_abs());
        let (run, taken_at) = (self.runs.to_string(), Timestamp::from_second(self.seconds).unwrap());
        self.backups.push(KnownBackup { run: run.clone(), taken_at, origin, is_pinned: false });
        run
    }

    fn take(&mut self, act: Act, rule: Rule) {
        self.seconds += 1;
        match act {
            // A datastore that cannot be read gives no backup.
            Act::BackUp(_) if self.is_damaged => {}
            Act::BackUp(reason) => {
                let run = self.back_up(reason);
                self.good.insert(self.cluster.clone(), run);
            }
            Act::Damage => self.is_damaged = true,
            Act::Rollback => drop(self.back_up(Restore)),
            Act::Restore(index) if index < self.backups.len() => {
                let order =
                    BackupOrigin::after(&self.backups, Restore, String::new(), self.seconds.unsigned_abs()).order;
                if !std::mem::take(&mut self.is_damaged) {
                    self.back_up(Restore);
                }
                let source = &mut self.backups[index];
                source.origin.note_restore(order);
                self.cluster.clone_from(&source.origin.cluster);
                self.good.extend((source.origin.reason != Restore).then(|| (self.cluster.clone(), source.run.clone())));
            }
            Act::Restore(_) => {}
            Act::LoseCluster => (self.cluster, self.is_damaged) = (format!("after {}", self.runs), false),
            Act::SetClock { days } => self.seconds += days * DAY,
            Act::Prune(retention) => {
                let spare = rule(&self.backups, retention);
                self.backups.retain(|it| !spare.contains(&it.run));
            }
        }
    }

    fn left(&self) -> Vec<&str> {
        self.backups.iter().map(|it| it.run.as_str()).collect()
    }
}

/// Returns a history in which the rule loses a good backup, or one that somebody took by hand.
fn history_against(rule: Rule) -> Option<String> {
    let periods =
        (0..3u16, 0..3u16, 0..3u16).prop_map(|(daily, weekly, monthly)| Retention::Periods { daily, weekly, monthly });
    let act = prop_oneof![
        4 => prop::sample::select(&[ByHand, NewCluster, Regular, Regular, Upgrade]).prop_map(Act::BackUp),
        2 => prop::sample::select(&[Act::Damage, Act::Rollback, Act::LoseCluster]),
        2 => (0..6usize).prop_map(Act::Restore),
        2 => prop_oneof![0..3i64, -300..300i64].prop_map(|days| Act::SetClock { days }),
        3 => prop_oneof![Just(Retention::Least), Just(USUAL), periods].prop_map(Act::Prune),
    ];
    let mut runner = TestRunner::new(Config { cases: 1000, failure_persistence: None, ..Config::default() });
    let result = runner.run(&prop::collection::vec(act, 0..50), |acts| {
        let mut world = World::after(&[]);
        for act in acts {
            world.take(act, rule);
            let choice = choose_backups(&world.backups, USUAL);
            let chosen: BTreeMap<_, _> =
                choice.good.iter().map(|it| (it.origin.cluster.clone(), it.run.clone())).collect();
            prop_assert_eq!(&chosen, &world.good);
            prop_assert!(choice.spare.iter().all(|it| !matches!(it.origin.reason, ByHand | NewCluster)));
        }
        Ok(())
    });
    result.err().map(|error| error.to_string())
}

#[test]
fn the_last_good_backup_of_each_cluster_outlives_every_history() {
    assert_eq!(history_against(spare), None);
    assert!(history_against(all_but_the_newest).is_some(), "the histories must be able to catch a wrong rule");
}

#[test]
fn a_year_leaves_seven_days_four_weeks_and_six_months() {
    let world = World::after(&[Act::BackUp(Regular), Act::Prune(USUAL), Act::SetClock { days: 1 }].repeat(365));
    let days: Vec<String> = world.backups.iter().map(|it| it.taken_at.strftime("%m-%d").to_string()).collect();
    assert_eq!(days.join(" "), "07-31 08-31 09-30 10-31 11-30 12-12 12-19 12-25 12-26 12-27 12-28 12-29 12-30 12-31");
}

#[test]
fn what_a_restore_gave_up_lasts_as_long_as_a_daily_backup_and_an_unknown_one_for_ever() {
    let begin = [Act::BackUp(Unknown), Act::BackUp(ByHand), Act::Restore(1), Act::Prune(Retention::Least)];
    let after = |days| {
        World::after(
            &[begin.to_vec(), [Act::SetClock { days: 1 }, Act::BackUp(Regular), Act::Prune(USUAL)].repeat(days)]
                .concat(),
        )
    };
    assert_eq!(after(6).left()[..3], ["1", "2", "3"]);
    assert_eq!(after(7).left()[..3], ["1", "2", "4"]);
}

#[test]
fn another_cluster_counts_only_when_somebody_has_confirmed_it() {
    let earlier = |last| {
        let world = World::after(&[
            Act::BackUp(Regular),
            Act::LoseCluster,
            Act::BackUp(ByHand),
            last,
            Act::BackUp(Regular),
            Act::Prune(Retention::Least),
        ]);
        choose_backups(&world.backups, USUAL).of_earlier_cluster(&world.cluster).map(|it| it.run.clone())
    };
    assert_eq!(earlier(Act::BackUp(Upgrade)).as_deref(), Some("1"));
    assert_eq!([Act::BackUp(NewCluster), Act::Restore(0), Act::Restore(1)].map(earlier), [None, None, None]);
}

#[test]
fn the_backups_of_the_last_day_stay_and_so_do_those_after_a_restored_one() {
    let twice = [Act::BackUp(Regular); 2];
    for rest in [&[Act::Prune(USUAL)][..], &[Act::Damage, Act::Restore(0), Act::Prune(Retention::Least)]] {
        assert_eq!(World::after(&[&twice, rest].concat()).left(), ["1", "2"]);
    }
}

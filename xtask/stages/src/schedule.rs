//! Decides which stage begins next.

use crate::stage::{Lane, Stage};
use crate::verdict::Verdict;

/// A cluster costs processor time for as long as it lives. So more labs than the machine can serve make the whole suite slower.
const LABS_AT_ANY_LOAD: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Waiting,
    Running,
    Ended(Verdict),
}

#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    Begin(usize),
    /// A build that this stage needs has not succeeded.
    GiveUp(usize),
}

/// Returns `None` if nothing can begin before a running stage ends.
pub fn next(stages: &[(Stage, State)], has_free_time: bool) -> Option<Next> {
    let running = || stages.iter().filter(|(_, state)| *state == State::Running).map(|(stage, _)| stage);
    let takes_lab = has_free_time || running().filter(|it| it.lane == Lane::Lab).count() < LABS_AT_ANY_LOAD;
    let mut is_alone_next = false;
    for (place, (stage, _)) in stages.iter().enumerate().filter(|(_, (_, state))| *state == State::Waiting) {
        let needs = || stages.iter().filter(|(it, _)| stage.needs.contains(&it.name.as_str())).map(|(_, state)| *state);
        if needs().any(|state| matches!(state, State::Ended(verdict) if verdict != Verdict::Passed)) {
            return Some(Next::GiveUp(place));
        }
        let taken: usize = running().filter(|it| it.lane == stage.lane).map(|it| it.weight).sum();
        let mut other_lanes = running().map(|it| it.lane).chain(is_alone_next.then_some(Lane::Alone));
        let has_room = taken + stage.weight <= stage.lane.width() && other_lanes.all(|it| go_together(it, stage.lane));
        if has_room
            && (takes_lab || stage.lane != Lane::Lab)
            && needs().all(|state| state == State::Ended(Verdict::Passed))
        {
            return Some(Next::Begin(place));
        }
        // Later stages would keep the machine busy until all of them have ended.
        is_alone_next |= stage.lane == Lane::Alone;
    }
    None
}

fn go_together(one: Lane, other: Lane) -> bool {
    one == other || [one, other].contains(&Lane::Spare) || ![one, other].contains(&Lane::Alone)
}

#[cfg(test)]
mod tests {
    use super::State::{Ended, Running, Waiting};
    use super::*;

    fn with(states: [State; 4]) -> Option<Next> {
        let stages = [
            Stage::build("build", Lane::Cargo, ""),
            Stage::build("test", Lane::Lab, "").after(&["build"]),
            Stage::build("visitor", Lane::Alone, ""),
            Stage::build("vet", Lane::Go, ""),
        ];
        next(&stages.into_iter().zip(states).collect::<Vec<_>>(), true)
    }

    #[test]
    fn nothing_tests_the_programs_of_a_failed_build() {
        assert_eq!(with([Ended(Verdict::Failed), Waiting, Waiting, Waiting]), Some(Next::GiveUp(1)));
        assert_eq!(with([Ended(Verdict::Passed), Waiting, Waiting, Waiting]), Some(Next::Begin(1)));
    }

    #[test]
    fn another_lane_overtakes() {
        let done = Ended(Verdict::Passed);
        assert_eq!(with([Running, Waiting, done, Waiting]), Some(Next::Begin(3)));
    }

    #[test]
    fn a_stage_that_runs_alone_has_the_machine_to_itself() {
        let done = Ended(Verdict::Passed);
        assert_eq!(with([done, done, Waiting, Running]), None);
        assert_eq!(with([done, done, Running, Waiting]), None);
        assert_eq!(with([done, done, Waiting, done]), Some(Next::Begin(2)));
    }

    #[test]
    fn nothing_overtakes_a_stage_that_runs_alone() {
        assert_eq!(with([Running, Waiting, Waiting, Waiting]), None);
    }

    #[test]
    fn only_spare_work_goes_on_beside_a_stage_that_runs_alone() {
        let of = |lane, state| (Stage::build("", lane, ""), state);
        let stages = [of(Lane::Alone, Running), of(Lane::Lab, Waiting), of(Lane::Spare, Waiting)];
        assert_eq!(next(&stages, true), Some(Next::Begin(2)));
        assert_eq!(next(&[of(Lane::Spare, Running), of(Lane::Alone, Waiting)], true), Some(Next::Begin(1)));
    }

    #[test]
    fn a_heavy_stage_takes_more_of_its_lane() {
        let lab = |weight, state| (Stage { weight, ..Stage::build("", Lane::Lab, "") }, state);
        assert_eq!(
            next(&[lab(Lane::Lab.width() - 1, Running), lab(2, Waiting), lab(1, Waiting)], true),
            Some(Next::Begin(2))
        );
    }

    #[test]
    fn a_fourth_lab_waits_for_free_processors() {
        let labs = [Running, Running, Running, Waiting].map(|state| (Stage::build("", Lane::Lab, ""), state));
        assert_eq!((next(&labs, false), next(&labs, true)), (None, Some(Next::Begin(3))));
        assert_eq!(next(&labs[1..], false), Some(Next::Begin(2)));
    }
}

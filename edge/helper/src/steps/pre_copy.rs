//! `pre-copy`: copies `server/` while K3s runs, so that `keep` has little to write.

use std::time::{Duration, Instant};

use belay_journal::{durable, without_crash_points};
use belay_steps::{PreCopy, PreCopyProof};
use belay_wire::Fault;

use crate::exchange::unfinished_copy::UnfinishedCopy;
use crate::files::blocks::Mode;
use crate::files::fault::{Attempt as _, refused};
use crate::files::tree::size_of;
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

/// If a datastore changes faster than the disk can copy it, the copy never catches up.
const MAX_REPEATS: usize = 3;
/// After a pass that took less time or wrote less, another one would save no downtime.
const SHORT_PASS: Duration = Duration::from_secs(1);
const SMALL_PASS: u64 = 1024 * 1024;

impl Effect for PreCopy {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<PreCopyProof>, Fault> {
        Ok(match (&step.run().pre_copied, UnfinishedCopy::of(step).exists()) {
            // `keep` copes with whatever has become of the copy since.
            (Some(proof), _) => Found::Done(proof.clone()),
            (None, true) => Found::Partial("the pre-copy is incomplete".into()),
            (None, false) => Found::NotDone,
        })
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        if step.run().fenced.is_none() {
            return Err(refused("this run has not fenced the node"));
        }
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<PreCopyProof, Fault> {
        let copy = UnfinishedCopy::of(step);
        let copied = make_room(step, &copy).and_then(|()| catch_up(step, &copy));
        if copied.is_err() {
            let _ = copy.remove();
        }
        copied.map(|()| PreCopyProof { bytes: copy.size() })
    }

    fn remembered(run: &NodeRun, _: &PreCopyProof) -> bool {
        run.pre_copied.is_some()
    }
}

/// Removes what an interrupted attempt has left, and frees as much of the reserved space as the copy needs. The rest stays reserved,
/// because the datastore can grow until K3s stops.
fn make_room(step: &Step<'_>, copy: &UnfinishedCopy) -> Result<(), Fault> {
    let reserve = step.reserve();
    let rest = (size_of(&reserve) + copy.size()).saturating_sub(copy.expected_size(step));
    copy.remove()?;
    durable::remove(&reserve).attempt(|| "the disk space reserved for the rollback copy could not be freed")?;
    // An empty reservation would be refused, and `fence` treats a missing file as a lost reservation.
    durable::reserve(&reserve, rest.max(1))
        .attempt(|| format!("{rest} bytes could not be reserved at {}", reserve.display()))
}

/// Copies everything, and then what K3s has changed meanwhile.
fn catch_up(step: &mut Step<'_>, copy: &UnfinishedCopy) -> Result<(), Fault> {
    let mut pass_start = Instant::now();
    let mut written = copy.update(step, Mode::Live, "copying the datastore while K3s runs")?.written;
    let mut previous_duration = None;
    for _ in 0..MAX_REPEATS {
        let took = pass_start.elapsed();
        let has_time = step.begun.elapsed() + 2 * took < step.mutation.deadline.duration();
        if !is_worth_repeating(previous_duration, took, written) || !has_time || step.channel.orphaned() {
            break;
        }
        (previous_duration, pass_start) = (Some(took), Instant::now());
        written = without_crash_points(|| copy.update(step, Mode::Live, "copying what has changed meanwhile"))?.written;
    }
    Ok(())
}

/// Another pass leaves `keep` less to write only if it is quicker than this one. Passes stop getting quicker when each
/// reads everything from the disk, and more of them would only slow K3s down.
fn is_worth_repeating(previous_duration: Option<Duration>, took: Duration, written: u64) -> bool {
    took >= SHORT_PASS && written >= SMALL_PASS && previous_duration.is_none_or(|previous| 2 * took <= previous)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_repeat_only_while_they_get_much_quicker() {
        let repeats = |before: Option<u64>, took, written| {
            is_worth_repeating(before.map(Duration::from_secs), Duration::from_secs(took), written)
        };
        assert!(repeats(None, 200, 2000 * SMALL_PASS));
        assert!(repeats(Some(100), 3, 40 * SMALL_PASS));
        assert!(!repeats(Some(210), 200, 80 * SMALL_PASS), "the page cache does not hold the files");
        assert!(!repeats(Some(100), 0, 40 * SMALL_PASS));
        assert!(!repeats(Some(100), 3, SMALL_PASS - 1));
    }
}

//! Tests the simulation itself: each deliberate bug (*mutant*) must violate an invariant, which *kills* it.

use belay_facts::Mutant;

use crate::{Campaign, Invariant, Wish};

/// The bugs that the simulation must find. Those of journal, engine and plan are in the real code, and those of helper,
/// runner and guard in their simulated twins.
pub const MUTANTS: &[Mutant] = &[
    Mutant::SkipRecordFsync,
    Mutant::SkipCreateFsync,
    Mutant::SkipReplaceFsync,
    Mutant::SkipReplaceDirFsync,
    Mutant::SkipExchangeFsync,
    Mutant::RetryFsync,
    Mutant::KeepTornTail,
    Mutant::CutAcknowledged,
    Mutant::IgnoreChain,
    Mutant::IgnoreChecksum,
    Mutant::NoProbe,
    Mutant::TrustUnknown,
    Mutant::ReuseAttempt,
    Mutant::ForgetBudget,
    Mutant::TurnTwice,
    Mutant::SwapBeforeKeep,
    Mutant::StopBeforeProof,
    Mutant::ReachedByOutcome,
    Mutant::GoOnAfterFault,
    Mutant::BelieveNo,
    Mutant::IgnoreStale,
    Mutant::CommitBeforeSoak,
    Mutant::DropFence,
    Mutant::KeepGeneration,
    Mutant::EffectBeforeIntent,
    Mutant::TurnNotTold,
    Mutant::ForgetInterlock,
    Mutant::MarkerGoneEarly,
    Mutant::ExchangeBlindly,
    Mutant::ForgetRevision,
    Mutant::LeaveStaleWal,
    Mutant::TrustStaleKeep,
    Mutant::DropKeepEarly,
    Mutant::StartHalfRestored,
    Mutant::BackupWithoutKeep,
    Mutant::NeverRenew,
    Mutant::GuardWithoutFence,
    Mutant::GuardIgnoresVouch,
    Mutant::GuardByCalendar,
    Mutant::CommitLeavesGuard,
    Mutant::ShortLease,
];

/// How a bug was found.
#[derive(Clone, Debug)]
pub struct Killed {
    pub mutant: Mutant,
    /// The broken invariant, the number of schedules until then, and the seed. `None` if the bug was not found.
    pub by: Option<(Invariant, u64, u64)>,
}

/// Switches on one bug at a time, and runs up to `most` schedules with it. Without the feature `mutants` no bug is
/// switched on, so none is found. Calls `on_result` with each result as soon as it is known.
#[must_use]
pub fn kill_all(seed: u64, most: u64, mut on_result: impl FnMut(&Killed)) -> Vec<Killed> {
    let kill = |mutant| {
        switch(Some(mutant));
        // Make new plans, because some of the bugs are in the planner.
        let campaign = Campaign::new();
        let found = (0..most).find_map(|nth| {
            let violation = campaign.live(seed + nth, Wish::default()).violation?;
            Some((violation.invariant, nth + 1, seed + nth))
        });
        let killed = Killed { mutant, by: found };
        on_result(&killed);
        killed
    };
    let killed = MUTANTS.iter().copied().map(kill).collect();
    switch(None);
    killed
}

#[cfg(feature = "mutants")]
fn switch(mutant: Option<Mutant>) {
    belay_facts::mutate(mutant);
}

#[cfg(not(feature = "mutants"))]
const fn switch(_: Option<Mutant>) {}

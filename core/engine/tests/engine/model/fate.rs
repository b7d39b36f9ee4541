use proptest::prelude::*;

/// What happens around one command.
#[derive(Clone, Copy, Debug)]
pub enum Fate {
    Fine,
    /// The step fails without an effect.
    Fails,
    /// The step has its effect, but the connection breaks before the answer arrives.
    Unheard,
    /// The coordinator dies after the intent, before the effect.
    KilledBefore,
    /// The coordinator dies after the effect, before the outcome.
    KilledAfter,
    /// The node loses power after the effect. The boot starts the K3s that is at the binary's path.
    PowerCut,
    /// A user asks to go back.
    Asked,
    /// Somebody has taken the node while the coordinator was paused, so the node refuses the step.
    Superseded,
    /// The coordinator is paused after the intent for longer than the lease, and then continues.
    Paused,
    /// The coordinator dies after the effect, and the guard acts before anybody resumes the run.
    Gone,
    /// Like `Gone`, but the node also boots before its guard acts.
    GoneAndPowerCut,
}

impl Fate {
    pub const ALL: [Self; 11] = [
        Self::Fine,
        Self::Fails,
        Self::Unheard,
        Self::KilledBefore,
        Self::KilledAfter,
        Self::PowerCut,
        Self::Asked,
        Self::Superseded,
        Self::Paused,
        Self::Gone,
        Self::GoneAndPowerCut,
    ];
}

pub fn fate() -> impl Strategy<Value = Fate> {
    prop_oneof![
        12 => Just(Fate::Fine),
        1 => Just(Fate::Fails),
        1 => Just(Fate::Unheard),
        1 => Just(Fate::KilledBefore),
        1 => Just(Fate::KilledAfter),
        1 => Just(Fate::PowerCut),
        1 => Just(Fate::Asked),
        1 => Just(Fate::Superseded),
        1 => Just(Fate::Paused),
        1 => Just(Fate::Gone),
        1 => Just(Fate::GoneAndPowerCut),
    ]
}

use belay_facts::Mutant;

/// A flaw in the protocol, which the model must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A bug that test builds can switch on.
    Bug(Mutant),
    /// Two coordinators that take the run over at the same time may get the same generation.
    SharedGeneration,
    /// A coordinator that resumes a run reads the node's state before it raises the fence.
    LookBeforeFence,
    /// The guard disarms itself after it has acted or found nothing to do, although the run has not ended on the node.
    GuardLeaves,
    /// The node carries out a late request although its coordinator has already continued.
    LateRequest,
    /// The state of the other servers is not checked again before a stop.
    NoQuorum,
}

impl Flaw {
    /// Flaws that cause harm with one fault, on one server or three.
    pub const OF_ONE_FAULT: [Self; 13] = [
        Self::Bug(Mutant::DropFence),
        Self::Bug(Mutant::KeepGeneration),
        Self::Bug(Mutant::GuardWithoutFence),
        Self::Bug(Mutant::GuardIgnoresVouch),
        Self::Bug(Mutant::NeverRenew),
        Self::Bug(Mutant::ShortLease),
        Self::Bug(Mutant::CommitLeavesGuard),
        Self::Bug(Mutant::EffectBeforeIntent),
        Self::Bug(Mutant::ForgetInterlock),
        Self::Bug(Mutant::TrustStaleKeep),
        Self::LookBeforeFence,
        Self::LateRequest,
        Self::NoQuorum,
    ];
    /// Flaws that cause harm only with two faults.
    pub const OF_TWO_FAULTS: [Self; 3] = [Self::Bug(Mutant::TurnNotTold), Self::SharedGeneration, Self::GuardLeaves];
}

//! The faults that the simulation injects, and the points of a run (*stations*) at which each can happen.

use std::fmt;

use belay_plan::{Reached, StepKind};

use crate::{DiskFault, Shape};

/// The point of a run at which a fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Station {
    /// Before the intent of this step. A fault at the n-th call can also happen during the step or after its outcome.
    Forward(StepKind),
    Back(StepKind),
    /// The way back that follows when one of class binary did not hold.
    Fall(StepKind),
    Probe,
    Turn,
    Resume,
    End,
    /// The boot unit or the guard at work.
    Alone,
}

/// What goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    Coordinator(DiskFault),
    Helper(DiskFault),
    /// The request never reaches the node.
    RequestLost,
    /// The request is done, but its answer is lost.
    AnswerLost,
    /// The request reaches the node twice.
    Twice,
    /// The request reaches the node long after the coordinator has given it up or died.
    Late,
    /// The node cannot be reached for longer than the coordinator waits.
    LinkDown,
    /// The administrator starts K3s by hand, just before or just after the effect.
    HandStart,
    CtrlC,
    /// The coordinator is killed, and the administrator types `belay rollback`.
    Rollback,
    /// The coordinator is paused for longer than the lease, and then continues.
    Pause,
    /// Somebody continues the run with a copy of its directory while the first coordinator still runs.
    Rival,
    ClockJump,
    /// K3s dies, and systemd starts it again.
    K3sDies,
    /// The effect fails once.
    Fails,
    /// Every coordinator that resumes is killed at once, more often than the budget allows.
    Storm,
    /// The coordinator is killed, and one bit of its stored journal changes.
    BitFlip,
    /// The coordinator is killed, and somebody changes a record together with its checksum.
    Forged,
}

impl Station {
    pub const NODE_STEPS: [StepKind; 14] = [
        StepKind::Fence,
        StepKind::Stage,
        StepKind::Backup,
        StepKind::ProveBackup,
        StepKind::Rebuild,
        StepKind::PreCopy,
        StepKind::ArmGuard,
        StepKind::Stop,
        StepKind::SaveRollbackCopy,
        StepKind::Swap,
        StepKind::Restore,
        StepKind::Start,
        StepKind::Commit,
        StepKind::CopyBackup,
    ];

    /// All stations.
    #[must_use]
    pub fn all() -> Vec<Self> {
        use StepKind::{Baseline, Cleanup, Gate, PutBack, Soak, Start, Stop, SwapBack};
        let mut all: Vec<Self> = Self::NODE_STEPS.into_iter().map(Self::Forward).collect();
        all.extend([Baseline, Gate, Soak].map(Self::Forward));
        all.extend([Stop, SwapBack, PutBack, Start, Gate, Cleanup].map(Self::Back));
        all.extend([Stop, PutBack, Start, Gate, Cleanup].map(Self::Fall));
        all.extend([Self::Probe, Self::Turn, Self::Resume, Self::End, Self::Alone]);
        all
    }

    /// Whether a fault of this kind can happen here.
    #[must_use]
    pub fn has(self, fault: FaultKind) -> bool {
        use FaultKind::{
            AnswerLost, BitFlip, ClockJump, Coordinator, CtrlC, Fails, Forged, HandStart, Helper, K3sDies, Late,
            LinkDown, Pause, RequestLost, Rival, Rollback, Storm, Twice,
        };
        let step = match self {
            Self::Forward(kind) | Self::Back(kind) | Self::Fall(kind) => Some(kind),
            _ => None,
        };
        // These steps ask the cluster, or need the coordinator only.
        let needs_no_helper =
            matches!(step, Some(StepKind::Gate | StepKind::Soak | StepKind::Baseline | StepKind::CopyBackup));
        match (self, fault) {
            (Self::Alone, Helper(disk)) => disk != DiskFault::Kill,
            (Self::Alone, _) | (Self::Turn | Self::Resume | Self::End, HandStart | Fails | Rival) => false,
            (Self::Probe, Helper(_) | HandStart | Fails | Rival | Late | Twice) => false,
            (Self::Resume | Self::End | Self::Turn, Helper(_) | RequestLost | AnswerLost | Twice | Late | LinkDown) => {
                false
            }
            (Self::Forward(StepKind::Commit), Rival) => false,
            (Self::Back(StepKind::Cleanup) | Self::Fall(StepKind::Cleanup), Rival) => false,
            (Self::End | Self::Resume, CtrlC) => false,
            // K3s can be started by hand only while it is down.
            (_, HandStart) => matches!(
                step,
                Some(
                    StepKind::SaveRollbackCopy
                        | StepKind::Swap
                        | StepKind::Restore
                        | StepKind::SwapBack
                        | StepKind::PutBack
                )
            ),
            (_, Helper(_) | RequestLost | AnswerLost | Twice | Late | LinkDown) => !needs_no_helper,
            (_, K3sDies) => matches!(step, Some(StepKind::Gate | StepKind::Soak)),
            (_, Fails) => step.is_some(),
            (_, Coordinator(_) | CtrlC | Rollback | Pause | Rival | ClockJump | Storm | BitFlip | Forged) => true,
        }
    }

    /// Whether a run of this shape can reach this station.
    #[must_use]
    pub fn is_in(self, shape: &Shape) -> bool {
        let back = |reached| shape.plan.inverse(reached).into_iter().map(|step| step.kind).collect::<Vec<_>>();
        match self {
            Self::Forward(kind) => shape.plan.steps().any(|step| step.kind == kind),
            Self::Back(kind) => [Reached::Stopped, Reached::Started].into_iter().any(|from| back(from).contains(&kind)),
            Self::Fall(kind) => back(Reached::SwappedBack).contains(&kind),
            Self::Alone => shape.plan.way_back.class.keeps_copy(),
            Self::Probe | Self::Turn | Self::Resume | Self::End => true,
        }
    }

    /// Every pair of a station and a fault that can happen there. A campaign must reach all of them.
    #[must_use]
    pub fn points() -> Vec<(Self, FaultKind)> {
        let pairs = Self::all().into_iter().flat_map(|station| FaultKind::all().into_iter().map(move |f| (station, f)));
        pairs.filter(|(station, fault)| station.has(*fault)).collect()
    }
}

impl FaultKind {
    #[must_use]
    pub fn all() -> Vec<Self> {
        use DiskFault::{Fsync, Full, Io, Kill, PowerCut};
        let mut all: Vec<Self> = [Kill, PowerCut, Io, Full, Fsync].map(Self::Coordinator).into();
        all.extend([Kill, PowerCut, Io, Full, Fsync].map(Self::Helper));
        all.extend([
            Self::RequestLost,
            Self::AnswerLost,
            Self::Twice,
            Self::Late,
            Self::LinkDown,
            Self::HandStart,
            Self::CtrlC,
            Self::Rollback,
            Self::Pause,
            Self::Rival,
            Self::ClockJump,
            Self::K3sDies,
            Self::Fails,
            Self::Storm,
            Self::BitFlip,
            Self::Forged,
        ]);
        all
    }
}

impl fmt::Display for Station {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forward(kind) => write!(f, "{kind}"),
            Self::Back(kind) => write!(f, "back.{kind}"),
            Self::Fall(kind) => write!(f, "back2.{kind}"),
            other => f.write_str(&format!("{other:?}").to_lowercase()),
        }
    }
}

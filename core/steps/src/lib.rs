//! Declares every step that Belay takes: its request to a helper, its proof, its deadline, its undo, and whether it may
//! be repeated.
//!
//! Planner, engine, protocol, node journal, report and `docs/steps.md` all use these declarations. `belay-engine`
//! decides when a step is taken. How a helper takes it is in the file of the same name in `edge/helper/src/steps`.

#[macro_use]
mod table;
mod declaration;
mod earlier;
mod given;
mod restorable;
mod shown;
mod sizes;
mod target;

pub use declaration::{Declaration, Idempotence, NodeStep, markdown};
pub use earlier::{Credentials, Earlier, EarlierNode};
pub use given::Given;
pub use kured::KURED_TIME;
pub use restorable::{AboutBackup, Restorable};
pub use shown::{Show, Shown};
pub use sizes::Sizes;
pub use storage::STORAGE_TIME;
pub use target::NodeTarget;

// In the order of `docs/steps.md`. After `=>` come the proof in the node's own journal and its name there. Journals of
// earlier versions contain these names, so they must not change.
steps! {
    Fence "fence" fence => Fenced(FenceProof) "fenced",
    ReceiveBackup "receive-backup" receive_backup,
    Stage "stage" stage => Staged(StageProof) "staged",
    Images "images" images => Pulled(ImagesProof) "pulled",
    Backup "backup" backup => BackedUp(BackedUp) "backed-up",
    ProveBackup "prove-backup" prove_backup => Proven(BackupReceipt) "proven",
    BootBackup "boot-backup" boot_backup => Booted(BootProof) "booted",
    CopyBackup "copy-backup" copy_backup,
    Rebuild "rebuild" rebuild => Rebuilt(RebuildProof) "rebuilt",
    LoadRows "load-rows" load_rows => Loaded(LoadProof) "loaded",
    Kured "kured" kured,
    Storage "storage" storage,
    Baseline "baseline" baseline,
    SparePods "spare-pods" spare_pods,
    Hooks "hooks" hooks,
    Update "update" update,
    Drain "drain" drain,
    ArmGuard "arm-guard" arm_guard => Armed(ArmProof) "armed",
    Quorum "quorum" quorum,
    Stop "stop" stop => Stopped(StopProof) "stopped",
    Hold "hold" hold => Held(HoldProof) "held",
    ExchangeRows "exchange-rows" exchange_rows => RowsExchanged(RowsProof) "rows-exchanged",
    Keep "keep" keep => Kept(KeepProof) "kept",
    Swap "swap" swap => Swapped(SwapProof) "swapped",
    Restore "restore" restore => Restored(PutBackSummary) "restored",
    Start "start" start => Started(StartProof) "started",
    Reboot "reboot" reboot => Rebooting(RebootProof) "rebooting",
    Gate "gate" gate,
    Soak "soak" soak,
    Commit "commit" commit,
    SwapBack "swap-back" swap_back => SwappedBack(SwapProof) "swapped-back",
    PutBack "put-back" put_back => PutBack(PutBackSummary) "put-back",
    Release "release" release => Released(ReleaseProof) "released",
    MakeClone "clone" make_clone => Cloned(CloneProof) "cloned",
    Crash "crash" crash => Crashed(CrashProof) "crashed",
    Stay "stay" stay,
}

/// The steps of an upgrade on one node, in order. `belay-plan` says which of them are optional.
pub const UPGRADE: &[StepKind] = {
    use StepKind::*;
    &[
        Fence,
        Stage,
        Images,
        Backup,
        ProveBackup,
        CopyBackup,
        Kured,
        Storage,
        Baseline,
        SparePods,
        Hooks,
        Drain,
        ArmGuard,
        Stop,
        Keep,
        Swap,
        Start,
        Gate,
        Soak,
        Commit,
    ]
};

/// The steps of an upgrade on a node whose data are elsewhere, such as an agent.
pub const UPGRADE_WITHOUT_DATA: &[StepKind] = {
    use StepKind::*;
    &[Fence, Stage, Images, Kured, Storage, Baseline, Hooks, Drain, ArmGuard, Stop, Swap, Start, Gate, Soak, Commit]
};

/// The steps of an upgrade on a server whose data are not its own alone, so that there is no stopped copy.
pub const UPGRADE_OF_MEMBER: &[StepKind] = {
    use StepKind::*;
    &[
        Fence,
        Stage,
        Images,
        Backup,
        ProveBackup,
        CopyBackup,
        Kured,
        Storage,
        Baseline,
        SparePods,
        Hooks,
        Drain,
        ArmGuard,
        Quorum,
        Stop,
        Swap,
        Start,
        Gate,
        Soak,
        Commit,
    ]
};

/// The steps of a restore. No gate is asked before the stop, because the server may be too broken to answer.
pub const RESTORE: &[StepKind] = {
    use StepKind::*;
    &[Fence, Stage, Backup, ProveBackup, CopyBackup, Rebuild, ArmGuard, Stop, Keep, Restore, Start, Gate, Soak, Commit]
};

/// The steps of a restore that sets the present data aside as files, so that the run cannot go back: because they cannot be
/// read, or because several servers are restored together. The first of those backs up the present, and the others get its backup.
/// It also exchanges the rows of an external database, while all servers are held down.
pub const RESTORE_ASIDE: &[StepKind] = {
    use StepKind::*;
    &[
        Fence,
        ReceiveBackup,
        Stage,
        Backup,
        ProveBackup,
        CopyBackup,
        Rebuild,
        LoadRows,
        Stop,
        Hold,
        ExchangeRows,
        Restore,
        Start,
        Gate,
        Soak,
        Commit,
    ]
};

/// The steps of a reboot. It has no way back, and so no guard. An agent has no backup, and only one of several servers a quorum.
pub const REBOOT: &[StepKind] = {
    use StepKind::*;
    &[
        Fence,
        Backup,
        ProveBackup,
        CopyBackup,
        Kured,
        Storage,
        Baseline,
        Hooks,
        Update,
        Drain,
        SparePods,
        Quorum,
        Reboot,
        Gate,
        Soak,
        Commit,
    ]
};

/// The steps of a backup. K3s keeps running.
pub const BACKUP: &[StepKind] = {
    use StepKind::*;
    &[Fence, Backup, ProveBackup, BootBackup, CopyBackup, Commit]
};

/// The steps of a rehearsal. They act on a clone, which needs neither backup nor guard. The run never commits: after the
/// last step it goes back.
pub const REHEARSAL: &[StepKind] = {
    use StepKind::*;
    &[MakeClone, Fence, Stage, Baseline, Stop, Keep, Swap, Start, Gate, Soak, Stay]
};

/// The steps of a drill. They only bring a clone to the point from which it must go back.
pub const DRILL: &[StepKind] = {
    use StepKind::*;
    &[MakeClone, Fence, Baseline, Stop, Keep, Crash]
};

//! Declares every step that Belay runs: its request to the helper, its result, its deadline, its undo action, and whether it is safe to
//! repeat.
//!
//! The planner, engine, protocol, node journal, report and `docs/steps.md` all use these declarations. `belay-engine` decides when a
//! step runs. The file of the same name in `edge/helper/src/steps` or `edge/runner/src/steps` implements it.

#[macro_use]
mod table;
mod applies;
mod declaration;
mod earlier;
mod evidence;
mod fault;
mod gates;
mod impact;
mod left_open;
pub mod legacy;
mod restorable;
mod route;
mod shown;
mod sizes;
mod step_inputs;
pub mod stored;
mod summary;
mod target;
mod volume;

pub use applies::{Applies, Run};
pub use declaration::{Declaration, Idempotence, NodeStep, StepType, markdown};
pub use earlier::{Credentials, Earlier, EarlierNode};
pub use evidence::{Evidence, GateAnswer, Verdict};
pub use fault::{Fault, FaultKind};
pub use gates::{Asked, GateName};
pub use impact::{Disturbed, Impact};
pub use left_open::{LeftOpen, OpenKind};
pub use restorable::{AboutBackup, Restorable};
pub use route::{KnownSite, Site, SiteAnswer, WatchedSite};
pub use shown::{Show, Shown};
pub use sizes::Sizes;
pub use step_inputs::StepInputs;
pub use summary::Summary;
pub use target::NodeTarget;
pub use volume::{DirectoryState, LocalVolumes, VolumeDirectory};

// This list defines the order of all steps. Each line has the type, the name, the file, and the result type in the coordinator's
// journal. `[coordinator]` marks a step that does work in the coordinator. After `=>` come the helper's result type and its name in the
// node's own journal. Journals of earlier versions contain these names, so they must not change.
steps! {
    MakeClone "clone" make_clone: CloneProof => Cloned(CloneProof) "cloned",
    Fence "fence" fence: FenceProof => Fenced(FenceProof) "fenced",
    ReceiveBackup "receive-backup" receive_backup: CopyProof [coordinator],
    Stage "stage" stage: StageProof [coordinator] => Staged(StageProof) "staged",
    Images "images" images: ImagesProof [coordinator] => Pulled(ImagesProof) "pulled",
    Backup "backup" backup: BackedUp => BackedUp(BackedUp) "backed-up",
    ProveBackup "prove-backup" prove_backup: ProvenBackup [coordinator] => Proven(BackupReceipt) "proven",
    BootBackup "boot-backup" boot_backup: BootProof [coordinator] => Booted(BootProof) "booted",
    CopyBackup "copy-backup" copy_backup: CopyProof [coordinator],
    Rebuild "rebuild" rebuild: RebuildProof => Rebuilt(RebuildProof) "rebuilt",
    LoadRows "load-rows" load_rows: LoadProof => Loaded(LoadProof) "loaded",
    Kured "kured" kured: Summary [coordinator],
    Storage "storage" storage: Summary [coordinator],
    Baseline "baseline" baseline: BaselineProof [coordinator],
    GuardCharts "guard-charts" guard_charts: Summary [coordinator],
    RestartOperators "restart-operators" restart_operators: RestartsProof [coordinator],
    PreCopy "pre-copy" pre_copy: PreCopyProof => PreCopied(PreCopyProof) "pre-copied",
    SparePods "spare-pods" spare_pods: MoveProof [coordinator],
    Hooks "hooks" hooks: Summary [coordinator],
    Update "update" update: Summary [coordinator],
    Drain "drain" drain: MoveProof [coordinator],
    ArmGuard "arm-guard" arm_guard: ArmProof [coordinator] => Armed(ArmProof) "armed",
    Quorum "quorum" quorum: QuorumProof [coordinator],
    Stop "stop" stop: StopProof [coordinator] => Stopped(StopProof) "stopped",
    Hold "hold" hold: HoldProof => Held(HoldProof) "held",
    ExchangeRows "exchange-rows" exchange_rows: RowsProof => RowsExchanged(RowsProof) "rows-exchanged",
    SaveRollbackCopy "keep" keep: RollbackCopyProof => Kept(RollbackCopyProof) "kept",
    Swap "swap" swap: SwapProof => Swapped(SwapProof) "swapped",
    Restore "restore" restore: PutBackProof => Restored(PutBackProof as PutBackSummary) "restored",
    Start "start" start: StartProof [coordinator] => Started(StartProof) "started",
    Reboot "reboot" reboot: Rebooted [coordinator] => Rebooting(RebootProof) "rebooting",
    Gate "gate" gate: GateProof [coordinator],
    Soak "soak" soak: SoakProof [coordinator],
    Commit "commit" commit: CleanupProof,
    SwapBack "swap-back" swap_back: SwapProof => SwappedBack(SwapProof) "swapped-back",
    PutBack "put-back" put_back: PutBackProof => PutBack(PutBackProof as PutBackSummary) "put-back",
    Cleanup "release" release: CleanupProof => Released(CleanupProof) "released",
    Crash "crash" crash: CrashProof => Crashed(CrashProof) "crashed",
    Stay "stay" stay: () [coordinator],
}

//! What a run has done on this node, derived from the records of its journal.
//!
//! This file defines the state of a run and the queries that steps, the watchdog and the boot unit use. `journal.rs` writes the records,
//! and `runs.rs` finds the runs of a node.

use std::collections::BTreeSet;
use std::fs;

use belay_facts::{CopyKind, DataLink, K3sVersion, RollbackMode, Span, Undo};
use belay_journal::JournalError;
use belay_steps::{
    ArmGuard, CloneProof, CrashProof, MultiServerRestore, PreCopyProof, Rebuild, Stage, Start, Stop, Swap, SwapBack,
};
use belay_steps::{BackedUp, BootProof, HoldProof, LoadProof, RowsProof};
use belay_wire::{
    ArmProof, BackupReceipt, FenceProof, GuardReport, LaterVersion, NodeTarget, Op, RebuildProof, RollbackCopyProof,
    StageProof, StartProof, StopProof, SwapProof,
};

use crate::files::node_paths::NodePaths;
use crate::node::lease::SignOfLife;
use crate::node::record::{Before, ExchangePlan, NodeEvent, NodeRecord};
use crate::node::who::Who;
use belay_steps::{Proof, PutBackSummary};

/// The state of a run on this node: the fold of all records in its journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeRun {
    pub id: String,
    /// The name that the plan has for this node.
    pub node: Option<String>,
    /// The digest of the plan.
    pub plan: Option<belay_facts::Digest>,
    pub records: u64,
    pub generation: u64,
    pub target: Option<NodeTarget>,
    /// The release that the last `stage` asked for.
    pub tag: Option<K3sVersion>,
    /// Whether that binary comes from a backup or is a previous binary, as in a restore or a rollback.
    pub stages_earlier: bool,
    pub fenced: Option<FenceProof>,
    pub staged: Option<StageProof>,
    pub backed_up: Option<BackedUp>,
    pub proven: Option<BackupReceipt>,
    pub booted: Option<BootProof>,
    pub cloned: Option<CloneProof>,
    pub crashed: Option<CrashProof>,
    pub pre_copied: Option<PreCopyProof>,
    /// How many intents of `keep` were written.
    pub keep_attempts: u32,
    /// How long the coordinator may be silent. Set once the intent of `arm-guard` is written.
    pub lease: Option<Span>,
    pub arm_proof: Option<ArmProof>,
    /// An intent to stop was written, so K3s may be down because of this run.
    pub stop_intended: bool,
    /// The units that any stop of this run has stopped with K3s.
    pub dependents: BTreeSet<String>,
    /// The result of the last stop. The next intent to start clears it.
    pub stopped: Option<StopProof>,
    pub kept: Option<RollbackCopyProof>,
    /// The time of that copy, in milliseconds since 1970. On a node without its own data, the time when the binary was replaced.
    pub kept_at: u64,
    pub rebuilt: Option<RebuildProof>,
    /// The copy that `server/` was rebuilt from.
    pub rebuilt_from: Option<(CopyKind, String)>,
    /// The servers that are restored together with this one.
    pub together: Option<MultiServerRestore>,
    /// The external database may have a table of this run.
    pub load_intended: bool,
    pub loaded: Option<LoadProof>,
    /// The marker file may be keeping K3s down while rows are exchanged on this server or another one.
    pub hold_intended: bool,
    pub held: Option<HoldProof>,
    pub exchange_intended: bool,
    pub rows_exchanged: Option<RowsProof>,
    /// A restore was decided, so the directories may already be exchanged.
    pub restore_plan: Option<ExchangePlan>,
    pub restored: Option<PutBackSummary>,
    /// An intent to swap was written, so the binary may be the new one.
    pub swap_intended: bool,
    pub swapped: Option<SwapProof>,
    /// The new version may have run on the live data: a `swap` started, and no `swap-back` has established that it never ran.
    pub exposed: bool,
    /// The links in K3s' data directory, as they were before the swap.
    pub links_before: Vec<DataLink>,
    /// An intent to start the new version was written, or the new version was seen to have run.
    pub new_started: bool,
    /// The unit's `InvocationID` before the last intent to start.
    pub start_after: Option<String>,
    pub started: Option<StartProof>,
    /// The boot in which the last intent to reboot was written.
    pub reboot_asked_in: Option<String>,
    /// systemd has accepted the reboot.
    pub is_rebooting: bool,
    pub swapped_back: bool,
    pub put_back_plan: Option<ExchangePlan>,
    pub put_back: Option<PutBackSummary>,
    /// The health checks have passed.
    pub vouched: bool,
    /// Set by the decision to roll back (`turn`): the highest revision that the coordinator had seen.
    pub revision_at_rollback: Option<u64>,
    /// The rollback mode, from the last `turn`.
    pub class: RollbackMode,
    /// The run has stopped and needs manual intervention, so the boot unit starts nothing on its own.
    pub stood_down: bool,
    /// When the coordinator last caused a record in this journal.
    pub heard: Option<SignOfLife>,
    /// The watchdog's last action.
    pub guard: Option<GuardReport>,
    /// How often the watchdog has taken over since the coordinator's last heartbeat.
    pub guard_tries: u32,
    /// Whether the watchdog has finished since then.
    pub guard_done: bool,
    /// The generation that the watchdog last took.
    pub guard_generation: u64,
    pub ended: Option<String>,
    /// When the last record was written, in milliseconds since 1970.
    pub last_wall: u64,
    /// The last record as a short clause.
    pub last: String,
    /// Something that a later version did in this run and this version does not understand (ADR 0022).
    pub later: Option<LaterVersion>,
    /// Why the journal cannot be read to its end. The other fields hold what it says before the damage.
    pub damage: Option<String>,
}

impl NodeRun {
    /// Reads and folds the journal of `run`; `None` if there is none.
    ///
    /// # Errors
    /// When the journal is damaged; then nothing may be done for this run.
    pub fn read(places: &NodePaths, run: &str) -> Result<Option<Self>, JournalError> {
        let path = places.run_dir(run).join("journal");
        if !path.exists() {
            return Ok(None);
        }
        let bytes = fs::read(&path).map_err(|source| JournalError::Read { path: path.clone(), source })?;
        Ok(Some(Self::fold(run, &NodeRecord::read(&path, &bytes)?)))
    }

    pub(crate) fn fold(run: &str, records: &[NodeRecord]) -> Self {
        let mut folded = Self { id: run.to_owned(), ..Self::default() };
        records.iter().for_each(|record| folded.add(record));
        folded
    }

    /// Adds one record to the state.
    pub fn add(&mut self, record: &NodeRecord) {
        self.records += 1;
        self.last_wall = record.wall;
        self.generation = self.generation.max(record.generation);
        self.last = match &record.ev {
            NodeEvent::Intent { step, .. } => format!("{step} started"),
            NodeEvent::Outcome { step, .. } => format!("{step} done"),
            NodeEvent::Failed { step, why } => format!("{step} not done: {why}"),
            NodeEvent::Vouched => "health checks passed".to_owned(),
            NodeEvent::Turned { why, .. } => format!("rollback started: {why}"),
            NodeEvent::Guarded { silent, .. } => {
                format!("the rollback watchdog took over after {silent} without a heartbeat")
            }
            NodeEvent::GuardDone { did } => format!("rollback watchdog: {did}"),
            NodeEvent::StoodDown { why } => format!("needs manual intervention: {why}"),
            NodeEvent::Ended { state } => format!("ended: {state}"),
            unknown @ NodeEvent::Unknown(_) => unknown.binding_unknown().unwrap_or_else(|| self.last.clone()),
        };
        if self.node.is_none() {
            self.node = record.ev.step().and_then(belay_journal::audit::node_of_step).map(str::to_owned);
        }
        self.note_sign_of_life(record);
        match &record.ev {
            NodeEvent::Intent { op, target, before, .. } => {
                self.add_intent(op, target, before);
                if matches!(op, Op::Reboot(_)) {
                    self.reboot_asked_in = Some(record.boot.clone());
                }
            }
            NodeEvent::Outcome { proof, .. } => {
                self.add_proof(proof);
                let has_copy = self.kept.is_some();
                if matches!(proof.as_ref(), Proof::Kept(_)) || matches!(proof.as_ref(), Proof::Swapped(_)) && !has_copy
                {
                    self.kept_at = record.wall;
                }
            }
            NodeEvent::Failed { .. } => {}
            NodeEvent::Vouched => self.vouched = true,
            NodeEvent::Turned { seen, class, .. } => {
                self.revision_at_rollback = Some(self.revision_at_rollback.unwrap_or(0).max(*seen));
                self.class = *class;
                self.stood_down = false;
            }
            NodeEvent::Guarded { attempt, silent, lease } => {
                let (attempt, silent, lease) = (*attempt, *silent, *lease);
                self.guard = Some(GuardReport { wall: record.wall, silent, lease, attempt, did: None });
                self.guard_tries = attempt;
                self.guard_generation = record.generation;
            }
            NodeEvent::GuardDone { did } => {
                self.guard_done = true;
                if let Some(guard) = &mut self.guard {
                    guard.did = Some(did.clone());
                }
            }
            NodeEvent::StoodDown { .. } => self.stood_down = true,
            NodeEvent::Ended { state } => self.ended = Some(state.clone()),
            unknown @ NodeEvent::Unknown(_) => {
                let later = unknown.binding_unknown().map(|what| LaterVersion { belay: record.belay.clone(), what });
                self.later = self.later.take().or(later);
            }
        }
    }

    /// Counts a coordinator's record as a heartbeat. Records of the watchdog and the boot unit do not count. If a coordinator returns after
    /// the watchdog has acted, the watchdog's attempt counter is reset.
    fn note_sign_of_life(&mut self, record: &NodeRecord) {
        let without_coordinator = match &record.ev {
            NodeEvent::Intent { step, .. } | NodeEvent::Outcome { step, .. } | NodeEvent::Failed { step, .. } => {
                Who::acted(step)
            }
            NodeEvent::Guarded { .. } | NodeEvent::GuardDone { .. } => true,
            _ => self.guard.is_some() && record.generation == self.guard_generation,
        };
        if !without_coordinator {
            self.heard = Some(SignOfLife { boot: record.boot.clone(), up: record.up, wall: record.wall });
            self.guard_tries = 0;
            self.guard_done = false;
        }
    }

    fn add_intent(&mut self, op: &Op, target: &NodeTarget, before: &Before) {
        self.target = Some(target.clone());
        self.dependents.extend(before.dependents.iter().cloned());
        match op {
            Op::Fence(fence) => self.plan = Some(fence.plan),
            Op::Stage(Stage { artifact, have, .. }) => {
                self.tag = Some(artifact.tag.clone());
                self.stages_earlier =
                    have.as_ref().is_some_and(|path| path.contains("/backups/") || path.contains("/.k3s.belay-"));
            }
            Op::ArmGuard(ArmGuard { lease }) => {
                self.lease = Some(*lease);
                // A user is resuming a run that needed manual intervention.
                self.stood_down = false;
            }
            Op::Stop(Stop) => self.stop_intended = true,
            Op::LoadRows(_) => self.load_intended = true,
            Op::Hold(_) => (self.hold_intended, self.held) = (true, None),
            Op::ExchangeRows(_) => self.exchange_intended = true,
            Op::SaveRollbackCopy(_) => (self.kept, self.keep_attempts) = (None, self.keep_attempts + 1),
            Op::Crash(_) => self.stopped = None,
            Op::Swap(Swap) => {
                self.swap_intended = true;
                self.exposed = true;
                self.swapped_back = false;
                // When the intent is repeated, the first attempt may have moved the links already.
                if self.links_before.is_empty() {
                    self.links_before.clone_from(&before.links);
                }
            }
            Op::Start(Start) => {
                self.stopped = None;
                self.started = None;
                self.start_after.clone_from(&before.invocation);
                self.new_started |= self.expects_new();
            }
            Op::Rebuild(Rebuild { what, run, together }) => {
                self.rebuilt = None;
                self.together.clone_from(together);
                self.rebuilt_from = Some((*what, run.clone()));
            }
            Op::Restore(_) => {
                if let Some(plan) = &before.restore {
                    self.swap_intended = true;
                    self.restore_plan = Some(plan.as_ref().clone());
                }
            }
            Op::SwapBack(SwapBack) => {
                self.new_started |= before.new_ran;
                self.exposed = before.untouched.map_or(self.exposed, |untouched| !untouched);
            }
            Op::PutBack(_) => {
                if let Some(plan) = &before.put_back {
                    self.put_back_plan = Some(plan.as_ref().clone());
                }
            }
            _ => {}
        }
    }

    fn add_proof(&mut self, proof: &Proof) {
        match proof {
            Proof::Fenced(proof) => self.fenced = Some(proof.clone()),
            Proof::Staged(proof) => self.staged = Some(proof.clone()),
            Proof::BackedUp(proof) => self.backed_up = Some(proof.clone()),
            Proof::Proven(receipt) => self.proven = Some(receipt.clone()),
            Proof::Booted(proof) => self.booted = Some(proof.clone()),
            Proof::Cloned(proof) => self.cloned = Some(proof.clone()),
            Proof::Crashed(proof) => self.crashed = Some(proof.clone()),
            Proof::PreCopied(proof) => self.pre_copied = Some(proof.clone()),
            Proof::Armed(proof) => self.arm_proof = Some(proof.clone()),
            Proof::Stopped(proof) => self.stopped = Some(proof.clone()),
            Proof::Kept(proof) => self.kept = Some(proof.clone()),
            Proof::Swapped(proof) => self.swapped = Some(proof.clone()),
            Proof::Started(proof) => {
                self.started = Some(proof.clone());
                // A probe found K3s started although there is no intent for it: the boot unit or somebody else started it.
                self.new_started |= self.expects_new();
            }
            Proof::SwappedBack(_) => {
                self.swapped_back = true;
                self.swap_intended = false;
                self.swapped = None;
                self.links_before.clear();
                if !self.keeps_live_data() {
                    self.kept = None;
                }
            }
            Proof::Rebooting(_) => self.is_rebooting = true,
            Proof::Rebuilt(proof) => self.rebuilt = Some(proof.clone()),
            Proof::Loaded(proof) => self.loaded = Some(proof.clone()),
            Proof::Held(proof) => self.held = Some(proof.clone()),
            Proof::RowsExchanged(proof) => self.rows_exchanged = Some(proof.clone()),
            Proof::Restored(summary) => self.restored = Some(summary.clone()),
            Proof::PutBack(summary) => self.put_back = Some(summary.clone()),
            // Later steps do not need these results.
            _ => {}
        }
    }

    /// Whether the planned rollback first restores only the binary and leaves the data unchanged. Any rollback copy is kept until the run
    /// ends on this node.
    #[must_use]
    pub fn keeps_live_data(&self) -> bool {
        self.target.as_ref().is_some_and(|target| target.way_back.undos().first() == Some(&Undo::Binary))
    }

    /// Whether a `binary-only` rollback failed, so that the run restores the rollback copy instead.
    #[must_use]
    pub fn fell_back_to_copy(&self) -> bool {
        self.keeps_live_data() && self.is_rolling_back() && self.class == RollbackMode::Keep && self.kept.is_some()
    }

    /// Whether only the old version has written to the live data. A `binary-only` rollback then does not need the rollback copy, and
    /// restoring it would only discard what the old version has written since.
    #[must_use]
    pub fn stayed_old(&self) -> bool {
        self.keeps_live_data() && self.swapped_back && !self.exposed
    }

    /// Whether a rollback was decided. This stays true after it has finished.
    pub(crate) const fn is_rolling_back(&self) -> bool {
        self.revision_at_rollback.is_some()
    }

    /// Whether K3s would start with the new version now.
    #[must_use]
    pub fn expects_new(&self) -> bool {
        (self.swapped.is_some() || self.restored.is_some()) && !self.swapped_back && self.put_back.is_none()
    }

    /// Whether K3s must stay down, because only the coordinator knows how far the exchange of rows has progressed.
    #[must_use]
    pub const fn is_held(&self) -> bool {
        self.hold_intended && self.restore_plan.is_none()
    }

    /// Whether a restore was decided, is unfinished, and is not being rolled back.
    #[must_use]
    pub fn restore_open(&self) -> bool {
        self.restore_plan.is_some()
            && self.restored.is_none()
            && !self.is_rolling_back()
            && self.put_back_plan.is_none()
    }

    /// Whether restoring the rollback copy was decided and is not finished.
    #[must_use]
    pub fn put_back_open(&self) -> bool {
        self.put_back_plan.is_some() && self.put_back.is_none()
    }

    /// Whether `server.belay-RUN` has audit logs or etcd snapshots that exist nowhere else. Only the user removes it then.
    #[must_use]
    pub fn has_only_copy_of_history(&self) -> bool {
        self.put_back_plan.iter().chain(&self.restore_plan).any(|plan| plan.history_error.is_some())
    }

    /// Why nothing may be done for this run, as a clause that follows its name.
    #[must_use]
    pub fn why_untouchable(&self) -> Option<String> {
        let damage_clause = || self.damage.as_ref().map(|why| format!("is left unchanged, because {why}"));
        self.later.as_ref().map(ToString::to_string).or_else(damage_clause)
    }

    #[must_use]
    pub fn is_open(&self) -> bool {
        self.records > 0 && self.ended.is_none()
    }
}

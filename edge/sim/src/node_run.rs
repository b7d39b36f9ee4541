//! The node's own journal, and the state that it adds up to. A twin of `edge/helper/src/node/run.rs` without the parts
//! that the simulation does not need.

use belay_plan::RollbackMode;
use serde::{Deserialize, Serialize};

use crate::datastore::Schema;

/// The effect of a request. A twin of `belay_wire::Op`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Op {
    Fence,
    Stage,
    Backup,
    ProveBackup,
    Rebuild,
    PreCopy,
    ArmGuard {
        lease: u64,
    },
    Stop,
    #[serde(rename = "keep")]
    SaveRollbackCopy,
    Swap,
    Restore {
        seen: u64,
    },
    Start,
    SwapBack,
    PutBack {
        seen: u64,
    },
    #[serde(rename = "release")]
    Cleanup {
        commit: bool,
    },
    Vouch,
    Turn {
        seen: u64,
        class: RollbackMode,
    },
    StandDown,
}

/// One record of the node's own journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    #[serde(rename = "gen")]
    pub generation: u64,
    /// Whether the boot unit or the guard wrote it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub alone: bool,
    pub ev: NodeEvent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeEvent {
    Intent { op: Op, before: Before },
    Outcome(Proof),
    Failed,
    Vouched,
    Turned { seen: u64, class: RollbackMode },
    Guarded { attempt: u32 },
    GuardDone,
    StoodDown,
    Ended { committed: bool },
}

/// What an intent remembers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Before {
    Nothing,
    Invocation(u64),
    Link(String),
    Exchange(Exchange),
    /// For a swap-back: whether the new version has run, whoever started it, and whether the version that is taken back
    /// has never run.
    Ran {
        new_ran: bool,
        untouched: Option<bool>,
    },
}

/// The decisions of a put-back or a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Exchange {
    /// The directory that becomes live.
    pub kept: usize,
    /// The directory that is set aside.
    pub abandoned: usize,
    /// The place of the first directory before the exchange.
    pub keep: String,
    pub binary: String,
    pub revision: u64,
    pub lost: Vec<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Proof {
    Fenced { generation: u64 },
    Staged,
    BackedUp,
    Proven,
    Rebuilt { inode: usize, objects: Vec<u32>, revision: u64 },
    PreCopied,
    Armed { lease: u64 },
    Stopped { invocation: u64, boot: u64 },
    Kept(Kept),
    Swapped,
    Restored,
    Started { invocation: u64 },
    SwappedBack,
    PutBack,
    Released,
}

/// The proof of the stopped copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    pub server: usize,
    pub copy: usize,
    pub boot: u64,
    pub invocation: u64,
    pub revision: u64,
    pub objects: usize,
    /// The helper's mark is a hash of the content, so it also notices a version that only migrates the data.
    pub schema: Schema,
}

/// A run as the node remembers it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeRun {
    pub records: u64,
    pub generation: u64,
    /// The generation that last completed the fence step.
    pub fenced: Option<u64>,
    pub staged: bool,
    pub backed_up: bool,
    /// Whether the backup was verified.
    pub proven: bool,
    /// The inode, objects and revision of the directory that a restore has prepared.
    pub rebuilt: Option<(usize, Vec<u32>, u64)>,
    pub pre_copied: bool,
    pub keep_attempts: u32,
    /// The lease of the watchdog in milliseconds, from the intent to arm it.
    pub armed: Option<u64>,
    pub arm_proof: Option<u64>,
    pub stop_intended: bool,
    /// Whether the watchdog has acted.
    pub guarded: bool,
    pub guard_tries: u32,
    pub guard_done: bool,
    /// The invocation of K3s that the run stopped, and the boot in which it did.
    pub stopped: Option<(u64, u64)>,
    /// The rollback copy.
    pub kept: Option<Kept>,
    pub swap_intended: bool,
    pub swapped: bool,
    /// Whether the new binary may have run on the live data.
    pub exposed: bool,
    pub link_before: Option<String>,
    pub restore_plan: Option<Exchange>,
    pub restored: bool,
    pub new_started: bool,
    /// The invocation ID before the last start.
    pub start_after: Option<u64>,
    pub started: Option<u64>,
    pub swapped_back: bool,
    pub put_back_plan: Option<Exchange>,
    pub put_back: bool,
    pub checks_passed: bool,
    /// Set once the run rolls back: the highest revision that clients have seen.
    pub turned: Option<u64>,
    pub class: RollbackMode,
    pub watchdog_disarmed: bool,
    /// Set once the run has ended: whether it committed.
    pub ended: Option<bool>,
}

impl NodeRun {
    /// Adds one record. `binary` is whether the plan's rollback mode is binary-only.
    pub fn add(&mut self, record: &NodeRecord, binary: bool) {
        self.records += 1;
        self.generation = self.generation.max(record.generation);
        // A coordinator that comes after the guard resets the guard's count.
        if !record.alone {
            (self.guard_tries, self.guard_done) = (0, false);
        }
        match &record.ev {
            NodeEvent::Guarded { attempt } => (self.guarded, self.guard_tries) = (true, *attempt),
            NodeEvent::GuardDone => self.guard_done = true,
            NodeEvent::Intent { op, before } => self.intend(*op, before),
            NodeEvent::Outcome(proof) => self.prove(proof, binary),
            NodeEvent::Failed => {}
            NodeEvent::Vouched => self.checks_passed = true,
            NodeEvent::Turned { seen, class } => {
                self.turned = Some(self.turned.unwrap_or(0).max(*seen));
                self.class = *class;
                self.watchdog_disarmed = false;
            }
            NodeEvent::StoodDown => self.watchdog_disarmed = true,
            NodeEvent::Ended { committed } => self.ended = Some(*committed),
        }
    }

    fn intend(&mut self, op: Op, before: &Before) {
        match (op, before) {
            (Op::ArmGuard { lease }, _) => self.armed = Some(lease),
            (Op::Stop, _) => self.stop_intended = true,
            (Op::SaveRollbackCopy, _) => (self.kept, self.keep_attempts) = (None, self.keep_attempts + 1),
            (Op::Swap, before) => {
                (self.swap_intended, self.exposed, self.swapped_back) = (true, true, false);
                if let (None, Before::Link(link)) = (&self.link_before, before) {
                    self.link_before = Some(link.clone());
                }
            }
            (Op::Start, before) => {
                (self.stopped, self.started) = (None, None);
                self.start_after = match before {
                    Before::Invocation(life) => Some(*life),
                    _ => None,
                };
                self.new_started |= self.expects_new();
            }
            (Op::Rebuild, _) => self.rebuilt = None,
            (Op::Restore { .. }, Before::Exchange(plan)) => {
                self.swap_intended = true;
                self.restore_plan = Some(plan.clone());
            }
            (Op::SwapBack, Before::Ran { new_ran, untouched }) => {
                self.new_started |= new_ran;
                self.exposed = untouched.map_or(self.exposed, |untouched| !untouched);
            }
            (Op::PutBack { .. }, Before::Exchange(plan)) => self.put_back_plan = Some(plan.clone()),
            _ => {}
        }
    }

    fn prove(&mut self, proof: &Proof, binary: bool) {
        match proof {
            Proof::Fenced { generation } => self.fenced = Some(*generation),
            Proof::Armed { lease } => self.arm_proof = Some(*lease),
            Proof::PreCopied => self.pre_copied = true,
            Proof::Staged => self.staged = true,
            Proof::BackedUp => self.backed_up = true,
            Proof::Proven => self.proven = true,
            Proof::Rebuilt { inode, objects, revision } => self.rebuilt = Some((*inode, objects.clone(), *revision)),
            Proof::Stopped { invocation, boot } => self.stopped = Some((*invocation, *boot)),
            Proof::Kept(kept) => self.kept = Some(kept.clone()),
            Proof::Swapped => self.swapped = true,
            Proof::Restored => self.restored = true,
            Proof::Started { invocation } => {
                self.started = Some(*invocation);
                self.new_started |= self.expects_new();
            }
            Proof::SwappedBack => {
                (self.swapped_back, self.swap_intended, self.swapped) = (true, false, false);
                self.link_before = None;
                if !binary {
                    self.kept = None;
                }
            }
            Proof::PutBack => self.put_back = true,
            Proof::Released => {}
        }
    }

    #[must_use]
    pub fn expects_new(&self) -> bool {
        (self.swapped || self.restored) && !self.swapped_back && !self.put_back
    }

    #[must_use]
    pub fn restore_open(&self) -> bool {
        self.restore_plan.is_some() && !self.restored && self.turned.is_none() && self.put_back_plan.is_none()
    }

    #[must_use]
    pub fn put_back_open(&self) -> bool {
        self.put_back_plan.is_some() && !self.put_back
    }

    /// Whether a binary-only plan has switched to restoring the rollback copy.
    #[must_use]
    pub fn falls_back_to_copy(&self, binary: bool) -> bool {
        binary && self.turned.is_some() && self.class == RollbackMode::Keep && self.kept.is_some()
    }

    #[must_use]
    pub fn is_open(&self) -> bool {
        self.records > 0 && self.ended.is_none()
    }
}

//! The helper's answers to the requests in `request.rs`, whose header explains the fence and generations.
//!
//! The names of variants and fields are serialized, so some keep the terms of earlier releases (docs/manual/glossary.md).

use std::collections::BTreeMap;
use std::net::IpAddr;

use belay_facts::{
    Coordinator, Digest, EtcdFacts, Facts, Inventory, Life, NodeFacts, RollbackMode, Span, UserlandFacts,
};
use belay_steps::{DirectoryState, Fault, LocalVolumes, LostObject, StepKind};
use serde::{Deserialize, Serialize};

use crate::{
    Abandonment, Credentials, Earlier, GuardReport, LaterVersion, Leftover, LoadSample, PortHistory, Restorable,
    StartupWork,
};

/// The answer to a request. Every request gets exactly one, after any number of `Progress`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "reply", content = "body")]
pub enum Reply {
    Hello {
        version: u32,
        /// The helper's version of Belay.
        helper: String,
        boot_id: String,
        uid: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        virtual_address: Option<VirtualAddress>,
    },
    Progress(Progress),
    Inspection(Box<Inspection>),
    Hook(crate::HookState),
    Credentials(Box<Credentials>),
    Observation(Box<Observation>),
    Etcd {
        etcd: Box<EtcdFacts>,
        /// Whether systemd reports K3s as active. Its etcd can be healthy before its API responds.
        active: bool,
    },
    StartupWork(Box<StartupWork>),
    Log {
        unit: Vec<String>,
        containerd: Vec<String>,
    },
    Resolved {
        addresses: Vec<String>,
        answer: String,
    },
    Dns {
        /// The number of DNS queries.
        asked: u64,
        failed: u64,
        /// The DNS downtime.
        away: belay_facts::Span,
    },
    KnownErrors {
        kinds: Vec<String>,
    },
    Posture(Box<belay_posture::Reading>),
    /// For each address, why it was not reached; empty if it was.
    Connected {
        why: Vec<String>,
    },
    /// The state of a run according to the node's own journal.
    Remembered {
        /// Whether the run is unfinished.
        open: bool,
        generation: u64,
        /// Whether the decision to roll back is recorded.
        turned: bool,
        /// The rollback mode that the coordinator last specified.
        #[serde(default)]
        class: RollbackMode,
        /// The number of records in the journal.
        records: u64,
        last: String,
        ended: Option<String>,
        /// What the rollback watchdog did, if it has acted.
        guard: Option<GuardReport>,
        /// Whether this run has asked K3s to stop.
        #[serde(default)]
        stopped: bool,
        /// Whether the new version may have run, or may have received other data.
        #[serde(default)]
        started: bool,
        /// Whether `put-back` was decided on. If so, the rollback copy may already have replaced the data.
        #[serde(default)]
        put_back: bool,
        /// Whether the run needs manual intervention, so that the watchdog no longer acts.
        #[serde(default)]
        stood_down: bool,
        /// Set if a later version did something in this run that the helper does not know.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        later: Option<LaterVersion>,
    },
    Port(PortHistory),
    Load(Vec<LoadSample>),
    /// `None` if no run is open on this node.
    Held(Option<Held>),
    /// The unchanged file, or `None` if the node has no record of the run.
    Journal(Option<Vec<u8>>),
    Audit(Vec<String>),
    /// The approver, or `None` if the node needs none.
    Approved(Option<String>),
    Facts(Box<Facts>),
    Backup(BackupListing),
    /// The end of a transfer, with its size.
    Read {
        bytes: u64,
    },
    Leftovers(Vec<Leftover>),
    Restorables(Vec<Restorable>),
    Difference(Difference),
    /// One state for each path of the request.
    Directories(Vec<DirectoryState>),
    LostValues(LostValues),
    OwnedObjects(OwnedObjects),
    Earlier(Box<Earlier>),
    Abandonment(Abandonment),
    Objects(Box<Inventory>),
    Userland(UserlandFacts),
    /// `ok`, or the errors that SQLite reported. `None` if the check timed out.
    Integrity {
        said: Option<String>,
    },
    ConfigExport(String),
    /// Sizes are in bytes.
    Usage {
        memory: u64,
        datastore: u64,
        disk: u64,
        /// How long its threads have run, and how long they have waited for a CPU. Zero if the kernel does not report it.
        #[serde(default)]
        ran: belay_facts::Span,
        #[serde(default)]
        waited: belay_facts::Span,
    },
    /// An acknowledgement without data.
    Noted,
    /// The step was done, or its effect was already there.
    Done {
        step: StepKind,
        /// The result, in the type that the step declares.
        proof: serde_json::Value,
    },
    Probe(StepProbe),
    Fault(Fault),
}

/// What a long step is doing. The message may be dropped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Progress {
    /// A short clause in the present tense: `copying the datastore`.
    pub doing: String,
    pub done: u64,
    /// 0 if the total is not known.
    #[serde(default)]
    pub total: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Inspection {
    /// Lacks `certificates`: the coordinator parses them, so that the helper needs no X.509 code.
    pub node: NodeFacts,
    pub certificates: Vec<PemFile>,
    /// What could not be read and why, in sentences.
    pub notes: Vec<String>,
}

/// A file with public certificates. It never contains a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PemFile {
    pub path: String,
    pub pem: String,
}

/// The state of the unit and its process at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Observation {
    pub active_state: String,
    pub sub_state: String,
    /// Whether K3s is down and systemd will start it as soon as the units before it are done, as in the first seconds
    /// of a boot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub queued: bool,
    /// `success`, `exit-code`, `signal`, `timeout`, `assert`, …
    pub result: String,
    pub invocation: String,
    pub restarts: u32,
    pub main_pid: u32,
    pub exe: Option<String>,
    pub data_hash: Option<String>,
    /// The digest of the running executable. It is cached by inode, size and times.
    pub exe_digest: Option<Digest>,
    /// Whether containerd's socket accepts a connection. `None` if K3s does not run its own containerd here.
    pub containerd: Option<bool>,
    /// The present state of embedded etcd. `None` if there is none, or if it could not be read.
    pub etcd: Option<belay_facts::EtcdFacts>,
    pub boot_id: String,
    pub uptime: Span,
    /// Milliseconds since 1970 by the node's wall clock, which may differ from the coordinator's.
    pub wall: u64,
}

/// An unfinished run on the node, and the coordinator that holds its lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Held {
    pub run: String,
    pub generation: u64,
    /// The coordinator that last locked the node, or `None` if it did not identify itself.
    pub by: Option<Coordinator>,
    /// Whether that coordinator still runs, as far as this node can see.
    pub life: Life,
    /// The last record of the node's journal, as a short clause.
    pub last: String,
    /// Set if a later version did something in this run that the helper does not know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later: Option<LaterVersion>,
    /// Whether the node has begun to restore the rollback copy, and has not finished.
    #[serde(default)]
    pub is_replacing_data: bool,
}

/// The files of a stored backup with their sizes, and its symbolic links with their targets. Paths are relative to the
/// backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct BackupListing {
    pub files: Vec<(String, u64)>,
    pub links: Vec<(String, String)>,
}

/// Whether a step has taken effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "state")]
pub enum StepProbe {
    /// Contains the result that the step itself would have returned.
    Done {
        proof: serde_json::Value,
    },
    NotDone,
    /// The step has begun and is not done. Doing it again finishes it, or safely starts over.
    Partial {
        what: String,
    },
}

/// An address at which SSH has reached a node, and which may move to another node when K3s stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VirtualAddress {
    pub address: IpAddr,
    /// The node's own address.
    pub own: IpAddr,
}

/// Objects in a backup, with the content of as many as fit into one reply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedObjects {
    pub objects: Vec<belay_vitals::OwnedObject>,
    /// The number of further objects.
    pub unlisted: u64,
    pub values: LostValues,
}

/// Objects as the datastore had them, in base64, by their keys.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostValues(pub BTreeMap<String, String>);

/// Only the keys, because the values may be Secrets.
impl std::fmt::Debug for LostValues {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

/// What clients have written since an earlier state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Difference {
    /// False if some of the changes can no longer be found.
    pub complete: bool,
    pub objects: Vec<LostObject>,
    /// Whether the datastore to be replaced is unreadable or belongs to another cluster. If so, the later writes are unknown.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub present_lost: bool,
    /// How many more objects there are than this answer lists.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unlisted: u64,
    /// Leases and events, counted by resource and not listed, because they only show that something is alive.
    pub uncounted: BTreeMap<String, u64>,
    /// Why the present datastore could not be read. Then no change can be listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
    /// The user's files in `server/` that get their earlier content back, or are removed. Paths are absolute.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reverted_files: Vec<String>,
    #[serde(default)]
    pub volumes: LocalVolumes,
    /// Why the list of files or of volumes is incomplete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde asks for")]
const fn is_zero(n: &u64) -> bool {
    *n == 0
}

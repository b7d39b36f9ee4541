//! What a coordinator (the Belay process) can ask of the helper on a node.
//!
//! Each node has a *fence*: a lock file that names the run that may change the node, and its *generation*. A coordinator that takes over
//! a run uses a higher generation, so the helper can refuse the requests of the previous one. The coordinator also renews a *lease*; if
//! that expires, the node's rollback watchdog takes over.
//!
//! The names of variants and fields are serialized, so some keep the terms of earlier releases (docs/manual/glossary.md).

use belay_facts::{Coordinator, CopyKind, Digest, Retention, Span};
use belay_vitals::DeletedOwners;
use serde::{Deserialize, Serialize};

use crate::{HookCall, NodeTarget, Op};

/// The version of the protocol. Both sides must have the same.
pub const HELLO_VERSION: u32 = 2;

/// One request. Only a [`Mutation`] and `Renew` carry a generation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::large_enum_variant, reason = "one request is in flight at a time, and it is never stored")]
pub enum Request {
    /// The first request on a channel. Answer: `Reply::Hello`.
    Hello {
        version: u32,
        /// The coordinator that sends the request. The fence records it, so that the helper can report it to the next coordinator.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Coordinator>,
    },
    /// Asks which run is unfinished on this node, and which coordinator has locked it. Answer: `Reply::Held`.
    Held,
    /// Asks for the node's own journal of a run, as it is on disk. Answer: `Reply::Journal`.
    Journal { run: String },
    /// Asks for the lines about a run in the audit trail of this machine. Answer: `Reply::Audit`.
    Audit { run: String },
    /// Asks whether the node lets a run stage a binary. Answer: `Reply::Approved`.
    Approve(Approve),
    /// Starts a user's hook, or asks for its state. Answer: `Reply::Hook`.
    Hook(Box<HookCall>),
    /// Makes the node query its API for the facts of the cluster, so that a planner needs no credentials. Answer: `Reply::Facts`.
    ClusterFacts,
    /// Asks for all facts of the node. Answer: `Reply::Inspection`.
    Inspect,
    /// Asks for the administrator's client certificate and key and the server's CA, to use the API of this node.
    /// Answer: `Reply::Credentials`.
    Credentials,
    /// Asks for the current state of the unit and its process. This is cheap, and health checks send it several times a second. With
    /// `digest`, the answer includes the digest of the running executable, which has to be read the first time. Answer:
    /// `Reply::Observation`.
    Observe {
        unit: String,
        data_dir: String,
        #[serde(default)]
        digest: bool,
    },
    /// Asks for the status of embedded etcd on this server, and whether K3s is up. Answer: `Reply::Etcd`.
    Etcd,
    /// Asks what K3s is busy with while it starts, and whether the machine is shutting down. Answer: `Reply::StartupWork`.
    StartupWork { unit: String, data_dir: String },
    /// Asks for the last lines of the unit's log and of containerd's, to explain a failure. Answer: `Reply::Log`.
    Log { unit: String, data_dir: String, lines: u32 },
    /// Asks which kinds of errors K3s and containerd have logged in the last week. Answer: `Reply::KnownErrors`.
    KnownErrors { unit: String, data_dir: String },
    /// Asks what K3s runs with, which ports it has open, and the modes of its files. Answer: `Reply::Posture`.
    Posture { unit: String, data_dir: String },
    /// Asks for what K3s and containerd have logged during the period `last`. The text arrives in several frames, terminated by an
    /// empty one. Answer: `Reply::Read`.
    RecentLog { unit: String, data_dir: String, last: Span },
    /// Makes the node ask a DNS server on UDP port 53 for the address of `name`. Answer: `Reply::Resolved`.
    Resolve { server: String, name: String, within: Span },
    /// Makes the helper send that DNS query five times a second, until this channel closes. Answer: `Reply::Dns`, with the results
    /// since the first such request.
    WatchDns { server: String, name: String },
    /// Makes the node open a TCP connection to each of these addresses with ports. Answer: `Reply::Connected`.
    Connect { targets: Vec<String>, within: Span },
    /// Makes the helper watch whether any process listens on the API's port, until this channel closes. Answer:
    /// `Reply::Noted`.
    WatchPort,
    /// Asks what that watch has seen so far. Answer: `Reply::Port`.
    Port,
    /// Asks for the load of the node since the last such request. The first request only starts the sampling. Answer: `Reply::Load`.
    Load,
    /// Sends the node the Prometheus metrics of a finished run that only the coordinator knows: the API downtime and the number of
    /// regressions. Answer: `Reply::Noted`.
    Tell {
        run: String,
        /// The API downtime.
        api_gap: Option<Span>,
        /// The number of regressions.
        worse: Option<u64>,
    },
    /// Renews the lease while the coordinator is only waiting. Every other request renews it too, once the channel has locked the node
    /// with this request or with a mutation. Answer: `Reply::Noted`, or a fault if another coordinator has taken over the node.
    Renew { run: String, generation: u64 },
    /// Asks for the state of a run according to the node's own journal. Answer: `Reply::Remembered`.
    Remember { run: String },
    /// Asks what the stored backup of a run contains. Answer: `Reply::Backup`.
    ListBackup { run: String },
    /// Asks for one file of that backup. The helper sends it as `Frame::Bytes`, terminated by an empty frame. Answer, after these
    /// frames: `Reply::Read`.
    ReadBackup { run: String, name: String },
    /// Asks for the earlier states of the server (backups and rollback copies) on this node. Answer: `Reply::Restorables`.
    Restorables,
    /// Asks for a description of one of these states. Answer: `Reply::Earlier`.
    Earlier { what: CopyKind, run: String },
    /// Stores one file of a backup from elsewhere. Its bytes follow in `Frame::Bytes`, ended by an empty one. Answer:
    /// `Reply::Noted`.
    WriteBackup { run: String, name: String },
    /// Completes the transfer of that backup: verifies it, and adds it to the earlier states. If `manifests` is not empty, it must
    /// include the digest of the backup's manifest. Answer: `Reply::Restorables` with this backup.
    AdoptBackup {
        run: String,
        within: Span,
        #[serde(default)]
        manifests: Vec<Digest>,
    },
    /// Asks which changes would be lost if one of these states were restored now. Answer: `Reply::Difference`.
    Difference { what: CopyKind, run: String, within: Span },
    /// Asks whether the directories of these local volumes exist, and contain anything. Answer: `Reply::Directories`.
    Directories { paths: Vec<String> },
    /// Asks for the content of the users' objects that were lost in the rollback of a run. Answer: `Reply::LostValues`.
    LostValues { run: String },
    /// Asks for the users' objects in the backup of a run that belong to these owners. Answer: `Reply::OwnedObjects`.
    OwnedObjects { run: String, owners: DeletedOwners },
    /// Asks for the objects of the cluster, read from its datastore. The helper reads the latest copy of the last day.
    /// It reads the datastore in use if there is no such copy, or if `fresh` is set. Answer: `Reply::Objects`.
    Objects { fresh: bool, within: Span },
    /// Gives the check of the datastore more time than `Inspect` does. Answer: `Reply::Integrity`.
    Integrity,
    /// Asks whether the binaries that K3s extracted and runs from are unchanged. Answer: `Reply::Userland`.
    Userland,
    /// Asks for the configuration of this node as a text without secrets. Answer: `Reply::ConfigExport`.
    ConfigExport,
    /// Abandons an unfinished run. `look` makes it a dry run, which only reports the effects. Answer: `Reply::Abandonment`.
    Abandon { run: String, look: bool },
    /// Asks what earlier runs left on the node that may be removed. Answer: `Reply::Leftovers`. Without `retention`, the node applies
    /// the retention that it last received.
    Leftovers { retention: Option<Retention> },
    /// Removes those of `paths` that are leftovers now. This takes the node's lock, and is refused while a run is open.
    /// Answer: `Reply::Leftovers` with what was removed.
    Prune { paths: Vec<String>, retention: Option<Retention> },
    /// Executes or probes a step, or makes the node record something. Answer: `Reply::Done`, `Reply::Noted`, or `Reply::Probe` for
    /// `StepMode::Probe`.
    Mutate(Mutation),
    /// Applies a request to this channel's clone instead of the live K3s. A machine can have only one clone, and the first such request
    /// reserves it. The helper removes the clone when the channel closes.
    OnClone(Box<Request>),
    /// Asks how much memory, disk space and CPU time the clone uses. Only in `OnClone`. Answer: `Reply::Usage`.
    Usage,
    /// Removes the clone now. Only in `OnClone`. Answer: `Reply::Noted`.
    RemoveClone,
}

/// Presents the approval of a binary to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Approve {
    pub run: String,
    pub binary: Digest,
    /// Whether the run restores an earlier binary.
    pub restores: bool,
    /// The text of the approval.
    pub signed: Option<String>,
    /// Whether the node keeps the approval for the step `stage`. Otherwise it changes nothing.
    pub keep: bool,
}

/// A request that changes the node. The helper refuses it if `generation` is lower than the one in its fence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Mutation {
    pub run: String,
    /// Rises each time that a coordinator takes over the run.
    pub generation: u64,
    /// How often this coordinator had to reopen its channel. The helper refuses what arrives late from an earlier
    /// channel.
    #[serde(default)]
    pub channel: u32,
    /// The step's id in the plan, such as `n1.swap`. The node journals it too.
    pub step: String,
    /// Whether to execute the step or only probe it.
    pub way: StepMode,
    pub target: NodeTarget,
    pub deadline: Span,
    /// The operation, with its parameters.
    pub op: Op,
}

/// Whether to do the step, or only to find out whether it was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepMode {
    /// Executes the step. If it has already taken effect, only verifies that.
    Do,
    /// Only inspects the node, and never changes anything.
    Probe,
}

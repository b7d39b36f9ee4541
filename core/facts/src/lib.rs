//! The facts that Belay knows about a node and a cluster, and the basic types that all other crates use.
//!
//! This crate owns versions, digests, durations, and the facts with their file format. The edge crates read the facts;
//! `core/checks` evaluates them.

mod add_on;
mod api_view;
mod architecture;
mod author;
mod backup_choice;
mod backup_origin;
mod blocker;
mod bootstrap;
mod chat;
mod cluster;
mod consequence;
mod coordinator;
mod copy_kind;
mod datastore_kind;
mod destination;
mod digest;
mod disk_room;
mod encryption;
mod error_code;
mod error_summary;
mod failed_upgrade;
mod file;
mod firewall;
mod growth;
mod hook;
mod image_name;
mod inventory;
mod last_error;
mod manifests;
mod modules;
mod mutant;
mod node;
mod node_pods;
mod rehearsal;
mod rollback_mode;
mod secret;
mod server_role;
mod since;
mod software;
mod span;
mod surroundings;
mod unread;
pub mod unreadable_file;
mod userland;
mod version;

pub use add_on::AddOn;
pub use api_view::{ApiView, DeniedRead, ReportedNode};
pub use architecture::Architecture;
pub use author::Author;
pub use backup_choice::{BackupChoice, KnownBackup, Retention, choose_backups};
pub use backup_origin::{BackupOrigin, BackupReason};
pub use blocker::{Blocker, BlockerKind};
pub use bootstrap::{BootstrapFacts, DifferingFile, TokenFit};
pub use chat::without_mentions;
pub use cluster::{
    Canary, Chart, ChartJob, ChartValues, ClusterFacts, DeprecatedApi, DnsService, DroppedValue, KubeNode, Readiness,
    RestartCandidate, StorageClassFacts, UnhealthyObject, UpgradeTool, Workload,
};
pub use consequence::Consequence;
pub use coordinator::{Coordinator, Life};
pub use copy_kind::CopyKind;
pub use datastore_kind::{DatastoreKind, ExternalFacts};
pub use destination::{Destination, DestinationError};
pub use digest::{Digest, DigestError, canonical_json};
pub use disk_room::why_no_room;
pub use encryption::EncryptionFacts;
pub use error_code::ErrorCode;
pub use error_summary::{error_summary, shorten};
pub use failed_upgrade::FailedUpgrade;
pub use file::{FORMAT, Facts, FactsError, ensure_few_nodes};
pub use firewall::FirewallFacts;
pub use growth::Growth;
pub use hook::HookFacts;
pub use image_name::ImageName;
pub use inventory::{
    AdmissionWebhook, CustomDefinition, DisruptionBudget, HelmRelease, HelmReleases, HostPath, Inventory,
    InventoryKind, InventorySource, KindCount, LargeObject, LocalVolume, NamedApi, ObjectFacts, PlacedPod, ReleaseApis,
    Sample, SelectedLabel, ServiceBackend, StoredNode, TerminatingPod,
};
pub use last_error::last_error;
pub use manifests::{FolderChart, ManifestFolder, UnreadFile, WrittenApi, WrittenPlace};
pub use modules::ModuleFacts;
#[cfg(feature = "mutants")]
pub use mutant::mutate;
pub use mutant::{Mutant, mutated};
pub use node::{
    BinaryFacts, CertificateFacts, Cgroup, ComponentSetting, ConfigFacts, ConfigKey, DataLink, DatastoreFacts,
    DiskFacts, EtcdFacts, EtcdMember, HelperFacts, MemoryFacts, NodeFacts, NodeRole, ProcessFacts, UnitFacts,
};
pub use node_pods::{HeldLease, NodePod, NodePods, NodeVolume, PodPart};
pub use rehearsal::{ComparedObjects, GoneApi, Rehearsal, RehearsalOutcome, RehearsedStart};
pub use rollback_mode::{RollbackMode, Undo};
pub use secret::Secret;
pub use since::{K3sRestarts, LatencySince, NewErrorSince, PodRestarts, ShortageSince, Since};
pub use software::{ReleaseChart, WorkloadImage};
pub use span::Span;
pub use surroundings::{
    ContainerdTemplate, ForeignK3s, Manifest, NextBoot, RegistryMirror, SelinuxLabels, Surroundings, Sysctl,
};
pub use unread::Unread;
pub use userland::UserlandFacts;
pub use version::{K3sVersion, Pre, VersionError};

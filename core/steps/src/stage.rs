//! The step `stage` puts the new K3s binary next to the installed one, where `swap` or `restore` later exchanges the two.

use belay_facts::{Digest, K3sVersion, Span};
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Op, Run, Shown, Sizes};

/// Verifies the new binary on the node before anything runs it, and extracts it now, so that the outage is shorter.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Stage the binary",
    done: "Staged and verified the binary",
    applies: Applies::always(&[
        Run::Upgrade,
        Run::BinaryOnly,
        Run::Member,
        Run::Restore,
        Run::RestoreAside,
        Run::Rehearsal,
    ]),
    precondition: "this run has fenced the node; if the node has approvers, one of them has approved the binary",
    effect: "stages the new binary beside the installed one and extracts its contents; replaces damaged files of an earlier extraction",
    proof: "digest read back on the node; `--version` prints the tag; the files match `.sha256sums` in `data/<hash>`",
    undo: "`release` removes the staged binary",
    idempotence: Idempotence::ProbeThenDo,
    deadline: "120 s + slow disk, for 5 × the binary",
    lasts: |sizes| Span::seconds(120) + Sizes::slow_write_time(sizes.binary.saturating_mul(5)),
    request: |inputs| {
        Some(Op::Stage(Stage { artifact: inputs.artifact.clone()?, have: inputs.artifact_on_node.clone() }))
    },
    shows: &[
        Shown::text("version", "{}"),
        Shown::digest("digest", "{}").as_detail(),
        Shown::text("approver", "approved by {}"),
        Shown::text("slot", "in {}").as_detail(),
        Shown::number("repaired", "damaged files extracted again: {}"),
    ],
};

/// Asks the node to stage a binary and verify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage {
    pub artifact: ArtifactSpec,
    /// Path of the binary on the node. If `None`, its bytes follow the request, terminated by an empty frame.
    pub have: Option<String>,
}

/// The binary to stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ArtifactSpec {
    pub tag: K3sVersion,
    pub digest: Digest,
    pub size: u64,
}

/// Evidence that the staged binary is complete and verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StageProof {
    /// Path of the staged binary: `.k3s.belay-<run>` in the directory of the K3s binary, with symbolic links resolved.
    pub slot: String,
    pub digest: Digest,
    /// What the staged binary prints for `--version`.
    pub version: K3sVersion,
    /// The `<hash>` of `data/<hash>`, the directory with the extracted and verified binaries.
    pub data_hash: String,
    /// Digest of `data/<hash>/bin/k3s`, the binary that will actually run.
    pub inner: Digest,
    /// Whether `data/<hash>` existed before this run.
    pub extracted_before: bool,
    /// How many files and links in `data/<hash>` were damaged, and were extracted again.
    #[serde(default, skip_serializing_if = "crate::put_back::is_zero")]
    pub repaired: u64,
    /// Who approved the binary, if the node requires an approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approver: Option<String>,
}

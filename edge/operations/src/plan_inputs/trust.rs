//! Verifies a release against its trust sources: at download, and again when a user approves or applies someone else's plan.

use std::collections::BTreeMap;

use belay_facts::{Digest, ErrorCode};
use belay_knowledge::TrustedKey;
use belay_plan::{Artifact, Plan};
use belay_releases::{Origin, Trust, Witnessed, ask_witness};

use crate::error::Error;
use crate::given_file::{ensure_only_owner_writes, read_given};
use crate::request::TrustSources;

pub fn read_trust(trust_sources: &TrustSources, pins: &[Digest]) -> Result<Trust, Error> {
    let key = trust_sources.release_key.as_deref().map(read_release_key).transpose()?;
    Ok(Trust { pins: pins.to_vec(), key, witness: trust_sources.witness.0.clone() })
}

fn read_release_key(named: &str) -> Result<String, Error> {
    const FORM: &str = "specify the minisign public key, or its file: --release-key minisign.pub";
    let key_in = |text: &str| {
        text.lines().find_map(|line| line.trim().parse::<TrustedKey>().ok()).map(|key| key.as_text().to_owned())
    };
    if let Some(key) = key_in(named) {
        return Ok(key);
    }
    ensure_only_owner_writes(named.as_ref(), "which binaries run as root")?;
    let text = read_given(named.as_ref(), "the release key", FORM)?;
    key_in(&text).ok_or_else(|| Error::usage(format!("{named} contains no minisign public key")).with_hint(FORM))
}

/// Checks each binary of a plan against the witness. A plan only records what its author saw, and anyone can write one.
pub async fn ask_witness_again<'a>(plan: &'a Plan, witness: &Origin) -> Vec<(&'a Artifact, Result<Witnessed, Error>)> {
    let archive_of = |node: &'a belay_plan::NodePlan| {
        node.add_ons.as_ref().and_then(|it| it.archive.as_ref()).map(|it| (it.name.as_str(), it.sha256))
    };
    let of_nodes = plan
        .nodes
        .iter()
        .flat_map(|node| node.artifacts.iter().map(move |artifact| (artifact, &node.to, archive_of(node))));
    let distinct: BTreeMap<_, _> = of_nodes.map(|(it, to, archive)| ((&it.arch, it.sha256, to, archive), it)).collect();
    let mut answers = Vec::new();
    for ((arch, digest, to, archive), artifact) in distinct {
        let binary = belay_releases::file_name(arch).map(|name| (name, digest));
        let files: Vec<(&str, Digest)> = binary.into_iter().chain(archive).collect();
        answers.push((artifact, ask_witness(witness, to, arch, &files).await.map_err(contradicted)));
    }
    answers
}

fn contradicted(error: belay_releases::ReleaseError) -> Error {
    Error::refused(ErrorCode::VerificationFailed, error)
        .with_hint("check with the author of the plan. If you know that it uses your own K3s build: --witness none")
}

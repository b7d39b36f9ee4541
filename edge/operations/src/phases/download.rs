//! Phase 4: downloads and verifies the release, and adds the information from its binary to the facts.

use std::collections::BTreeSet;

use belay_checks::{Finding, Knowledge};
use belay_facts::{Facts, K3sVersion};
use belay_plan::{Artifact, DrainRequest};
use belay_releases::Release;

use super::gather::{CloneSource, GatheredFacts};
use super::preflight::{UpgradePreflight, refuse_blocked_upgrade};
use super::resolve::RunOptions;
use crate::context::Context;
use crate::error::Error;
use crate::plan_inputs::add_ons::{add_dropped_values, warn_of_unknown_images};
use crate::plan_inputs::components::learn_from_binaries;
use crate::plan_inputs::download::{artifact, download_release, download_trusted};
use crate::plan_inputs::judge::judge;
use crate::plan_inputs::upgrade_path::UpgradePath;
use crate::readers::objects::add_remaining_objects;
use crate::request::{Source, Upgrade};

/// An upgrade that nothing blocks, with its release in the cache.
pub struct DownloadedUpgrade {
    pub options: RunOptions,
    pub path: UpgradePath,
    pub cluster: GatheredFacts,
    pub canaries: Vec<String>,
    pub drain: Option<DrainRequest>,
    /// One for each architecture.
    pub releases: Vec<Release>,
    /// Includes the information read from the binaries.
    pub knowledge: Knowledge,
    pub findings: Vec<Finding>,
}

pub async fn download_upgrade(
    context: &Context,
    request: &Upgrade,
    checked: UpgradePreflight,
) -> Result<DownloadedUpgrade, Error> {
    let UpgradePreflight { options, path, mut cluster, canaries, drain } = checked;
    let (facts, mut knowledge) = (&mut cluster.facts, context.known()?.knowledge.clone());
    let mut releases = Vec::new();
    for arch in facts.nodes.iter().map(|node| node.arch.as_str()).collect::<BTreeSet<_>>() {
        releases.push(download_release(context, &path.first, arch, &request.source).await?);
    }
    if let Some(release) = releases.first() {
        learn_from_binaries(context, request, facts, release, &mut knowledge).await;
    }
    facts.keep_rehearsals_of(&releases.iter().map(|release| release.digest).collect::<Vec<_>>());
    add_dropped_values(facts, releases.first()).await;

    let mut upgrade =
        DownloadedUpgrade { options, path, cluster, canaries, drain, releases, knowledge, findings: Vec::new() };
    upgrade.judge_again()?;
    warn_of_unknown_images(&upgrade.releases);
    Ok(upgrade)
}

impl DownloadedUpgrade {
    /// Reads the objects that need a copy of the datastore, and evaluates the rules on them. Returns whether there were any.
    ///
    /// Call this after all other checks that can refuse, so that a blocked policy does not copy etcd at each reconciliation.
    pub async fn add_remaining_objects(&mut self, context: &Context) -> Result<bool, Error> {
        // A policy reuses a recent copy if there is one, because its run may still be prevented from starting.
        let adding = add_remaining_objects(&self.cluster.ssh, !context.is_reconciling, &mut self.cluster.facts);
        let has_added = Box::pin(adding).await?;
        if has_added {
            self.judge_again()?;
        }
        Ok(has_added)
    }

    fn judge_again(&mut self) -> Result<(), Error> {
        let to = &self.path.first;
        let findings = judge(&self.cluster.participants(), Some(to.clone()), &self.options.accepted, &self.knowledge)?;
        self.findings = refuse_blocked_upgrade(&self.cluster, findings, to, &self.knowledge)?;
        Ok(())
    }
}

/// A clone needs no images, so this leaves out the release's archive.
pub async fn download_rehearsal(
    context: &Context,
    to: &K3sVersion,
    source: &Source,
    clone: &mut CloneSource,
) -> Result<Artifact, Error> {
    let facts: &mut Facts = &mut clone.facts;
    let arch = facts.asked_node().map_or("", |node| node.arch.as_str());
    let binary = download_trusted(context, to, arch, source).await?;
    add_dropped_values(facts, Some(&binary)).await;
    Ok(artifact(&binary))
}

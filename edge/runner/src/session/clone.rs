//! The state of a run whose node is a clone. A clone ends with its link, and a run on it is never resumed, so this
//! state needs no journal.
//!
//! A *clone* is an isolated copy of a server, on which a rehearsal or a drill runs.

use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_facts::RehearsedStart;
use belay_plan::{Goal, NodePlan};
use belay_rehearsal::{Census, CloneObservations, Revisions, Webhook};
use belay_wire::{Credentials, MakeClone};

use crate::linux::file_in_memory;
use crate::session::Session;
use crate::stored_copy::StoredCopy;

/// The clone's current phase: the previous version, the new version, or the previous version after the rollback.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Old,
    New,
    Back,
}

/// The state of a run on a clone. It stays empty in every other run.
#[derive(Default)]
pub struct Rehearsing {
    /// What the step `clone` asks for.
    pub request: Option<MakeClone>,
    /// The copy of a backup from which the clone is made, if not from the live K3s.
    pub copy: Option<StoredCopy>,
    pub phase: Phase,
    /// What the run has observed on the clone so far.
    pub seen: CloneObservations,
    /// The part of the observations that is already in the journal.
    pub journalled: CloneObservations,
    /// What the old version served and logged.
    pub old: Census,
    pub old_log: String,
    pub revisions: Revisions,
    pub webhooks: Vec<Webhook>,
    /// The names of the user's checks that fail under the old version already.
    pub failing_checks: Vec<String>,
    kubeconfig: Option<File>,
}

impl Rehearsing {
    pub(super) fn of(plan: &NodePlan) -> Self {
        let original = plan.preconditions.touched.first().filter(|_| plan.goal.is_on_clone());
        let request = original.map(|original| MakeClone {
            unit: original.unit.clone(),
            copy: None,
            lifetime: plan.steps().map(|step| step.deadline).chain(plan.checks.iter().map(|check| check.within)).sum(),
            upgrades: plan.goal == Goal::Rehearse,
        });
        Self { request, ..Self::default() }
    }

    pub fn make_from(&mut self, copy: Option<&StoredCopy>) {
        self.copy = copy.cloned();
        if let Some(request) = &mut self.request {
            request.copy = copy.map(|copy| copy.run.clone());
        }
    }

    /// The measurements for the current phase.
    pub fn start(&mut self) -> &mut RehearsedStart {
        let start = match self.phase {
            Phase::Old => &mut self.seen.old,
            Phase::New => &mut self.seen.new,
            Phase::Back => &mut self.seen.back,
        };
        start.get_or_insert_default()
    }

    /// The path of a kubeconfig for the clone, once it has an API.
    pub fn kubeconfig(&self) -> Option<PathBuf> {
        Some(format!("/proc/{}/fd/{}", std::process::id(), self.kubeconfig.as_ref()?.as_raw_fd()).into())
    }
}

impl Session {
    /// Whether the node is a clone.
    #[must_use]
    pub const fn is_on_clone(&self) -> bool {
        self.info.is_clone
    }

    /// Writes the clone's kubeconfig. Its key also grants access to the live cluster, so the file exists only in memory
    /// and disappears when this process exits for any reason.
    pub fn write_kubeconfig_of_clone(&mut self) -> std::io::Result<()> {
        let Credentials { server_ca, client_certificate, client_key, .. } = &self.cluster.credentials;
        let text = serde_json::json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "clone",
            "contexts": [{ "name": "clone", "context": { "cluster": "clone", "user": "clone" } }],
            "clusters": [{ "name": "clone", "cluster": {
                "server": format!("https://{}", self.cluster.address_from_here()),
                "certificate-authority-data": STANDARD.encode(server_ca),
            } }],
            "users": [{ "name": "clone", "user": {
                "client-certificate-data": STANDARD.encode(client_certificate),
                "client-key-data": STANDARD.encode(client_key.expose()),
            } }],
        });
        let mut file = file_in_memory("kubeconfig")?;
        file.write_all(text.to_string().as_bytes())?;
        self.rehearsing.kubeconfig = Some(file);
        Ok(())
    }
}

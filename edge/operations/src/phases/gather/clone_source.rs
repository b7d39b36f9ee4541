//! Gathers the facts for a run on an isolated clone: a rehearsal, which tests an upgrade, or a drill, which tests a restore. They describe
//! the live server, or a backup on this machine.

use belay_facts::{CopyKind, DatastoreFacts, DatastoreKind, ErrorCode, Facts, NodeRole, why_no_room};
use belay_plan::{NodePreconditions, Refusal, earlier_node, with_earlier_cluster};
use belay_runner::StoredCopy;

use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::plan_inputs::judge::running_version;
use crate::readers::facts::gather_facts;
use crate::readers::stored_copy::find_copy;
use crate::request::Copies;

/// What a clone is made from.
pub struct CloneSource {
    /// The machine that runs the clone.
    pub(in crate::phases) facts: Facts,
    /// `None` for a clone of the live server.
    pub backup: Option<ClonedBackup>,
}

pub struct ClonedBackup {
    pub copy: StoredCopy,
    /// The K3s installation that it was taken from.
    pub node: NodePreconditions,
}

impl CloneSource {
    pub const fn facts(&self) -> &Facts {
        &self.facts
    }
}

pub async fn gather_clone_source(context: &Context, from: Option<&Copies>) -> Result<CloneSource, Error> {
    match from {
        Some(copies) => read_copy(context, find_copy(context, copies, None)?).await,
        None => Ok(CloneSource { facts: read_server(context).await?, backup: None }),
    }
}

async fn read_server(context: &Context) -> Result<Facts, Error> {
    let facts = gather_facts(context.node()).await?.ensure_up()?.facts;
    ensure_unit_is_loaded(&facts)?;
    let hint = "specify a server with --node root@SERVER, or a copy of its backup with --backup DIR";
    running_version(&facts).map_err(|error| Error::refused(error.code, error.message).with_hint(hint))?;
    for node in &facts.nodes {
        if node.role == NodeRole::Agent {
            let why = format!("{} is an agent, and has no datastore to clone", node.name);
            return Err(Error::refused(ErrorCode::Unsupported, why).with_hint(hint));
        }
        if node.has_only_control_plane() {
            return Err(Refusal::no_data(&facts, node).into());
        }
        let kind = node.datastore.as_ref().map(DatastoreFacts::exact_kind);
        if matches!(kind, Some(DatastoreKind::External | DatastoreKind::ExternalEtcd)) {
            let why = format!("the external datastore of {} cannot be cloned", node.name);
            return Err(Error::refused(ErrorCode::Unsupported, why)
                .with_hint("try the release on a staging cluster: docs/manual/stages.md"));
        }
    }
    if facts.cluster.is_none() {
        return Err(Error::refused(
            ErrorCode::ApiUnavailable,
            "the Kubernetes API is not responding, so Belay cannot take a backup for the clone",
        )
        .with_hint("see why: belay check")
        .with_hint("or use the last backup: --backup /var/lib/belay/node/backups"));
    }
    Ok(facts)
}

/// Starting a clone makes systemd reload all units. That would activate an untested edit of the K3s unit, and hide it from the
/// rule that blocks upgrades because of such edits.
pub fn ensure_unit_is_loaded(facts: &Facts) -> Result<(), Error> {
    let mut units = facts.nodes.iter().filter_map(|node| node.unit.as_ref());
    let Some(unit) = units.find(|unit| unit.needs_reload == Some(true)) else { return Ok(()) };
    Err(Error::refused(
        ErrorCode::PreconditionFailed,
        format!("{} was edited, and systemd has not reloaded it yet", unit.name),
    )
    .with_hint(format!("revert the edit, or apply it: systemctl daemon-reload && systemctl restart {}", unit.name)))
}

async fn read_copy(context: &Context, copy: StoredCopy) -> Result<CloneSource, Error> {
    let mut facts = gather_facts(context.node()).await?.facts;
    if let Some(node) = facts.nodes.iter().find(|node| node.init != "systemd") {
        let why = format!("PID 1 on {} is {}, and only systemd can isolate a clone", node.name, node.init);
        return Err(
            Error::refused(ErrorCode::Unsupported, why).with_hint("specify a machine with systemd: --node root@HOST")
        );
    }
    ensure_unit_is_loaded(&facts)?;
    if let Some(why) = facts.nodes.iter().find_map(|node| why_no_room(node.disks.get("state")?, copy.size())) {
        return Err(Error::refused(
            ErrorCode::DiskFull,
            format!("there is not enough disk space for the backup: {why}"),
        )
        .with_hint("belay prune"));
    }
    log::info!("Reading the backup in {}", copy.path.display());
    let mut link = open_link(context.node()).await?.into_link_to_clone().await?;
    let read = async {
        let found = copy.send(&mut link, |_, _| {}).await?;
        link.earlier(CopyKind::Backup, &copy.run).await.map(|earlier| (found, earlier))
    };
    let read = read.await;
    let removed = link.remove_clone().await;
    let (found, earlier) = read.map_err(|error| Error::from(error).with_file(&copy.path))?;
    removed?;
    let preconditions = earlier_node(&found).ok_or_else(|| {
        Error::refused(ErrorCode::InvalidInput, "the backup does not record which K3s installation it was taken from")
    })?;
    // A K3s on this machine has nothing to do with the clone.
    facts.cluster = None;
    for node in &mut facts.nodes {
        node.role = NodeRole::Server;
        node.unit = None;
        node.binary = None;
        node.datastore = None;
        node.program_dir = found.of.as_ref().and_then(|of| of.program_dir.clone());
    }
    Ok(CloneSource {
        facts: with_earlier_cluster(facts, &earlier, None),
        backup: Some(ClonedBackup { copy, node: preconditions }),
    })
}

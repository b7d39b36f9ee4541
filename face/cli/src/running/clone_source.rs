//! Reads what a clone will be made of: the live server, or a copy of a backup.

use std::path::Path;

use belay_facts::{CopyKind, DatastoreKind, Facts, NodeRole, why_no_room};
use belay_plan::NodeMaterial;

use crate::context::Context;
use crate::error::CommandError;
use crate::gathering::facts::gather_facts;
use crate::gathering::stored_copy::find_copy;
use crate::output;
use crate::planning::judge::running_version;
use crate::reaching::link::open_link;
use crate::root::ensure_root;
use crate::running::held::ensure_no_open_run_on_node;
use crate::running::present::{earlier_node, with_earlier_cluster};

pub struct CloneSource {
    pub facts: Facts,
    /// The path of the copy, and the K3s in it.
    pub copy: Option<(String, NodeMaterial)>,
}

pub async fn read_clone_source(context: &Context, backup: Option<&Path>) -> Result<CloneSource, CommandError> {
    ensure_root(context.node())?;
    ensure_no_open_run_on_node(context, context.node()).await?;
    if let Some(dir) = backup {
        return read_copy(context, dir).await;
    }
    let facts = gather_facts(context.node()).await?.ensure_up()?.facts;
    ensure_unit_is_loaded(&facts)?;
    let elsewhere = "name a server with --node root@SERVER, or a copy of its backup with --backup DIR";
    running_version(&facts).map_err(|error| CommandError::refused(error.message).with_hint(elsewhere))?;
    for node in &facts.nodes {
        if node.role == NodeRole::Agent {
            let why = format!("{} is an agent, and has no data to make a clone of", node.name);
            return Err(CommandError::refused(why).with_hint(elsewhere));
        }
        if node.datastore.as_ref().is_some_and(|datastore| datastore.kind == DatastoreKind::External) {
            return Err(CommandError::refused(format!(
                "the datastore of {} is an external database, which a clone cannot have",
                node.name
            )));
        }
    }
    if facts.cluster.is_none() {
        return Err(CommandError::refused("the API of K3s does not answer, so Belay can take no backup for the clone")
            .with_hint("see why: belay check")
            .with_hint("or use the last backup: --backup /var/lib/belay/node/backups"));
    }
    Ok(CloneSource { facts, copy: None })
}

/// A clone makes systemd read all units again. That would put an untried edit of K3s' unit into effect, and hide it from the
/// rule that blocks an upgrade because of it.
fn ensure_unit_is_loaded(facts: &Facts) -> Result<(), CommandError> {
    let mut units = facts.nodes.iter().filter_map(|node| node.unit.as_ref());
    let Some(unit) = units.find(|unit| unit.needs_reload == Some(true)) else { return Ok(()) };
    Err(CommandError::refused(format!("{} was edited, and systemd has not read it yet", unit.name)).with_hint(format!(
        "take the edit back, or try it: systemctl daemon-reload && systemctl restart {}",
        unit.name
    )))
}

async fn read_copy(context: &Context, dir: &Path) -> Result<CloneSource, CommandError> {
    // The name of its directory is that of its run, also if the user typed `.`.
    let copy = find_copy(&std::fs::canonicalize(dir).unwrap_or_else(|_| dir.to_owned()), None)?;
    let mut facts = gather_facts(context.node()).await?.facts;
    if let Some(node) = facts.nodes.iter().find(|node| node.init != "systemd") {
        let why = format!("process 1 of {} is {}, and only systemd can isolate a clone", node.name, node.init);
        return Err(CommandError::refused(why).with_hint("name a machine with systemd: --node root@HOST"));
    }
    ensure_unit_is_loaded(&facts)?;
    if let Some(why) = facts.nodes.iter().find_map(|node| why_no_room(node.disks.get("state")?, copy.size())) {
        return Err(
            CommandError::refused(format!("there is too little disk for the backup: {why}")).with_hint("belay prune")
        );
    }
    output::print_note(&format!("Reading the backup in {}", copy.path.display()));
    let mut link = open_link(context.node()).await?.into_clone().await?;
    let read = async {
        let found = copy.send(&mut link, |_, _| {}).await?;
        link.earlier(CopyKind::Backup, &copy.run).await.map(|earlier| (found, earlier))
    };
    let read = read.await;
    let removed = link.remove_clone().await;
    let (found, earlier) = read.map_err(|error| CommandError::from(error).with_file(&copy.path))?;
    removed?;
    let material =
        earlier_node(&found).ok_or_else(|| CommandError::refused("the backup does not say which K3s it is of"))?;
    // A K3s on this machine has nothing to do with the clone.
    facts.cluster = None;
    for node in &mut facts.nodes {
        (node.role, node.unit, node.binary, node.datastore) = (NodeRole::Server, None, None, None);
        node.program_dir = found.of.as_ref().and_then(|of| of.program_dir.clone());
    }
    let copy = Some((copy.path.to_string_lossy().into_owned(), material));
    Ok(CloneSource { facts: with_earlier_cluster(facts, &earlier, None), copy })
}

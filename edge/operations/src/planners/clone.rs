//! Plans a rehearsal or a drill, on a clone of the live server or of a backup.

use belay_checks::Standing;
use belay_facts::{CopyKind, DatastoreFacts, DatastoreKind, Facts, K3sVersion, NodeRole, Span, why_no_room};
use belay_plan::{NodeMaterial, Plan, Refusal, RehearsalRequest, earlier_node, rehearsal_plan, with_earlier_cluster};
use belay_runner::StoredCopy;

use crate::context::{Context, today};
use crate::error::Error;
use crate::logins::link::open_link;
use crate::plan_inputs::add_ons::add_dropped_values;
use crate::plan_inputs::download::{artifact, download_trusted};
use crate::plan_inputs::judge::running_version;
use crate::plan_inputs::ladder::{route, rungs};
use crate::plan_inputs::own_checks::read_wanted_checks;
use crate::plan_inputs::target::target_release;
use crate::prepared::Prepared;
use crate::readers::facts::gather_facts;
use crate::readers::stored_copy::find_copy;
use crate::request::{Copies, Rehearsed, Source};

/// The facts of the machine, and the path of the backup with the K3s in it.
type CloneSource = (Facts, Option<(String, NodeMaterial)>);

pub async fn prepare(context: &Context, release: Option<&Rehearsed>, from: Option<&Copies>) -> Result<Prepared, Error> {
    let (mut wanted, mut own_checks) = (None, Default::default());
    if let Some(Rehearsed { to, climbs, checks, source, .. }) = release {
        wanted = Some((target_release(to, &source.channels, &context.known()?.knowledge).await?, *climbs, source));
        own_checks = read_wanted_checks(checks)?;
        source.mirror.ensure_trustworthy(
            !source.sha256.is_empty() || source.vouchers.release_key.is_some(),
            source.allow_plain_http,
        )?;
    }
    let stored = from.map(|copies| find_copy(context, copies, None)).transpose()?;
    let (mut facts, copy) = match &stored {
        Some(stored) => read_copy(context, stored).await?,
        None => read_server(context).await?,
    };
    let mut target = None;
    if let Some((to, climbs, source)) = wanted {
        let in_copy = copy.as_ref().map(|(_, node)| node);
        ensure_is_new(&facts, in_copy, &to)?;
        let to = if climbs { first_upgrade(context, &facts, in_copy, to, source).await? } else { to };
        let arch = facts.asked_node().map_or("", |node| node.arch.as_str());
        let binary = download_trusted(context, &to, arch, source).await?;
        add_dropped_values(&mut facts, Some(&binary)).await;
        target = Some((to, artifact(&binary)));
    }
    let (soak, stays) = release.map_or((Span::ZERO, false), |release| (release.soak, release.stays));
    let request =
        RehearsalRequest { target, copy, ssh: context.node().cloned(), soak, stays, own_checks, date: today() };
    let (plan, facts) = rehearsal_plan(&facts, request)?;
    Ok(Prepared { copy: stored, ..Prepared::new(Plan::of_one(plan), facts) })
}

fn ensure_is_new(facts: &Facts, in_copy: Option<&NodeMaterial>, to: &K3sVersion) -> Result<(), Error> {
    let installed = || facts.asked_node()?.binary.as_ref()?.version.as_ref();
    if in_copy.map(|node| &node.version).or_else(installed) != Some(to) {
        return Ok(());
    }
    let error = Error::from(Refusal::NothingToDo { node: "the server".to_owned(), tag: to.clone() });
    Err(Error { message: format!("{}. To try only the rollback, run: belay drill", error.message), ..error })
}

/// The release that `belay upgrade` would install on this server first.
async fn first_upgrade(
    context: &Context,
    facts: &Facts,
    in_copy: Option<&NodeMaterial>,
    to: K3sVersion,
    source: &Source,
) -> Result<K3sVersion, Error> {
    let mut upgrades = if let Some(node) = in_copy {
        let standing = Standing { tag: node.version.clone(), datastore: Some(node.datastore), etcd: None };
        route(&standing, &to, &source.channels, &mut context.known()?.knowledge.clone()).await
    } else {
        let (first, later) = rungs(context, (&source.channels, &[]), facts, to.clone()).await?;
        [vec![first], later].concat()
    };
    // Other nodes may be behind this server.
    upgrades.retain(|tag| ensure_is_new(facts, in_copy, tag).is_ok());
    let [first, _, ..] = upgrades.as_slice() else { return Ok(to) };
    let needs = format!("{to} needs {} upgrades", upgrades.len());
    if !source.sha256.is_empty() {
        return Err(Error::usage(format!("{needs}, and --sha256 is for one release"))
            .with_hint(format!("rehearse the first one, with its checksum: belay rehearse {first}")));
    }
    log::warn!("{needs}. This rehearsal tries only the first one, to {first}");
    Ok(first.clone())
}

async fn read_server(context: &Context) -> Result<CloneSource, Error> {
    let facts = gather_facts(context.node()).await?.ensure_up()?.facts;
    ensure_unit_is_loaded(&facts)?;
    let elsewhere = "specify a server with --node root@SERVER, or a copy of its backup with --backup DIR";
    running_version(&facts).map_err(|error| Error::refused(error.message).with_hint(elsewhere))?;
    for node in &facts.nodes {
        if node.role == NodeRole::Agent {
            let why = format!("{} is an agent, and has no datastore to clone", node.name);
            return Err(Error::refused(why).with_hint(elsewhere));
        }
        if node.has_only_control_plane() {
            return Err(Refusal::no_data(&facts, node).into());
        }
        let kind = node.datastore.as_ref().map(DatastoreFacts::exact_kind);
        if matches!(kind, Some(DatastoreKind::External | DatastoreKind::ExternalEtcd)) {
            let why = format!("the external datastore of {} cannot be cloned", node.name);
            return Err(Error::refused(why).with_hint("try the release on a staging cluster: docs/manual/stages.md"));
        }
    }
    if facts.cluster.is_none() {
        return Err(Error::refused(
            "the Kubernetes API is not responding, so Belay cannot take a backup for the clone",
        )
        .with_hint("see why: belay check")
        .with_hint("or use the last backup: --backup /var/lib/belay/node/backups"));
    }
    Ok((facts, None))
}

/// A clone makes systemd read all units again. That would put an untried edit of K3s' unit into effect, and hide it from the
/// rule that blocks an upgrade because of it.
fn ensure_unit_is_loaded(facts: &Facts) -> Result<(), Error> {
    let mut units = facts.nodes.iter().filter_map(|node| node.unit.as_ref());
    let Some(unit) = units.find(|unit| unit.needs_reload == Some(true)) else { return Ok(()) };
    Err(Error::refused(format!("{} was edited, and systemd has not reloaded it yet", unit.name))
        .with_hint(format!("revert the edit, or apply it: systemctl daemon-reload && systemctl restart {}", unit.name)))
}

async fn read_copy(context: &Context, copy: &StoredCopy) -> Result<CloneSource, Error> {
    let mut facts = gather_facts(context.node()).await?.facts;
    if let Some(node) = facts.nodes.iter().find(|node| node.init != "systemd") {
        let why = format!("PID 1 on {} is {}, and only systemd can isolate a clone", node.name, node.init);
        return Err(Error::refused(why).with_hint("specify a machine with systemd: --node root@HOST"));
    }
    ensure_unit_is_loaded(&facts)?;
    if let Some(why) = facts.nodes.iter().find_map(|node| why_no_room(node.disks.get("state")?, copy.size())) {
        return Err(
            Error::refused(format!("there is not enough disk space for the backup: {why}")).with_hint("belay prune")
        );
    }
    log::info!("Reading the backup in {}", copy.path.display());
    let mut link = open_link(context.node()).await?.into_clone().await?;
    let read = async {
        let found = copy.send(&mut link, |_, _| {}).await?;
        link.earlier(CopyKind::Backup, &copy.run).await.map(|earlier| (found, earlier))
    };
    let read = read.await;
    let removed = link.remove_clone().await;
    let (found, earlier) = read.map_err(|error| Error::from(error).with_file(&copy.path))?;
    removed?;
    let material = earlier_node(&found)
        .ok_or_else(|| Error::refused("the backup does not record which K3s installation it was taken from"))?;
    // A K3s on this machine has nothing to do with the clone.
    facts.cluster = None;
    for node in &mut facts.nodes {
        (node.role, node.unit, node.binary, node.datastore) = (NodeRole::Server, None, None, None);
        node.program_dir = found.of.as_ref().and_then(|of| of.program_dir.clone());
    }
    let copy = Some((copy.path.to_string_lossy().into_owned(), material));
    Ok((with_earlier_cluster(facts, &earlier, None), copy))
}

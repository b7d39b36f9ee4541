//! Grants and revokes this server's SSH access to all other nodes (ADR 0047). This is not a run: it stops nothing, and each part
//! is safe to repeat.

mod cluster_view;
mod removal;
mod round;

use std::fs::File;

use belay_facts::{Destination, ErrorCode};
use belay_policy::{Enrolment, PolicyStatus, Trouble};
use belay_runner::{Clock, RunDir, StateDir};
use serde::Serialize;

use self::cluster_view::{ClusterView, run_concurrently};
pub use self::removal::remove_enrolment;
use self::round::{Round, log_in};
use crate::context::Context;
use crate::error::Error;
use crate::logins::options::NodeOptions;
use crate::logins::own_key::{OwnKey, is_by_own_key};
use crate::logins::route::{Known, destination};
use crate::request::{Mode, Nodes};
use crate::runs::tending::open_run;

/// A placeholder for a key that has not been generated yet.
const NO_KEY_YET: &str = "ssh-ed25519 NEW-KEY";

const INVENTORY: &str = "BELAY_INVENTORY";

/// The result for one node, or the expected result in a dry run.
#[derive(Debug, Serialize)]
pub struct NodeResult {
    pub node: String,
    pub ok: bool,
    pub says: String,
    pub next: Option<String>,
}

impl NodeResult {
    fn new(node: &str, trouble: Option<&Trouble>, success_message: &str) -> Self {
        Self {
            node: node.to_owned(),
            ok: trouble.is_none(),
            says: trouble.map_or_else(|| success_message.to_owned(), Trouble::to_string),
            next: trouble.map(|trouble| trouble.cure(node)),
        }
    }
}

/// Enrols all other nodes, and makes later reconciliations do the same. The nodes in `new_host_keys` may have a changed host key.
pub async fn enrol(
    context: &Context,
    mode: Mode,
    without: &[String],
    new_host_keys: &[String],
) -> Result<Vec<NodeResult>, Error> {
    let key = OwnKey::of(&context.state);
    // No earlier read has supplied this server's name, so it is left empty and looked up.
    let site = ClusterView::read_again("", without).await?;
    let new_host_keys: Vec<String> = new_host_keys.iter().map(|node| node.to_lowercase()).collect();
    if let Some(unknown) = new_host_keys.iter().find(|node| !site.names().contains(node)) {
        return Err(Error::usage(format!("--new-host-key {unknown}: the cluster has no such other node"))
            .with_hint(format!("specify one of these nodes: {}", site.names().join(", "))));
    }
    let public_key = key.public_key()?.unwrap_or_else(|| NO_KEY_YET.to_owned());
    log::info!("{}", describe(&key, &site, &site.line(&public_key, &key.enrolment()?)));
    let read = || {
        let mut enrolment = key.enrolment()?;
        enrolment.follow(&site.others);
        let changed = enrolment.nodes.iter_mut().filter(|(node, _)| new_host_keys.contains(node));
        changed.for_each(|(_, known)| known.forget_host_key());
        Ok::<_, Error>(enrolment)
    };
    match mode {
        Mode::Plan | Mode::DryRun => return Ok(dry_run_results(&site, &read()?, &public_key).await),
        Mode::Ask => context.screen.ask("Enrol the nodes?")?,
        Mode::Yes => {}
    }
    let _lock = lock(context)?;
    let mut round = Round::begin(&key, &site, read()?).await?;
    // Other logins that work in this shell may depend on an SSH agent, which the timer does not have.
    let nodes_to_enrol = match std::env::var_os(INVENTORY) {
        Some(_) => nodes_without_user_login(context, &site, &mut round, site.names()).await?,
        None => site.names(),
    };
    round.enrol(&nodes_to_enrol).await?;
    let result = |node: &String| {
        let success_message = if nodes_to_enrol.contains(node) {
            "Belay logged in with its key"
        } else {
            "reachable with your own SSH login"
        };
        NodeResult::new(node, round.node(node).trouble.as_ref(), success_message)
    };
    Ok(site.names().iter().map(result).collect())
}

fn describe(key: &OwnKey, site: &ClusterView, line: &str) -> String {
    let nodes = if site.others.is_empty() { "none yet".to_owned() } else { site.names().join(", ") };
    format!(
        "Belay gives {} root SSH access to the other nodes.\n  \
         nodes  {nodes}; the policy enrols nodes that join later\n  \
         key    {}, which never leaves this server\n  \
         pod    privileged, in kube-system, from {}\n  \
         line   {}\n\
         The pod adds that line to root's authorized_keys on each node that lacks it, and returns the host key.\n\
         If a Plan of the system-upgrade-controller is disabled on this server, the policy disables it on those \
         nodes too.",
        site.server,
        key.path("key"),
        site.image,
        line
    )
}

async fn dry_run_results(site: &ClusterView, enrolment: &Enrolment, public_key: &str) -> Vec<NodeResult> {
    let mut results = Vec::new();
    for node in &site.others {
        let name = &node.name;
        let (trouble, success_message) = match enrolment.nodes.get(name).filter(|known| known.is_proven) {
            Some(known) => (known.trouble.clone(), "already enrolled; Belay would test the login"),
            None if !node.ready => (Some(Trouble::NotReady), ""),
            None => (
                site.api.try_enrolment_pod(&site.pod(name, site.adding(public_key, enrolment))).await.err(),
                "the cluster admits the enrolment pod",
            ),
        };
        results.push(NodeResult::new(name, trouble.as_ref(), success_message));
    }
    results
}

/// The `authorized_keys` line, for users who distribute it themselves. This generates the key, but changes no node.
pub async fn line_for_others(context: &Context, mode: Mode) -> Result<String, Error> {
    let key = OwnKey::of(&context.state);
    let site = ClusterView::read().await?;
    if mode == Mode::DryRun {
        return Ok(site.line(key.public_key()?.as_deref().unwrap_or(NO_KEY_YET), &key.enrolment()?));
    }
    let _lock = lock(context)?;
    let public_key = key.make(&site.server).await?;
    let mut enrolment = key.enrolment()?;
    let line = site.line(&public_key, &enrolment);
    enrolment.follow(&site.others);
    // From now on any node may have the line, so a removal must check all of them.
    for node in enrolment.nodes.values_mut() {
        node.line.get_or_insert_with(|| line.clone());
    }
    key.keep(&enrolment)?;
    Ok(line)
}

/// The enrolment step of a reconciliation. It logs in to each node only occasionally, unless `checks_all` is set. Returns whether
/// it found a new problem.
pub(crate) async fn keep_enrolled(context: &Context, without: &[String], checks_all: bool) -> Result<bool, Error> {
    let key = OwnKey::of(&context.state);
    let mut enrolment = key.enrolment()?;
    if !enrolment.is_on || open_run(context)?.is_some() {
        return Ok(false);
    }
    let site = ClusterView::read_again(&enrolment.server, without).await?;
    if let Err(why) = site.api.keep_plans_disabled(&site.server, &site.names()).await {
        log::warn!("the system-upgrade-controller may still select new nodes: {why}");
    }
    enrolment.follow(&site.others);
    let mut round = Round::begin(&key, &site, enrolment.clone()).await?;
    let now = Clock::of_this_machine().wall();
    let line = round.line();
    let mut due = site.names();
    due.retain(|node| site.is_ready(node) && (checks_all || round.node(node).is_due(&line, now)));
    let nodes_to_enrol = nodes_without_user_login(context, &site, &mut round, due.clone()).await?;
    round.enrol(&nodes_to_enrol).await?;
    round.note_check(&due, now)?;
    Ok(round.enrolment().has_new_trouble(&enrolment))
}

/// Omits the nodes that the user's own login reaches. They need no pod, and are not reported as a problem.
async fn nodes_without_user_login(
    context: &Context,
    site: &ClusterView,
    round: &mut Round<'_>,
    mut nodes: Vec<String>,
) -> Result<Vec<String>, Error> {
    if nodes.is_empty() {
        return Ok(nodes);
    }
    let user_settings = Nodes { inventory: std::env::var_os(INVENTORY).map(Into::into), ..Nodes::default() };
    let options = NodeOptions::with_enrolment(context, &user_settings)?;
    let mut logins = Vec::new();
    for node in site.others.iter().filter(|node| nodes.contains(&node.name)) {
        let to = destination(&options, node, Known { name: &site.server, to: None }).await.ok().flatten();
        if let Some(to) = to
            && !is_by_own_key(&to)
        {
            logins.push((node.name.clone(), log_in(node.name.clone(), to)));
        }
    }
    for (node, _) in run_concurrently(logins).await.into_iter().filter(|(_, login)| login.is_ok()) {
        round.node(&node).trouble = None;
        nodes.retain(|other| *other != node);
    }
    Ok(nodes)
}

/// Uses Belay's own key for `--node`, if the option contains only the name of an enrolled node.
pub fn with_own_key(state: &StateDir, given: Destination) -> Destination {
    let (key, node) = (OwnKey::of(state), given.host().to_lowercase());
    let is_bare = given.user().is_none_or(|user| user == "root")
        && given.port().is_none()
        && given.config().or(given.key()).or(given.jump()).is_none();
    let is_enrolled = is_bare && key.enrolment().is_ok_and(|it| it.is_on && it.reaches(&node));
    key.destination(&node).ok().filter(|_| is_enrolled).unwrap_or(given)
}

/// Adds the nodes that the key did not reach at the last attempt to the status.
pub(crate) fn with_troubles_of_enrolment(context: &Context, status: PolicyStatus) -> PolicyStatus {
    match OwnKey::of(&context.state).enrolment() {
        Ok(enrolment) => enrolment.add_troubles(status),
        Err(error) => PolicyStatus { next: [status.next, vec![error.message], error.hints].concat(), ..status },
    }
}

/// An interrupted run does not block this, because it may need the enrolment to regain access to the nodes.
fn lock(context: &Context) -> Result<File, Error> {
    let auto = context.state.auto();
    auto.make_directory()?;
    let is_free = !context.state.runs()?.iter().any(RunDir::is_held);
    auto.lock_for_scheduled_run()?.filter(|_| is_free).ok_or_else(|| {
        Error::refused(ErrorCode::Busy, "a run or a policy reconciliation is in progress")
            .with_hint("run the same command again when it has finished")
    })
}

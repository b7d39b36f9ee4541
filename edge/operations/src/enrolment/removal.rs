//! Removes Belay's `authorized_keys` line from every node, and then deletes its key.

use belay_facts::ErrorCode;
use belay_policy::SshServer;

use super::cluster_view::{ClusterView, Edit, run_concurrently};
use super::{NodeResult, lock};
use crate::context::Context;
use crate::error::{Error, Kind};
use crate::logins::own_key::OwnKey;
use crate::request::Mode;
use crate::runs::tending::open_run;

/// The key is deleted even if a node is missed, because the line grants no access without it. This also works while K3s is down.
pub async fn remove_enrolment(context: &Context, mode: Mode) -> Result<Vec<NodeResult>, Error> {
    let key = OwnKey::of(&context.state);
    let Some(public_key) = key.public_key()? else {
        return Err(
            Error::refused(ErrorCode::NothingToDo, "Belay has no SSH key on this server").with_kind(Kind::NothingToDo)
        );
    };
    let _lock = if mode == Mode::DryRun { None } else { Some(lock(context)?) };
    if let Some(run) = open_run(context)? {
        return Err(Error::refused(
            ErrorCode::RunUnfinished,
            format!("run {} is open, and may need the key", run.id()),
        )
        .with_hint("finish it first: belay resume"));
    }
    let mut enrolment = key.enrolment()?;
    enrolment.nodes.retain(|_, node| node.is_proven || node.line.is_some());
    let nodes: Vec<String> = enrolment.nodes.keys().cloned().collect();
    let node_list = if nodes.is_empty() { "no node".to_owned() } else { nodes.join(", ") };
    log::info!(
        "Belay removes its line from root's authorized_keys on {node_list}, and then deletes {}.",
        key.path("key")
    );
    match mode {
        Mode::Plan | Mode::DryRun => {
            return Ok(nodes
                .iter()
                .map(|node| NodeResult::new(node, None, "Belay's key would be removed from authorized_keys"))
                .collect());
        }
        Mode::Ask => context.screen.ask("Remove them?")?,
        Mode::Yes => {}
    }
    enrolment.is_on = false;
    key.keep(&enrolment)?;

    let (edit, site) = (Edit::removing(&public_key), ClusterView::read().await.ok());
    if let Some(site) = &site
        && let Err(why) = site.api.remove_enrolment_pods().await
    {
        log::warn!("{why}");
    }
    let mut logins = Vec::new();
    for (name, node) in &enrolment.nodes {
        logins.push((name.clone(), edit.clone().by_login(key.destination(name)?, node.address)));
    }
    let mut removed = run_concurrently(logins).await;
    if let Some(site) = &site {
        let failed_logins = removed.iter().filter(|(node, result)| result.is_err() && site.is_ready(node));
        for (node, message) in
            site.run_pods(&failed_logins.map(|(node, _)| node.clone()).collect::<Vec<_>>(), &edit).await
        {
            if message.and_then(|message| SshServer::ensure_done(&message)).is_ok() {
                removed.insert(node, Ok(()));
            }
        }
    }
    key.remove()?;

    let comment = public_key.rsplit(' ').next().unwrap_or_default();
    let results = removed.into_iter().map(|(node, result)| match result {
        Ok(()) => NodeResult::new(&node, None, "Belay's key was removed from authorized_keys"),
        Err(why) => NodeResult {
            ok: false,
            says: format!("Belay's key may still be in authorized_keys: {why}"),
            next: Some(format!("delete the line with `{comment}` from root's authorized_keys on {node}")),
            node,
        },
    });
    Ok(results.collect())
}

//! Reads the facts of a node, or facts that `belay check --save-facts` saved.

use std::path::Path;
use std::time::Duration;

use belay_facts::{Destination, ErrorCode, Facts};
use belay_runner::{
    Clock, Gathered, Kubeconfig, StateDir, add_unwatched, gather, gather_helm_releases, gather_userland, gather_when_up,
};
use tokio::time::Instant;

use crate::error::Error;
use crate::given_file::read_given;
use crate::logins::link::open_link;
use crate::readers::objects::add_objects;
use crate::request::Objects;

/// The shortest time between two messages about a wait. A terminal keeps every line.
const BETWEEN_NOTES: Duration = Duration::from_secs(10);

/// Reads the facts of a node; `None` means this machine.
pub async fn gather_facts(destination: Option<&Destination>) -> Result<Gathered, Error> {
    gather_facts_with(destination, None, false).await
}

/// Like [`gather_facts`], with two slower reads: `objects` reads the cluster's objects, and `deep` compares every file
/// that K3s has unpacked with K3s' own list and gives SQLite's check more time, which every plan needs.
pub async fn gather_facts_with(
    destination: Option<&Destination>,
    objects: Option<Objects>,
    deep: bool,
) -> Result<Gathered, Error> {
    gather_facts_as(destination, objects, deep, None).await
}

/// Like [`gather_facts_with`], but reads the API with the permissions of a kubeconfig instead of as the administrator.
pub async fn gather_facts_as(
    destination: Option<&Destination>,
    objects: Option<Objects>,
    deep: bool,
    kubeconfig: Option<&Kubeconfig>,
) -> Result<Gathered, Error> {
    let mut link = open_link(destination).await?;
    let mut last_note = None;
    let show_wait = |note: &str| {
        if last_note.is_none_or(|at: Instant| at.elapsed() >= BETWEEN_NOTES) {
            last_note = Some(Instant::now());
            log::info!("{}", note);
        }
    };
    let mut gathered = gather_when_up(&mut link, &Clock::of_this_machine(), kubeconfig, show_wait).await?;
    if deep {
        gather_userland(&mut link, &mut gathered).await;
        for node in &mut gathered.facts.nodes {
            link.finish_integrity_check(node).await;
        }
    }
    if let Some(which) = objects {
        Box::pin(add_objects(&mut link, which, kubeconfig, &mut gathered)).await;
    }
    Ok(gathered)
}

const WRITE_FACTS: &str = "write them with: belay check --save-facts FILE";

/// Reads facts from a file.
pub fn read_saved_facts(file: &Path) -> Result<Facts, Error> {
    let text = read_given(file, "the facts", WRITE_FACTS)?;
    Facts::from_json(&text)
        .map_err(|error| Error::refused(ErrorCode::InvalidInput, error).with_file(file).with_hint(WRITE_FACTS))
}

/// Adds the results of this cluster's rehearsals and drills.
pub fn add_rehearsals(state: &StateDir, facts: &mut Facts) -> Result<(), Error> {
    let Some(cluster) = &facts.cluster else { return Ok(()) };
    match state.rehearsals_of(&cluster.id) {
        Ok(rehearsals) => facts.rehearsals = rehearsals,
        // The whole state directory is unreadable. No run can start then, and `add_failed_upgrades` reports it in a check.
        Err(_) if state.runs().is_err() => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Writes the facts of this server for the helper, which passes them to a planner. It never waits, because `belay status` must not block.
pub async fn write_facts_for_planner(file: &Path) -> Result<(), Error> {
    let mut link = open_link(None).await?;
    let mut facts = gather(&mut link, &Clock::of_this_machine(), None).await?.facts;
    if facts.cluster.is_some() {
        gather_helm_releases(&mut link, None, &mut facts).await;
    }
    if let Some(cluster) = &mut facts.cluster {
        add_unwatched(None, cluster).await;
        // `belay status` must work even while the API is down.
        let _ = belay_runner::add_healthy_storage(None, cluster).await;
        let _ = belay_runner::add_restart_candidates(None, cluster).await;
    }
    let json = serde_json::to_vec(&facts).map_err(Error::internal)?;
    std::fs::write(file, json).map_err(|error| Error::refused(ErrorCode::of_io(&error), error).with_file(file))
}

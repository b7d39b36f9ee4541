//! Finds the users' objects that were deleted with their CRD or Helm release during a run.
//!
//! Listing all objects would burden a small server. So Belay compares only the CRDs and releases, and looks up the objects
//! of a deleted one in the run's backup.

use std::collections::BTreeMap;

use belay_cluster::Api;
use belay_engine::{RunState, done_at};
use belay_facts::{Destination, Span};
use belay_node::Link;
use belay_steps::{Baseline, StepKind};
use belay_vitals::{DeletedOwners, OwnedObject, Owners};
use belay_wire::{OwnedObjects, Reply, Request};

use crate::facts::admin_api::open_api;
use crate::facts::retry::retry;
use crate::records::error::RunError;
use crate::records::run_dir::RunDir;
use crate::session::ServerNode;

const SEARCH_TIMEOUT: Span = Span::seconds(60);

/// Caches what it has read from the backup. A healthy upgrade may remove an unused CRD, and every later poll would read the backup again.
#[derive(Default)]
pub struct LossSearch {
    deleted: DeletedOwners,
    in_backup: OwnedObjects,
}

impl LossSearch {
    /// The backup is read through `link`. A server without etcd has no backup, so one of the `others` is asked then.
    ///
    /// # Errors
    /// The reason why Belay could not determine whether objects were deleted.
    pub(crate) async fn vanished(
        &mut self,
        api: &Api,
        (link, others): (&mut Link, &[ServerNode]),
        run: &str,
        before: &Owners,
    ) -> Result<Vec<OwnedObject>, String> {
        let deleted = before.deleted_in(&retry(|| api.owners()).await.map_err(|error| error.to_string())?);
        if deleted.is_empty() {
            return Ok(Vec::new());
        }
        if deleted != self.deleted {
            let request = Request::OwnedObjects { run: run.to_owned(), owners: deleted.clone() };
            let mut found = search_backup(link, &request).await;
            for server in others {
                if found.is_err()
                    && let Ok(mut link) = Link::open(&server.name, server.destination.as_ref()).await
                {
                    found = search_backup(&mut link, &request).await.or(found);
                }
            }
            self.in_backup = found.map_err(|why| format!("deleted during the run: {}; {why}", deleted.describe()))?;
            self.deleted = deleted;
        }
        retry(|| api.vanished_among(&self.in_backup.objects)).await.map_err(|error| error.to_string())
    }
}

async fn search_backup(link: &mut Link, request: &Request) -> Result<OwnedObjects, String> {
    match link.call(request, "search its backup", SEARCH_TIMEOUT, |_| {}).await {
        Ok(Reply::OwnedObjects(found)) => Ok(found),
        Ok(_) => Err(format!("{} sent an unexpected response", link.node())),
        Err(error) => Err(error.to_string()),
    }
}

/// The comparison after a run.
pub struct Compared {
    pub api: Api,
    pub vanished: Vec<OwnedObject>,
    /// The number of further objects that belonged to the same CRDs and releases.
    pub unlisted: u64,
    /// Their content in the backup, in base64, by key.
    pub values: BTreeMap<String, String>,
}

/// `None` if the run has recorded nothing to compare with.
///
/// # Errors
/// The reason why Belay could not determine whether objects were deleted.
pub async fn compare_objects(
    run: &RunDir,
    server: Option<&Destination>,
    with_backup: &[ServerNode],
) -> Result<Option<Compared>, String> {
    let Some(before) = owners_before(run).map_err(|error| error.to_string())? else { return Ok(None) };
    let (mut link, api) = retry(|| open_api("the server", server)).await.map_err(|error| error.to_string())?;
    let mut search = LossSearch::default();
    let vanished = search.vanished(&api, (&mut link, with_backup), &run.id(), &before).await?;
    Ok(Some(Compared { api, vanished, unlisted: search.in_backup.unlisted, values: search.in_backup.values.0 }))
}

/// Only the first baseline counts. A later baseline records the owners if the first could not read them, but that is
/// too late for a comparison.
fn owners_before(run: &RunDir) -> Result<Option<Owners>, RunError> {
    let (cluster, mut all) = (run.plan()?, Vec::new());
    for (records, plan) in run.records_by_node(&cluster)?.iter().zip(&cluster.nodes) {
        let illegal = |source| RunError::IllegalRecord { run: plan.id.clone(), source };
        let baseline = RunState::replay(plan, records).map_err(illegal)?.proof::<Baseline>(plan.node())?;
        all.extend(done_at(records, &format!("{}.{}", plan.node(), StepKind::Baseline)).zip(baseline));
    }
    Ok(all.into_iter().min_by_key(|(at, _)| *at).and_then(|(_, baseline)| baseline.owners))
}

//! Compares the applications with the time before a run, and separates what their owners have changed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use belay_cluster::{Api, ClusterError};
use belay_facts::{Since, Span, UnhealthyObject};
use belay_node::Link;
use belay_posture::compare_services;
use belay_steps::KnownSite;
use belay_vitals::{Blame, find_worse_by_release, restarts_since};

use super::{Earlier, FailedRead, health_before, workloads_before};
use crate::changed::{changed_and_unhealthy, excuse_services, excuse_site};
use crate::facts::admin_api::open_api;
use crate::facts::read_error::ReadError;
use crate::facts::retry::retry;
use crate::records::clock::Clock;
use crate::records::run_dir::RunDir;
use crate::session::ServerNode;
use crate::sites::endpoints::{endpoints_of, site_client};

/// The delay before a failing route is requested again, in case the failure was transient.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Computes only [`Since::changed`]. Routes that nobody has changed are not requested.
///
/// # Errors
/// The reason why the result could not be determined.
pub async fn changed_since(run: &RunDir, server: &ServerNode) -> Result<Vec<UnhealthyObject>, String> {
    let earlier = Earlier::read_all(run).map_err(|error| error.to_string())?;
    let (mut link, api) =
        open_api(&server.name, server.destination.as_ref()).await.map_err(|error| error.to_string())?;
    let blame = read_blame(&api, &earlier).await.map_err(|error| error.to_string())?;
    let changed = Box::pin(find_changed(&api, &mut link, &earlier, &blame)).await.map_err(|error| error.why)?;
    let mut since = Since { changed, ..Since::default() };
    add_objects(&api, &earlier, &blame, &mut since).await.map_err(|error| error.to_string())?;
    Ok(since.changed)
}

async fn read_blame(api: &Api, earlier: &[Earlier]) -> Result<Blame, ClusterError> {
    let Some(before) = earlier.iter().find_map(|node_run| node_run.baseline.snapshot.clone()) else {
        return Ok(Blame::default());
    };
    let now = retry(|| api.snapshot(Clock::of_this_machine().wall())).await?;
    Ok(Blame::new(Arc::new(before), Arc::new(now)))
}

async fn find_changed(
    api: &Api,
    link: &mut Link,
    earlier: &[Earlier],
    blame: &Blame,
) -> Result<Vec<UnhealthyObject>, ReadError> {
    let mut urls = BTreeSet::new();
    let mut sites: Vec<KnownSite> = Vec::new();
    for known in earlier.iter().flat_map(|node_run| &node_run.sites) {
        if urls.insert(known.site.url.clone()) {
            sites.push(known.clone());
        }
    }
    let reached = earlier.iter().flat_map(|node_run| node_run.reached.clone()).collect();
    let mut changed = changed_and_unhealthy(api, link, blame, &sites, &reached).await?;
    // An application that was first deployed after the run has nothing to do with it.
    let left_open = || earlier.iter().flat_map(|node_run| node_run.soak.impact.changed.iter().flatten());
    changed.retain(|it| !blame.is_new(&it.name) || left_open().any(|open| open.name == it.name));
    Ok(changed)
}

/// Adds the state of the applications to `since`. Returns the reads that failed.
pub(super) async fn add_applications(
    api: &Api,
    link: &mut Link,
    earlier: &[Earlier],
    time_since_run: Span,
    since: &mut Since,
) -> Vec<FailedRead> {
    let (blame, failed_snapshot) = match read_blame(api, earlier).await {
        Ok(blame) => (blame, None),
        Err(error) => (Blame::default(), Some(FailedRead::new("snapshot", error.code(), error))),
    };
    let changed = find_changed(api, link, earlier, &blame).await.map(|changed| since.changed = changed);
    let objects = add_objects(api, earlier, &blame, since).await;
    let routes = add_sites(api, link, earlier, &blame, since).await;
    let workloads = add_workloads(api, earlier, &blame, since).await;
    let services = add_services(api, earlier, &blame, since).await;
    let pods = add_pods(api, earlier, &blame, time_since_run, since).await;
    let failures = [
        failed_snapshot,
        routes.err().map(|error| FailedRead::new("routes", error.code, error)),
        workloads.err().map(|error| FailedRead::new("workloads", error.code(), error)),
        services.err().map(|error| FailedRead::new("services", error.code(), error)),
        pods.err().map(|error| FailedRead::new("pods", error.code(), error)),
        changed.err().map(|error| FailedRead::new("changes", error.code, error)),
        objects.err().map(|error| FailedRead::new("objects", error.code(), error)),
    ];
    failures.into_iter().flatten().collect()
}

/// Requests the Ingress routes that responded before the run.
async fn add_sites(
    api: &Api,
    link: &Link,
    earlier: &[Earlier],
    blame: &Blame,
    since: &mut Since,
) -> Result<(), ReadError> {
    let known =
        earlier.iter().map(|node_run| node_run.sites.clone()).find(|sites| !sites.is_empty()).unwrap_or_default();
    let mut lost = Vec::new();
    if !known.is_empty() {
        let client = site_client(link, endpoints_of(&known)).await?;
        let published = retry(|| api.published()).await?;
        for site in known.iter().filter(|site| excuse_site(blame, &published, site).is_none()) {
            let mut answer = client.ask(&site.site).await;
            if answer.as_ref().is_none_or(|answer| answer.is_worse_than(&site.answer)) {
                tokio::time::sleep(RETRY_DELAY).await;
                answer = client.ask(&site.site).await;
            }
            // A missing result means that the connection to the load balancer was lost, which says nothing about the route.
            let now = site.with_answer(answer, Span::ZERO);
            if now.is_worse() {
                lost.push(now.describe_change());
            }
        }
    }
    since.lost_sites = Some(lost);
    Ok(())
}

async fn add_workloads(api: &Api, earlier: &[Earlier], blame: &Blame, since: &mut Since) -> Result<(), ClusterError> {
    if let Some(before) = workloads_before(earlier) {
        since.lost_workloads = Some(find_worse_by_release(false, before, &retry(|| api.workloads()).await?, blame));
    }
    Ok(())
}

async fn add_objects(api: &Api, earlier: &[Earlier], blame: &Blame, since: &mut Since) -> Result<(), ClusterError> {
    let mut failed = Vec::new();
    // There is no health baseline if an earlier Belay version made the run, or if it covered only agents.
    if let Some(before) = health_before(earlier) {
        let now = retry(|| api.complete_object_health()).await?;
        for object in now.unhealthy().into_iter().filter(|it| before.healthy.contains_key(&it.name)) {
            let symptom = format!("is unhealthy ({})", object.says);
            if let Some(excuse) = blame.excuse(&object.name) {
                since.changed.extend(excuse.left_open(&object.name, &symptom));
            } else if before.is_changed(&object.name, &now) {
                since
                    .changed
                    .push(UnhealthyObject { says: format!("{symptom} after its spec or revision changed"), ..object });
            } else {
                failed.extend(before.failed_since(&[object]));
            }
        }
    }
    since.unhealthy_objects = Some(failed);
    Ok(())
}

async fn add_services(api: &Api, earlier: &[Earlier], blame: &Blame, since: &mut Since) -> Result<(), ClusterError> {
    let readings = earlier.iter().filter_map(|node_run| Some((node_run, node_run.posture.as_ref()?)));
    let Some((first, before)) =
        readings.filter(|(_, it)| it.services.is_some()).min_by_key(|(node_run, _)| node_run.begun)
    else {
        return Ok(());
    };
    let accepted: Vec<String> = first.plan.accepted.iter().map(|risk| risk.rule.clone()).collect();
    let now = retry(|| api.add_on_services()).await?;
    let mut comparison = compare_services(before, Some(&now), &accepted);
    excuse_services(blame, &mut comparison);
    since.wider_services = comparison.going_back().map(|it| it.says.clone()).collect();
    Ok(())
}

async fn add_pods(
    api: &Api,
    earlier: &[Earlier],
    blame: &Blame,
    time_since_run: Span,
    since: &mut Since,
) -> Result<(), ClusterError> {
    let mut restarted = Vec::new();
    for node_run in earlier {
        let (Some(before), Some(after)) = (&node_run.baseline.pods, &node_run.soak.pods) else { continue };
        let now = retry(|| api.pod_lives(node_run.plan.node())).await?;
        restarted.extend(restarts_since((before, node_run.begun), after, (&now, time_since_run)));
    }
    restarted.retain(|it| blame.excuse(&it.workload).is_none());
    since.pod_restarts = Some(restarted);
    Ok(())
}

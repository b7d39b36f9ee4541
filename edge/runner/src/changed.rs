//! Finds objects that are unhealthy after their owners changed them. These do not fail a health check, so the run
//! reports them as unresolved and its follow-ups check them again.
//!
//! An [`Excuse`] is such a change or removal by an owner: it explains a problem, so that the release is not blamed.

use std::collections::BTreeSet;

use belay_cluster::{Api, NetworkTarget, PODS_ON, Published};
use belay_facts::{ErrorCode, Span, UnhealthyObject};
use belay_node::{Link, LinkError};
use belay_posture::Comparison;
use belay_steps::KnownSite;
use belay_vitals::{Blame, Excuse, ExcuseKind};
use belay_wire::{Reply, Request};

use crate::facts::read_error::ReadError;
use crate::facts::retry::retry;
use crate::sites::endpoints::{endpoints_of, site_client};

const CONNECT_TIMEOUT: Span = Span::seconds(2);

/// The owner's change that explains why this Ingress route fails, if there is one.
pub fn excuse_site(
    blame: &Blame,
    published: &Published,
    KnownSite { site, objects, .. }: &KnownSite,
) -> Option<Excuse> {
    blame.excuse_route(objects, &published.objects_now(&site.url, &site.endpoint, objects))
}

/// The owner's change that explains why this network target is unreachable, if there is one.
pub fn excuse_target(blame: &Blame, name: &str) -> Option<Excuse> {
    match name.strip_prefix(PODS_ON) {
        // The pods of a deleted node are listed as ready for a while.
        Some(node) => blame.excuse_setting(&format!("Node {node}")).filter(Excuse::is_removal),
        None => blame.excuse(NetworkTarget::service_in(name)?),
    }
}

pub fn excuse_services(blame: &Blame, comparison: &mut Comparison) {
    comparison.excuse_services(|service| Some(blame.excuse_setting(service)?.describe(service)));
}

/// Returns the workloads, charts, routes and Services that were changed and are unhealthy now.
///
/// `sites` and `reached` are the Ingress routes and network targets that responded before. Only those that were changed
/// are probed.
///
/// # Errors
/// The reason why the result could not be determined.
pub(crate) async fn changed_and_unhealthy(
    api: &Api,
    link: &mut Link,
    blame: &Blame,
    sites: &[KnownSite],
    reached: &BTreeSet<String>,
) -> Result<Vec<UnhealthyObject>, ReadError> {
    let mut found = blame.changed_workloads();
    found.extend(failed_charts(api, blame).await?);
    found.extend(failing_routes(api, link, blame, sites).await?);
    found.extend(unreachable_services(api, link, blame, reached).await?);
    let mut names = BTreeSet::new();
    found.retain(|it| names.insert(it.name.clone()));
    Ok(found)
}

fn is_change(excuse: &Excuse) -> bool {
    excuse.kind == ExcuseKind::Changed
}

async fn failed_charts(api: &Api, blame: &Blame) -> Result<Vec<UnhealthyObject>, ReadError> {
    if !blame.excuses_any("HelmChart") {
        return Ok(Vec::new());
    }
    let read = || async { tokio::try_join!(api.chart_states(), api.chart_jobs()) };
    let (mut charts, jobs) = retry(read).await?;
    charts.retain(|chart| chart.has_failed() || jobs.iter().any(|job| job.name == chart.job));
    let names = charts.iter().map(|chart| format!("HelmChart {}", chart.name));
    Ok(names.filter_map(|name| blame.excuse(&name)?.left_open(&name, "has not been applied")).collect())
}

async fn failing_routes(
    api: &Api,
    link: &Link,
    blame: &Blame,
    sites: &[KnownSite],
) -> Result<Vec<UnhealthyObject>, ReadError> {
    if sites.is_empty() {
        return Ok(Vec::new());
    }
    let published = retry(|| api.published()).await?;
    let with_excuse =
        |known: &KnownSite| Some((known.clone(), excuse_site(blame, &published, known).filter(is_change)?));
    let (changed, excuses): (Vec<KnownSite>, Vec<Excuse>) = sites.iter().filter_map(with_excuse).unzip();
    if changed.is_empty() {
        return Ok(Vec::new());
    }
    let client = std::sync::Arc::new(site_client(link, endpoints_of(&changed)).await?);
    let answers = client.ask_all(&Vec::from_iter(changed.iter().map(|known| known.site.clone()))).await;
    let mut found = Vec::new();
    for ((known, excuse), answer) in changed.iter().zip(excuses).zip(answers) {
        let answer = answer.ok_or_else(|| ReadError {
            code: ErrorCode::NodeUnreachable,
            why: format!("{} could not be requested", known.site.url),
        })?;
        if answer.is_worse_than(&known.answer) {
            found.extend(excuse.left_open(&known.site.url, &format!("returns {answer}")));
        }
    }
    Ok(found)
}

async fn unreachable_services(
    api: &Api,
    link: &mut Link,
    blame: &Blame,
    reached: &BTreeSet<String>,
) -> Result<Vec<UnhealthyObject>, ReadError> {
    let excuse = |name: &str| excuse_target(blame, name).filter(is_change);
    if reached.iter().all(|name| excuse(name).is_none()) {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    let targets = retry(|| api.network_targets()).await?;
    for target in targets.into_iter().filter(|it| reached.contains(&it.name)) {
        let Some((excuse, service)) = excuse(&target.name).zip(NetworkTarget::service_in(&target.name)) else {
            continue;
        };
        let request = Request::Connect { targets: target.addresses, within: CONNECT_TIMEOUT };
        let what = "connect to a Service";
        match link.call(&request, what, CONNECT_TIMEOUT + Span::seconds(15), |_| {}).await? {
            Reply::Connected { why } if why.iter().any(String::is_empty) => {}
            Reply::Connected { .. } => found.extend(excuse.left_open(service, "is unreachable")),
            _ => return Err(LinkError::Confused { node: link.node().to_owned(), what: what.to_owned() }.into()),
        }
    }
    Ok(found)
}

//! Adds the cluster's objects to the facts: all of them from the datastore, and Helm's releases also from the API.

use belay_cluster::{Api, Endpoint, Kubeconfig};
use belay_facts::{Facts, HelmReleases, ObjectFacts, Span, Unread};
use belay_node::Link;
use jiff::Timestamp;

use crate::facts::admin_api::api_behind;
use crate::facts::gather::endpoint_of_route;
use crate::records::error::RunError;

/// How long the API may take to return all records.
const HELM_TIMEOUT: Span = Span::seconds(90);

/// Reads the objects from the datastore through the helper. Unless `fresh` is set, the helper may read a copy of the
/// datastore that is up to a day old. Helm releases that are already in the facts are kept, because those in such a
/// copy may be outdated or encrypted.
pub async fn gather_inventory(link: &mut Link, fresh: bool, facts: &mut Facts) {
    let known = facts.objects.as_ref().map(ObjectFacts::helm).filter(|helm| helm.releases.is_some());
    let mut objects = match link.objects(fresh).await {
        Ok(inventory) => ObjectFacts::Read(Box::new(inventory)),
        Err(error) => ObjectFacts::Unread { why: error.to_string(), helm: HelmReleases::default() },
    };
    if let Some(helm) = known {
        objects.set_helm(helm);
    }
    facts.objects = Some(objects);
}

/// Asks the API for Helm's releases, with the credentials in `kubeconfig` or else the administrator's. If that fails they
/// are unknown, even if a copy had some: a release may have changed since.
pub async fn gather_helm_releases(link: &mut Link, kubeconfig: Option<&Kubeconfig>, facts: &mut Facts) {
    let asking = tokio::time::timeout(HELM_TIMEOUT.duration(), ask_api(link, kubeconfig, facts.taken_at));
    let answer = match asking.await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err(format!("the API did not return Helm's releases within {HELM_TIMEOUT}")),
    };
    let helm = answer.unwrap_or_else(|why| {
        let fix = kubeconfig.map(|_| "Run the check without --kubeconfig: Helm's records are Secrets.".to_owned());
        facts.unread.push(Unread::new("users.releases", why, fix));
        HelmReleases::default()
    });
    facts.objects.get_or_insert_with(|| ObjectFacts::OnlyHelm(HelmReleases::default())).set_helm(helm);
}

async fn ask_api(link: &mut Link, kubeconfig: Option<&Kubeconfig>, now: Timestamp) -> Result<HelmReleases, RunError> {
    let api = match kubeconfig {
        Some(file) => {
            let endpoint = match file.is_on_loopback() {
                true => endpoint_of_route(link.api_route(file.server()).await?),
                false => Endpoint::from(file.server()),
            };
            Api::connect_with(endpoint, file).await?
        }
        None => api_behind(link).await?,
    };
    Ok(api.helm_releases(now).await?)
}

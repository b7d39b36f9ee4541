//! Returns a failed Helm release to its last deployed revision, so that its next job upgrades it instead of uninstalling it.

use belay_facts::{Chart, HelmRelease};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ObjectMeta, Preconditions};
use kube::core::DynamicObject;

use crate::chart_jobs::INSTALL_PREFIX;
use crate::charts::{full_name, is_managed, target_namespace};
use crate::helm_records::{DEPLOYED, Revision};
use crate::reinstalls::failure_policy;
use crate::{Api, ClusterError};

/// A failed release that was deployed before.
#[derive(Clone, Debug)]
pub struct FailedRelease {
    /// The HelmChart, with its namespace.
    pub chart: String,
    /// Its job, with its namespace.
    pub job: String,
    /// Helm's records since the last deployed revision.
    records: Vec<ObjectMeta>,
}

impl Api {
    /// Returns only the failed releases of the `guarded` charts (see [`Api::guard_charts`]), and those that their next job would uninstall.
    pub async fn failed_releases(&self, guarded: &[String]) -> Result<Vec<FailedRelease>, ClusterError> {
        let (charts, revisions) = tokio::try_join!(self.helm_charts(), self.helm_revisions())?;
        let mut failed: Vec<(&DynamicObject, FailedRelease)> = charts
            .iter()
            .filter(|it| is_managed(it))
            .filter_map(|it| Some((it, failure_of(it, &revisions)?)))
            .collect();
        let configs = if failed.is_empty() { Vec::new() } else { self.chart_configs().await? };
        failed.retain(|(chart, it)| guarded.contains(&it.chart) || failure_policy(chart, &configs) == Chart::REINSTALL);
        Ok(failed.into_iter().map(|(_, release)| release).collect())
    }

    /// The objects of the release are not changed. A record that Helm has written in the meantime is kept.
    pub async fn delete_failed_revisions(&self, release: &FailedRelease) -> Result<(), ClusterError> {
        for record in &release.records {
            let (Some(namespace), Some(name)) = (&record.namespace, &record.name) else { continue };
            let secrets = kube::Api::<Secret>::namespaced(self.client.clone(), namespace);
            let unchanged =
                Preconditions { uid: record.uid.clone(), resource_version: record.resource_version.clone() };
            let action = format!("deleting the Secret {namespace}/{name}");
            self.ask_for(&action, secrets.delete(name, &DeleteParams::default().preconditions(unchanged))).await?;
        }
        Ok(())
    }

    /// Deletes the failed revisions, and then the job, so that the controller creates a new one.
    pub async fn retry_release(&self, release: &FailedRelease) -> Result<(), ClusterError> {
        self.delete_failed_revisions(release).await?;
        let Some((namespace, name)) = release.job.split_once('/') else { return Ok(()) };
        let jobs = kube::Api::<Job>::namespaced(self.client.clone(), namespace);
        let action = format!("deleting the job {}", release.job);
        self.ask_for(&action, jobs.delete(name, &DeleteParams::background())).await.map(drop)
    }
}

fn failure_of(chart: &DynamicObject, revisions: &[Revision]) -> Option<FailedRelease> {
    let (namespace, name) = (target_namespace(chart), chart.name_any());
    Revision::newest(revisions, &namespace, &name).filter(|newest| HelmRelease::counts_as_failed(&newest.status))?;
    let release_revisions = || revisions.iter().filter(|it| it.namespace == namespace && it.release == name);
    let deployed = release_revisions().filter(|it| it.status == DEPLOYED).map(|it| it.number).max()?;
    Some(FailedRelease {
        chart: full_name(chart),
        job: format!("{}/{INSTALL_PREFIX}{name}", chart.namespace()?),
        records: release_revisions().filter(|it| it.number > deployed).map(|it| it.secret.clone()).collect(),
    })
}

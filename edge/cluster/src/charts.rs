//! The charts of K3s' Helm controller: what each HelmChart specifies, and what Helm has recorded for it.

use belay_facts::Chart;
use belay_vitals::ChartState;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Container;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Preconditions};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde_json::Value;

use crate::chart_jobs::{INSTALL_PREFIX, has_condition};
use crate::helm_records::{DEPLOYED, Revision};
use crate::reinstalls::failure_policy;
use crate::{Api, ClusterError, Read};

/// Each failure that is examined costs one more read of a Helm record.
const RECENT_FAILURES: usize = 3;

/// Helm writes `Upgrade "NAME" failed: …`. A job also marks an interrupted revision as failed, with a different message (`entry`
/// in k3s-io/klipper-helm), which says nothing about the release.
fn is_error_of_helm(description: &str) -> bool {
    description.contains("\" failed")
}

impl Api {
    /// All charts for the facts, sorted by name.
    pub async fn charts(&self) -> Result<Vec<Chart>, ClusterError> {
        let (charts, jobs) = tokio::try_join!(self.helm_charts(), self.install_jobs())?;
        let configs = if charts.is_empty() { Vec::new() } else { self.chart_configs().await? };
        let facts = |chart: &DynamicObject| Chart {
            name: full_name(chart),
            floats: floats(chart),
            job_image: match spec(chart, "jobImage") {
                "" => container(job_of(chart, &jobs)).and_then(|it| it.image.clone()),
                _ => None,
            },
            release: is_managed(chart).then(|| format!("{}/{}", target_namespace(chart), chart.name_any())),
            failure_policy: is_managed(chart).then(|| failure_policy(chart, &configs).to_owned()),
            packaged: Chart::is_packaged(&full_name(chart), spec(chart, "chart")),
            configured: configs.iter().any(|config| full_name(config) == full_name(chart)),
        };
        let mut found: Vec<Chart> = charts.iter().map(facts).collect();
        found.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }

    /// The installation state of each chart.
    pub async fn chart_states(&self) -> Result<Vec<ChartState>, ClusterError> {
        let charts = self.helm_charts().await?;
        if charts.is_empty() {
            return Ok(Vec::new());
        }
        // Helm writes its record before its job ends, so the jobs are read first.
        let jobs = self.install_jobs().await?;
        let revisions = self.helm_revisions().await?;
        let mut states = Vec::new();
        for chart in charts.iter().filter(|chart| is_managed(chart)) {
            let (job, target) = (job_of(chart, &jobs), target_namespace(chart));
            let newest = Revision::newest(&revisions, &target, &chart.name_any());
            let mut state = state(chart, job, newest);
            let failed = newest.map(|newest| newest.failed_in_a_row(&revisions)).unwrap_or_default();
            for revision in failed.iter().skip(failed.len().saturating_sub(RECENT_FAILURES)) {
                if let Some(record) = self.helm_record(revision).await?.filter(|it| is_error_of_helm(&it.description)) {
                    state.failed_revisions.push(revision.number);
                    state.error = record.description;
                }
            }
            let is_job_over = job.is_none() || state.ended_job.is_some();
            if is_job_over && let Some(newest) = newest {
                if state.bad_record.is_some() {
                    state.error = self.helm_record(newest).await?.map(|it| it.description).unwrap_or_default();
                } else {
                    state.unapplied = self.unapplied(chart, newest).await?;
                }
            }
            states.push(state);
        }
        Ok(states)
    }

    /// Deletes the job of a chart, so that the controller creates a new one. A job that has replaced it in the meantime is kept.
    /// The job is also kept if its release has failed in the meantime, because a new job would uninstall the release.
    pub async fn delete_ended_job(&self, chart: &ChartState) -> Result<(), ClusterError> {
        let (Some((namespace, name)), Some(uid)) = (chart.job.split_once('/'), &chart.ended_job) else { return Ok(()) };
        if self.reinstalls().await?.iter().any(|it| it.chart == chart.name) {
            return Ok(());
        }
        let only_this =
            DeleteParams::background().preconditions(Preconditions { uid: Some(uid.clone()), resource_version: None });
        let jobs = kube::Api::<Job>::namespaced(self.client.clone(), namespace);
        match self.ask_for(&format!("deleting the job {}", chart.job), jobs.delete(name, &only_this)).await {
            Ok(_) | Err(ClusterError::Status { status: 409, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Empty if K3s' Helm controller has never run.
    pub(crate) async fn helm_charts(&self) -> Result<Vec<DynamicObject>, ClusterError> {
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("helm.cattle.io", "v1", "HelmChart"));
        match self.list_cached(Read::Charts, &kube::Api::<DynamicObject>::all_with(self.client.clone(), &kind)).await {
            Err(error) if error.is_absent() => Ok(Vec::new()),
            charts => charts,
        }
    }
}

fn state(chart: &DynamicObject, job: Option<&Job>, newest: Option<&Revision>) -> ChartState {
    let (namespace, name, source) = (chart.namespace().unwrap_or_default(), chart.name_any(), spec(chart, "chart"));

    let is_done = job.is_some_and(|job| has_condition(job, "Complete"));
    let chart_of_job = variable(job, "CHART");
    ChartState {
        name: full_name(chart),
        job: format!("{namespace}/{INSTALL_PREFIX}{name}"),
        is_on_servers: path_on_servers(chart).is_some(),
        // For a chart from a repository, the controller adds the repository's name as a prefix.
        has_old_job: chart_of_job.is_some_and(|chart_of_job| !chart_of_job.ends_with(source)),
        bad_record: newest.filter(|it| is_done && it.status != DEPLOYED).map(|it| it.status.clone()),
        ended_job: if is_done { job.and_then(|job| job.uid()) } else { None },
        has_unfinished_job: job.is_some() && !is_done,
        ..ChartState::default()
    }
}

/// Whether the controller manages this chart (`shouldManage` in its `pkg/controllers/chart/chart.go`).
pub(crate) fn is_managed(chart: &DynamicObject) -> bool {
    chart.metadata.deletion_timestamp.is_none()
        && !chart.annotations().contains_key("helmcharts.helm.cattle.io/unmanaged")
}

/// Where each server serves the archive of this chart.
pub(crate) fn path_on_servers(chart: &DynamicObject) -> Option<&str> {
    spec(chart, "chart")
        .split_once("%{KUBERNETES_API}%")
        .map(|(_, path)| path)
        .filter(|path| path.starts_with("/static/"))
}

/// Whether Helm looks for the newest version each time. An archive has only one version, wherever it is stored.
pub(crate) fn floats(chart: &DynamicObject) -> bool {
    let (source, version) = (spec(chart, "chart"), spec(chart, "version"));
    let has_versions = match source.strip_prefix("oci://") {
        Some(reference) => reference.rsplit('/').next().is_some_and(|name| !name.contains([':', '@'])),
        None => !source.contains("://") && !source.ends_with(".tgz"),
    };
    let numbers: Vec<&str> =
        version.trim_start_matches(['v', '=']).split(['-', '+']).next().unwrap_or_default().split('.').collect();
    let is_exact = numbers.len() == 3 && numbers.iter().all(|number| number.parse::<u64>().is_ok());
    spec(chart, "chartContent").is_empty() && has_versions && !is_exact
}

/// A string field of the object's `spec`; empty if it is not set.
pub(crate) fn spec<'a>(chart: &'a DynamicObject, field: &str) -> &'a str {
    chart.data.get("spec").and_then(|spec| spec.get(field)).and_then(Value::as_str).unwrap_or_default().trim()
}

/// The namespace of the chart's Helm release.
pub(crate) fn target_namespace(chart: &DynamicObject) -> String {
    match spec(chart, "targetNamespace") {
        "" => chart.namespace().unwrap_or_default(),
        target => target.to_owned(),
    }
}

pub(crate) fn full_name(chart: &DynamicObject) -> String {
    format!("{}/{}", chart.namespace().unwrap_or_default(), chart.name_any())
}

pub(crate) fn job_of<'a>(chart: &DynamicObject, jobs: &'a [Job]) -> Option<&'a Job> {
    let name = format!("{INSTALL_PREFIX}{}", chart.name_any());
    jobs.iter().find(|job| job.namespace() == chart.namespace() && job.name_any() == name)
}

/// The value of an environment variable in the job's container.
pub(crate) fn variable<'a>(job: Option<&'a Job>, name: &str) -> Option<&'a str> {
    container(job)?.env.iter().flatten().find(|it| it.name == name)?.value.as_deref()
}

fn container(job: Option<&Job>) -> Option<&Container> {
    job?.spec.as_ref()?.template.spec.as_ref()?.containers.first()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_interrupted_revision_is_no_failure() {
        assert!(is_error_of_helm(r#"Upgrade "traefik" failed: cannot patch "traefik" with kind Service"#));
        assert!(!is_error_of_helm("status forced to failed") && !is_error_of_helm("Preparing upgrade"));
    }

    fn chart(spec: Value) -> DynamicObject {
        serde_json::from_value(json!({ "metadata": { "name": "front", "namespace": "kube-system" }, "spec": spec }))
            .unwrap()
    }

    #[test]
    fn a_release_is_in_the_target_namespace_or_beside_its_chart() {
        assert_eq!(target_namespace(&chart(json!({ "targetNamespace": "shop" }))), "shop");
        assert_eq!(target_namespace(&chart(json!({}))), "kube-system");
    }

    #[test]
    fn a_chart_floats_if_its_repository_may_give_another_version_tomorrow() {
        let floats = |source: &str, version: &str| floats(&chart(json!({ "chart": source, "version": version })));
        for version in ["", "1.x", "^1.2.3", ">=1.0.0", "1.2", "*"] {
            assert!(floats("grafana", version), "{version}");
        }
        assert!(floats("oci://nas:5000/charts/app", ""));
        assert!(!floats("grafana", "v1.2.3") && !floats("grafana", "1.2.3-rc.1") && !floats("grafana", "1.2.3+up4"));
        assert!(!floats("oci://nas:5000/charts/app:1.2.3", ""));
        assert!(!floats("https://%{KUBERNETES_API}%/static/charts/traefik-40.1.3.tgz", ""));
    }

    #[test]
    fn a_job_that_ended_well_does_not_hide_helms_own_record() {
        let source = "https://%{KUBERNETES_API}%/static/charts/front-2.tgz";
        let job = |source: &str, complete: &str| -> Job {
            let containers = json!([{ "name": "helm", "env": [{ "name": "CHART", "value": source }] }]);
            let status = json!({ "conditions": [{ "type": "Complete", "status": complete }] });
            serde_json::from_value(
                json!({ "spec": { "template": { "spec": { "containers": containers } } }, "status": status }),
            )
            .unwrap()
        };
        let (chart, failed) =
            (chart(json!({ "chart": source })), Revision { status: "failed".into(), ..Revision::default() });
        let done = state(&chart, Some(&job(source, "True")), Some(&failed));
        assert_eq!((done.is_on_servers, done.has_old_job, done.bad_record.as_deref()), (true, false, Some("failed")));
        assert_eq!(state(&chart, Some(&job(source, "False")), Some(&failed)).bad_record, None, "the job tries again");
        assert!(state(&chart, Some(&job(&source.replace('2', "1"), "True")), None).has_old_job);
    }
}

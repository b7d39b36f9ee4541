//! Keeps K3s from uninstalling its own charts during a run (ADR 0052).
//!
//! By default, the Helm controller uninstalls a failed release and installs it again. A *guard* is a temporary HelmChartConfig that
//! sets `failurePolicy: abort` instead.

use kube::ResourceExt as _;
use kube::api::{DeleteParams, PostParams, Preconditions};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde_json::json;

use crate::canary_pod::MANAGED_BY;
use crate::chart_jobs::has_condition;
use crate::charts::{full_name, job_of, variable};
use crate::reinstalls::failure_policy;
use crate::{Api, ClusterError};

fn config_kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("helm.cattle.io", "v1", "HelmChartConfig"))
}

/// Whether this is Belay's HelmChartConfig. Once a user adds values to it, it counts as theirs.
pub(crate) fn is_guard(config: &DynamicObject) -> bool {
    let mut fields = config.data.get("spec").and_then(|spec| spec.as_object()).into_iter().flatten();
    config.labels().get(MANAGED_BY).is_some_and(|manager| manager == "belay")
        && fields.all(|(name, _)| !name.starts_with("values"))
}

impl Api {
    fn configs_in(&self, namespace: &str) -> kube::Api<DynamicObject> {
        kube::Api::namespaced_with(self.client.clone(), namespace, &config_kind())
    }

    /// Creates a HelmChartConfig for each of these charts, such as `kube-system/traefik`. An existing one stays unchanged.
    pub async fn guard_charts(&self, charts: &[String]) -> Result<(), ClusterError> {
        for (namespace, name) in charts.iter().filter_map(|chart| chart.split_once('/')) {
            let mut config =
                DynamicObject::new(name, &config_kind()).data(json!({ "spec": { "failurePolicy": "abort" } }));
            config.labels_mut().insert(MANAGED_BY.to_owned(), "belay".to_owned());
            let action = format!("creating the HelmChartConfig {namespace}/{name}");
            match self.ask(&action, self.configs_in(namespace).create(&PostParams::default(), &config)).await {
                Ok(_) | Err(ClusterError::Status { status: 409, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The names of the charts that have a HelmChartConfig of Belay.
    pub async fn guarded_charts(&self) -> Result<Vec<String>, ClusterError> {
        Ok(self.all_chart_configs().await?.iter().filter(|config| is_guard(config)).map(full_name).collect())
    }

    /// Deletes Belay's HelmChartConfig of this chart, unless somebody changes it meanwhile.
    pub async fn unguard_chart(&self, chart: &str) -> Result<(), ClusterError> {
        for config in self.all_chart_configs().await?.iter().filter(|it| is_guard(it) && full_name(it) == chart) {
            let unchanged = Preconditions { uid: config.uid(), resource_version: config.resource_version() };
            let (configs, name) = (self.configs_in(&config.namespace().unwrap_or_default()), config.name_any());
            let action = format!("deleting the HelmChartConfig {chart}");
            self.ask_for(&action, configs.delete(&name, &DeleteParams::default().preconditions(unchanged))).await?;
        }
        Ok(())
    }

    /// The charts in `names` whose job has not yet completed with the current failure policy.
    pub async fn charts_awaiting_job(&self, names: &[String]) -> Result<Vec<String>, ClusterError> {
        let (charts, configs, jobs) =
            tokio::try_join!(self.helm_charts(), self.all_chart_configs(), self.install_jobs())?;
        let is_awaiting = |chart: &&DynamicObject| {
            let job = job_of(chart, &jobs);
            !job.is_some_and(|job| has_condition(job, "Complete"))
                || variable(job, "FAILURE_POLICY").is_some_and(|policy| policy != failure_policy(chart, &configs))
        };
        Ok(charts.iter().filter(|chart| names.contains(&full_name(chart))).filter(is_awaiting).map(full_name).collect())
    }
}

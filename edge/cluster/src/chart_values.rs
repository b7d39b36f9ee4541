//! The values that users set for charts. Only their names leave this crate, because the values may be secrets.

use belay_charts::ChartSettings;
use belay_facts::ChartValues;
use kube::ResourceExt as _;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde::Deserialize;
use serde_json::Value;

use crate::helm_records::{DEPLOYED, Revision};
use crate::{Api, ClusterError, Read};

/// The namespace of K3s' own charts.
const K3S_NAMESPACE: &str = "kube-system";
/// The maximum size of a values file that Belay reads.
const MAX_VALUES: usize = 256 * 1024;

#[derive(Deserialize)]
struct ValuesSecret {
    name: String,
    #[serde(default)]
    keys: Vec<String>,
}

impl Api {
    /// The users' HelmChartConfigs. Belay's own are temporary, so no decision may depend on them.
    pub(crate) async fn chart_configs(&self) -> Result<Vec<DynamicObject>, ClusterError> {
        let mut configs = self.all_chart_configs().await?;
        configs.retain(|config| !crate::chart_guard::is_guard(config));
        Ok(configs)
    }

    /// Empty if K3s' Helm controller has never run.
    pub(crate) async fn all_chart_configs(&self) -> Result<Vec<DynamicObject>, ClusterError> {
        if self.definition(Read::ChartConfigDefinition, "helmchartconfigs.helm.cattle.io").await?.is_none() {
            return Ok(Vec::new());
        }
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("helm.cattle.io", "v1", "HelmChartConfig"));
        self.list(Read::ChartConfigs, &kube::Api::<DynamicObject>::all_with(self.client.clone(), &kind)).await
    }

    /// A user who cannot read Secrets gets only the names that are listed in the HelmChartConfigs themselves.
    pub(crate) async fn chart_values(&self) -> Result<Vec<ChartValues>, ClusterError> {
        let mut configs = self.chart_configs().await?;
        configs.retain(|config| config.namespace().as_deref() == Some(K3S_NAMESPACE));
        let mut revisions =
            if configs.is_empty() { Vec::new() } else { self.helm_revisions().await.unwrap_or_default() };
        revisions.retain(|revision| revision.status == DEPLOYED);
        let mut found = Vec::new();
        for config in &configs {
            let (chart, settings) = (config.name_any(), self.settings_of(config).await);
            let in_effect = async {
                self.helm_record(Revision::newest(&revisions, K3S_NAMESPACE, &chart)?)
                    .await
                    .ok()??
                    .in_effect(settings.as_ref()?)
            };
            let in_effect = in_effect.await;
            let keys = settings.or_else(|| inline_values(config)).unwrap_or_default().names();
            found.push(ChartValues { chart, keys, in_effect, dropped: None });
        }
        Ok(found)
    }

    /// The values of a HelmChartConfig, with those in its Secrets. `None` if some cannot be read.
    pub(crate) async fn settings_of(&self, config: &DynamicObject) -> Option<ChartSettings> {
        let mut settings = inline_values(config)?;
        for reference in config.data.pointer("/spec/valuesSecrets").and_then(Value::as_array).into_iter().flatten() {
            let ValuesSecret { name, keys } = ValuesSecret::deserialize(reference).ok()?;
            let files = self.secret(&config.namespace()?, &name).await.ok()?.and_then(|it| it.data).unwrap_or_default();
            for file in keys.iter().filter_map(|key| files.get(key)) {
                settings = settings.overruled_by(parse_values(&String::from_utf8_lossy(&file.0))?);
            }
        }
        Some(settings)
    }
}

/// The values that are set inline in a HelmChart or a HelmChartConfig.
pub(crate) fn inline_values(object: &DynamicObject) -> Option<ChartSettings> {
    let text = object.data.pointer("/spec/valuesContent").and_then(Value::as_str).unwrap_or_default();
    Some(
        parse_values(text)?
            .overruled_by(object.data.pointer("/spec/values").map(ChartSettings::of).unwrap_or_default()),
    )
}

fn parse_values(text: &str) -> Option<ChartSettings> {
    if text.len() > MAX_VALUES {
        return None;
    }
    ChartSettings::of_yaml(text)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_names_of_values_are_reported() {
        let spec = json!({ "valuesContent": "hub: {token: s3cret}\n", "values": { "image": { "tag": "3" } } });
        let config = serde_json::from_value(json!({ "metadata": { "name": "traefik" }, "spec": spec })).unwrap();
        assert_eq!(inline_values(&config).unwrap().names(), ["hub", "hub.token", "image", "image.tag"]);
    }
}

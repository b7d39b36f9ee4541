//! Compares Helm's newest record of a release with what its HelmChart specifies.
//!
//! A job succeeds without applying anything if another job has written a revision since it was created (`check_revision` in
//! klipper-helm's `entry`). That happens on most starts of a new K3s version, which first runs the job for the old chart.

use belay_charts::{ChartArchive, ChartSettings, HelmRecord};
use http::Request;
use kube::ResourceExt as _;
use kube::client::Body;
use kube::core::DynamicObject;

use crate::chart_values::inline_values;
use crate::charts::{floats, path_on_servers, spec};
use crate::helm_records::Revision;
use crate::{Api, ClusterError};

const MAX_ARCHIVE: usize = 16 * 1024 * 1024;

impl Api {
    /// How the record differs from the HelmChart, as a clause. `None` if it matches, or cannot be compared.
    pub(crate) async fn unapplied(
        &self,
        chart: &DynamicObject,
        newest: &Revision,
    ) -> Result<Option<String>, ClusterError> {
        // Changes when the HelmChart is edited, or when Helm writes a new record.
        let cache_key = format!("{:?}", (chart.uid(), chart.metadata.generation, &newest.secret.uid));
        if self.applied_charts.lock().await.contains(&cache_key) || !spec(chart, "chartContent").is_empty() {
            return Ok(None);
        }
        let Some(record) = self.helm_record(newest).await? else { return Ok(None) };
        let wanted = match path_on_servers(chart) {
            Some(path) => self.version_in(path, &record).await,
            None => version_from_repository(chart).map(str::to_owned),
        };
        let difference = match wanted.filter(|wanted| !is_same_version(wanted, &record.version)) {
            Some(wanted) => Some(format!("the Helm release has chart version {} instead of {wanted}", record.version)),
            None if path_on_servers(chart).is_some() => self.missing_value(chart, &record).await?,
            None => None,
        };
        if difference.is_none() {
            self.applied_charts.lock().await.insert(cache_key);
        }
        Ok(difference)
    }

    /// The version of a chart archive on the servers. The file name can be misleading, so a mismatch is verified in the archive itself.
    async fn version_in(&self, path: &str, record: &HelmRecord) -> Option<String> {
        let by_name = version_in_name(path, &record.chart).map(str::to_owned);
        if by_name.as_ref() == Some(&record.version) {
            return by_name;
        }
        let answer = self.send("reading a chart", Request::get(path).body(Body::empty()), MAX_ARCHIVE).await;
        answer.ok().and_then(|(_, bytes)| Some(ChartArchive::read(&bytes)?.version)).or(by_name)
    }

    /// The first value of the HelmChart that the release lacks, as a clause. Comparing versions is not enough: many K3s releases
    /// keep the same chart, and change only an image in its values.
    async fn missing_value(&self, chart: &DynamicObject, record: &HelmRecord) -> Result<Option<String>, ClusterError> {
        let configs = self.chart_configs().await?;
        let user_values =
            match configs.iter().find(|it| (it.namespace(), it.name_any()) == (chart.namespace(), chart.name_any())) {
                Some(config) => self.settings_of(config).await,
                None => Some(ChartSettings::default()),
            };
        let wanted_values =
            if chart.data.pointer("/spec/valuesSecrets").is_some() { None } else { inline_values(chart) };
        let set = chart.data.pointer("/spec/set").map(ChartSettings::of).unwrap_or_default();
        Ok(wanted_values.zip(user_values).and_then(|(wanted_values, user_values)| {
            let key = wanted_values.first_missing_in(&record.settings, &user_values.overruled_by(set))?;
            Some(format!("the value of {key} in the Helm release differs from the HelmChart"))
        }))
    }
}

fn version_in_name<'a>(path: &'a str, chart: &str) -> Option<&'a str> {
    let version = path.rsplit('/').next()?.strip_prefix(chart)?.strip_prefix('-')?.strip_suffix(".tgz")?;
    version.starts_with(|c: char| c.is_ascii_digit()).then_some(version)
}

/// Helm ignores `version` for an archive, and the tag in a registry need not be the version in the chart.
fn version_from_repository(chart: &DynamicObject) -> Option<&str> {
    let source = spec(chart, "chart");
    (!floats(chart) && !source.contains("://") && !source.ends_with(".tgz")).then(|| spec(chart, "version"))
}

/// A version without build metadata (after a `+`) matches any build.
fn is_same_version(wanted: &str, installed: &str) -> bool {
    let rest = installed.trim_start_matches('v').strip_prefix(wanted.trim_start_matches(['=', 'v']));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('+'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_spellings_of_a_version_are_no_difference() {
        assert!(is_same_version("1.2.3", "v1.2.3") && is_same_version("=v1.2.3", "1.2.3+up4"));
        assert!(!is_same_version("1.2.3", "1.2.30") && !is_same_version("1.2.3+up5", "1.2.3+up4"));
        assert_eq!(
            version_in_name("/static/charts/traefik-crd-40.1.3+up40.1.0.tgz", "traefik-crd"),
            Some("40.1.3+up40.1.0")
        );
        assert_eq!(version_in_name("/static/charts/shop-latest.tgz", "shop"), None);
    }
}

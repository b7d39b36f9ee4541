use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::session::Session;

/// What was wrong or unfinished before the stop already. The gates do not blame the new version for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unsettled {
    pub rollouts: BTreeSet<String>,
    /// The charts that Helm had not installed, or whose controller did not work.
    pub charts: BTreeSet<String>,
    /// The pods that could not start.
    pub pods: BTreeSet<String>,
}

impl Unsettled {
    /// What was unsettled at every one of these times.
    pub fn of_all(times: impl Iterator<Item = Self>) -> Self {
        let both = |one: Self, other: Self| Self {
            rollouts: &one.rollouts & &other.rollouts,
            charts: &one.charts & &other.charts,
            pods: &one.pods & &other.pods,
        };
        times.reduce(both).unwrap_or_default()
    }

    /// Reads it from the cluster.
    pub async fn read(session: &mut Session) -> Result<Self, belay_cluster::ClusterError> {
        let api = session.cluster.api().await?;
        let (rollouts, charts, activity) = tokio::try_join!(api.rollouts(), api.chart_states(), api.pod_activity())?;
        // An earlier upgrade may have left one of K3s' own charts behind, and this one must bring it.
        let is_behind = |chart: &belay_cluster::ChartState| chart.unapplied.is_some() && !chart.is_on_servers;
        let charts =
            charts.into_iter().filter(|chart| chart.has_old_job || chart.bad_record.is_some() || is_behind(chart));
        Ok(Self {
            rollouts: rollouts.into_iter().map(|rollout| rollout.workload).collect(),
            charts: charts.map(|chart| chart.name).collect(),
            pods: activity.stuck.into_keys().collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_that_failed_between_the_turns_of_two_servers_has_no_excuse() {
        let unwell = |charts: &[&str]| Unsettled {
            charts: charts.iter().map(|it| (*it).to_owned()).collect(),
            ..Unsettled::default()
        };
        assert_eq!(Unsettled::of_all([unwell(&["old"]), unwell(&["old", "traefik"])].into_iter()), unwell(&["old"]));
    }
}

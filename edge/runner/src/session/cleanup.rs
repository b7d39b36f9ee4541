//! Removes the canary pods, spare pods and other objects that a run has created in the cluster.

use super::Session;

impl Session {
    /// Removes the objects that this run's health checks may have left in the cluster. Returns a sentence for each
    /// removed object, and one if something could not be removed.
    ///
    /// After a restore, this also removes what the restored run left behind, because its backup was taken while its
    /// canary pod was starting. Spare pods of all earlier runs are removed too. This run's spare pods stay if
    /// `is_unhealthy` is set, because they may be the only pods that still serve requests.
    pub async fn clean_cluster(&mut self, restored: Option<&str>, is_unhealthy: bool) -> Vec<String> {
        let runs = runs_to_clean(&self.info.name_in_cluster(), restored);
        let Ok(api) = self.cluster.api().await else { return Vec::new() };
        let mut notes = Vec::new();
        for run in runs {
            let cleaned = api.cleanup(&run).await;
            notes.extend(cleaned.removed.into_iter().map(|what| format!("removed {what}")));
            if let Some(error) = cleaned.stopped {
                notes.push(format!("objects of run {run} may be left in the cluster: {error}"));
                break;
            }
        }
        let this_owner = self.info.name_in_cluster();
        // Another server of this run may still need its pods.
        let must_stay = |run: &str, owner: &str| run == self.info.run && (owner != this_owner || is_unhealthy);
        match api.remove_spares(must_stay).await {
            Ok(removed) if removed.len() > 1 => notes.push(format!("removed {} spare pods", removed.len())),
            Ok(removed) => notes.extend(removed.into_iter().map(|what| format!("removed {what}"))),
            Err(error) if self.info.add_ons.as_ref().is_some_and(belay_plan::AddOns::has_spares) => {
                notes.push(format!("spare pods of run {} may be left in kube-system: {error}", self.info.run));
            }
            Err(_) => {}
        }
        notes
    }
}

/// This run, and the restored one if there is one.
fn runs_to_clean(run: &str, restored: Option<&str>) -> Vec<String> {
    let restored = restored.filter(|restored| *restored != run);
    [Some(run), restored].into_iter().flatten().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: the canary pod of a restored run ran on for ever, and `belay check` took it for a pod of the user.
    #[test]
    fn the_canary_pod_of_a_restored_run_is_removed() {
        assert_eq!(runs_to_clean("r2", Some("r1")), ["r2", "r1"]);
        assert_eq!(runs_to_clean("r2", None), ["r2"]);
        assert_eq!(runs_to_clean("r2", Some("r2")), ["r2"]);
    }
}

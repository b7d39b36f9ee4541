use belay_cluster::{CanaryTime, ClusterError};

use super::Session;
use crate::session::canary_ahead::CanaryAhead;

impl Session {
    /// The image of the canary pod. `None` if the node has no image that would do.
    pub async fn canary_image(&mut self) -> Result<Option<String>, ClusterError> {
        let in_facts = self.cluster.before.cluster.as_ref().and_then(|cluster| cluster.canary.as_ref());
        let in_facts = in_facts.map(|canary| canary.image.clone());
        let is_first = !(self.lacks_api() || self.is_member() || self.is_restored_together());
        if is_first || self.cluster.canary_image.is_some() {
            return Ok(self.cluster.canary_image.clone().or(in_facts));
        }
        // The facts have an image of the first server, and this node may have another one.
        let node = self.node().to_owned();
        let found = self.cluster.api().await?.canary_image(&node).await?;
        self.cluster.canary_image = found.map(|canary| canary.image);
        Ok(self.cluster.canary_image.clone().or(in_facts))
    }

    /// Starts a canary pod, unless a recent one has a result that was not asked for yet. `after_start` says whether K3s was
    /// started by this run: the pod from before the stop may still exist then, so the two have different names.
    ///
    /// Returns `None` if the node has no image for it.
    ///
    /// # Errors
    /// If the API cannot be reached now.
    pub async fn begin_canary(&mut self, after_start: bool) -> Result<Option<&mut CanaryAhead>, ClusterError> {
        if !self.cluster.canary.as_ref().is_some_and(CanaryAhead::is_usable)
            && let Some(image) = self.canary_image().await?
        {
            let (api, node) = (self.cluster.api().await?, self.node().to_owned());
            let when = if after_start { CanaryTime::AfterStart } else { CanaryTime::BeforeStop };
            self.cluster.canary = Some(CanaryAhead::begin(api, (self.name_in_cluster(), when), node, image));
        }
        Ok(self.cluster.canary.as_mut())
    }

    /// Removes what the gates of this run may have left in the cluster. Returns a sentence for each removed object, and
    /// one if something could not be removed.
    ///
    /// After a restore this also removes what the restored run had left: its backup was taken while its canary pod came
    /// up. Spare pods of all earlier runs go too. Its own stay if the cluster `is_unwell`, because they may be all that serves.
    pub async fn clean_cluster(&mut self, restored: Option<&str>, is_unwell: bool) -> Vec<String> {
        // A canary pod whose result was used is already being removed, so wait for that. Any other is removed below.
        if let Some(mut canary) = self.cluster.canary.take().filter(CanaryAhead::is_spent) {
            canary.ended().await;
        }
        let runs = runs_to_clean(&self.name_in_cluster(), restored);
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
        let own = self.name_in_cluster();
        // Another server of this run may still need its pods.
        match api.remove_spares(|run, turn| run == self.run && (turn != own || is_unwell)).await {
            Ok(removed) if removed.len() > 1 => notes.push(format!("removed {} spare pods", removed.len())),
            Ok(removed) => notes.extend(removed.into_iter().map(|what| format!("removed {what}"))),
            Err(error) if self.add_ons.as_ref().is_some_and(belay_plan::AddOns::has_spares) => {
                notes.push(format!("spare pods of run {} may be left in kube-system: {error}", self.run));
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

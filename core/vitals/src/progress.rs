//! How far the cluster is with its charts and rollouts.

/// How far a chart is installed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChartState {
    /// With its namespace: `kube-system/traefik`.
    pub name: String,
    /// The name of its job, as in [`belay_facts::ChartJob`].
    pub job: String,
    /// Each server serves it from its own disk, as it does with the charts that K3s brings.
    pub is_on_servers: bool,
    /// Its job is still that of an earlier chart: the controller has not begun with this one.
    pub has_old_job: bool,
    /// The status in Helm's newest record, if the job has finished and the status is not `deployed`. A job can end well
    /// after Helm has failed.
    pub bad_record: Option<String>,
    /// The numbers of the last revisions that Helm has failed to apply since the last deployed one, whichever job wrote them.
    pub failed_revisions: Vec<u64>,
    /// Helm's error in the bad record, or else in the last failed revision.
    pub error: String,
    /// How Helm's newest record differs from what the HelmChart names, as a clause. Only read while no job is at work.
    pub unapplied: Option<String>,
    /// The UID of its job, if that has ended well.
    pub ended_job: Option<String>,
    /// Its job had not completed when it was read, so Helm's record was not judged.
    pub has_unfinished_job: bool,
}

impl ChartState {
    #[must_use]
    pub const fn has_failed(&self) -> bool {
        self.bad_record.is_some() || !self.failed_revisions.is_empty()
    }
}

/// A workload that does not yet have all its pods from its present template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// Such as `Deployment kube-system/traefik`.
    pub workload: String,
    pub namespace: String,
    /// The Helm release that installed it.
    pub release: Option<String>,
    /// How many new pods are ready, as far as the status tells.
    pub done: i32,
    pub wanted: i32,
}

use serde::{Deserialize, Serialize};

/// What happens outside the datastore when an object returns to an earlier state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum Consequence {
    /// The cluster forgets an agent that joined later. Its kubelet registers only when it starts.
    DropsOut,
    /// A workload with persistent data gets these images back, and the data stays as the later ones wrote it.
    OlderImage { images: Vec<String> },
    /// The cluster forgets that a CronJob has run.
    RunsAgain,
    /// The same for a Job, or for a CronJob whose deadline for a late start may have passed.
    MayRunAgain,
}

//! Which pods are ready, pulling an image or unable to start, while Belay waits for the cluster to become healthy.

use std::collections::{BTreeMap, BTreeSet};

/// The activity of all pods in the cluster, as needed to decide whether it is worth waiting longer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodActivity {
    /// The number of ready or completed pods for each version of each add-on, and for all applications together. A rollout increases
    /// one of these numbers, even though the sum stays the same.
    pub ready: BTreeMap<String, u64>,
    /// The images that a kubelet pulls now.
    pub pulling: BTreeSet<String>,
    /// The pods that cannot start, by namespace and name.
    pub stuck: BTreeMap<String, Stuck>,
}

/// A pod that should be ready, and is not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadyPod {
    /// `namespace/name`.
    pub name: String,
    /// Such as `Deployment shop/web`. A pod without a controller is its own workload.
    pub workload: String,
    pub node: Option<String>,
    /// `None` if it may only be slow.
    pub stuck: Option<Stuck>,
}

/// Why a pod cannot start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stuck {
    CannotPull {
        image: String,
        answer: String,
    },
    NoNode {
        why: String,
    },
    Crashes {
        exit_code: i32,
    },
    /// The kubelet cannot create its container, for example because a required Secret is missing.
    NoContainer {
        why: String,
    },
}

impl Stuck {
    /// The cause as a clause about `pod`.
    #[must_use]
    pub fn describe(&self, pod: &str) -> String {
        match self {
            Self::CannotPull { image, answer } => format!("pod {pod} cannot pull {image}: {answer}"),
            Self::NoNode { why } => format!("pod {pod} cannot be scheduled: {why}"),
            Self::Crashes { exit_code } => format!("pod {pod} keeps crashing with exit code {exit_code}"),
            Self::NoContainer { why } => format!("pod {pod} cannot start: {why}"),
        }
    }

    /// What a person can do about it.
    #[must_use]
    pub fn advice(&self, pod: &str) -> String {
        match self {
            Self::CannotPull { image, .. } => {
                format!(
                    "make sure that every node can pull the image. To test it, run on the node: k3s crictl pull {image}"
                )
            }
            Self::NoNode { .. } => {
                format!("make room for pod {pod}: uncordon a node, or free the resources that it requests")
            }
            Self::Crashes { .. } | Self::NoContainer { .. } => {
                format!("compare your settings for the workload of pod {pod} with the release notes of the new version")
            }
        }
    }
}

/// Extracts the registry's response from the long error of a failed pull. Each layer of containerd adds its own prefix.
#[must_use]
pub fn registry_answer(error: &str) -> String {
    let line = error.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().replace("\\\"", "\"");
    let line = line.trim().trim_end_matches('"');
    // The last name in quotes is the image or its address, and so is the last URL.
    let after_name = line.rsplit_once("\": ").map_or(line, |(_, rest)| rest);
    let after_url = after_name.rsplit_once("://").and_then(|(_, rest)| rest.split_once(": "));
    after_url.map_or(after_name, |(_, rest)| rest).chars().take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_of_a_registry_is_the_end_of_containerds_error() {
        let pull =
            "failed to pull and unpack image \"docker.io/a/b:1\": failed to resolve reference \"docker.io/a/b:1\"";
        for (end, answer) in [
            (
                "unexpected status from HEAD request to http://nas:5000/v2/a/b/manifests/1?ns=docker.io: 429 Too Many Requests",
                "429 Too Many Requests",
            ),
            (
                "failed to do request: Head \"https://nas/v2/a/b/manifests/1\": dial tcp: lookup nas: no such host",
                "dial tcp: lookup nas: no such host",
            ),
            ("docker.io/a/b:1: not found", "docker.io/a/b:1: not found"),
        ] {
            let of_kubelet = format!("{pull}: {end}");
            assert_eq!(registry_answer(&of_kubelet), answer);
            let of_crictl = format!(
                "E1225 a first line\ntime=\"…\" level=fatal msg=\"pulling image: {}\"\n",
                of_kubelet.replace('"', "\\\"")
            );
            assert_eq!(registry_answer(&of_crictl), answer);
        }
    }
}

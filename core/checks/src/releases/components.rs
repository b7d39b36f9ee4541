use std::fmt;

use belay_facts::{Facts, K3sVersion};
use serde::{Deserialize, Serialize};

/// The component versions of a release, such as `3.6.14`, as reported by its binary or by a running cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Components {
    pub kubernetes: Option<String>,
    pub etcd: Option<String>,
    pub containerd: Option<String>,
    pub kine: Option<String>,
    pub flannel: Option<String>,
    /// The version as Go recorded it, possibly with a suffix.
    pub runc: Option<String>,
}

impl Components {
    /// The versions that the nodes with this release report. No running component reports the version of kine.
    #[must_use]
    pub fn running(facts: &Facts, tag: &K3sVersion) -> Self {
        let nodes =
            facts.nodes.iter().filter(|node| node.binary.as_ref().and_then(|it| it.version.as_ref()) == Some(tag));
        let mut etcd = nodes.filter_map(|node| node.datastore.as_ref()?.etcd.as_ref()?.server.as_deref());
        let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes).filter(|node| node.kubelet == tag.tag());
        // A containerd without this suffix is assumed to be the host's own.
        let mut containerd = nodes.filter_map(|node| node.runtime.strip_prefix("containerd://")?.split_once("-k3s"));
        Self {
            etcd: etcd.find_map(Self::plain_version),
            containerd: containerd.find_map(|(version, _)| Self::plain_version(version)),
            ..Self::default()
        }
    }

    /// `3.6.12` for `v3.6.12-k3s1`. `None` for what Go writes if a module has no release: `(devel)` or `v0.0.0-…`.
    #[must_use]
    pub fn plain_version(text: &str) -> Option<String> {
        let plain = text.trim_start_matches('v').split(['-', '+']).next()?;
        let has_three_numbers = plain.split('.').map(|part| part.parse::<u32>().is_ok()).eq([true; 3]);
        (has_three_numbers && plain != "0.0.0").then(|| plain.to_owned())
    }

    /// Fills in the missing versions from `other`.
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            kubernetes: self.kubernetes.or(other.kubernetes),
            etcd: self.etcd.or(other.etcd),
            containerd: self.containerd.or(other.containerd),
            kine: self.kine.or(other.kine),
            flannel: self.flannel.or(other.flannel),
            runc: self.runc.or(other.runc),
        }
    }
}

impl fmt::Display for Components {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = [
            ("Kubernetes", &self.kubernetes),
            ("etcd", &self.etcd),
            ("containerd", &self.containerd),
            ("kine", &self.kine),
        ];
        let descriptions =
            all.map(|(name, version)| format!("{name} {}", version.as_deref().unwrap_or("of an unknown version")));
        f.write_str(&descriptions.join(", "))
    }
}

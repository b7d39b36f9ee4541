//! Compares the versions of the components in two K3s releases. A component *moves* if its minor version changes.

use belay_facts::{EtcdFacts, Facts};

/// A component of K3s that writes to disk, with its minor version in the old and the new release. A version is `None` if it cannot be
/// determined from the release tables, the nodes or the binary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// `etcd`, `kine` or `containerd`.
    pub name: String,
    /// Such as `3.6`.
    pub from: Option<String>,
    pub to: Option<String>,
}

impl Part {
    /// Both minor versions, if they are known and differ.
    #[must_use]
    pub fn moved(&self) -> Option<(&str, &str)> {
        self.from.as_deref().zip(self.to.as_deref()).filter(|(from, to)| from != to)
    }

    /// Whether the minor versions differ, or one of them is unknown.
    #[must_use]
    pub fn may_move(&self) -> bool {
        self.from.is_none() || self.from != self.to
    }

    /// The minor version of etcd's files before and now. The files are migrated as soon as the last member runs a newer etcd, so with
    /// `all_have_new` the running version counts, even if the members have not agreed on it yet.
    #[must_use]
    pub fn etcd_between(before: &Facts, now: &Facts, all_have_new: bool) -> Self {
        let agreed = |facts: &Facts| etcd_minor(facts, |etcd| etcd.cluster_version.as_deref());
        let to = if all_have_new { etcd_minor(now, |etcd| etcd.server.as_deref()) } else { agreed(now) };
        Self { name: "etcd".to_owned(), from: agreed(before), to }
    }
}

fn etcd_minor(facts: &Facts, version: impl Fn(&EtcdFacts) -> Option<&str>) -> Option<String> {
    let of_members = facts.nodes.iter().filter_map(|node| version(node.datastore.as_ref()?.etcd.as_ref()?));
    of_members.filter_map(|version| version.rsplit_once('.')).map(|(minor, _)| minor.to_owned()).next()
}

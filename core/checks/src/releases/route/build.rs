use belay_facts::{DatastoreKind, K3sVersion};

use super::CurrentVersion;
use crate::findings::finding::Severity;
use crate::releases::release::{Hazard, Releases};

/// One release as the search for an upgrade path sees it, for one kind of datastore.
#[derive(Debug)]
pub(super) struct Build {
    pub(super) tag: K3sVersion,
    pub(super) etcd: Option<Etcd>,
    /// Whether `etcd` is only a lower bound.
    pub(super) is_etcd_inherited: bool,
    /// Whether it is newer than the tables.
    pub(super) is_newer: bool,
    /// Why Belay must not upgrade to it: it has a blocking problem, or is not a release.
    pub(super) bad: Option<String>,
    /// Known problems that do not block an upgrade.
    pub(super) problems: Vec<Hazard>,
}

/// A version of etcd: major, minor, patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}.{}.{}", self.0, self.1, self.2)]
pub(super) struct Etcd(pub(super) u32, pub(super) u32, pub(super) u32);

impl Etcd {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('.').map(|part| part.parse().ok());
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(Some(major)), Some(Some(minor)), Some(Some(patch)), None) => Some(Self(major, minor, patch)),
            _ => None,
        }
    }
}

impl Build {
    /// Looks up a release that an upgrade path could contain.
    pub(super) fn look_up(releases: &Releases, tag: &K3sVersion, datastore: Option<DatastoreKind>) -> Self {
        let (release, is_newer) = (releases.at_least(tag), releases.is_newer_release(tag));
        let affects_datastore = |hazard: &Hazard| {
            hazard.datastore == "any" || datastore.is_none_or(|kind| hazard.datastore == name_in_tables(kind))
        };
        let hazards = release.hazards.into_iter().filter(affects_datastore);
        let (blocking, problems): (Vec<_>, Vec<_>) = hazards.partition(|hazard| hazard.severity == Severity::Block);
        let bad = if let Some(hazard) = blocking.first()
            && releases.exists(tag)
        {
            Some(format!("{tag} is known to be bad: {} (fixed in: {})", hazard.problem, hazard.fixed))
        } else if is_newer {
            None
        } else if !release.known {
            let newest =
                release.latest.map(|latest| format!("; the newest listed release of that minor version is {latest}"));
            let newest = newest.unwrap_or_default();
            Some(format!("{tag} is not in this build's release tables of {}{newest}", releases.as_of))
        } else if !releases.exists(tag) {
            Some(format!("there is no release {tag}"))
        } else {
            None
        };
        let etcd = release.etcd.as_deref().and_then(Etcd::parse);
        let is_etcd_inherited = release.etcd != releases.look_up(tag).etcd;
        Self { tag: tag.clone(), etcd, is_etcd_inherited, is_newer, bad, problems }
    }

    /// The running release. An upgrade path may start there, even if it has known problems.
    pub(super) fn start(releases: &Releases, from: &CurrentVersion) -> Self {
        let etcd = from.etcd(releases).as_deref().and_then(Etcd::parse);
        Self { tag: from.tag.clone(), etcd, is_etcd_inherited: false, is_newer: false, bad: None, problems: Vec::new() }
    }
}

const fn name_in_tables(kind: DatastoreKind) -> &'static str {
    match kind {
        DatastoreKind::Sqlite => "sqlite",
        DatastoreKind::Etcd => "etcd",
        _ => "external",
    }
}

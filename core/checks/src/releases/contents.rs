use std::collections::BTreeMap;

use belay_facts::K3sVersion;
use serde::Deserialize;

use crate::releases::advisory::component::AdvisoryComponent;
use crate::releases::advisory::version::Version;
use crate::releases::components::Components;

/// The exact component versions of a release, as far as they are known. Advisories need exact versions: unlike rules, they cannot
/// use a minor version or a lower bound.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Contents(BTreeMap<AdvisoryComponent, Version>);

/// The order in a row of `[contents]`, which is that of K3s' release notes.
const COLUMNS: [AdvisoryComponent; 8] = [
    AdvisoryComponent::Etcd,
    AdvisoryComponent::Containerd,
    AdvisoryComponent::Runc,
    AdvisoryComponent::Flannel,
    AdvisoryComponent::MetricsServer,
    AdvisoryComponent::Traefik,
    AdvisoryComponent::Coredns,
    AdvisoryComponent::LocalPathProvisioner,
];

impl Contents {
    /// Reads the versions from the release itself: the build info in its binary, and the lines of its `k3s-images.txt`.
    #[must_use]
    pub fn of_release(binary: Option<&Components>, images: &[String]) -> Self {
        let from_binary = binary.into_iter().flat_map(|binary| {
            [
                (AdvisoryComponent::Etcd, &binary.etcd),
                (AdvisoryComponent::Containerd, &binary.containerd),
                (AdvisoryComponent::Runc, &binary.runc),
                (AdvisoryComponent::Flannel, &binary.flannel),
            ]
        });
        let from_binary = from_binary.filter_map(|(component, text)| Some((component, text.as_deref()?)));
        let from_images = AdvisoryComponent::ALL
            .into_iter()
            .filter_map(|component| Some((component, images.iter().find_map(|image| component.tag_in(image))?)));
        Self(
            from_binary
                .chain(from_images)
                .filter_map(|(component, text)| Some((component, Version::of_component(text)?)))
                .collect(),
        )
    }

    /// The versions that can be derived from the tag, and the etcd version that the component table lists for it.
    pub(crate) fn of_tag(tag: &K3sVersion, etcd: Option<&str>) -> Self {
        let from_tag = [
            (AdvisoryComponent::K3s, Version::of_k3s(tag)),
            (AdvisoryComponent::Kubernetes, Version::of_kubernetes(tag)),
        ];
        let etcd = etcd.and_then(Version::of_component).map(|version| (AdvisoryComponent::Etcd, version));
        Self(from_tag.into_iter().chain(etcd).collect())
    }

    /// Overrides these versions with those of a more reliable source.
    pub(crate) fn overruled_by(mut self, better: &Self) -> Self {
        self.0.extend(better.0.clone());
        self
    }

    /// Whether the two list different versions for the same component.
    pub(crate) fn contradicts(&self, other: &Self) -> bool {
        self.0.iter().any(|(component, version)| other.of(*component).is_some_and(|it| it != version))
    }

    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.0.len() == AdvisoryComponent::ALL.len()
    }

    pub(crate) fn of(&self, component: AdvisoryComponent) -> Option<&Version> {
        self.0.get(&component)
    }
}

impl TryFrom<String> for Contents {
    type Error = String;

    fn try_from(row: String) -> Result<Self, String> {
        let versions: Vec<Version> = row.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        if versions.len() != COLUMNS.len() {
            return Err(format!("the row {row:?} does not have {} versions", COLUMNS.len()));
        }
        Ok(Self(COLUMNS.into_iter().zip(versions).collect()))
    }
}

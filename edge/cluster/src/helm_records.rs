//! Helm's records: one Secret for each revision of a release.

use belay_charts::HelmRecord;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, ObjectMeta};

use crate::{Api, ClusterError};

pub(crate) const DEPLOYED: &str = "deployed";

/// One revision of a release, by the labels of its Secret.
#[derive(Default)]
pub(crate) struct Revision {
    pub namespace: String,
    pub release: String,
    pub number: u64,
    pub status: String,
    pub secret: ObjectMeta,
}

impl Revision {
    fn of(secret: ObjectMeta) -> Option<Self> {
        let label = |name: &str| secret.labels.as_ref()?.get(name).cloned();
        let (release, status, number) = (label("name")?, label("status")?, label("version")?.parse().ok()?);
        Some(Self { namespace: secret.namespace.clone()?, release, number, status, secret })
    }

    pub(crate) fn newest<'a>(all: &'a [Self], namespace: &str, release: &str) -> Option<&'a Self> {
        all.iter().filter(|it| it.namespace == namespace && it.release == release).max_by_key(|it| it.number)
    }

    /// The failed revisions of the same release since it was last deployed, oldest first.
    pub(crate) fn failed_in_a_row<'a>(&self, all: &'a [Self]) -> Vec<&'a Self> {
        let release_revisions = || all.iter().filter(|it| it.namespace == self.namespace && it.release == self.release);
        let deployed = release_revisions().filter(|it| it.status == DEPLOYED).map(|it| it.number).max();
        let mut failed: Vec<&Self> =
            release_revisions().filter(|it| it.status == "failed" && Some(it.number) > deployed).collect();
        failed.sort_by_key(|it| it.number);
        failed
    }
}

impl Api {
    /// This reads only the labels of the records.
    pub(crate) async fn helm_revisions(&self) -> Result<Vec<Revision>, ClusterError> {
        let (secrets, of_helm) =
            (kube::Api::<Secret>::all(self.client.clone()), ListParams::default().labels("owner=helm"));
        let records = self.ask("listing the Helm release Secrets", secrets.list_metadata(&of_helm)).await?;
        Ok(records.into_iter().filter_map(|it| Revision::of(it.metadata)).collect())
    }

    /// `None` if the record is gone, or has a form that Belay does not know.
    pub(crate) async fn helm_record(&self, revision: &Revision) -> Result<Option<HelmRecord>, ClusterError> {
        let secret = self.secret(&revision.namespace, revision.secret.name.as_deref().unwrap_or_default()).await?;
        Ok(secret.and_then(|secret| HelmRecord::read(&secret.data?.get("release")?.0)))
    }

    pub(crate) async fn secret(&self, namespace: &str, name: &str) -> Result<Option<Secret>, ClusterError> {
        let secrets = kube::Api::<Secret>::namespaced(self.client.clone(), namespace);
        self.ask_for(&format!("reading the Secret {namespace}/{name}"), secrets.get(name)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_since_the_last_deployment_count() {
        let all = [
            ("a", 1, "failed"),
            ("a", 2, DEPLOYED),
            ("a", 4, "failed"),
            ("a", 3, "failed"),
            ("a", 5, "pending-upgrade"),
            ("b", 6, "failed"),
        ]
        .map(|(release, number, status)| Revision {
            release: release.into(),
            number,
            status: status.into(),
            ..Revision::default()
        });
        assert_eq!(all[0].failed_in_a_row(&all).iter().map(|it| it.number).collect::<Vec<_>>(), [3, 4]);
    }
}

//! The health check that writes a ConfigMap, reads it back and deletes it, to verify that the datastore works.

use std::time::Instant;

use belay_facts::Span;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, PostParams, Preconditions};
use serde::{Deserialize, Serialize};

use crate::{Api, ClusterError};

/// The result of writing, reading and deleting an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRead {
    /// The revision of the write.
    pub revision: u64,
    /// The read returned the same object with the same content.
    pub read_back: bool,
    /// The object was deleted and no longer exists.
    pub gone: bool,
    pub took: Span,
}

/// The name of the object. Each run has its own.
pub(crate) fn name(run: &str) -> String {
    format!("belay-{run}-gate")
}

impl Api {
    /// Creates the ConfigMap `kube-system/belay-<run>-gate`, reads it back and deletes it. The read has no
    /// `resourceVersion`, so it comes from the datastore. An object that an earlier attempt left is deleted first. The
    /// new one is deleted even if the read fails.
    pub async fn write_and_read(&self, run: &str) -> Result<WriteRead, ClusterError> {
        let name = name(run);
        let started = Instant::now();
        let maps = kube::Api::<ConfigMap>::namespaced(self.client.clone(), "kube-system");
        self.delete_write(&maps, &name, None).await?;
        let written = self.write(&maps, run, &name).await?;
        let read = self.ask(&format!("reading the ConfigMap kube-system/{name} back"), maps.get(&name)).await;
        let deleted = self.delete_write(&maps, &name, written.metadata.uid.clone()).await;
        let read = read?;
        deleted?;
        let action = format!("checking whether the ConfigMap kube-system/{name} is gone");
        let gone = self.ask_for(&action, maps.get(&name)).await?.is_none();
        Ok(WriteRead {
            revision: written.metadata.resource_version.as_deref().and_then(|text| text.parse().ok()).unwrap_or(0),
            read_back: read.data == written.data && read.metadata.uid == written.metadata.uid,
            gone,
            took: started.elapsed().into(),
        })
    }

    async fn write(&self, maps: &kube::Api<ConfigMap>, run: &str, name: &str) -> Result<ConfigMap, ClusterError> {
        let mut map = ConfigMap::default();
        map.metadata.name = Some(name.to_owned());
        map.metadata.labels = Some([("app.kubernetes.io/managed-by".to_owned(), "belay".to_owned())].into());
        // The time makes the content unique, so that a stale read is noticed.
        let written = [("run".to_owned(), run.to_owned()), ("written".to_owned(), Timestamp::now().to_string())];
        map.data = Some(written.into());
        let action = format!("creating the ConfigMap kube-system/{name}");
        self.ask(&action, maps.create(&PostParams::default(), &map)).await
    }

    /// Deletes the ConfigMap, and returns whether it existed. With a `uid`, only the object with that UID is deleted.
    pub(crate) async fn delete_write(
        &self,
        maps: &kube::Api<ConfigMap>,
        name: &str,
        uid: Option<String>,
    ) -> Result<bool, ClusterError> {
        let params = match uid {
            Some(uid) => {
                DeleteParams::background().preconditions(Preconditions { uid: Some(uid), resource_version: None })
            }
            None => DeleteParams::background(),
        };
        let action = format!("deleting the ConfigMap kube-system/{name}");
        Ok(self.ask_for(&action, maps.delete(name, &params)).await?.is_some())
    }
}

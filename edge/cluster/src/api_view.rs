//! Reads all facts for a check that has only the API. It sends nothing but GET requests.

use belay_facts::{ApiView, Facts, HelmReleases, ObjectFacts};
use jiff::Timestamp;

use crate::gather::Missing;
use crate::{Api, ClusterError, Kubeconfig};

/// The facts that depend on Helm's records, by their names in rules.
const HELM_FACTS: [&str; 4] =
    ["users.releases", "objects.releases", "objects.pending_releases", "objects.failed_releases"];

impl Api {
    /// Returns the facts, and a note for each read that failed for another reason than a missing permission.
    /// `more_kinds` are the groups and kinds whose objects are searched for old API versions.
    ///
    /// # Errors
    /// If the API does not work.
    pub async fn facts_without_node(
        &self,
        file: &Kubeconfig,
        more_kinds: &[(String, String)],
        now: Timestamp,
    ) -> Result<(Facts, Vec<String>), ClusterError> {
        let mut api = self.clone();
        api.pages_all_lists = true;
        let (mut missing, mut missing_objects) = (Missing::default(), Missing::default());
        let read_cluster = async {
            // No rule uses the cluster's domain.
            let (cluster, nodes, _) = api.cluster_facts(None, file.server_ca(), "cluster.local", &mut missing).await?;
            Ok::<_, ClusterError>((cluster, api.reported_nodes(&nodes, &mut missing).await))
        };
        let read_objects =
            async { Ok(tokio::join!(api.inventory(more_kinds, now, &mut missing_objects), api.helm_releases(now))) };
        let ((cluster, nodes), (inventory, helm)) = tokio::try_join!(Box::pin(read_cluster), Box::pin(read_objects))?;
        let mut objects = ObjectFacts::Read(Box::new(inventory));
        objects.set_helm(helm.unwrap_or_else(|error| {
            HELM_FACTS.iter().for_each(|fact| missing.add(fact, &error));
            HelmReleases::default()
        }));

        let (unread, mut denied) =
            ([missing.unread, missing_objects.unread].concat(), [missing.denied, missing_objects.denied].concat());
        denied.sort();
        denied.dedup();
        let view = ApiView { context: file.context().to_owned(), server: file.server().to_owned(), nodes, denied };
        let mut notes: Vec<String> =
            unread.iter().filter(|it| !view.is_denied(&it.fact)).map(|it| it.why.clone()).collect();
        notes.sort();
        notes.dedup();
        Ok((
            Facts { cluster: Some(cluster), api: Some(view), objects: Some(objects), unread, ..Facts::empty(now) },
            notes,
        ))
    }
}

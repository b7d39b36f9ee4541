//! Chooses where the cluster's objects are read (ADR 0016). A copy of the datastore is made as late and as seldom as possible.

use std::collections::BTreeMap;

use belay_facts::{DatastoreFacts, DatastoreKind, Destination, Facts, NodeFacts, NodeRole, ObjectFacts};
use belay_node::Link;
use belay_runner::{Gathered, Kubeconfig, gather_helm_releases, gather_inventory};

use crate::error::Error;
use crate::logins::link::open_link;
use crate::request::Objects;

/// Adds the objects to the facts of the node at the other end of `link`.
pub async fn add_objects(
    link: &mut Link,
    requested: Objects,
    kubeconfig: Option<&Kubeconfig>,
    gathered: &mut Gathered,
) {
    let facts = &mut gathered.facts;
    let Some(node) = facts.asked_node() else { return };
    // If Belay is not root or the API is down, another rule blocks the upgrade and explains why.
    if requested == Objects::Quick && (node.helper.uid != 0 || facts.cluster.is_none()) {
        return;
    }
    let source = match (requested, node.datastore.as_ref().map(DatastoreFacts::exact_kind)) {
        (Objects::Quick, _) if link.has_plan_only_key() => Objects::Quick,
        (Objects::Quick, Some(DatastoreKind::Sqlite)) => Objects::Now,
        // Belay's read-only ClusterRole cannot list Secrets, so read them from the last snapshot.
        (Objects::Quick, Some(_)) if kubeconfig.is_some() && has_data(node) => Objects::Latest,
        (other, _) => other,
    };
    if source != Objects::Quick {
        gather_inventory(link, source == Objects::Now, facts).await;
    }
    let has_helm = facts.objects.as_ref().is_some_and(|objects| objects.helm().releases.is_some());
    let needs_helm_from_api = match kubeconfig {
        Some(_) => !has_helm,
        // With a plan-only SSH key, the server has already added Helm's releases to the facts.
        None => !(link.has_plan_only_key() || has_helm && source == Objects::Now),
    };
    if needs_helm_from_api && facts.cluster.is_some() {
        gather_helm_releases(link, kubeconfig, facts).await;
    }
    if let Some(ObjectFacts::Unread { why, .. }) = &facts.objects {
        gathered.notes.push(format!("the objects: {why}"));
    }
}

/// Adds the objects that [`Objects::Quick`] omitted, and returns whether there were any. This may copy the datastore, so call it
/// after all checks that can refuse: otherwise a blocked policy would copy it at every reconciliation. `ssh` says how to reach the nodes.
pub async fn add_remaining_objects(
    ssh: &BTreeMap<String, Destination>,
    needs_fresh_copy: bool,
    facts: &mut Facts,
) -> Result<bool, Error> {
    let Some(server) = facts.nodes.iter().find(|node| has_data(node) && !facts.has_tried_inventory()) else {
        return Ok(false);
    };
    let mut link = open_link(ssh.get(&server.name)).await?;
    if link.has_plan_only_key() {
        return Ok(false);
    }
    gather_inventory(&mut link, needs_fresh_copy, facts).await;
    Ok(true)
}

fn has_data(node: &NodeFacts) -> bool {
    node.role == NodeRole::Server && !node.has_only_control_plane()
}

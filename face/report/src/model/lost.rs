//! The objects that are no longer in the cluster after a way back or a restore.

use std::collections::BTreeMap;

use belay_facts::Author;
use belay_plan::StepKind;
use serde::{Deserialize, Serialize};

use super::{Report, StepReport};
use crate::count;

/// The objects that the abandoned version had written, from the proof of `put-back`. For a successful restore, the
/// objects that it gave up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Lost {
    /// The path of the abandoned directory, or the table of an external database.
    pub abandoned: String,
    /// A restore gave the objects up, as the user wanted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub given_up: bool,
    /// `false` if the abandoned datastore could not be read completely.
    #[serde(rename(deserialize = "lost-complete"))]
    pub complete: bool,
    #[serde(rename(deserialize = "lost"))]
    pub objects: Vec<LostObject>,
    /// The number of further objects, which only `lost.json` on the node names.
    #[serde(default, rename(deserialize = "lost-unlisted"))]
    pub unlisted: u64,
    /// The number of heartbeats by resource. These are leases and events.
    #[serde(default)]
    pub uncounted: BTreeMap<String, u64>,
    /// Files of the user that were copied to the restored directory, relative to `server/`.
    #[serde(default)]
    pub carried: Vec<String>,
    /// New revisions are higher than this one.
    pub revision: u64,
    pub kept_revision: u64,
    pub abandoned_revision: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved: Option<SavedObjects>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LostObject {
    pub resource: String,
    /// Empty for objects without a namespace.
    pub namespace: String,
    pub name: String,
    /// `created`, `changed`, `deleted` or `came-and-went`.
    pub change: String,
    pub key: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Author>,
}

/// The file with the lost objects of the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SavedObjects {
    /// On the machine on which Belay ran. Empty if it could save none.
    pub file: String,
    pub objects: usize,
    /// The command that applies them.
    pub command: String,
    /// The objects that the file lacks, each with the reason.
    pub left_out: Vec<String>,
}

impl LostObject {
    #[must_use]
    pub fn author(&self) -> Author {
        self.by.unwrap_or_else(|| Author::by_name(&self.resource, &self.namespace, &self.name))
    }

    /// Whether a user wrote it, and it was still there at the end.
    #[must_use]
    pub fn can_be_applied(&self) -> bool {
        self.author() == Author::User && matches!(self.change.as_str(), "created" | "changed")
    }

    /// Such as `configmaps default/settings`; the key in the datastore if the object has no name.
    #[must_use]
    pub fn display(&self) -> String {
        match (self.name.is_empty(), self.namespace.is_empty()) {
            (true, _) => self.key.clone(),
            (false, true) => format!("{} {}", self.resource, self.name),
            (false, false) => format!("{} {}/{}", self.resource, self.namespace, self.name),
        }
    }
}

impl Lost {
    /// Says where the objects are that a restore gave up.
    pub(crate) fn given_up_sentence(&self) -> Option<String> {
        let n = self.objects.len().saturating_add(usize::try_from(self.unlisted).unwrap_or(usize::MAX));
        let (objects, place) = (self.counted(), &self.abandoned);
        self.given_up.then(|| match n {
            0 => format!("If the server had data before the restore, they are kept in {place}."),
            _ => format!("Written since then, and set aside in {place}: {objects}."),
        })
    }

    /// Describes the first `max` objects of users, and returns how many more they have.
    #[must_use]
    pub fn first(&self, max: usize) -> (Vec<String>, usize) {
        let mut of_users = self.by(Author::User);
        let named =
            of_users.by_ref().take(max).map(|o| format!("{} {}", o.change.replace('-', " "), o.display())).collect();
        (named, of_users.count())
    }

    pub(crate) fn by(&self, author: Author) -> impl Iterator<Item = &LostObject> {
        self.objects.iter().filter(move |object| object.author() == author)
    }

    pub(crate) fn counted(&self) -> String {
        count_by_author(self.objects.iter().map(LostObject::author), self.unlisted)
    }
}

/// Such as `1 object of yours, and 49 of K3s and Belay`.
#[must_use]
pub fn count_by_author(authors: impl Iterator<Item = Author>, unlisted: u64) -> String {
    let (yours, others): (Vec<_>, Vec<_>) = authors.partition(|author| *author == Author::User);
    let parts = [
        Some(format!("{} of yours", count(yours.len(), "object", "objects"))),
        (!others.is_empty()).then(|| format!("{} of K3s and Belay", others.len())),
        (unlisted > 0).then(|| format!("{unlisted} more that may be anybody's")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", and ")
}

impl Report {
    /// Adds the file with the lost objects of the user, and the command that applies it.
    #[must_use]
    pub fn with_saved_objects(mut self, saved: Option<SavedObjects>) -> Self {
        let (Some(lost), Some(saved)) = (&mut self.lost, saved) else { return self };
        let objects = |n| count(n, "object", "objects");
        let apply =
            (saved.objects > 0).then(|| format!("to get {} of yours back: {}", objects(saved.objects), saved.command));
        let lacks = saved.left_out.first().map(|first| {
            format!("Belay could not save {} of yours for kubectl, such as {first}.", objects(saved.left_out.len()))
        });
        lost.saved = Some(saved);
        let more: Vec<String> = apply.into_iter().chain(lacks).collect();
        if self.next.first().is_some_and(|first| first.starts_with("nothing.")) {
            self.put_first(more)
        } else {
            self.next.extend(more)
        }
        self
    }
}

/// The lost objects of the first node that was put back. If the run restored a state and did not go back, the objects
/// that the restore gave up.
pub(super) fn lost(steps: &[StepReport], turned: bool) -> Option<Lost> {
    let proof_of = |kind| steps.iter().find(|step| step.kind == Some(kind)).and_then(StepReport::proof);
    let (proof, given_up) = match proof_of(StepKind::PutBack) {
        Some(proof) => (proof, false),
        None if !turned => (proof_of(StepKind::Restore)?, true),
        None => return None,
    };
    let mut lost = serde_json::from_value(proof.clone()).unwrap_or_else(|_| incomplete_list(proof));
    lost.objects.iter_mut().for_each(|object| object.by = Some(object.author()));
    let table = proof_of(StepKind::ExchangeRows).and_then(|proof| proof.get("before")?.as_str());
    let abandoned = table.map_or_else(|| lost.abandoned.clone(), |table| format!("the table {table} of the database"));
    Some(Lost { given_up, abandoned, ..lost })
}

/// The result for a proof that cannot be read, because a helper of another version wrote it. The list is marked as
/// incomplete, so that it does not look as if nothing was lost. The report shows the proof itself with its step.
fn incomplete_list(proof: &serde_json::Value) -> Lost {
    let abandoned = proof.get("abandoned").and_then(serde_json::Value::as_str);
    let revision = |field: &str| proof.get(field).and_then(serde_json::Value::as_u64);
    Lost {
        abandoned: abandoned.unwrap_or("an unknown place").to_owned(),
        given_up: false,
        complete: false,
        objects: Vec::new(),
        unlisted: 0,
        uncounted: BTreeMap::new(),
        carried: Vec::new(),
        revision: revision("revision").unwrap_or(0),
        kept_revision: revision("kept-revision").unwrap_or(0),
        abandoned_revision: revision("abandoned-revision"),
        saved: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the first objects are named. The lost objects of users must not be hidden behind those of the system.
    #[test]
    fn objects_of_users_are_counted_apart_from_those_of_the_system() {
        let object = |resource: &str, namespace: &str, name: &str| LostObject {
            resource: resource.into(),
            namespace: namespace.into(),
            name: name.into(),
            change: "changed".into(),
            key: format!("/registry/{resource}/{name}"),
            by: None,
        };
        let mut objects: Vec<LostObject> =
            (0..20).map(|n| object("clusterroles", "", &format!("system:controller:{n}"))).collect();
        objects.extend([
            object("apiregistration.k8s.io/apiservices", "", "v1.apps"),
            object("clusterroles", "", "view"),
            object("deployments", "kube-system", "coredns"),
            object("pods", "belay-x", "canary"),
            object("clusterroles", "", "auditors"),
            object("secrets", "shop", "admin"),
            object("secrets", "shop", "zz-mine"),
        ]);
        let lost = Lost { objects, ..incomplete_list(&serde_json::Value::Null) };
        assert_eq!(
            lost.first(2),
            (vec!["changed clusterroles auditors".to_owned(), "changed secrets shop/admin".to_owned()], 1)
        );
        assert_eq!(lost.counted(), "3 objects of yours, and 24 of K3s and Belay");
    }
}

//! The objects that are no longer in the cluster after a rollback or a restore.

use std::collections::BTreeMap;

use belay_engine::EndState;
use belay_facts::Author;
use belay_plan::StepKind;
use belay_steps::{Change, ExchangeRows, LostObject};
use serde::{Deserialize, Serialize};

use super::left_open::put_first;
use super::{Report, StepReport};
use crate::count;

/// The objects that the rolled-back version had written, from the result of `put-back`. For a successful restore, the objects that it
/// discarded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Lost {
    /// The path of the directory with the discarded data, or its table in an external database.
    pub abandoned: String,
    /// A restore discarded the objects, as the user wanted.
    #[serde(rename = "given-up", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_restore: bool,
    /// `false` if the discarded datastore could not be read completely.
    #[serde(rename(deserialize = "lost-complete"))]
    pub complete: bool,
    /// The replaced datastore cannot be read, or belongs to another cluster, so later writes are not known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub present_lost: bool,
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

/// The file to which the user's lost objects were exported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SavedObjects {
    /// The path on the machine that ran Belay. Empty if Belay could save no object.
    pub file: String,
    pub objects: usize,
    /// The command that applies them.
    pub command: String,
    /// The objects that the file lacks, each with the reason.
    pub left_out: Vec<String>,
}

impl SavedObjects {
    /// How to reapply the objects, and which ones could not be exported. `source` is empty, or a phrase such as ` from the run's backup`.
    pub(super) fn next_steps(&self, source: &str) -> Vec<String> {
        let apply =
            (self.objects > 0).then(|| format!("to reapply {}{source}: {}", yours_counted(self.objects), self.command));
        let not_exported = self.left_out.first().map(|first| {
            format!("Belay could not export {} for kubectl, such as {first}.", yours_counted(self.left_out.len()))
        });
        apply.into_iter().chain(not_exported).collect()
    }
}

impl Lost {
    /// Describes what a restore has done to the objects, and where the replaced data is kept.
    #[must_use]
    pub fn restore_sentence(&self) -> Option<String> {
        let effects = restore_effects(
            &self.objects,
            self.unlisted,
            self.present_lost || !self.complete && self.objects.is_empty(),
        );
        self.is_from_restore.then(|| {
            format!(
                "{}. A copy of the replaced data is kept in {}.",
                crate::wording::capitalised(&effects),
                self.abandoned
            )
        })
    }

    /// Describes the first `max` objects of users, and returns how many more they have.
    #[must_use]
    pub fn first(&self, max: usize) -> (Vec<String>, usize) {
        let mut of_users = self.by(Author::User);
        let named = of_users.by_ref().take(max).map(|o| format!("{} {}", self.word_for(o), o.display())).collect();
        (named, of_users.count())
    }

    /// What a restore does to the object, or what the rolled-back version had done to it.
    #[must_use]
    pub fn word_for(&self, object: &LostObject) -> String {
        if self.is_from_restore {
            format!("{}:", object.change.effect_of_restore())
        } else {
            object.change.to_string().replace('-', " ")
        }
    }

    pub fn by(&self, author: Author) -> impl Iterator<Item = &LostObject> {
        self.objects.iter().filter(move |object| object.author() == author)
    }

    #[must_use]
    pub fn counted(&self) -> String {
        count_by_author(self.objects.iter().map(LostObject::author), self.unlisted)
    }
}

pub(crate) fn yours_counted(n: usize) -> String {
    if n == 0 { "none of your objects".to_owned() } else { format!("{n} of your objects") }
}

/// Such as `1 of your objects, and 49 written by K3s or Belay`.
fn count_by_author(authors: impl Iterator<Item = Author>, unlisted: u64) -> String {
    let (yours, others): (Vec<_>, Vec<_>) = authors.partition(|author| *author == Author::User);
    let parts = [
        Some(yours_counted(yours.len())),
        (!others.is_empty()).then(|| format!("{} written by K3s or Belay", others.len())),
        (unlisted > 0).then(|| format!("{unlisted} more that are not listed")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", and ")
}

/// What a restore or a rollback does, as a clause: `6 of your objects are recreated, 1 is deleted, and 40 system objects change`.
#[must_use]
pub fn restore_effects(objects: &[LostObject], unlisted: u64, present_lost: bool) -> String {
    let (yours, others): (Vec<_>, Vec<_>) =
        objects.iter().filter(|it| it.change != Change::CameAndWent).partition(|it| it.author() == Author::User);
    let mut parts: Vec<String> = Vec::new();
    for change in [Change::Deleted, Change::Changed, Change::Created] {
        let n = yours.iter().filter(|it| it.change == change).count();
        let subject = if parts.is_empty() { yours_counted(n) } else { n.to_string() };
        if n > 0 {
            parts.push(format!("{subject} {} {}", if n == 1 { "is" } else { "are" }, change.effect_of_restore()));
        }
    }
    if yours.is_empty() && unlisted == 0 && !present_lost {
        parts.push("none of your objects change".to_owned());
    }
    if !others.is_empty() {
        parts.push(count(others.len(), "system object changes", "system objects change"));
    }
    if unlisted > 0 {
        parts.push(format!("{unlisted} more are not listed"));
    }
    if present_lost {
        parts.push("later writes are not known, because the cluster's current data is lost or unreadable".to_owned());
    }
    let last = parts.pop().unwrap_or_default();
    if parts.is_empty() { last } else { format!("{}, and {last}", parts.join(", ")) }
}

impl Report {
    /// The objects that the cluster has lost. In a plan that replaces the data, the first node is the server that compares both states.
    #[must_use]
    pub fn lost(&self) -> Option<&Lost> {
        self.nodes.first()?.lost.as_ref()
    }

    /// Adds the file with the lost objects of the user, and the command that applies it.
    #[must_use]
    pub fn with_saved_objects(mut self, saved: Option<SavedObjects>) -> Self {
        let (Some(lost), Some(saved)) = (self.nodes.first_mut().and_then(|it| it.lost.as_mut()), saved) else {
            return self;
        };
        let more = saved.next_steps("");
        lost.saved = Some(saved);
        // The objects can be applied only to a working cluster.
        if matches!(self.state(), Some(EndState::Committed | EndState::Restored)) && self.left_open.is_empty() {
            put_first(&mut self.next, more)
        } else {
            self.next.extend(more)
        }
        self
    }
}

/// The objects that were lost when the rollback copy was restored. If the run restored an earlier state and was not rolled back, the
/// objects that the restore discarded.
pub(super) fn lost(steps: &[StepReport], was_rolled_back: bool) -> Option<Lost> {
    let proof_of = |kind| steps.iter().find(|step| step.kind == Some(kind)).and_then(StepReport::proof);
    let (proof, is_from_restore) = match proof_of(StepKind::PutBack) {
        Some(proof) => (proof, false),
        None if !was_rolled_back => (proof_of(StepKind::Restore)?, true),
        None => return None,
    };
    let mut lost = serde_json::from_value(proof.clone()).unwrap_or_else(|_| incomplete_list(proof));
    lost.objects.iter_mut().for_each(|object| object.by = Some(object.author()));
    let table = steps.iter().find_map(StepReport::proof_of::<ExchangeRows>).map(|proof| proof.before);
    let abandoned = table.map_or_else(|| lost.abandoned.clone(), |table| format!("the table {table} of the database"));
    Some(Lost { is_from_restore, abandoned, ..lost })
}

/// The fallback for a step result that cannot be read, because a helper of another version wrote it. The list is marked as incomplete,
/// so that it does not look as if nothing was lost. The report shows the raw result with its step.
fn incomplete_list(proof: &serde_json::Value) -> Lost {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "kebab-case")]
    struct Rest {
        abandoned: Option<String>,
        revision: u64,
        kept_revision: u64,
        abandoned_revision: Option<u64>,
    }
    let Rest { abandoned, revision, kept_revision, abandoned_revision } = Rest::deserialize(proof).unwrap_or_default();
    let abandoned = abandoned.unwrap_or_else(|| "an unknown place".to_owned());
    Lost { abandoned, revision, kept_revision, abandoned_revision, ..Lost::default() }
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
            change: Change::Changed,
            key: format!("/registry/{resource}/{name}"),
            by: None,
            consequence: None,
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
        assert_eq!(lost.counted(), "3 of your objects, and 24 written by K3s or Belay");
    }

    #[test]
    fn a_restore_does_not_lose_the_objects_that_it_brings_back() {
        let objects =
            [Change::Deleted, Change::Deleted, Change::Changed, Change::Created, Change::CameAndWent].map(|change| {
                LostObject {
                    resource: "secrets".into(),
                    namespace: "shop".into(),
                    name: "a".into(),
                    change,
                    key: String::new(),
                    by: None,
                    consequence: None,
                }
            });
        assert_eq!(
            restore_effects(&objects, 0, false),
            "2 of your objects are recreated, 1 is reverted, and 1 is deleted"
        );
        assert_eq!(restore_effects(&[], 0, false), "none of your objects change");
        assert!(restore_effects(&[], 0, true).starts_with("later writes are not known"));
    }
}

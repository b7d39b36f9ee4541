//! Decides whether a regression counts against the release (ADR 0051).
//!
//! A regression counts against the release unless two snapshots of the cluster show another cause, called an excuse. An unknown cause
//! therefore counts against the release.

use std::collections::BTreeSet;
use std::sync::Arc;

use belay_facts::UnhealthyObject;
use serde::{Deserialize, Serialize};

pub use self::excuse::{Excuse, ExcuseKind};
pub use self::pods::{LastRun, PodState};
pub use self::snapshot::{Snapshot, object_name};
use self::snapshot::{TrackedObject, is_configuration, kind_of, namespace_of};
use self::writes::{Writer, WriterRole};

mod excuse;
mod pods;
mod references;
mod snapshot;
#[cfg(test)]
mod tests;
mod writes;

/// Owner references can form a cycle.
const MAX_DEPTH: u8 = 6;
/// If all objects of a kind are gone from this many namespaces, they count as lost instead of deleted.
const NAMESPACES_OF_LOSS: usize = 3;

/// Snapshots of the cluster before the run and now. The default value attributes every regression to the release.
#[derive(Clone, Debug, Default)]
pub struct Blame {
    before: Arc<Snapshot>,
    now: Arc<Snapshot>,
}

/// The objects behind an Ingress route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteObjects {
    /// The Service that receives the request, and the objects that define the host and path. All of them existed.
    pub publishers: BTreeSet<String>,
    /// The Services that these objects refer to, whether or not they existed.
    pub backends: BTreeSet<String>,
}

/// Who has changed an object.
enum Author {
    /// The object is unchanged, or Belay cannot identify who changed it.
    Nobody,
    /// The new K3s release, through one of its controllers or packaged manifests.
    Release,
    /// A user or one of their tools.
    Owner(Excuse),
}

impl Author {
    fn excuse(self) -> Option<Excuse> {
        if let Self::Owner(excuse) = self { Some(excuse) } else { None }
    }
}

impl RouteObjects {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.publishers.is_empty()
    }
}

impl Blame {
    #[must_use]
    pub const fn new(before: Arc<Snapshot>, now: Arc<Snapshot>) -> Self {
        Self { before, now }
    }

    /// Why it is not the release's fault if this object is unhealthy. `name` is like `Deployment shop/web`.
    #[must_use]
    pub fn excuse(&self, name: &str) -> Option<Excuse> {
        self.author(name, 0).excuse()
    }

    /// Like [`Self::excuse`], but for a setting of the object itself, which a change to its dependencies cannot explain.
    #[must_use]
    pub fn excuse_setting(&self, name: &str) -> Option<Excuse> {
        self.direct_author(name, 0).excuse()
    }

    /// Like [`Self::excuse`], but for a Helm job, such as `kube-system/helm-install-wiki`.
    #[must_use]
    pub fn excuse_chart_job(&self, job: &str) -> Option<Excuse> {
        self.excuse(&format!("HelmChart {}", job.replacen("/helm-install-", "/", 1)))
    }

    /// Like [`Self::excuse`], but for a route. It compares the objects behind the route when it last responded with those behind it
    /// now.
    #[must_use]
    pub fn excuse_route(&self, then: &RouteObjects, now: &RouteObjects) -> Option<Excuse> {
        if now.is_empty() {
            let is_temporary = |name: &&String| {
                self.is_comparable(name)
                    && !self.before.objects.contains_key(*name)
                    && !self.now.objects.contains_key(*name)
            };
            let temporary = then.publishers.iter().find(is_temporary).map(|name| Excuse::deleted(name));
            let removal = temporary.or_else(|| then.publishers.iter().find_map(|name| self.excuse_setting(name)));
            return removal.map(|excuse| excuse.with_kind(ExcuseKind::Removed));
        }
        let backend_excuses: Vec<Option<Excuse>> = then.backends.iter().map(|name| self.excuse(name)).collect();
        let are_backends_removed = then.backends == now.backends
            && backend_excuses.iter().all(|it| it.as_ref().is_some_and(Excuse::is_removal));
        let backend_excuse = backend_excuses.into_iter().flatten().next();
        if are_backends_removed && backend_excuse.is_some() {
            return backend_excuse;
        }
        // A Service that is exposed directly is its own backend.
        let is_direct = then.publishers.len() == 1 && then.backends.is_empty();
        let excuse = then
            .publishers
            .union(&now.publishers)
            .filter(|name| !self.leads_to_release(name))
            .find_map(|name| self.excuse(name))
            .or(backend_excuse)?;
        Some(if is_direct { excuse } else { excuse.for_what_remains() })
    }

    /// The workloads that their owners have changed, and that are unhealthy.
    #[must_use]
    pub fn changed_workloads(&self) -> Vec<UnhealthyObject> {
        let unhealthy = |(name, object): (&String, &TrackedObject)| {
            let symptom = pods::symptom(self.before.pods.get(name), self.now.pods.get(name), object.replicas)?;
            self.excuse(name)?.left_open(name, &symptom)
        };
        self.now.objects.iter().filter_map(unhealthy).collect()
    }

    /// Whether any existing object of this kind has an excuse.
    #[must_use]
    pub fn excuses_any(&self, kind: &str) -> bool {
        self.now.names_of_kind(kind).any(|name| self.excuse(name).is_some())
    }

    /// Whether the object exists now, and did not before the run.
    #[must_use]
    pub fn is_new(&self, name: &str) -> bool {
        self.now.objects.contains_key(name) && !self.before.objects.contains_key(name)
    }

    /// Whether this is a Service whose workload the release changed. If the release replaced the ingress controller, an edit of its
    /// Service must not excuse all routes.
    fn leads_to_release(&self, name: &str) -> bool {
        let mut used = self.now.objects.get(name).into_iter().flat_map(|it| &it.uses);
        kind_of(name) == "Service" && used.any(|it| matches!(self.direct_author(it, 0), Author::Release))
    }

    /// Who changed the object or, failing that, one of its dependencies.
    fn author(&self, name: &str, depth: u8) -> Author {
        let direct = self.direct_author(name, depth);
        if !matches!(direct, Author::Nobody) || depth >= MAX_DEPTH {
            return direct;
        }
        self.excuse_by_use(name, depth)
            .or_else(|| self.excuse_by_pods(name, depth))
            .map_or(Author::Nobody, Author::Owner)
    }

    /// Returns the excuse of an object that this one uses, such as its Secret or the workload behind a Service.
    fn excuse_by_use(&self, name: &str, depth: u8) -> Option<Excuse> {
        let earlier = self.before.objects.get(name).into_iter().flat_map(|it| &it.uses);
        // The baseline has only the ConfigMaps and Secrets that were in use, so any other one would look new.
        let later = self.now.objects.get(name).into_iter().flat_map(|it| &it.uses).filter(|it| !is_configuration(it));
        let used: BTreeSet<&String> = earlier.chain(later).collect();
        let excuses: Vec<Option<Excuse>> = used.iter().map(|it| self.author(it, depth + 1).excuse()).collect();
        let are_backends_removed =
            kind_of(name) == "Service" && excuses.iter().all(|it| it.as_ref().is_some_and(Excuse::is_removal));
        // Objects that a chart's hooks create do not refer to their Helm release.
        let is_of_chart = self.now.objects.get(name).is_some_and(|it| it.chart().is_some());
        let first = excuses.into_iter().flatten().find(|it| !(is_of_chart && it.is_written_by("helm")))?;
        Some(if are_backends_removed { first } else { first.for_what_remains() })
    }

    /// Returns an excuse that the state of the pods points to: an earlier crash loop, a changed pull Secret, or a changed node.
    fn excuse_by_pods(&self, name: &str, depth: u8) -> Option<Excuse> {
        let before = self.before.pods.get(name)?;
        let now = self.now.pods.get(name)?;
        if before.crash_loop.is_some() && (now.ready < now.all || now.crash_loop.is_some()) {
            // It is reported as an unresolved problem if more pods fail now than were in a crash loop before.
            let kind = if now.all - now.ready > before.looping { ExcuseKind::Changed } else { ExcuseKind::Unstable };
            return Some(Excuse::unstable(name).with_kind(kind));
        }
        if now.lacks_image {
            let secrets = &self.before.objects.get(name)?.pull_secrets;
            return secrets
                .iter()
                .find_map(|it| self.direct_author(it, depth + 1).excuse())
                .map(Excuse::for_what_remains);
        }
        if !now.lacks_node {
            return None;
        }
        before
            .nodes
            .iter()
            .find_map(|node| self.direct_author(&format!("Node {node}"), depth + 1).excuse())
            .map(Excuse::for_what_remains)
    }

    /// Objects of a kind that could not be read, or whose CRD was deleted, excuse nothing.
    fn is_comparable(&self, name: &str) -> bool {
        self.before.kinds.get(kind_of(name)).is_some_and(|uid| self.now.kinds.get(kind_of(name)) == Some(uid))
    }

    /// Who changed or deleted the object itself, without considering the objects that it uses.
    fn direct_author(&self, name: &str, depth: u8) -> Author {
        if !self.is_comparable(name) || depth >= MAX_DEPTH {
            return Author::Nobody;
        }
        match (self.before.objects.get(name), self.now.objects.get(name)) {
            (None, None) => Author::Nobody,
            (Some(before), None) => self.author_of_deletion(name, before, depth),
            // Recreating an identical object is only a restart. Longhorn does that when the Kubernetes version changes.
            (before, Some(now)) => self.author_of_writes(
                name,
                before.filter(|it| it.uid == now.uid || it.content == now.content),
                now,
                depth,
            ),
        }
    }

    /// Kubernetes does not record who deleted an object. K3s and its Helm jobs delete only what they have installed.
    fn author_of_deletion(&self, name: &str, before: &TrackedObject, depth: u8) -> Author {
        let namespaces_with_kind = |snapshot: &Snapshot| -> BTreeSet<String> {
            snapshot.names_of_kind(kind_of(name)).map(|it| namespace_of(it).to_owned()).collect()
        };
        let is_lost = self.now.names_of_kind(kind_of(name)).next().is_none()
            && namespaces_with_kind(&self.before).len() >= NAMESPACES_OF_LOSS;
        let is_by_helm_job = before.chart().is_some_and(|chart| self.author(chart, depth + 1).excuse().is_none());
        if is_lost || is_by_helm_job || before.writers.iter().any(Writer::applies_packaged_manifest) {
            return Author::Release;
        }
        Author::Owner(Excuse::deleted(name))
    }

    /// Who changed the object, according to its managed fields. A change by the release outweighs any change by the owner.
    fn author_of_writes(&self, name: &str, before: Option<&TrackedObject>, now: &TrackedObject, depth: u8) -> Author {
        let was_scaled_to_zero = now.replicas == Some(0) && before.is_none_or(|it| it.replicas != Some(0));
        let is_creator = before.is_none() && now.writers.iter().filter(|it| !it.content.is_empty()).count() == 1;
        let mut latest_excuse = None;
        for writer in &now.writers {
            let earlier = before.and_then(|it| it.writers.iter().find(|it| it.manager == writer.manager));
            let has_written = earlier.is_none_or(|it| it.at != writer.at);
            // A new default changes the content without a write, and a new label is a write that leaves the content alone.
            let has_changed = has_written
                && !writer.content.is_empty()
                && earlier.is_none_or(|it| it.content != writer.content)
                && before.is_none_or(|it| it.content != now.content);
            if !(has_changed || has_written && was_scaled_to_zero) {
                continue;
            }
            match (writer.role(now.source.as_deref()), &now.source) {
                (WriterRole::Owner, _) => latest_excuse = Some(Excuse::written(name, writer, is_creator)),
                (WriterRole::FollowsSource, Some(source)) => match self.author_of_source(source, depth + 1) {
                    Author::Owner(excuse) => latest_excuse = Some(excuse.for_what_remains()),
                    Author::Nobody | Author::Release => return Author::Release,
                },
                (WriterRole::Release, _) => return Author::Release,
                (WriterRole::FollowsSource | WriterRole::Unknown, _) => {}
            }
        }
        if was_scaled_to_zero {
            return Author::Owner(Excuse::scaled_to_zero(name));
        }
        latest_excuse.or_else(|| unfinished_change(name, before?)).map_or(Author::Nobody, Author::Owner)
    }

    /// ServiceLB follows only the Service itself. A chart also follows its HelmChartConfig.
    fn author_of_source(&self, source: &str, depth: u8) -> Author {
        if kind_of(source) == "HelmChart" { self.author(source, depth) } else { self.direct_author(source, depth) }
    }
}

/// Detects a rollout that the owner had already started at the baseline, while the old pods were still ready.
fn unfinished_change(name: &str, before: &TrackedObject) -> Option<Excuse> {
    let last = before.writers.iter().rfind(|it| !it.content.is_empty())?;
    let is_of_owner = last.role(before.source.as_deref()) == WriterRole::Owner;
    (before.is_rolling_out && is_of_owner).then(|| Excuse::written(name, last, false))
}

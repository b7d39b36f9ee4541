//! Builds the inventory of a cluster: counts of its objects by kind and API version, and the details that the preflight rules need.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{
    AdmissionWebhook, CustomDefinition, HelmReleases, Inventory, InventorySource, KindCount, NamedApi, Sample,
    SelectedLabel, ServiceBackend, StoredNode,
};

use crate::kinds;
use crate::{HELM_RECORD, Meta, Object, ReleaseTally, Undecoded, release};

/// Where Kubernetes keeps its objects, and where K3s keeps its CAs and keys.
const REGISTRY: &[u8] = b"/registry/";
const BOOTSTRAP: &[u8] = b"/bootstrap/";
/// The apiserver's probe of the datastore.
const PROBE: &[u8] = b"health";

/// The size at which an object is reported as large, so that a growing object is noticed before it reaches etcd's limit of 1.5 MiB.
const LARGE: usize = 512 * 1024;
/// The longest name that Kubernetes allows.
const NAME: usize = 253;
/// How many examples of one thing are kept.
const EXAMPLES: usize = 3;
/// The maximum length of a list. Only an unusual cluster reaches it.
const MAX_ENTRIES: usize = 5000;
/// For tables that are used for lookups, and so must be complete.
pub(crate) const UNLIMITED: usize = usize::MAX;

/// Builds an inventory from the live values of a datastore, which are added one at a time and in any order.
#[derive(Debug, Default)]
pub struct Tally {
    pub(crate) objects: u64,
    encrypted: u64,
    encrypted_releases: bool,
    undecoded: u64,
    bootstrap_keys: u64,
    /// Each key consists of several parts, separated by zero bytes.
    kinds: Notes,
    named: Notes,
    selected: Notes,
    pub(crate) definitions: Vec<CustomDefinition>,
    pub(crate) webhooks: Vec<AdmissionWebhook>,
    pub(crate) nodes: Vec<StoredNode>,
    pub(crate) releases: ReleaseTally,
    /// The number of ready endpoints of each Service and their nodes, by `namespace/name`.
    pub(crate) backends: Notes,
    /// Services of the type `ExternalName`, which work without endpoints.
    pub(crate) external_names: BTreeSet<String>,
    pub(crate) lists: Lists,
    scratch: Vec<u8>,
}

/// Samples from lists of objects that can be long.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    pub blocking_budgets: Sample<belay_facts::DisruptionBudget>,
    pub single_replicas: Sample<String>,
    pub bare_pods: Sample<belay_facts::PlacedPod>,
    pub terminating_pods: Sample<belay_facts::TerminatingPod>,
    pub host_paths: Sample<belay_facts::HostPath>,
    pub empty_dirs: Sample<String>,
    pub local_volumes: Sample<belay_facts::LocalVolume>,
    pub large: Sample<belay_facts::LargeObject>,
}

/// Notes, indexed by name.
pub(crate) type Notes = BTreeMap<Vec<u8>, Note>;

/// A count, and a sorted list of strings.
#[derive(Debug, Default)]
pub(crate) struct Note {
    pub number: u64,
    pub texts: Vec<String>,
}

impl Note {
    /// Increments the count, and keeps `example` if it sorts among the first few.
    fn count(&mut self, example: String) {
        self.number += 1;
        self.keep(example);
        self.texts.truncate(EXAMPLES);
    }

    pub fn keep(&mut self, text: String) {
        if let Err(at) = self.texts.binary_search(&text) {
            self.texts.insert(at, text);
        }
    }
}

/// Returns the note with this name, and creates it if needed. Returns `None` if it is new and there are already `limit` notes.
pub(crate) fn note<'a>(notes: &'a mut Notes, name: &[u8], limit: usize) -> Option<&'a mut Note> {
    if !notes.contains_key(name) {
        if notes.len() >= limit {
            return None;
        }
        notes.insert(name.to_vec(), Note::default());
    }
    notes.get_mut(name)
}

impl Tally {
    /// Adds one live key and its value.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        let Some(path) = key.strip_prefix(REGISTRY) else {
            self.bootstrap_keys += u64::from(key.starts_with(BOOTSTRAP));
            return;
        };
        if path == PROBE {
            return;
        }
        if value.len() > LARGE {
            let key = String::from_utf8_lossy(path).into_owned();
            self.lists.large.add(belay_facts::LargeObject { key, bytes: value.len() as u64 });
        }
        match Object::decode(value) {
            Ok(object) => self.object(&object),
            Err(Undecoded::Encrypted) => {
                self.encrypted += 1;
                let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
                self.encrypted_releases |= name.starts_with(HELM_RECORD.as_bytes());
            }
            Err(Undecoded::Foreign) => self.undecoded += 1,
        }
    }

    fn object(&mut self, object: &Object<'_>) {
        self.objects += 1;
        self.scratch.clear();
        for part in [object.api_version, "\0", object.kind] {
            self.scratch.extend_from_slice(part.as_bytes());
        }
        if let Some(known) = note(&mut self.kinds, &self.scratch, UNLIMITED) {
            known.number += 1;
        }
        let meta = object.meta();
        for manager in meta.managers() {
            if is_worth_naming(manager.api_version, object.api_version) {
                self.name_api(manager.api_version, object.kind.as_bytes(), manager.name, meta);
            }
        }
        meta.last_applied(|api_version, kind| {
            if is_worth_naming(api_version, object.api_version) {
                self.name_api(api_version, kind, b"last-applied-configuration", meta);
            }
        });
        kinds::note(self, object, meta);
    }

    fn name_api(&mut self, api_version: &[u8], kind: &[u8], by: &[u8], meta: &Meta<'_>) {
        self.scratch.clear();
        for part in [api_version, b"\0", kind, b"\0", by] {
            self.scratch.extend_from_slice(part);
        }
        if let Some(known) = note(&mut self.named, &self.scratch, MAX_ENTRIES) {
            known.count(title(meta));
        }
    }

    /// Records that `who` selects nodes by this label.
    pub(crate) fn select(&mut self, label: &str, who: &dyn Fn() -> String) {
        if let Some(known) = note(&mut self.selected, label.as_bytes(), MAX_ENTRIES) {
            known.count(who());
        }
    }

    /// Returns the finished inventory.
    #[must_use]
    pub fn finish(self, source: InventorySource) -> Inventory {
        let Self { mut definitions, mut webhooks, mut nodes, backends, external_names, releases, lists, .. } = self;
        let backend = |service: &str| {
            let found = backends.get(service.as_bytes());
            let found = found.map(|note| ServiceBackend { ready: note.number, nodes: note.texts.clone() });
            (!service.is_empty() && !external_names.contains(service)).then(|| found.unwrap_or_default())
        };
        for definition in &mut definitions {
            definition.backend = backend(&definition.conversion);
        }
        for webhook in &mut webhooks {
            webhook.backend = backend(&webhook.service);
        }
        definitions.sort_unstable();
        webhooks.sort_unstable();
        nodes.sort_unstable();
        definitions.truncate(MAX_ENTRIES);
        webhooks.truncate(MAX_ENTRIES);
        let helm = match self.encrypted_releases {
            true => HelmReleases::default(),
            false => releases.finish(source.taken_at_unix.cast_signed()),
        };
        Inventory {
            source,
            objects: self.objects,
            encrypted: self.encrypted,
            undecoded: self.undecoded,
            bootstrap_keys: self.bootstrap_keys,
            kinds: self.kinds.into_iter().map(kind_count).collect(),
            named_apis: self.named.into_iter().map(named_api).collect(),
            definitions,
            webhooks,
            nodes,
            pending_releases: helm.pending_releases,
            failed_releases: helm.failed_releases,
            releases: helm.releases,
            release_charts: helm.release_charts,
            blocking_budgets: lists.blocking_budgets,
            single_replicas: lists.single_replicas,
            bare_pods: lists.bare_pods,
            terminating_pods: lists.terminating_pods,
            host_paths: lists.host_paths,
            empty_dirs: lists.empty_dirs,
            local_volumes: lists.local_volumes,
            selected_labels: self
                .selected
                .into_iter()
                .map(|(label, note)| {
                    let [label, _, _] = parts(&label);
                    SelectedLabel { label, count: note.number, examples: note.texts }
                })
                .collect(),
            large: lists.large,
        }
    }
}

/// `default/web`, or `web` for a cluster-scoped object.
pub(crate) fn title(meta: &Meta<'_>) -> String {
    let name = short(meta.name);
    match meta.namespace {
        b"" => name.into_owned(),
        namespace => format!("{}/{name}", short(namespace)),
    }
}

/// Truncates a name to the length that Kubernetes allows. A longer name is corrupt, and could be repeated in thousands of entries.
pub(crate) fn short(name: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(name.get(..NAME).unwrap_or(name))
}

/// A stable version that is also the stored version still exists after an upgrade, because Kubernetes does not remove stable versions.
fn is_worth_naming(named: &[u8], stored: &str) -> bool {
    if named.is_empty() {
        return false;
    }
    !release::is_stable(named) || named != stored.as_bytes()
}

fn parts(key: &[u8]) -> [String; 3] {
    let mut parts = key.split(|byte| *byte == 0).map(|part| String::from_utf8_lossy(part).into_owned());
    [parts.next(), parts.next(), parts.next()].map(Option::unwrap_or_default)
}

fn kind_count((key, note): (Vec<u8>, Note)) -> KindCount {
    let [api_version, kind, _] = parts(&key);
    KindCount { api_version, kind, count: note.number }
}

fn named_api((key, note): (Vec<u8>, Note)) -> NamedApi {
    let [api_version, kind, by] = parts(&key);
    NamedApi { api_version, kind, by, count: note.number, examples: note.texts }
}

//! Takes the lock of kured (the Kubernetes Reboot Daemon), so that it reboots no node during a run.
//!
//! The lock is JSON in an annotation of a DaemonSet: one entry or, with `--concurrency`, a list of entries (`pkg/daemonsetlock` in
//! kured's source).

use std::collections::BTreeSet;

use belay_facts::Span;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::{Api, ClusterError};

/// Node names cannot contain a colon. A node with the same name as the holder would treat the lock as its own.
const HOLDER_PREFIX: &str = "belay:";

/// A run's request for the lock.
#[derive(Clone, Debug)]
pub struct KuredClaim {
    pub run: String,
    pub now: Timestamp,
    /// After this time the lock expires, because the run may die, and a restored datastore brings the lock back.
    pub lasts: Span,
    /// The names of all nodes.
    pub nodes: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KuredLock {
    Taken,
    /// Kured is rebooting this node.
    Busy(String),
    /// A user holds the lock under this name, which also blocks kured.
    HeldByHand(String),
    /// There is no such DaemonSet, so kured cannot lock or reboot.
    Absent,
}

/// Where a kured keeps its lock, and how many nodes it reboots at once.
#[derive(Debug, PartialEq, Eq)]
struct Settings {
    namespace: String,
    name: String,
    annotation: String,
    concurrency: usize,
}

impl Api {
    /// Takes or renews the lock of the kured that runs as this DaemonSet (`namespace/name`).
    pub async fn take_kured_lock(&self, kured: &str, claim: &KuredClaim) -> Result<KuredLock, ClusterError> {
        let Some((settings, daemon_set)) = self.read_lock(kured).await? else { return Ok(KuredLock::Absent) };
        match lock_with_claim(
            daemon_set.annotations().get(&settings.annotation).map_or("", String::as_str),
            settings.concurrency,
            claim,
        ) {
            Ok(lock) => self.write_lock(&settings, &daemon_set, Some(lock)).await.map(|()| KuredLock::Taken),
            Err(other) => Ok(other),
        }
    }

    /// The holders of the lock, each with the time at which they acquired it.
    pub async fn kured_holders(&self, kured: &str, now: Timestamp) -> Result<Vec<(String, String)>, ClusterError> {
        let Some((settings, daemon_set)) = self.read_lock(kured).await? else { return Ok(Vec::new()) };
        Ok(holders(daemon_set.annotations().get(&settings.annotation).map_or("", String::as_str), now))
    }

    /// Releases the lock. Returns whether Belay held it.
    pub async fn release_kured_lock(&self, kured: &str) -> Result<bool, ClusterError> {
        let Some((settings, daemon_set)) = self.read_lock(kured).await? else { return Ok(false) };
        let entries = entries_of(daemon_set.annotations().get(&settings.annotation).map_or("", String::as_str));
        let (belay_entries, others): (Vec<Value>, Vec<Value>) = entries.into_iter().partition(is_of_belay);
        if belay_entries.is_empty() {
            return Ok(false);
        }
        let rest = (!others.is_empty()).then(|| json!({ "maxOwners": settings.concurrency, "locks": others }));
        self.write_lock(&settings, &daemon_set, rest).await.map(|()| true)
    }

    /// Kured's settings, and the DaemonSet that has the lock annotation. `None` if kured or that DaemonSet does not exist.
    async fn read_lock(&self, kured: &str) -> Result<Option<(Settings, DaemonSet)>, ClusterError> {
        let (action, (namespace, name)) = ("reading kured's lock", kured.split_once('/').unwrap_or_default());
        let Some(kured) = self.ask_for(action, self.daemon_sets(namespace).get(name)).await? else { return Ok(None) };
        let settings = Settings::of(&kured);
        let daemon_set = self.ask_for(action, self.daemon_sets(&settings.namespace).get(&settings.name)).await?;
        Ok(daemon_set.map(|daemon_set| (settings, daemon_set)))
    }

    /// Fails if kured has changed the lock since it was read.
    async fn write_lock(&self, settings: &Settings, read: &DaemonSet, lock: Option<Value>) -> Result<(), ClusterError> {
        let annotations = json!({ &settings.annotation: lock.map(|lock| lock.to_string()) });
        let patch = Patch::Merge(
            json!({ "metadata": { "resourceVersion": read.resource_version(), "annotations": annotations } }),
        );
        let (daemon_sets, params) = (self.daemon_sets(&settings.namespace), PatchParams::default());
        self.ask("writing kured's lock", daemon_sets.patch(&settings.name, &params, &patch)).await.map(drop)
    }

    fn daemon_sets(&self, namespace: &str) -> kube::Api<DaemonSet> {
        kube::Api::namespaced(self.client.clone(), namespace)
    }
}

impl Settings {
    fn of(kured: &DaemonSet) -> Self {
        let containers = || kured.spec.iter().flat_map(|spec| &spec.template.spec).flat_map(|pod| &pod.containers);
        let words = containers().flat_map(|it| it.command.iter().chain(&it.args).flatten());
        let words: Vec<&str> = words.flat_map(|word| word.splitn(2, '=')).collect();
        let setting = |name: &str, default: &str| {
            let (flag, variable) = (format!("--{name}"), format!("KURED_{}", name.to_uppercase().replace('-', "_")));
            let from_flag =
                words.iter().zip(words.iter().skip(1)).rfind(|(word, _)| **word == flag).map(|(_, value)| *value);
            let mut variables = containers().flat_map(|it| it.env.iter().flatten());
            from_flag
                .or_else(|| variables.find(|it| it.name == variable)?.value.as_deref())
                .unwrap_or(default)
                .to_owned()
        };
        Self {
            namespace: setting("ds-namespace", "kube-system"),
            name: setting("ds-name", "kured"),
            annotation: setting("lock-annotation", "weave.works/kured-node-lock"),
            concurrency: setting("concurrency", "1").parse().unwrap_or(1).clamp(1, 1000),
        }
    }
}

/// The lock with the claim added. If kured allows several holders, it ignores the single-holder form, so the claim fills every free slot.
fn lock_with_claim(text: &str, concurrency: usize, claim: &KuredClaim) -> Result<Value, KuredLock> {
    let mut others = entries_of(text);
    others.retain(|entry| !is_of_belay(entry) && !has_expired(entry, claim.now));
    if let Some(node) = others.iter().map(holder_of).find(|holder| claim.nodes.contains(*holder)) {
        return Err(KuredLock::Busy(node.to_owned()));
    }
    if others.len() >= concurrency
        && let Some(other) = others.first()
    {
        return Err(KuredLock::HeldByHand(holder_of(other).to_owned()));
    }
    let nanoseconds = claim.lasts.as_millis().saturating_mul(1_000_000);
    let belay_entry = json!({ "nodeID": format!("{HOLDER_PREFIX}{}", claim.run), "created": claim.now.to_string(), "TTL": nanoseconds });
    others.resize(concurrency, belay_entry.clone());
    Ok(if concurrency == 1 { belay_entry } else { json!({ "maxOwners": concurrency, "locks": others }) })
}

/// Kured does not take the lock while it cannot parse the annotation, so invalid text also counts as a held lock.
fn entries_of(text: &str) -> Vec<Value> {
    match serde_json::from_str::<Value>(text) {
        Ok(lock) if lock.get("maxOwners").is_some() => {
            lock.get("locks").and_then(Value::as_array).cloned().unwrap_or_default()
        }
        Ok(lock) => vec![lock],
        Err(_) if text.is_empty() => Vec::new(),
        Err(_) => vec![json!({ "nodeID": text })],
    }
}

fn holders(text: &str, now: Timestamp) -> Vec<(String, String)> {
    let since = |entry: &Value| entry.get("created").and_then(Value::as_str).unwrap_or("an unknown time").to_owned();
    entries_of(text).iter().filter(|it| !has_expired(it, now)).map(|it| (holder_of(it).to_owned(), since(it))).collect()
}

fn holder_of(entry: &Value) -> &str {
    entry.get("nodeID").and_then(Value::as_str).unwrap_or_default()
}

fn is_of_belay(entry: &Value) -> bool {
    holder_of(entry).starts_with(HOLDER_PREFIX)
}

fn has_expired(entry: &Value, now: Timestamp) -> bool {
    let lasts = entry.get("TTL").and_then(Value::as_i64).filter(|nanoseconds| *nanoseconds > 0);
    let created = entry.get("created").and_then(Value::as_str).and_then(|text| text.parse::<Timestamp>().ok());
    lasts.zip(created).is_some_and(|(lasts, created)| now.duration_since(created) >= SignedDuration::from_nanos(lasts))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(text: &str, concurrency: usize) -> Result<Value, KuredLock> {
        let (now, nodes) = ("2027-01-09T02:00:00Z".parse().unwrap(), ["n1".to_owned()].into());
        lock_with_claim(text, concurrency, &KuredClaim { run: "r1".into(), now, lasts: Span::seconds(60), nodes })
    }

    fn own() -> Value {
        json!({ "nodeID": "belay:r1", "created": "2027-01-09T02:00:00Z", "TTL": 60_000_000_000_u64 })
    }

    #[test]
    fn a_lock_that_is_free_expired_or_of_belay_is_taken() {
        let expired = r#"{"nodeID":"n1","created":"2027-01-09T01:59:00Z","TTL":60000000000}"#;
        for text in ["", expired, r#"{"nodeID":"belay:r0"}"#, r#"{"maxOwners":1,"locks":null}"#] {
            assert_eq!(claim(text, 1), Ok(own()), "{text}");
        }
    }

    #[test]
    fn belay_waits_for_a_node_and_leaves_a_lock_by_hand_alone() {
        let of_node = r#"{"nodeID":"n1","created":"2020-01-01T00:00:00.5+01:00","TTL":0}"#;
        assert_eq!(claim(of_node, 1), Err(KuredLock::Busy("n1".into())));
        assert_eq!(claim(&format!(r#"{{"maxOwners":2,"locks":[{of_node}]}}"#), 2), Err(KuredLock::Busy("n1".into())));
        assert_eq!(claim(r#"{"nodeID":"manual"}"#, 1), Err(KuredLock::HeldByHand("manual".into())));
        assert_eq!(claim("stop", 1), Err(KuredLock::HeldByHand("stop".into())));
    }

    #[test]
    fn every_free_place_is_filled() {
        let lock = claim(r#"{"maxOwners":3,"locks":[{"nodeID":"manual"}]}"#, 3).unwrap();
        assert_eq!(lock, json!({ "maxOwners": 3, "locks": [{ "nodeID": "manual" }, own(), own()] }));
    }

    #[test]
    fn flags_and_variables_move_the_lock() {
        let container = json!({
            "name": "kured", "command": ["/usr/bin/kured", "--ds-namespace", "ops"], "args": ["--concurrency=2"],
            "env": [{ "name": "KURED_DS_NAME", "value": "my-kured" }, { "name": "KURED_CONCURRENCY", "value": "5" }],
        });
        let kured = json!({ "spec": { "selector": {}, "template": { "spec": { "containers": [container] } } } });
        let annotation = "weave.works/kured-node-lock".to_owned();
        let wanted = Settings { namespace: "ops".into(), name: "my-kured".into(), annotation, concurrency: 2 };
        assert_eq!(Settings::of(&serde_json::from_value(kured).unwrap()), wanted);
    }

    #[test]
    fn a_lock_without_an_end_has_its_holder_and_an_expired_one_has_none() {
        let lock = |node, lasts| json!({ "nodeID": node, "created": "2026-06-28T00:00:00Z", "TTL": lasts });
        for text in [lock("a1", 0), json!({ "maxOwners": 2, "locks": [lock("a2", 5), lock("a1", 0)] })] {
            assert_eq!(
                holders(&text.to_string(), "2026-12-01T00:00Z".parse().unwrap()),
                [("a1".into(), "2026-06-28T00:00:00Z".into())]
            );
        }
    }
}

//! How K3s starts in a clone: as the live unit starts it, with a few extra flags.

use std::path::{Path, PathBuf};

use belay_config::CommandLine;
use belay_facts::DatastoreKind;
use belay_journal::durable;
use belay_wire::Fault;
use serde::{Deserialize, Serialize};

use crate::backups::stored_cluster::StoredNode;
use crate::clone::Original;
use crate::clone::files::CloneFiles;
use crate::facts::credentials::address;
use crate::facts::launch::variables;
use crate::files::fault::Attempt as _;
use crate::files::node_paths::NodePaths;
use crate::node::step::Step;

/// Flags that name addresses of this machine. K3s does not start if the machine lacks one of them.
const ADDRESS_FLAGS: [&str; 3] = ["node-ip", "bind-address", "advertise-address"];

/// What the helper inside the clone's unit needs to start K3s. It contains secrets, as the unit's environment does.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Launch {
    pub words: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// The node's addresses, so that the user's configuration works as it is.
    pub addresses: Vec<String>,
    /// Each directory of the clone, with the live directory over which it must be mounted.
    pub mounts: Vec<(PathBuf, PathBuf)>,
    /// The host's network namespace, as `/proc/1/ns/net` names it. The clone must be in a different one.
    pub host_network: String,
    /// Where the API listens in the network of the clone.
    pub api: String,
}

impl Launch {
    pub(super) fn read(places: &NodePaths) -> Result<Self, Fault> {
        let path = Self::path(places);
        let what = || format!("{} could not be read", path.display());
        serde_json::from_slice(&std::fs::read(&path).attempt(what)?).attempt(what)
    }

    fn path(places: &NodePaths) -> PathBuf {
        places.clone_dir().join("launch.json")
    }
}

pub(super) fn write(step: &Step<'_>, original: &Original, files: &CloneFiles, node: &StoredNode) -> Result<(), Fault> {
    let found = &original.found;
    let named = ADDRESS_FLAGS.iter().filter_map(|flag| found.config.last(flag)).flat_map(|value| value.split(','));
    let mut addresses: Vec<String> = named.map(|address| address.trim().to_owned()).collect();
    addresses.extend(node.addresses.iter().chain(&files.member_address).cloned());
    addresses.sort_unstable();
    addresses.dedup();
    let network = step.places.proc.join("1/ns/net");
    let host_network = std::fs::read_link(&network).attempt(|| format!("{} could not be read", network.display()))?;
    let mut environment = variables(&found.unit, &mut Vec::new());
    let mut words = words(original, files, &step.data_dir(), node);
    if step.target().datastore.is_sql_server() {
        environment.retain(|(name, _)| name != "K3S_DATASTORE_ENDPOINT" && name != "PGPASSWORD");
        words = on_sqlite(words);
    }
    let launch = Launch {
        words,
        api: address(found),
        environment,
        addresses,
        mounts: files.mounts.clone(),
        host_network: host_network.to_string_lossy().into_owned(),
    };
    let what = || "the clone's command line could not be written";
    let json = serde_json::to_vec(&launch).attempt(what)?;
    durable::replace(&Launch::path(step.places), &json, 0o600).attempt(what)
}

/// The command line of the live unit, followed by the flags that let K3s work without a network. Later flags take precedence.
fn words(original: &Original, files: &CloneFiles, data_dir: &Path, node: &StoredNode) -> Vec<String> {
    let found = &original.found;
    let exec = &found.unit.exec;
    // K3s ignores all flags after a stray argument, so it would also ignore those that are appended here.
    let parsed_words = exec.len().saturating_sub(CommandLine::read(exec).unread.len());
    let mut words = vec![files.binary.to_string_lossy().into_owned()];
    words.extend(exec.iter().take(parsed_words).skip(1).cloned());
    let is_set = |key: &str| found.config.last(key).is_some_and(|value| !value.is_empty());
    let kubeconfig = data_dir.join("clone.yaml");
    words.extend([
        "--disable-agent".to_owned(),
        // Flannel searches for the interface of the default route.
        "--flannel-backend=none".to_owned(),
        format!("--write-kubeconfig={}", kubeconfig.display()),
        // No kubelet renews its lease in the clone, and the pods of lost nodes are evicted.
        "--kube-controller-manager-arg=node-monitor-grace-period=24h".to_owned(),
    ]);
    words.extend(without_webhooks(&found.config.facts().effective("kube-apiserver-arg")));
    // K3s would take the name of this machine.
    if !original.is_live && !is_set("node-name") && !node.name.is_empty() {
        words.push(format!("--node-name={}", node.name));
    }
    // With a log file, K3s reports READY before it has started.
    if is_set("log") {
        words.push("--log=".to_owned());
    }
    // The server that this one once joined cannot be reached.
    if is_set("server") {
        words.push("--server=".to_owned());
    }
    // A clone is alone, so it needs the whole control plane.
    if found.config.unmasked().is_on("disable-apiserver") {
        words.extend(["apiserver", "controller-manager", "scheduler"].map(|part| format!("--disable-{part}=false")));
    }
    if files.kind == DatastoreKind::Etcd {
        words.push("--etcd-disable-snapshots".to_owned());
    }
    // K3s would otherwise use the address of the default route. Use the address that its etcd member has.
    let node_ip = match &files.member_address {
        Some(address) if !node.internal.contains(address) => address.clone(),
        _ => node.internal.join(","),
    };
    if !is_set("node-ip") && !node_ip.is_empty() {
        words.push(format!("--node-ip={node_ip}"));
    }
    words
}

/// Makes K3s use its own SQLite instead of the external database, whose credentials must not appear in any argument. With an empty
/// endpoint, `cluster-init` would take effect (`assignManagedDriver` in `pkg/cluster` of K3s).
fn on_sqlite(words: Vec<String>) -> Vec<String> {
    let (mut words, mut kept) = (words.into_iter(), Vec::new());
    while let Some(word) = words.next() {
        match word.strip_prefix('-').and_then(|flag| flag.trim_start_matches('-').strip_prefix("datastore-endpoint")) {
            Some("") => drop(words.next()),
            Some(_) => {}
            None => kept.push(word),
        }
    }
    kept.push("--datastore-endpoint=sqlite://".to_owned());
    kept
}

/// The flag that keeps the API server from calling webhooks, given the user's own arguments for it. No webhook can respond in a clone, and
/// K3s exits if one prevents it from updating its custom resource definitions (`pkg/server` of K3s).
fn without_webhooks(arguments: &[&str]) -> Option<String> {
    let plugins = |flag: &str| -> Vec<&str> {
        let pairs = arguments.iter().filter_map(|argument| argument.split_once('='));
        pairs.filter(|(name, _)| name.trim_matches(['-', '+']) == flag).flat_map(|(_, list)| list.split(',')).collect()
    };
    let (enabled, mut disabled) = (plugins("enable-admission-plugins"), plugins("disable-admission-plugins"));
    // The API server refuses a plugin that is in both lists. Its webhooks then stay active until the health checks delete them.
    disabled.extend(
        ["MutatingAdmissionWebhook", "ValidatingAdmissionWebhook"]
            .into_iter()
            .filter(|plugin| !enabled.contains(plugin)),
    );
    disabled.retain(|plugin| !plugin.is_empty());
    (!disabled.is_empty()).then(|| format!("--kube-apiserver-arg=disable-admission-plugins={}", disabled.join(",")))
}

#[cfg(test)]
mod tests {
    use super::{on_sqlite, without_webhooks};

    #[test]
    fn no_word_of_a_clone_names_the_live_database() {
        let words = "k3s server --datastore-endpoint mysql://a -datastore-endpoint=postgres://b --debug".split(' ');
        assert_eq!(
            on_sqlite(words.map(str::to_owned).collect()).join(" "),
            "k3s server --debug --datastore-endpoint=sqlite://"
        );
    }

    #[test]
    fn the_admission_plugins_of_the_user_stay_as_they_are() {
        let disabled = |arguments: &[&str]| Some(without_webhooks(arguments)?.rsplit('=').next()?.to_owned());
        assert_eq!(disabled(&[]).unwrap(), "MutatingAdmissionWebhook,ValidatingAdmissionWebhook");
        let own =
            ["--disable-admission-plugins=Priority", "enable-admission-plugins+=PodSecurity,MutatingAdmissionWebhook"];
        assert_eq!(disabled(&own).unwrap(), "Priority,ValidatingAdmissionWebhook");
        assert_eq!(disabled(&["enable-admission-plugins=ValidatingAdmissionWebhook,MutatingAdmissionWebhook"]), None);
    }
}

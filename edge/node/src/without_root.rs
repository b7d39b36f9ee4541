//! Finds out which facts of a node are missing because the helper did not run as root.
//!
//! For a process without root, a directory that it may not enter looks like an empty one. This module checks each path
//! that the helper read, reports the denied ones as unread facts, and removes the misleading values from the facts of
//! the node.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use belay_facts::{NodeFacts, NodeRole, Unread, unreadable_file};

/// Facts that are read from the data directory, each with its path there.
const FACTS_IN_DATA: [(&str, &str); 7] = [
    ("node.data_links", "data"),
    ("node.around.manifests", "server/manifests"),
    ("node.around.image_archives", "agent/images"),
    ("node.around.static_pods", "agent/pod-manifests"),
    ("node.around.containerd_templates", "agent/etc/containerd"),
    ("node.around.containerd_drop_ins", "agent/etc/containerd"),
    ("node.encryption", "server/cred"),
];
const CONFIG: &str = "/etc/rancher/k3s/config.yaml";
const FIX: &str = "Run it as root: `sudo belay …`.";

/// Returns the facts that a helper without root could not read, and removes their misleading values from `node`.
/// `denied` says whether the helper may not read a path.
pub(crate) fn remove_facts_that_need_root(node: &mut NodeFacts, denied: &dyn Fn(&Path) -> bool) -> Vec<Unread> {
    if node.helper.uid == 0 || node.role == NodeRole::None {
        return Vec::new();
    }
    let mut unread = UnreadFacts { uid: node.helper.uid, facts: Vec::new() };
    check_config(node, denied, &mut unread);
    let data = PathBuf::from(&node.data_dir);
    for (fact, path) in FACTS_IN_DATA {
        unread.check(fact, &data.join(path), denied);
    }
    unread.check("node.disks.data", &data, denied);
    if node.role == NodeRole::Server {
        for file in ["server/db", "server/db/state.db", "server/db/etcd/member"] {
            unread.check("node.datastore", &data.join(file), denied);
        }
    }
    if let Some(path) = denied_certificate(&data, denied) {
        unread.add_denied("node.certificates", &path);
    }
    if let Some(unit) = &node.unit {
        if node.binary.is_none()
            && let Some(program) = unit.exec.first()
        {
            unread.check("node.binary", Path::new(program.trim_start_matches(['-', '@', ':', '+', '!'])), denied);
        }
        let process = PathBuf::from(format!("/proc/{}", unit.main_pid));
        if unit.main_pid != 0 {
            unread.check("node.process", &process.join("exe"), denied);
            if node.around.as_ref().is_some_and(|around| around.labels.is_some()) {
                unread.check("node.around.labels", &process.join("attr/current"), denied);
            }
        }
    }
    unread.check("node.around.node_password", Path::new("/etc/rancher/node/password"), denied);
    let registries = node.config.last("private-registry").unwrap_or("/etc/rancher/k3s/registries.yaml");
    unread.check("node.around.mirrors", Path::new(registries), denied);
    // The helper reads the kernel log only if the data directory is on a disk; it leaves this fact empty otherwise.
    if node.around.as_ref().is_some_and(|around| around.disk_errors.is_none()) {
        unread.check("node.around.disk_errors", Path::new("/dev/kmsg"), denied);
    }
    if node.around.as_ref().is_some_and(|around| around.firewall.is_none()) {
        unread.check("node.around.firewall", Path::new("/proc/net/ip_tables_names"), denied);
    }
    for role in node.disks.keys() {
        for ability in ["exchange", "reflink"] {
            unread.add(
                &format!("node.disks.{role}.{ability}"),
                "needs root: the test needs a directory that only root can create",
            );
        }
    }
    unread.add("node.helper.open_run", "needs root: only root can read /var/lib/belay/node");
    remove_unread(node, &unread.facts);
    unread.facts
}

/// Whether this process may not read a file or directory. A path that does not exist is not denied.
pub(crate) fn is_denied(path: &Path) -> bool {
    let open = || -> io::Result<()> {
        if fs::metadata(path)?.is_dir() { fs::read_dir(path).map(drop) } else { File::open(path).map(drop) }
    };
    open().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

/// Reports the configuration as unread if one of its files is denied. Such a file may set any key, including the data
/// directory, so the facts from there are unread as well.
fn check_config(node: &mut NodeFacts, denied: &dyn Fn(&Path) -> bool, unread: &mut UnreadFacts) {
    let base = node.config.last("config").unwrap_or(CONFIG).to_owned();
    let unreadable = &mut node.config.unreadable;
    for path in [base.clone(), format!("{base}.d")] {
        let is_listed = unreadable.iter().any(|entry| unreadable_file::path(entry) == Some(&path));
        if denied(Path::new(&path)) && !is_listed {
            unreadable.push(unreadable_file::entry(&path, "needs root"));
        }
    }
    let mut files = unreadable.iter().filter_map(|entry| unreadable_file::path(entry));
    let Some(denied_file) = files.find(|file| denied(Path::new(file))) else { return };
    unread.add_denied("node.config", Path::new(denied_file));
    unread.add_denied("node.process.newer_files", Path::new(denied_file));
    for fact in
        FACTS_IN_DATA.map(|(fact, _)| fact).iter().chain(&["node.datastore", "node.certificates", "node.disks.data"])
    {
        unread.add(fact, &format!("needs root: {denied_file} may specify another data directory"));
    }
}

/// The first certificate, or directory of certificates, that may not be read. If there is one, the list of certificates
/// is incomplete.
fn denied_certificate(data: &Path, denied: &dyn Fn(&Path) -> bool) -> Option<PathBuf> {
    let (tls, agent) = (data.join("server/tls"), data.join("agent"));
    let mut open = vec![tls.clone(), agent.clone()];
    while let Some(dir) = open.pop() {
        if denied(&dir) {
            return Some(dir);
        }
        for path in fs::read_dir(&dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
            if dir == tls && path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|ext| ext == "crt") && denied(&path) {
                return Some(path);
            }
        }
    }
    None
}

/// Replaces the values of unread facts by `None`, if the fact allows that.
fn remove_unread(node: &mut NodeFacts, unread: &[Unread]) {
    let facts: BTreeSet<&str> = unread.iter().map(|unread| unread.fact.as_str()).collect();
    let is_unread = |fact: &str| facts.contains(fact);
    if is_unread("node.datastore") {
        node.datastore = None;
    }
    if is_unread("node.certificates") {
        node.certificates = None;
    }
    if is_unread("node.encryption") {
        node.encryption = None;
    }
    if is_unread("node.process") {
        node.process = None;
    }
    if is_unread("node.process.newer_files")
        && let Some(process) = &mut node.process
    {
        process.newer_files = None;
    }
    if is_unread("node.disks.data") {
        node.disks.remove("data");
    }
    let Some(around) = &mut node.around else { return };
    if is_unread("node.around.manifests") {
        around.manifests = None;
    }
    if is_unread("node.around.image_archives") {
        around.image_archives = None;
    }
    if is_unread("node.around.static_pods") {
        around.static_pods = None;
    }
    if is_unread("node.around.containerd_templates") {
        around.containerd_templates = None;
    }
    if is_unread("node.around.containerd_drop_ins") {
        around.containerd_drop_ins = None;
    }
    if is_unread("node.around.labels") {
        around.labels = None;
    }
}

/// Collects the facts that the helper could not read.
struct UnreadFacts {
    /// The user id of the helper.
    uid: u32,
    facts: Vec<Unread>,
}

impl UnreadFacts {
    /// Adds `fact` if the helper may not read `path`.
    fn check(&mut self, fact: &str, path: &Path, denied: &dyn Fn(&Path) -> bool) {
        if denied(path) {
            self.add_denied(fact, path);
        }
    }

    fn add_denied(&mut self, fact: &str, path: &Path) {
        self.add(fact, &format!("needs root: user {} may not read {}", self.uid, path.display()));
    }

    /// Adds a fact with its reason, unless it has one already.
    fn add(&mut self, fact: &str, why: &str) {
        if !self.facts.iter().any(|unread| unread.fact == fact) {
            self.facts.push(Unread::new(fact, why, Some(FIX.to_owned())));
        }
    }
}

#[cfg(test)]
mod tests;

//! Reads the node's part of the security posture: the settings that K3s runs with, its ports, and the modes of its files. The runner adds
//! the part that requires the API.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use belay_posture::{COMPONENTS, Flags, KUBELET, Ports, Reading, Values, key};
use belay_wire::Fault;

use crate::facts::config::Config;
use crate::facts::launch::with_words_of_k3s;
use crate::facts::process::{k3s_processes, processes};
use crate::facts::unit::Unit;
use crate::files::node_paths::NodePaths;

mod configured;
mod key_files;
mod named_files;
mod sockets;
mod start_log;
#[cfg(test)]
mod tests;

use named_files::NamedFiles;

const API: &str = "kube-apiserver";

/// Each K3s option that disables components, with those components.
const DISABLED_BY: [(&str, &[&str]); 5] = [
    ("disable-apiserver", &[API]),
    ("disable-controller-manager", &["kube-controller-manager"]),
    ("disable-scheduler", &["kube-scheduler"]),
    ("disable-kube-proxy", &["kube-proxy"]),
    ("disable-agent", &[KUBELET, "kube-proxy"]),
];

/// Reads the posture of the K3s that `unit` runs now. What cannot be read is left out.
///
/// # Errors
/// If systemd does not answer.
pub(crate) fn posture(places: &NodePaths, unit: &str, data_dir: &Path) -> Result<Reading, Fault> {
    let unit = with_words_of_k3s(Unit::show(places, unit)?);
    // Both versions on a clone start from one configuration, so it explains no difference between them.
    let config = (!places.is_clone()).then(|| Config::read(places, &unit));
    let is_agent = unit.exec.get(1).map_or_else(|| !data_dir.join("server/cred").exists(), |word| word == "agent");
    let is_agent = is_agent && !places.is_clone();
    let all = processes(places).unwrap_or_default();
    // Do not use the whole control group: it also contains the shims, and a pod may use the host network.
    let mut pids: BTreeSet<u32> =
        k3s_processes(&all, data_dir, &unit.control_group).into_iter().map(|(process, _)| process.pid).collect();
    if unit.main_pid != 0 {
        pids.insert(unit.main_pid);
    }
    let open_paths = sockets::open_files(&places.proc, &pids);

    let log_file = config.as_ref().and_then(|config| config.last("log")).map(PathBuf::from);
    let log_file = log_file.and_then(|file| file.canonicalize().ok()).filter(|file| open_paths.contains(file));
    let components = start_log::flags(places, &unit.invocation, log_file.as_deref(), is_agent);
    let process = places.proc.join(unit.main_pid.to_string());
    let files = NamedFiles::of_process(&process, places.is_clone());

    let mut reading = Reading { values: running_values(&components, &files), ..Reading::default() };
    reading.without = missing_components(config.as_ref(), is_agent);
    key_files::add(&mut reading, data_dir, &kubeconfig(places, config.as_ref(), data_dir));
    let has_etcd = !reading.without.contains("etcd");
    let open = sockets::open_ports(&places.proc, &process, &open_paths).filter(|_| unit.main_pid != 0);
    reading.ports = open.map(|ports| Ports {
        usual: configured::usual_ports(config.as_ref(), is_agent, has_etcd),
        configured: config.as_ref().map(|config| configured::ports(config, data_dir, &files)).unwrap_or_default(),
        ..ports
    });
    if let Some(config) = &config {
        reading.configured = configured::values(config, data_dir, &files);
        // The startup log may have been rotated away. The encryption configuration of K3s still shows whether it encrypts Secrets.
        let k3s_provider =
            configured::own_encryption(config, data_dir, &files).filter(|_| !components.contains_key(API));
        reading.values.extend(k3s_provider.map(|provider| (key::ENCRYPTION.to_owned(), provider)));
    }
    Ok(reading)
}

fn running_values(components: &BTreeMap<String, Flags>, files: &NamedFiles) -> Values {
    let of_component = |name: &str| Some(files.values(name, components.get(name)?, true));
    COMPONENTS.into_iter().filter_map(of_component).flatten().collect()
}

/// `config` is `None` on a clone, which has no kubelet.
fn missing_components(config: Option<&Config>, is_agent: bool) -> BTreeSet<String> {
    let is_disabled = |option: &str| match config {
        Some(config) => configured::is_on(config, option),
        None => option == "disable-agent",
    };
    let disabled = DISABLED_BY.into_iter().filter(|(option, _)| is_disabled(option));
    let of_servers = [API, "kube-controller-manager", "kube-scheduler", "etcd"].into_iter().filter(|_| is_agent);
    disabled.flat_map(|(_, components)| components.iter().copied()).chain(of_servers).map(str::to_owned).collect()
}

/// The administrator's kubeconfig, which K3s writes at each start.
fn kubeconfig(places: &NodePaths, config: Option<&Config>, data_dir: &Path) -> PathBuf {
    let Some(config) = config else { return data_dir.join("clone.yaml") };
    let named = config.last("write-kubeconfig").filter(|path| !path.is_empty());
    named.map_or_else(|| places.etc.join("rancher/k3s/k3s.yaml"), PathBuf::from)
}

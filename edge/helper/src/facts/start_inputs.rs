//! Finds missing inputs that K3s reads only at startup. A running K3s does not need them, so nothing else reveals that neither version
//! could start after a stop.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use belay_facts::NodeRole;

use crate::facts::component_files::named_files;
use crate::facts::discovery::Installation;
use crate::facts::launch::{is_k3s, script};
use crate::facts::servers::why_no_server_answers;
use crate::facts::unit::Unit;
use crate::files::node_paths::NodePaths;

/// The flags with the arguments of components, each with the flag that switches its component off.
const OF_AGENTS: [(&str, &str); 2] = [("kubelet-arg", "disable-agent"), ("kube-proxy-arg", "disable-kube-proxy")];
const OF_SERVERS: [(&str, &str); 5] = [
    ("kube-apiserver-arg", "disable-apiserver"),
    ("kube-controller-manager-arg", "disable-controller-manager"),
    ("kube-cloud-controller-manager-arg", "disable-cloud-controller"),
    ("kube-scheduler-arg", "disable-scheduler"),
    ("etcd-arg", "disable-etcd"),
];

/// Arguments that name a file which the component creates.
const WRITTEN: [&str; 2] = ["log-file", "lock-file"];

/// Subdirectories of the data directory whose files K3s recreates at startup.
const MADE_BY_K3S: [&str; 4] = ["server/tls", "server/cred", "server/etc", "agent"];

/// One message for each input that the next start needs and would not find. A file that this process may not read is not missing.
pub(crate) fn missing_inputs(places: &NodePaths, found: &Installation) -> Vec<String> {
    let config = found.config.facts();
    // A file that cannot be read may set anything. It is a finding of its own.
    if !config.unreadable.is_empty() {
        return Vec::new();
    }
    // `config.refused` already lists these if they are missing.
    let is_reported = |path: &str| named_files(found.config.unmasked()).any(|(.., named)| named.as_os_str() == path);
    let gone = files_to_read(found).into_iter().filter(|(_, path)| is_gone(places, found, path) && !is_reported(path));
    let mut missing: Vec<String> =
        gone.map(|(flag, path)| format!("{path}, which `{flag}` names, is missing")).collect();
    if found.role == NodeRole::Agent {
        missing.extend(missing_to_join(places, found));
    } else if config.is_on("disable-etcd") {
        missing.extend(setting(found, "server").and_then(|url| why_no_server_answers(places, found, url)));
    }
    missing
}

fn setting<'a>(found: &'a Installation, key: &str) -> Option<&'a str> {
    found.config.last(key).filter(|value| !value.trim().is_empty())
}

/// The files without which K3s or one of its components exits, each with the flag that names it. K3s tolerates a missing
/// `private-registry`, `resolv-conf` or `image-credential-provider-config`.
fn files_to_read(found: &Installation) -> Vec<(&'static str, &str)> {
    let is_server = found.role == NodeRole::Server;
    let is_not_disabled = |switch: &str| setting(found, switch) != Some("true");
    let mut flags = vec!["token-file", "vpn-auth-file"];
    if is_server {
        flags.push("agent-token-file");
    }
    if setting(found, "flannel-backend") != Some("none") && is_not_disabled("disable-agent") {
        flags.extend(["flannel-conf", "flannel-cni-conf"]);
    }
    let mut files: Vec<_> = flags.into_iter().filter_map(|flag| Some((flag, setting(found, flag)?))).collect();
    let components = OF_AGENTS.into_iter().chain(OF_SERVERS.into_iter().filter(|_| is_server));
    for (flag, _) in components.filter(|(_, switch)| is_not_disabled(switch)) {
        // If an argument is repeated, the last value wins.
        let arguments = found.config.effective(flag).into_iter();
        let arguments: BTreeMap<&str, &str> =
            arguments.filter_map(|text| text.trim_start_matches('-').split_once('=')).collect();
        let is_read = |name: &str| (name.ends_with("-file") || name.ends_with("config")) && !WRITTEN.contains(&name);
        let is_made = |path: &str| MADE_BY_K3S.iter().any(|dir| Path::new(path).starts_with(found.data_dir.join(dir)));
        let read = arguments.into_iter().filter(|(name, path)| is_read(name) && !is_made(path));
        files.extend(read.map(|(_, path)| (flag, path)));
    }
    files
}

/// Whether the file is missing both for this process and for the running K3s, which may have its own mounts. A relative path depends on the
/// working directory of K3s at that moment, so it is not checked.
pub(crate) fn is_gone(places: &NodePaths, found: &Installation, path: &str) -> bool {
    let Some(below_root) = path.strip_prefix('/') else { return false };
    let of_k3s = places.proc.join(found.unit.main_pid.to_string()).join("root").join(below_root);
    fs::metadata(path).is_err_and(|error| error.kind() != ErrorKind::PermissionDenied) && !of_k3s.exists()
}

/// An agent needs a token even if it has certificates (`parseToken` in `pkg/clientaccess` of K3s), and the address of a
/// server even if it remembers some (`pkg/cli/agent`).
fn missing_to_join(places: &NodePaths, found: &Installation) -> Vec<String> {
    let (mut missing, mut unset) = (Vec::new(), Vec::new());
    match setting(found, "token-file") {
        Some(file) if is_blank(file) => missing.push(format!("{file}, which `token-file` names, is empty")),
        None if setting(found, "token").is_none() => unset.push("no token is set (`token`, `token-file` or K3S_TOKEN)"),
        _ => {}
    }
    match setting(found, "server") {
        Some(url) => missing.extend(why_no_server_answers(places, found, url)),
        None => unset.push("no server is set (`server` or K3S_URL)"),
    }
    // A script that starts K3s can set both where Belay does not see it.
    let starts_k3s_itself =
        |unit: Unit| unit.exec.first().is_some_and(|program| is_k3s(program) && !is_script(program));
    if !unset.is_empty() && Unit::show(places, &found.unit.name).is_ok_and(starts_k3s_itself) {
        missing.extend(unset.into_iter().map(str::to_owned));
    }
    missing
}

/// Whether this is a script, such as `k3s-start.sh`, whose name only resembles that of the K3s binary.
fn is_script(program: &str) -> bool {
    !program.ends_with("/k3s") && script(program).is_some()
}

/// Opens only regular files, because opening a pipe would block.
fn is_blank(file: &str) -> bool {
    Path::new(file).is_file() && fs::read_to_string(file).is_ok_and(|text| text.trim().is_empty())
}

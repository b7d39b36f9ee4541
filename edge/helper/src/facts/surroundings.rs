//! Reads what surrounds K3s on the node: kernel, containerd, manifests, registries, firewall and updates.
//!
//! Most of these facts come from small files. The more complex ones have their own modules in this directory.

use std::fs;
use std::io::ErrorKind;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use belay_facts::{ContainerdTemplate, ForeignK3s, Manifest, NodeRole, Surroundings, Sysctl};
use belay_objects::named_apis;

use crate::facts::connection::connection_needs;
use crate::facts::containerd_config;
use crate::facts::dependents::running_dependents;
use crate::facts::discovery::Installation;
use crate::facts::disk_errors::disk_errors;
use crate::facts::firewall::firewall;
use crate::facts::holds::package_holds;
use crate::facts::kernel_modules::kernel_modules;
use crate::facts::labels::labels;
use crate::facts::launch::role;
use crate::facts::process::{Process, data_root, processes};
use crate::facts::registries::mirrors;
use crate::facts::start_inputs::missing_inputs;
use crate::files::command::run_checked;
use crate::files::node_paths::NodePaths;

/// Limits on the size and the number of manifest files; files beyond them are skipped. The manifests of an entire cluster stay within these
/// limits.
const MAX_MANIFEST_BYTES: u64 = 4 * 1024 * 1024;
const MAX_FILES: usize = 500;

/// The sysctls that a kubelet with `protect-kernel-defaults` requires, and those that pod networking needs.
const SYSCTLS: &str = "kernel/keys/root_maxbytes kernel/keys/root_maxkeys kernel/panic kernel/panic_on_oops kernel/pid_max \
    net/bridge/bridge-nf-call-iptables net/ipv4/conf/all/forwarding net/ipv4/ip_unprivileged_port_start \
    net/ipv6/conf/all/disable_ipv6 net/ipv6/conf/all/forwarding vm/max_map_count vm/overcommit_memory vm/panic_on_oom";

/// `timedatectl` may have to start a service of systemd first.
const TIMEDATECTL_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads small files, and asks systemd.
pub(crate) fn read_surroundings(places: &NodePaths, data_dir: &Path, found: Option<&Installation>) -> Surroundings {
    let number = |path: &str| text(&places.proc.join(path))?.trim().parse().ok();
    let read_counter = |path: &str, key: &str, unit: u64| {
        let text = text(&places.proc.join(path))?;
        let line = text.lines().find_map(|line| line.strip_prefix(key))?;
        Some(line.split_whitespace().next()?.parse::<u64>().ok()? * unit)
    };
    let agent = data_dir.join("agent");
    let selinux = match fs::read_to_string(places.sys.join("fs/selinux/enforce")) {
        Ok(text) => Some(text.trim() == "1"),
        Err(error) => (error.kind() == ErrorKind::NotFound).then_some(false),
    };
    // An agent applies no manifests, not even those that a former server left.
    let is_agent = found.is_some_and(|found| found.role == NodeRole::Agent);
    let (manifests, skipped) =
        if is_agent { Some(Default::default()) } else { manifests(&data_dir.join("server/manifests")) }.unzip();
    let dependents = found.and_then(|found| running_dependents(places, &found.unit).ok());
    Surroundings {
        connection_needs: dependents.as_ref().map(|units| connection_needs(places, units)),
        dependent_units: dependents.map(|units| units.into_iter().map(|unit| unit.name).collect()),
        addresses: addresses(places),
        inotify_instances: number("sys/fs/inotify/max_user_instances"),
        inotify_watches: number("sys/fs/inotify/max_user_watches"),
        cgroup_controllers: cgroup_controllers(places),
        page_size: Some(rustix::param::page_size() as u64),
        cpu_features: cpu_features(places),
        swap: read_counter("meminfo", "SwapTotal:", 1024),
        oom_kills: read_counter("vmstat", "oom_kill ", 1),
        containerd_templates: containerd_templates(&agent.join("etc/containerd")),
        manifests,
        skipped_manifests: skipped.unwrap_or_default(),
        image_disk: super::disk::disk_facts(&agent.join("containerd"), false).ok(),
        image_archives: names(&agent.join("images")).map(|mut names| {
            names.retain(|name| [".tar", ".tar.gz", ".tar.zst", ".tgz", ".zst"].iter().any(|end| name.ends_with(end)));
            names
        }),
        static_pods: names(&agent.join("pod-manifests")),
        auto_updates: auto_updates(places),
        other_units: found.map(|found| found.others.clone()),
        labels: if selinux == Some(true) { labels(places, found) } else { None },
        disk_errors: disk_errors(places, data_dir),
        node_password: node_password(places),
        missing_inputs: found.map(|found| missing_inputs(places, found)),
        mirrors: mirrors(places, found),
        sysctls: sysctls(places),
        modules: kernel_modules(places),
        firewall: firewall(places),
        clock_synchronized: clock_synchronized(places),
        container: text(&places.run.join("systemd/container")).unwrap_or_default().trim().to_owned(),
        package_holds: package_holds(places),
        containerd_drop_ins: containerd_drop_ins(&agent.join("etc/containerd")),
        nvidia_runtime: containerd_config::has_nvidia_runtime(data_dir),
        containerd_config_edited: containerd_config::is_edited(places, data_dir),
        foreign_k3s: if found.is_none() { foreign_k3s(&processes(places).unwrap_or_default()) } else { None },
        // The inspection fills this in, because it depends on the location of the datastore.
        next_boot: None,
        kernel_log: places.kmsg.try_exists().ok(),
        selinux,
    }
}

/// Identifies, from its control group, what runs a K3s that is not managed by a systemd service of this node.
fn foreign_k3s(processes: &[Process]) -> Option<ForeignK3s> {
    let is_k3s = |process: &&Process| {
        let unpacked = process.exe.as_deref().is_some_and(|exe| data_root(exe).is_some());
        unpacked && role(&process.argv).is_some()
    };
    let group = &processes.iter().find(is_k3s)?.cgroup;
    let within = |names: &[&str]| names.iter().any(|name| group.contains(name));
    Some(match () {
        () if within(&["docker", "libpod", "kubepods", "containerd", "lxc"]) => ForeignK3s::Container,
        () if within(&["user@", "user.slice"]) => ForeignK3s::User,
        () => ForeignK3s::Other,
    })
}

/// Whether the node has a password that K3s would accept.
pub(crate) fn node_password(places: &NodePaths) -> Option<bool> {
    match fs::read_to_string(places.etc.join("rancher/node/password")) {
        Ok(text) => Some(!text.trim().is_empty()),
        Err(error) => (error.kind() == ErrorKind::NotFound).then_some(false),
    }
}

/// Reads the sysctls that exist. A kernel without IPv6 or without a module lacks some of them.
fn sysctls(places: &NodePaths) -> Option<Vec<Sysctl>> {
    let mut found = Vec::new();
    for name in SYSCTLS.split_whitespace() {
        match fs::read_to_string(places.proc.join("sys").join(name)) {
            Ok(text) => found.push(Sysctl { name: name.replace('/', "."), value: text.trim().to_owned() }),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(_) => return None,
        }
    }
    Some(found)
}

fn text(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

/// The names in a directory, sorted. Empty if it does not exist, `None` if it cannot be read.
fn names(dir: &Path) -> Option<Vec<String>> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) => return (error.kind() == ErrorKind::NotFound).then(Vec::new),
    };
    let mut names: Vec<String> =
        entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    Some(names)
}

/// The node's addresses: IPv4 from the local entries of the routing table, IPv6 from the list of the interfaces'
/// addresses.
fn addresses(places: &NodePaths) -> Option<Vec<String>> {
    let routes = text(&places.proc.join("net/fib_trie"))?;
    let mut found = Vec::new();
    let mut last = "";
    for line in routes.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            last = address;
        } else if line.starts_with("/32 host LOCAL") && !last.starts_with("127.") {
            found.push(last.to_owned());
        }
    }
    for line in text(&places.proc.join("net/if_inet6")).unwrap_or_default().lines() {
        let hex = line.split_whitespace().next().and_then(|word| u128::from_str_radix(word, 16).ok());
        found.extend(hex.map(Ipv6Addr::from).filter(|address| !address.is_loopback()).map(|a| a.to_string()));
    }
    found.sort();
    found.dedup();
    Some(found)
}

/// The features of the first CPU.
fn cpu_features(places: &NodePaths) -> Option<Vec<String>> {
    let info = text(&places.proc.join("cpuinfo"))?;
    let (_, words) =
        info.lines().find(|line| ["flags", "Features"].iter().any(|key| line.starts_with(key)))?.split_once(':')?;
    let mut found: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
    found.sort();
    Some(found)
}

fn cgroup_controllers(places: &NodePaths) -> Option<Vec<String>> {
    let mut found: Vec<String> = match text(&places.sys.join("fs/cgroup/cgroup.controllers")) {
        Some(words) => words.split_whitespace().map(str::to_owned).collect(),
        None => text(&places.proc.join("cgroups"))?
            .lines()
            .filter(|line| !line.starts_with('#') && line.split_whitespace().last() == Some("1"))
            .filter_map(|line| line.split_whitespace().next().map(str::to_owned))
            .collect(),
    };
    found.sort();
    Some(found)
}

fn containerd_templates(dir: &Path) -> Option<Vec<ContainerdTemplate>> {
    let mut found = Vec::new();
    for name in names(dir)?.into_iter().filter(|name| name.ends_with(".toml.tmpl")) {
        let text = text(&dir.join(&name))?;
        found.push(ContainerdTemplate {
            base: text.contains("template \"base\""),
            data_path: text
                .split("/data/")
                .skip(1)
                .any(|rest| rest.chars().take_while(char::is_ascii_hexdigit).count() == 64),
            runtime_v1: text.contains("io.containerd.runtime.v1.linux"),
            cri_v1: text.contains("io.containerd.grpc.v1.cri"),
            name,
        });
    }
    Some(found)
}

fn containerd_drop_ins(dir: &Path) -> Option<Vec<String>> {
    let mut found = Vec::new();
    for below in ["config-v3.toml.d", "config.toml.d"] {
        let names = names(&dir.join(below))?.into_iter().filter(|name| name.ends_with(".toml"));
        found.extend(names.map(|name| format!("{below}/{name}")));
    }
    Some(found)
}

/// Whether the clock is synchronized, according to systemd. If `timedatectl` does not answer: whether systemd's own
/// time client has set the clock since boot.
fn clock_synchronized(places: &NodePaths) -> Option<bool> {
    let mut command = Command::new(&places.timedatectl);
    let answer = run_checked(command.args(["show", "-p", "NTPSynchronized", "--value"]), TIMEDATECTL_TIMEOUT);
    match answer.as_ref().map(|output| output.stdout.trim()) {
        Ok("yes") => Some(true),
        Ok("no") => Some(false),
        Ok(_) | Err(_) => places.run.join("systemd/timesync/synchronized").exists().then_some(true),
    }
}

/// Reads the manifests that K3s applies: `.yaml`, `.yml` and `.json` in the directory and all directories below it
/// (`pkg/deploy` of K3s).
/// The names of the skipped files come second.
fn manifests(dir: &Path) -> Option<(Vec<Manifest>, Vec<String>)> {
    let (mut found, mut skipped) = (Vec::new(), Vec::new());
    let mut pending = vec![PathBuf::new()];
    while let Some(below) = pending.pop() {
        for name in names(&dir.join(&below))? {
            let file = below.join(&name);
            let path = dir.join(&file);
            let Ok(meta) = fs::metadata(&path) else { continue };
            // `old.yaml.skip` makes K3s skip every `old.yaml` in these directories.
            skipped.extend(name.strip_suffix(".skip").map(str::to_owned));
            let known = [".yaml", ".yml", ".json"].iter().any(|end| name.ends_with(end));
            if meta.is_dir() && file.components().count() < 8 {
                pending.push(file);
            } else if meta.is_file() && known && meta.len() <= MAX_MANIFEST_BYTES && found.len() < MAX_FILES {
                let objects = named_apis(&text(&path)?);
                if !objects.is_empty() {
                    found.push(Manifest { file: file.to_string_lossy().into_owned(), objects });
                }
            }
        }
    }
    found.retain(|manifest| {
        let name = Path::new(&manifest.file).file_name().unwrap_or_default().to_string_lossy();
        !skipped.iter().any(|skipped| *skipped == name)
    });
    found.sort_by(|a, b| a.file.cmp(&b.file));
    Some((found, skipped))
}

/// The files that switch on automatic updates: unattended-upgrades of Debian and Ubuntu, and dnf-automatic of Fedora
/// and RHEL if it installs the updates.
fn auto_updates(places: &NodePaths) -> Option<Vec<String>> {
    let mut found = Vec::new();
    let apt = places.etc.join("apt/apt.conf.d");
    for name in names(&apt)? {
        let file = apt.join(name);
        let on = |line: &str| line.trim().starts_with("APT::Periodic::Unattended-Upgrade \"1\"");
        if text(&file).is_some_and(|text| text.lines().any(on)) {
            found.push(file.to_string_lossy().into_owned());
        }
    }
    let dnf = places.etc.join("dnf/automatic.conf");
    let on = |line: &str| line.replace(' ', "") == "apply_updates=yes";
    if text(&dnf).is_some_and(|text| text.lines().any(on)) {
        found.push(dnf.to_string_lossy().into_owned());
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_control_group_shows_who_runs_a_k3s_without_service() {
        let process = |cgroup: &str| Process {
            pid: 7,
            exe: Some(format!("/home/ada/.rancher/k3s/data/{}/bin/k3s", "a".repeat(64))),
            argv: vec!["/usr/local/bin/k3s".into(), "server".into()],
            cgroup: cgroup.to_owned(),
        };
        let owner = |cgroup: &str| foreign_k3s(&[process(cgroup)]);
        let user = "0::/user.slice/user-1000.slice/user@1000.service/app.slice/k3s-rootless.service\n";
        assert_eq!(owner(user), Some(ForeignK3s::User));
        assert_eq!(owner("0::/system.slice/docker-4f2a.scope\n"), Some(ForeignK3s::Container));
        assert_eq!(owner("0::/openrc/k3s\n"), Some(ForeignK3s::Other));
        assert_eq!(foreign_k3s(&[]), None);
    }

    #[test]
    fn a_missing_or_empty_node_password_does_not_count() {
        let dir = tempfile::tempdir().unwrap();
        let places = NodePaths::under(dir.path());
        let path = places.etc.join("rancher/node/password");
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        assert_eq!(node_password(&places), Some(false));
        fs::write(&path, "\n").unwrap();
        assert_eq!(node_password(&places), Some(false));
        fs::write(&path, "s3cret\n").unwrap();
        assert_eq!(node_password(&places), Some(true));
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        assert_eq!(node_password(&places), None);
    }

    #[test]
    fn existing_files_are_read_and_missing_ones_give_none() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("k3s");
        let write = |path: &Path, text: &str| {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let hash = "a".repeat(64);
        write(&data.join("agent/etc/containerd/config.toml.tmpl"), &format!("root = \"/k3s/data/{hash}/bin\""));
        write(&data.join("agent/images/k3s-airgap-images-amd64.tar.zst"), "");
        write(&data.join("agent/images/.cache.json"), "");
        write(&data.join("server/manifests/own/pdb.yaml"), "apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\n");
        write(&data.join("server/manifests/old.yaml"), "apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\n");
        write(&data.join("server/manifests/old.yaml.skip"), "");
        let templates = containerd_templates(&data.join("agent/etc/containerd")).unwrap();
        assert!(templates[0].data_path && !templates[0].base && !templates[0].cri_v1);
        let manifests = manifests(&data.join("server/manifests")).unwrap();
        assert_eq!(manifests.0.iter().map(|manifest| manifest.file.as_str()).collect::<Vec<_>>(), ["own/pdb.yaml"]);
        assert_eq!(names(&data.join("none")), Some(Vec::new()));
        let places = NodePaths::under(dir.path());
        assert_eq!(cpu_features(&places), None);
        write(
            &places.proc.join("cpuinfo"),
            "processor\t: 0\nFeatures\t: fp asimd aes\n\nprocessor\t: 1\nFeatures\t: fp\n",
        );
        assert_eq!(cpu_features(&places).unwrap(), ["aes", "asimd", "fp"]);
        write(&places.proc.join("cpuinfo"), "vendor_id\t: AuthenticAMD\nflags\t\t: fpu sse4_2\nbugs\t\t: x\n");
        assert_eq!(cpu_features(&places).unwrap(), ["fpu", "sse4_2"]);
        assert_eq!(names(&data.join("agent/images/.cache.json")), None);
    }
}

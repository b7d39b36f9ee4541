//! `inspect`: reads all facts of this node, without judging them.
//!
//! Most kinds of facts have a file of their own in `facts` or `datastore`. This file puts them together.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use belay_config::masked_argv;
use belay_facts::{
    Architecture, BinaryFacts, Cgroup, ConfigFacts, Digest, DiskFacts, HelperFacts, NodeFacts, NodeRole, Surroundings,
    UnitFacts, Unread,
};
use belay_wire::{Fault, Inspection, PemFile};

use crate::datastore::facts::datastore_facts;
use crate::datastore::live::other_file;
use crate::facts::component_files::settings_in_drop_ins;
use crate::facts::discovery::{Installation, host_name};
use crate::facts::disk::disk_facts;
use crate::facts::encryption::encryption;
use crate::facts::flush::mean_flush;
use crate::facts::newer_files::NewerFiles;
use crate::facts::next_boot::next_boot;
use crate::facts::process::process_facts;
use crate::facts::unit::Unit;
use crate::facts::unit_edits::has_unread_edit;
use crate::facts::version::stated_version;
use crate::facts::{containerd_config, links, surroundings};
use crate::files::clock::Now;
use crate::files::command::run_checked;
use crate::files::digests::digest_file;
use crate::files::node_paths::NodePaths;
use crate::node::next_start::refusals;
use crate::node::runs;

/// Reads all facts of the node.
///
/// # Errors
/// If systemd does not answer. Any other fact that cannot be read is `None`, with a note.
pub fn inspect(places: &NodePaths) -> Result<Inspection, Fault> {
    let mut notes = runs::damage_sentences(places);
    let uid = rustix::process::geteuid().as_raw();
    let init = read_trimmed(&places.proc.join("1/comm")).unwrap_or_default();
    let found = if init == "systemd" || init.is_empty() { Installation::find(places)? } else { None };
    if let Some(found) = &found
        && !found.others.is_empty()
    {
        notes.push(format!("other units run K3s as well: {}", found.others.join(", ")));
    }
    let data_dir = found.as_ref().map_or_else(|| places.default_data_dir.clone(), |found| found.data_dir.clone());
    let mut unread = Vec::new();
    let binary = found.as_ref().and_then(|found| binary_facts(&found.unit, &mut unread));
    let newer = found.as_ref().map(|found| NewerFiles::find(places, found)).unwrap_or_default();
    let program_dir = found.as_ref().and_then(|found| found.program_dir(places));
    let programs = program_dir.as_ref().unwrap_or(&data_dir);
    let process = found.as_ref().filter(|f| f.unit.main_pid != 0).and_then(|f| {
        let mut process = process_facts(places, f.unit.main_pid)?;
        process.newer_files = newer.config;
        Some(process)
    });
    let server = found.as_ref().filter(|found| found.role == NodeRole::Server);
    let datastore = server.and_then(|found| datastore_facts(places, found, &mut unread));
    notes.extend(unread.iter().map(|it| it.why.clone()));
    let mut config = found.as_ref().map_or_else(ConfigFacts::default, |found| found.config.facts());
    config.components.extend(settings_in_drop_ins(&data_dir));
    config.refused.extend(found.iter().flat_map(|found| refusals(places, found)));
    let name = found.as_ref().map_or_else(|| host_name(places), |found| found.node_name(places));
    let relocated_dir = datastore.as_ref().and_then(|datastore| datastore.apart.as_ref());
    let disks = disks(places, (&data_dir, relocated_dir.map(PathBuf::from)), binary.as_ref(), uid == 0, &mut notes);
    let open_run = runs::open_runs(places).into_iter().next().map(|run| run.id);
    let node = NodeFacts {
        name,
        role: found.as_ref().map_or(NodeRole::None, |found| found.role),
        boot_id: Now::read(places).boot_id,
        arch: architecture(binary.as_ref()).to_owned(),
        kernel: read_trimmed(&places.proc.join("sys/kernel/osrelease")).unwrap_or_default(),
        os: os_name(places).unwrap_or_default(),
        init,
        cgroup: cgroup(places),
        memory: crate::facts::memory::memory(places),
        data_dir: data_dir.to_string_lossy().into_owned(),
        program_dir: program_dir.as_ref().map(|dir| dir.to_string_lossy().into_owned()),
        unit: found.as_ref().map(|found| unit_facts(places, &found.unit, newer.drop_ins, newer.unit)),
        binary,
        process,
        data_links: links::data_links(programs),
        config,
        datastore,
        certificates: None,
        disks,
        helper: HelperFacts {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uid,
            half_exchanged: open_run.is_none() && data_dir.join(belay_wire::MARKER).exists(),
            open_run,
            needs_approval: places.needs_approval(),
            hooks: crate::facts::hooks::hooks(places),
            asks_for_reboot: crate::facts::reboot::asks_for_reboot(places),
            units_read_only: places.are_units_read_only(),
            // Without root, the coordinator reports that as the single cause of all missing facts.
            unread: if uid == 0 { unread } else { Vec::new() },
        },
        userland: None,
        sandbox_image: containerd_config::sandbox_image(&data_dir),
        encryption: found
            .as_ref()
            .filter(|found| found.role == NodeRole::Server)
            .and_then(|found| encryption(&found.data_dir.join("server"))),
        around: Some(Surroundings {
            next_boot: found.as_ref().and_then(|found| next_boot(places, found, other_file(found))),
            ..surroundings::read_surroundings(places, &data_dir, found.as_ref())
        }),
    };
    let certificates = certificates(&data_dir, node.role, &mut notes);
    Ok(Inspection { certificates, node, notes })
}

/// The text of a small file, without white space around it.
fn read_trimmed(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok().map(|text| text.trim().to_owned())
}

/// The architecture of the K3s binary. The new version needs the same one, whatever this helper was built for. Without K3s, the
/// architecture of the helper.
fn architecture(binary: Option<&BinaryFacts>) -> &'static str {
    let of_program = |binary: &BinaryFacts| {
        let mut header = [0; 20];
        File::open(&binary.resolved).ok()?.read_exact(&mut header).ok()?;
        Architecture::of_program(&header)
    };
    let own = Architecture::of_kernel(std::env::consts::ARCH);
    match binary.and_then(of_program).or(own) {
        Some(architecture) => architecture.name(),
        None => std::env::consts::ARCH,
    }
}

fn os_name(places: &NodePaths) -> Option<String> {
    let release = read_trimmed(&places.etc.join("os-release"))?;
    let name = release.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="))?;
    Some(name.trim_matches(['"', '\'']).to_owned())
}

fn cgroup(places: &NodePaths) -> Option<Cgroup> {
    let root = places.sys.join("fs/cgroup");
    if root.join("cgroup.controllers").exists() {
        Some(Cgroup::V2)
    } else if root.join("unified/cgroup.controllers").exists() {
        Some(Cgroup::Hybrid)
    } else if root.is_dir() {
        Some(Cgroup::V1)
    } else {
        None
    }
}

fn unit_facts(
    places: &NodePaths,
    unit: &Unit,
    newer_drop_ins: Option<Vec<String>>,
    written_since: Option<bool>,
) -> UnitFacts {
    // Belay's own drop-in comes and goes with a run; it must not make a plan stale.
    let drop_ins: Vec<String> =
        unit.drop_ins.iter().filter(|path| !path.ends_with(belay_wire::INTERLOCK)).cloned().collect();
    let mut files = vec![unit.fragment.clone()];
    files.extend(drop_ins.iter().cloned());
    files.extend(unit.environment_files.iter().cloned());
    let mut bytes = Vec::new();
    for file in &files {
        bytes.extend_from_slice(file.as_bytes());
        bytes.push(0);
        bytes.extend(fs::read(file).unwrap_or_default());
    }
    UnitFacts {
        name: unit.name.clone(),
        fragment: unit.fragment.clone(),
        drop_ins,
        digest: Digest::of(&bytes),
        kind: unit.kind.clone(),
        kill_mode: unit.kill_mode.clone(),
        active_state: unit.active_state.clone(),
        sub_state: unit.sub_state.clone(),
        enabled: unit.enabled,
        timeout_stop: unit.timeout_stop,
        main_pid: unit.main_pid,
        invocation: unit.invocation.clone(),
        restarts: unit.restarts,
        exec: masked_argv(&unit.exec),
        last_start: unit.last_start,
        needs_reload: Some(has_unread_edit(places, unit)),
        newer_drop_ins,
        written_since,
        up_after: None,
    }
}

fn binary_facts(unit: &Unit, unread: &mut Vec<Unread>) -> Option<BinaryFacts> {
    let path = unit.program()?.to_owned();
    let mut note = |why: String| {
        unread.push(Unread::new("node.binary", why, Some(format!("Try it on the node: `{path} --version`."))))
    };
    let resolved = match fs::canonicalize(&path) {
        Ok(resolved) => resolved,
        Err(error) => {
            note(format!("the binary {path} could not be resolved: {error}"));
            return None;
        }
    };
    let (digest, size) = match digest_file(&resolved) {
        Ok(read) => read,
        Err(error) => {
            note(format!("the binary {path} could not be read: {error}"));
            return None;
        }
    };
    // Executing the installed binary is safe: K3s runs from it already, and `--version` does not make it extract its
    // files.
    let version = match run_checked(Command::new(&resolved).arg("--version"), Duration::from_secs(30)) {
        Ok(output) => stated_version(&output.stdout),
        Err(error) => {
            note(format!("the version of {path} could not be determined: {error}"));
            None
        }
    };
    Some(BinaryFacts { path, resolved: resolved.to_string_lossy().into_owned(), digest, size, version })
}

fn disks(
    places: &NodePaths,
    (data_dir, relocated_dir): (&Path, Option<PathBuf>),
    binary: Option<&BinaryFacts>,
    is_root: bool,
    notes: &mut Vec<String>,
) -> BTreeMap<String, DiskFacts> {
    let binary = binary.and_then(|binary| Path::new(&binary.resolved).parent().map(Path::to_path_buf));
    let roles = [
        ("data", Some(data_dir.to_path_buf())),
        ("binary", binary),
        ("state", Some(places.state.clone())),
        ("datastore", relocated_dir),
    ];
    let mut disks = BTreeMap::new();
    for (role, path) in roles.into_iter().filter_map(|(role, path)| Some((role, path?))) {
        match disk_facts(&path, is_root) {
            Ok(mut facts) => {
                facts.flush = mean_flush(places, &path);
                disks.insert(role.to_owned(), facts);
            }
            Err(error) => notes.push(format!("the file system of {} could not be queried: {error}", path.display())),
        }
    }
    disks
}

/// Certificates in `server/tls` that K3s neither uses nor renews, but may leave there (commits 2e4e7cf2c and 4b2ab8b51 of K3s).
/// The files with these names in `agent/` are in use.
const ABANDONED: [&str; 3] = ["client-kube-proxy.crt", "client-k3s-controller.crt", "client-cloud-controller.crt"];

/// The public certificates of the server and of the agent, never a key. A node that was a server before still has that
/// server's, which an agent does not use.
fn certificates(data_dir: &Path, role: NodeRole, notes: &mut Vec<String>) -> Vec<PemFile> {
    let mut dirs = vec![data_dir.join("agent")];
    if role != NodeRole::Agent {
        let tls = data_dir.join("server/tls");
        let below = fs::read_dir(&tls).into_iter().flatten().flatten().map(|entry| entry.path());
        dirs.extend(below.filter(|path| path.is_dir()));
        dirs.push(tls);
    }
    let entries = dirs.iter().flat_map(|dir| fs::read_dir(dir).into_iter().flatten().flatten());
    let mut files: Vec<PathBuf> =
        entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|ext| ext == "crt")).collect();
    files.retain(|path| !ABANDONED.iter().any(|name| *path == data_dir.join("server/tls").join(name)));
    files.sort_unstable();
    let mut pems = Vec::new();
    for path in files {
        let name = path.to_string_lossy().into_owned();
        match fs::read_to_string(&path) {
            Ok(pem) => pems.push(PemFile { path: name, pem: public_part(&pem) }),
            Err(error) => notes.push(format!("the certificate {name} could not be read: {error}")),
        }
    }
    pems
}

/// Only the certificates of a PEM file, in case somebody keeps a key in the same file.
pub(super) fn public_part(pem: &str) -> String {
    let mut kept = String::new();
    let mut inside = false;
    for line in pem.lines() {
        inside |= line == "-----BEGIN CERTIFICATE-----";
        if inside {
            kept.push_str(line);
            kept.push('\n');
        }
        inside &= line != "-----END CERTIFICATE-----";
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_beside_a_certificate_stays_on_the_node() {
        let pem = "-----BEGIN EC PRIVATE KEY-----\ncanary\n-----END EC PRIVATE KEY-----\n-----BEGIN CERTIFICATE-----\nMII\n-----END CERTIFICATE-----\nnote\n";
        assert_eq!(public_part(pem), "-----BEGIN CERTIFICATE-----\nMII\n-----END CERTIFICATE-----\n");
    }

    #[test]
    fn certificates_that_k3s_has_abandoned_do_not_count() {
        let dir = tempfile::tempdir().unwrap();
        let used = ["agent/client-kube-proxy.crt", "server/tls/client-admin.crt"].map(|name| dir.path().join(name));
        for path in used.iter().chain(&ABANDONED.map(|name| dir.path().join("server/tls").join(name))) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        let found = certificates(dir.path(), NodeRole::Server, &mut Vec::new());
        assert_eq!(found.iter().map(|pem| PathBuf::from(&pem.path)).collect::<Vec<_>>(), used);
    }

    #[test]
    fn the_version_is_the_whole_tag() {
        let version = stated_version("k3s version v1.36.1+k3s1 (706aea60)\ngo version go1.26.8\n");
        assert_eq!(version.unwrap().tag(), "v1.36.1+k3s1");
        assert_eq!(stated_version("k3s version dev\n"), None);
    }
}

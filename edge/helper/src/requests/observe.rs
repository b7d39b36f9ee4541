//! `observe`: what the unit and its process are doing now. The coordinator asks several times a second.

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use belay_wire::{Fault, Observation};

use crate::datastore::etcd;
use crate::facts::process::{K3sRole, Process, k3s_processes, process_facts, processes};
use crate::facts::unit::Unit;
use crate::files::clock::Now;
use crate::files::digests::DigestCache;
use crate::files::node_paths::NodePaths;

/// Reads one observation. `digests` has the files that were hashed before. Without it, the running executable is not
/// hashed.
///
/// # Errors
/// If systemd does not answer.
pub fn observe(
    places: &NodePaths,
    unit: &str,
    data_dir: &Path,
    digests: Option<&DigestCache>,
) -> Result<Observation, Fault> {
    let unit = Unit::show(places, unit)?;
    let process = (unit.main_pid != 0).then(|| process_facts(places, unit.main_pid)).flatten();
    // Reads the executable through `/proc`, because its path can name another file by now.
    let running = process.as_ref().map(|process| places.proc.join(process.pid.to_string()).join("exe"));
    let now = Now::read(places);
    Ok(Observation {
        queued: unit.is_down() && unit.job != 0,
        active_state: unit.active_state,
        sub_state: unit.sub_state,
        result: unit.result,
        invocation: unit.invocation,
        restarts: unit.restarts,
        main_pid: unit.main_pid,
        exe_digest: running.zip(digests).and_then(|(path, digests)| digests.digest(&path).ok()),
        data_hash: process.as_ref().and_then(|process| process.data_hash.clone()),
        exe: process.map(|process| process.exe),
        containerd: containerd(places, data_dir),
        etcd: etcd::basic_facts(&data_dir.join("server")).ok(),
        boot_id: now.boot_id,
        uptime: now.uptime,
        wall: now.wall,
    })
}

/// Whether K3s' own containerd accepts a connection. `None` if there is neither its socket nor its process: on a server
/// without an agent, with another container runtime, or with a kubelet that needs none.
pub(crate) fn containerd(places: &NodePaths, data_dir: &Path) -> Option<bool> {
    let socket = places.run.join("k3s/containerd/containerd.sock");
    let has_socket = socket.exists();
    if has_socket && accepts(socket) {
        return Some(true);
    }
    let is_running = || processes(places).is_ok_and(|all| k3s_processes(&all, data_dir, "").iter().any(is_containerd));
    (has_socket || is_running()).then_some(false)
}

fn is_containerd((_, role): &(Process, K3sRole)) -> bool {
    *role == K3sRole::Containerd
}

/// Connects in a thread of its own. If the socket's owner is stopped and the backlog is full, connecting blocks for
/// ever.
fn accepts(socket: PathBuf) -> bool {
    let (answer, answered) = mpsc::channel();
    thread::spawn(move || answer.send(UnixStream::connect(socket).is_ok()));
    answered.recv_timeout(Duration::from_millis(500)).unwrap_or(false)
}

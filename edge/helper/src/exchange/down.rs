//! Whether K3s is down: none of its processes runs, and no process has its datastore open.

use std::fs::{self, OpenOptions};

use crate::datastore::locks;
use crate::facts::credentials::api_port;
use crate::facts::discovery::Installation;
use crate::facts::listeners::listeners;
use crate::facts::process::{K3sRole, Process, holds_socket, k3s_processes, processes};
use crate::facts::unit::Unit;
use crate::files::fault::{Attempt as _, refused};
use crate::files::optional::if_exists;
use crate::node::step::Step;
use belay_wire::Fault;

/// The result of one check whether K3s is down.
pub(crate) struct Down {
    pub unit: Unit,
    /// What shows that K3s is not down; empty if it is.
    pub blockers: Vec<String>,
    /// A containerd of K3s that still runs.
    pub containerd: Option<Process>,
}

impl Down {
    /// Checks systemd, the processes, the listening sockets and the locks of the datastore, once.
    pub(crate) fn check(step: &Step<'_>) -> Result<Self, Fault> {
        let places = step.places;
        let found = Installation::of_unit(places, &step.target().unit)?;
        let unit = found.unit.clone();
        let mut blockers = Vec::new();
        if !unit.is_down() {
            blockers.push(format!("{} is {} ({})", unit.name, unit.active_state, unit.sub_state));
        }
        // Between two attempts a crash-looping unit has no process, but its next start is queued. At boot the queued
        // job is the start that waits for Belay.
        if unit.job != 0 && !step.at_boot {
            blockers.push(format!("a job is queued for {}", unit.name));
        }
        let cgroup = if unit.control_group.is_empty() {
            format!("/system.slice/{}", unit.name)
        } else {
            unit.control_group.clone()
        };
        let all = processes(places)?;
        let mut running = k3s_processes(&all, &step.program_dir(), &cgroup);
        // While the unit is active, listing its processes adds no information.
        if unit.active_state != "active" {
            for (process, role) in &running {
                blockers.push(format!("process {} ({}) is running", process.pid, role_name(*role)));
            }
        }
        running.retain(|(_, role)| *role == K3sRole::Containerd);
        let inner = step.program_dir().join("data").to_string_lossy().into_owned();
        let of_k3s = |process: &&Process| process.exe.as_deref().is_some_and(|exe| exe.starts_with(&inner));
        let of_k3s: Vec<&Process> = all.iter().filter(of_k3s).collect();
        // To answer this, the kernel searches its table of all connections. That takes milliseconds in which the API is
        // down, so ask only if a process exists that could listen.
        let ports: &[u16] = if of_k3s.is_empty() { &[] } else { &[api_port(&found), 6443, 2379, 2380] };
        for (port, inode) in listeners(&places.proc, ports) {
            if let Some(owner) = of_k3s.iter().find(|process| holds_socket(places, process.pid, inode)) {
                blockers.push(format!("process {} listens on port {port}", owner.pid));
            }
        }
        // A rollback moves the `server` directory aside unchanged, so another process that reads the datastore, such as an open `sqlite3`
        // shell, does no harm.
        if blockers.is_empty() && !step.run().is_rolling_back() {
            blockers.extend(locked_by_another(step)?);
        }
        Ok(Self { unit, blockers, containerd: running.pop().map(|(process, _)| process) })
    }

    /// Refuses the step unless K3s is down.
    pub(crate) fn require(step: &Step<'_>) -> Result<Unit, Fault> {
        let down = Self::check(step)?;
        match down.blockers.first() {
            None => Ok(down.unit),
            Some(_) => Err(refused(format!("K3s has not stopped: {}", down.blockers.join("; ")))),
        }
    }
}

fn role_name(role: K3sRole) -> &'static str {
    match role {
        K3sRole::Server => "a K3s server",
        K3sRole::Agent => "a K3s agent",
        K3sRole::Containerd => "K3s' containerd",
        K3sRole::Child => "a K3s component",
    }
}

/// Which file of the datastore another process has locked, if any. Tests it by taking an exclusive lock as the
/// datastore's owner does. Opening the database instead could create SQLite's log and its index.
fn locked_by_another(step: &Step<'_>) -> Result<Option<String>, Fault> {
    for (name, lock) in locks(step.target().datastore) {
        let path = step.home().at(name);
        if matches!(if_exists(fs::metadata(&path)), Ok(None)) {
            continue;
        }
        let file = OpenOptions::new().read(true).write(true).open(&path);
        if file.is_err() && step.is_aside_mode() {
            continue;
        }
        let file = file.attempt(|| format!("{} could not be opened", path.display()))?;
        match lock.take(&file) {
            Ok(()) => {}
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => {
                return Ok(Some(format!("another process has {} locked", path.display())));
            }
            Err(error) => return Err(error).attempt(|| format!("{} could not be locked", path.display())),
        }
    }
    Ok(None)
}

/// Whether `ended` is still the unit's last invocation. systemd forgets the invocation ID when it unloads the unit.
pub(crate) fn is_last_invocation(ended: &str, unit: &Unit) -> bool {
    unit.invocation.is_empty() || unit.invocation == ended
}

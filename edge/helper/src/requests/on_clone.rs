//! Requests for the clone of a rehearsal. The helper answers them as for any node, but replaces their paths first, so that
//! none of them can change the live K3s.

use std::net::SocketAddr;
use std::path::Path;

use belay_facts::{DatastoreKind, Span};
use belay_wire::{CLONE_UNIT, Fault, Op, Reply, Request};

use crate::clone::HeldClone;
use crate::clone::relay::{in_network_of, listen};
use crate::datastore::etcd;
use crate::datastore::home::Home;
use crate::datastore::hot_file;
use crate::facts::credentials::credentials_of;
use crate::facts::process::{process_facts, processes};
use crate::files::fault::refused;
use crate::files::node_paths::NodePaths;
use crate::files::tree::size_of;
use crate::node::runs::all_runs;

/// The clone of one channel. Dropping it removes the clone.
pub(crate) struct ChannelClone {
    held: HeldClone,
    relay: Option<SocketAddr>,
}

impl ChannelClone {
    pub(crate) fn take(machine: &NodePaths) -> Result<Self, Fault> {
        Ok(Self { held: HeldClone::take(machine)?, relay: None })
    }

    /// Answers a request for the clone. `as_usual` answers a request on a node with the given paths.
    pub(crate) fn answer(
        &mut self,
        machine: &NodePaths,
        mut request: Request,
        as_usual: &mut dyn FnMut(&NodePaths, &Request) -> Result<Reply, Fault>,
    ) -> Result<Reply, Fault> {
        let (clone, server) = (machine.of_clone(), machine.clone_data().join("server"));
        match &mut request {
            Request::RemoveClone => return self.held.remove().map(|()| Reply::Noted),
            Request::Usage => return usage(machine),
            Request::Credentials => {
                let relay = self.relay.map_or_else(|| listen(machine), Ok)?;
                self.relay = Some(relay);
                return Ok(Reply::Credentials(Box::new(credentials_of(&server, relay.to_string())?)));
            }
            Request::WriteBackup { .. } | Request::AdoptBackup { .. } | Request::Earlier { .. } => {
                return as_usual(&machine.of_clone_source(), &request);
            }
            Request::Mutate(mutation) => match mutation.op {
                // This step reads the original.
                Op::MakeClone(_) => {}
                // There is only one watchdog timer, and it belongs to the live K3s.
                Op::ArmGuard(_) => return Err(refused("a clone has no rollback watchdog")),
                _ => mutation.target = machine.clone_target(&mutation.target),
            },
            Request::Observe { unit, data_dir, .. }
            | Request::StartupWork { unit, data_dir }
            | Request::Posture { unit, data_dir }
            | Request::Log { unit, data_dir, .. }
            | Request::RecentLog { unit, data_dir, .. } => {
                CLONE_UNIT.clone_into(unit);
                *data_dir = machine.clone_data().to_string_lossy().into_owned();
            }
            Request::Held | Request::Load | Request::Renew { .. } => {}
            _ => return Err(refused("a clone does not support this request")),
        }
        let mut reply = as_usual(&clone, &request)?;
        // That observation was made in the host's network, where the live etcd answered. Repeat it in the clone's network.
        if let Reply::Observation(seen) = &mut reply
            && seen.etcd.is_some()
        {
            seen.etcd = in_network_of(&clone, || etcd::basic_facts(&server).ok()).flatten();
        }
        Ok(reply)
    }
}

fn usage(machine: &NodePaths) -> Result<Reply, Fault> {
    let clone = machine.of_clone();
    let target = all_runs(&clone).pop().and_then(|run| run.target).ok_or_else(|| refused("there is no clone yet"))?;
    let target = machine.clone_target(&target);
    let home = Home::live(machine.clone_data().join("server"), target.database.as_deref());
    let log = if target.datastore == DatastoreKind::Sqlite { size_of(&home.at("db/state.db-wal")) } else { 0 };
    let pids: Vec<u32> = processes(&clone)?.into_iter().map(|process| process.pid).collect();
    let running = pids.iter().filter_map(|pid| process_facts(&clone, *pid));
    let (ran, waited) = scheduled_times(&clone.proc, &pids);
    Ok(Reply::Usage {
        ran,
        waited,
        memory: running.map(|process| process.resident).sum(),
        datastore: size_of(&home.at(hot_file(target.datastore))) + log,
        disk: size_of(&machine.clone_data()),
    })
}

/// Adds up the first two fields of each thread's `schedstat`, which are nanoseconds (the kernel's `sched-stats.rst`).
fn scheduled_times(proc: &Path, pids: &[u32]) -> (Span, Span) {
    let threads = pids.iter().filter_map(|pid| proc.join(format!("{pid}/task")).read_dir().ok()).flatten().flatten();
    let lines: Vec<String> =
        threads.filter_map(|it| std::fs::read_to_string(it.path().join("schedstat")).ok()).collect();
    let sum = |field| {
        lines
            .iter()
            .filter_map(|line| line.split(' ').nth(field)?.parse::<u64>().ok())
            .map(|nanos| Span::millis(nanos / 1_000_000))
            .sum()
    };
    (sum(0), sum(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_of_all_threads_are_added_up() {
        let proc = tempfile::tempdir().unwrap();
        for (thread, line) in [
            ("7/task/7", "2000000000 9000000000 5\n"),
            ("7/task/8", "1000000000 1000000000 2\n"),
            ("9/task/9", "5000000000 0 1\n"),
        ] {
            std::fs::create_dir_all(proc.path().join(thread)).unwrap();
            std::fs::write(proc.path().join(thread).join("schedstat"), line).unwrap();
        }
        assert_eq!(scheduled_times(proc.path(), &[7, 11]), (Span::seconds(3), Span::seconds(10)));
    }
}

//! The only way into the network of a clone: a port on the machine's loopback that leads to the clone's API.

use std::fs::{self, File};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::{io, thread};

use belay_wire::Fault;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::clone::launch::Launch;
use crate::facts::process::processes;
use crate::files::fault::Attempt as _;
use crate::files::node_paths::NodePaths;

/// Every user of the machine can connect, and each connection takes two threads.
const MAX_CONNECTIONS: usize = 128;

/// Listens until this helper exits. Each start of the clone has a new network namespace, so every connection looks it up again.
pub(crate) fn listen(machine: &NodePaths) -> Result<SocketAddr, Fault> {
    let what = || "no port could be opened for the API of the clone";
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).attempt(what)?;
    let address = listener.local_addr().attempt(what)?;
    let shared = Arc::new((machine.of_clone(), Launch::read(machine)?.api));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // Each open connection holds one reference to `shared`.
            if Arc::strong_count(&shared) > MAX_CONNECTIONS {
                continue;
            }
            let shared = Arc::clone(&shared);
            thread::spawn(move || {
                let (clone, api) = shared.as_ref();
                if let Some(Ok(server)) = in_network_of(clone, || TcpStream::connect(api)) {
                    thread::scope(|scope| {
                        scope.spawn(|| pass_on(&client, &server));
                        pass_on(&server, &client);
                    });
                }
            });
        }
    });
    Ok(address)
}

/// An error means that one side has gone, and the other one learns of it by the shutdown.
fn pass_on(mut from: &TcpStream, mut to: &TcpStream) {
    let _ = to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to));
    let _ = to.shutdown(Shutdown::Both);
}

/// Runs `act` in the clone's network namespace. `None` while no process of the clone has its own namespace.
pub(crate) fn in_network_of<T: Send>(clone: &NodePaths, act: impl FnOnce() -> T + Send) -> Option<T> {
    let network_of = |process: &str| clone.proc.join(process).join("ns/net");
    // The live API has the same address and accepts the same credentials. systemd starts a process in the host's network namespace, so
    // check that the opened file refers to a different one.
    let live = [fs::metadata(network_of("1")).ok()?.ino(), fs::metadata(network_of("self")).ok()?.ino()];
    let mut opened =
        processes(clone).ok()?.into_iter().filter_map(|process| File::open(network_of(&process.pid.to_string())).ok());
    let network = opened.find(|file| file.metadata().is_ok_and(|meta| !live.contains(&meta.ino())))?;
    // Use a separate thread, because it never leaves that namespace again.
    let enter = || move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).ok().map(|()| act());
    thread::scope(|scope| scope.spawn(enter).join().ok().flatten())
}

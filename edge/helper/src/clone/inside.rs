//! Runs inside the clone's unit: checks that it is isolated, and then executes K3s.
//!
//! If systemd cannot create a network namespace, it starts the unit without one (`PrivateNetwork=` in systemd.exec(5)). A clone in the
//! node's own network would be a second K3s with the same identity, so nothing starts before this check.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use belay_wire::Fault;

use crate::clone::launch::Launch;
use crate::clone::loopback::add_addresses;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;

/// The kernel adds these interfaces to every new network namespace once their tunnel module is loaded. They are down and lead nowhere.
const FALLBACKS: [&str; 9] =
    ["tunl0", "sit0", "gre0", "gretap0", "erspan0", "ip_vti0", "ip6_vti0", "ip6tnl0", "ip6gre0"];

/// Replaces this process with the clone's K3s. Returns only if that fails.
#[must_use]
pub fn become_clone(places: &NodePaths) -> Fault {
    match prepare(places) {
        Ok(launch) => {
            let Some((program, arguments)) = launch.words.split_first() else { return refused("the clone has no K3s") };
            let error = Command::new(program).args(arguments).envs(launch.environment).exec();
            refused(format!("{program} could not be started: {error}"))
        }
        Err(fault) => fault,
    }
}

fn prepare(places: &NodePaths) -> Result<Launch, Fault> {
    let launch = Launch::read(places)?;
    ensure_mounted(&launch.mounts)?;
    ensure_isolated(places, &launch.host_network)?;
    add_addresses(&launch.addresses)?;
    Ok(launch)
}

/// Refuses to continue if K3s would see live files: an old systemd ignores settings that it does not know.
fn ensure_mounted(mounts: &[(PathBuf, PathBuf)]) -> Result<(), Fault> {
    let file_id = |path: &Path| fs::metadata(path).map(|meta| (meta.dev(), meta.ino())).ok();
    match mounts.iter().find(|(clone_dir, live)| file_id(clone_dir).is_none() || file_id(clone_dir) != file_id(live)) {
        Some((_, live)) => {
            Err(refused(format!("systemd did not isolate the clone: it can access the live {}", live.display())))
        }
        None => Ok(()),
    }
}

/// Refuses to continue if this process could reach anything over the network.
fn ensure_isolated(places: &NodePaths, host_network: &str) -> Result<(), Fault> {
    let path = places.proc.join("self/ns/net");
    let own = fs::read_link(&path).attempt(|| format!("{} could not be read", path.display()))?;
    if host_network.is_empty() || own.to_string_lossy() == host_network {
        return Err(refused("systemd did not isolate the clone: it is in the host's network namespace"));
    }
    let read = |name: &str| {
        let path = places.proc.join("self/net").join(name);
        fs::read_to_string(&path).attempt(|| format!("{} could not be read", path.display()))
    };
    // Two lines of titles, then `  eth0: 1234 …`.
    let interfaces = read("dev")?;
    let mut interfaces = interfaces.lines().skip(2).filter_map(|line| Some(line.split_once(':')?.0.trim()));
    if let Some(other) = interfaces.find(|name| *name != "lo" && !FALLBACKS.contains(name)) {
        return Err(refused(format!("systemd did not isolate the clone: it has the network interface {other}")));
    }
    // One line of titles, then a line for each route.
    if read("route")?.lines().count() > 1 {
        return Err(refused("systemd did not isolate the clone: its network has a route"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    const DEV: &str = "Inter-|   Receive\n face |bytes\n    lo:       0       0\n";
    const ROUTE: &str = "Iface\tDestination\tGateway\n";

    fn answer(own: &str, dev: &str, route: &str) -> Result<(), String> {
        let root = tempfile::tempdir().unwrap();
        let places = NodePaths::under(root.path());
        for dir in ["self/ns", "self/net"] {
            fs::create_dir_all(places.proc.join(dir)).unwrap();
        }
        symlink(own, places.proc.join("self/ns/net")).unwrap();
        fs::write(places.proc.join("self/net/dev"), dev).unwrap();
        fs::write(places.proc.join("self/net/route"), route).unwrap();
        ensure_isolated(&places, "net:[1]").map_err(|fault| fault.message)
    }

    #[test]
    fn a_clone_that_could_reach_something_does_not_start() {
        assert_eq!(answer("net:[2]", DEV, ROUTE), Ok(()));
        assert_eq!(answer("net:[2]", &format!("{DEV} tunl0:  0 0\n"), ROUTE), Ok(()), "a module is loaded");
        let said = answer("net:[1]", DEV, ROUTE).unwrap_err();
        assert!(said.contains("in the host's network namespace"), "{said}");
        let said = answer("net:[2]", &format!("{DEV}  eth0:  1 2\n"), ROUTE).unwrap_err();
        assert!(said.contains("interface eth0"), "{said}");
        let said = answer("net:[2]", DEV, &format!("{ROUTE}lo\t00000000\t0100000A\n")).unwrap_err();
        assert!(said.contains("has a route"), "{said}");
    }

    #[test]
    fn a_clone_that_sees_live_files_does_not_start() {
        let dir = tempfile::tempdir().unwrap();
        let [own, live] = ["own", "live"].map(|name| dir.path().join(name));
        fs::create_dir(&own).unwrap();
        fs::create_dir(&live).unwrap();
        assert!(ensure_mounted(&[(own.clone(), live)]).unwrap_err().message.contains("it can access the live"));
        assert_eq!(ensure_mounted(&[(own.clone(), dir.path().join("./own"))]), Ok(()));
        assert!(ensure_mounted(&[(dir.path().join("gone"), dir.path().join("gone"))]).is_err());
    }
}

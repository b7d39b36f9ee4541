//! What an earlier state of the server says about its cluster and its node. All of it comes from the copy, because the
//! present state may be gone.

use std::path::Path;

use belay_facts::{CopyKind, DatastoreKind};
use belay_wire::{Credentials, Earlier, EarlierNode, Fault};

use crate::backups::restorable::{find_restorable, server_dir_in_backup};
use crate::backups::stored_cluster::{StoredCluster, StoredNode};
use crate::backups::stored_installation::installation_in_backup;
use crate::datastore::home::Home;
use crate::datastore::{Datastore, etcd};
use crate::facts::credentials::{address, credentials_of};
use crate::facts::discovery::Installation;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;

/// Flags that name addresses of this machine. K3s does not start if the machine lacks one of them.
const ADDRESS_FLAGS: [&str; 3] = ["node-ip", "bind-address", "advertise-address"];

/// Reads the rollback copy or the backup of `run`.
pub(crate) fn earlier(places: &NodePaths, what: CopyKind, run: &str) -> Result<Earlier, Fault> {
    let (state, run) = find_restorable(places, what, run)?;
    let target = run.target.as_ref().ok_or_else(|| refused("that run did not change any node"))?;
    let path = Path::new(&state.path);
    let (server, datastore, found) = match what {
        CopyKind::Kept => {
            let home = Home::copied(&state.path, run.kept.as_ref().and_then(|kept| kept.apart.as_ref()));
            (path.to_path_buf(), Datastore::of_home(&home, state.datastore), None)
        }
        CopyKind::Backup => {
            let stored = path.join(state.datastore.stored_name());
            let server = server_dir_in_backup(path, Path::new(&target.data_dir))?;
            (server, Datastore::stored(&stored, state.datastore), installation_in_backup(places, path))
        }
    };
    let reading = || format!("the datastore in {} could not be read", state.path);
    let cluster = StoredCluster::read(&datastore.attempt(reading)?).attempt(reading)?;
    // The configuration on this machine counts, if there is one: a restore takes only missing files from the backup.
    let live = Installation::of_unit(places, &target.unit).ok().filter(|found| !found.unit.exec.is_empty());
    let found = live.or(found);
    let mut needs = Vec::new();
    if let Some(found) = &found {
        for flag in ADDRESS_FLAGS {
            let named = found.config.last(flag).into_iter().flat_map(|value| value.split(','));
            needs.extend(named.filter(|value| is_own_address(value)).map(|value| (value.to_owned(), flag.to_owned())));
        }
    }
    let members = match (what, state.datastore) {
        (CopyKind::Backup, DatastoreKind::Etcd) => etcd::peer_addresses(&path.join(state.datastore.stored_name())),
        _ => Vec::new(),
    };
    if let [(_, address)] = members.as_slice() {
        needs.push((address.clone(), "etcd".to_owned()));
    }
    let configured = found.as_ref().and_then(|found| found.config.last("node-name")).map(str::to_lowercase);
    let stored_node = cluster.node("").cloned().unwrap_or_default();
    Ok(Earlier {
        nodes: cluster.nodes.iter().map(|node| node.name.clone()).collect(),
        machines: cluster.nodes.iter().map(machine).collect(),
        cluster: cluster.id,
        members,
        named: configured.is_some(),
        name: configured.unwrap_or(stored_node.name),
        addresses: stored_node.addresses,
        needs,
        credentials: credentials_in(&server, found.as_ref())?,
    })
}

fn machine(node: &StoredNode) -> EarlierNode {
    EarlierNode { name: node.name.clone(), roles: node.roles.clone(), address: node.addresses.first().cloned() }
}

fn is_own_address(value: &str) -> bool {
    value.parse::<std::net::IpAddr>().is_ok_and(|address| !address.is_unspecified() && !address.is_loopback())
}

/// The administrator's credentials in that state. They are valid again once the state is restored.
fn credentials_in(server: &Path, found: Option<&Installation>) -> Result<Credentials, Fault> {
    credentials_of(server, found.map_or_else(|| "127.0.0.1:6443".to_owned(), address))
}

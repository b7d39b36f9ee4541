//! Verifies that the servers which a restore leaves out cannot continue as a second cluster.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use belay_facts::{Destination, ErrorCode, Facts, KubeNode};
use belay_plan::Members;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::error::Error;
use crate::logins::link::open_link;
use crate::logins::options::NodeOptions;
use crate::logins::reach::reach_each;

const API_PORT: u16 = 6443;
const ETCD_PEER_PORT: u16 = 2380;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether K3s runs on a server.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ServerState {
    Running,
    /// K3s is stopped, or nothing at all answers at the server's address.
    Down,
    Unknown(String),
}

/// The result of logging in to the server.
enum Login {
    Answered(ServerState),
    Unreachable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Port {
    Open,
    Closed,
    Unreachable,
}

/// The servers that keep their data. `current` are the nodes that the API lists, and `in_backup` those in the backup.
pub fn remaining_servers(members: &Members, current: &[KubeNode], in_backup: &[KubeNode]) -> Vec<KubeNode> {
    let server = |name: &String| {
        let named = |nodes: &[KubeNode]| nodes.iter().find(|node| node.name == *name).cloned();
        let (current, in_backup) = (named(current), named(in_backup));
        let address = current.as_ref().and_then(|node| node.address.clone()).or(members.addresses.get(name).cloned());
        KubeNode {
            name: name.clone(),
            roles: vec!["etcd".to_owned()],
            address: address.or_else(|| in_backup?.address),
            ready: current.is_some_and(|node| node.ready),
            ..KubeNode::default()
        }
    };
    members.stay.iter().map(server).collect()
}

/// Refuses if enough of the `remaining` servers run, or might run. `server` is the one whose `facts` Belay has.
pub async fn ensure_no_split_brain(
    members: &Members,
    remaining: &[KubeNode],
    options: &NodeOptions,
    facts: &Facts,
    server: Option<&Destination>,
) -> Result<(), Error> {
    // A lost server takes long to time out, so Belay asks only if the answer matters.
    if members.ensure_no_split(&members.stay).is_ok() {
        return Ok(());
    }
    let mut probes = JoinSet::new();
    for node in remaining.iter().cloned() {
        // With a broken database, a lost server stays Ready forever. The database itself later shows which servers are connected.
        let is_ready = node.ready && !(members.share_database && options.is_left_out(&node.name));
        let (options, facts, server) = (options.clone(), facts.clone(), server.cloned());
        probes.spawn(async move {
            let state =
                if is_ready { ServerState::Running } else { read_state(&node, &options, facts, server.as_ref()).await };
            (node.name, state)
        });
    }
    let mut states = probes.join_all().await;
    states.sort_by(|(one, _), (other, _)| one.cmp(other));
    let named = |wanted: fn(&ServerState) -> bool| -> Vec<String> {
        states.iter().filter(|(_, state)| wanted(state)).map(|(name, _)| name.clone()).collect()
    };
    members.ensure_no_split(&named(|state| *state == ServerState::Running))?;
    members.ensure_no_split(&named(|state| *state != ServerState::Down)).map_err(|_| unknown_servers(&states))
}

fn unknown_servers(states: &[(String, ServerState)]) -> Error {
    let mut message =
        "Belay could not verify that K3s is stopped on the excluded servers. They could continue as a second cluster \
         (split brain):"
            .to_owned();
    let mut hosts = String::new();
    for (name, state) in states {
        if let ServerState::Unknown(why) = state {
            message += &format!("\n  {name}: {why}");
            hosts += &format!(" --host {name}=[USER@]HOST");
        }
    }
    Error::unread(ErrorCode::PreconditionFailed, message)
        .with_hint(format!("fix the login, or specify one that works:{hosts}"))
        .with_hint("or power those machines off, and run the same command without an inventory entry for them")
}

async fn read_state(node: &KubeNode, options: &NodeOptions, facts: Facts, server: Option<&Destination>) -> ServerState {
    let configured = facts.asked_node().and_then(|node| node.config.last("https-listen-port")?.parse().ok());
    let ports = [configured.unwrap_or(API_PORT), ETCD_PEER_PORT];
    let (login, ports) = tokio::join!(log_in(node, options, facts, server), probe_ports(node, ports, server));
    judge(login, ports)
}

fn judge(login: Login, ports: Result<Vec<Port>, String>) -> ServerState {
    match (login, ports) {
        (_, Ok(ports)) if ports.contains(&Port::Open) => ServerState::Running,
        (Login::Answered(ServerState::Unknown(_)), Ok(ports)) if !ports.contains(&Port::Unreachable) => {
            ServerState::Down
        }
        (Login::Answered(state), _) => state,
        (Login::Unreachable, Ok(_)) => ServerState::Down,
        (Login::Unreachable, Err(why)) => ServerState::Unknown(format!("SSH is not responding, and {why}")),
    }
}

async fn log_in(node: &KubeNode, options: &NodeOptions, mut facts: Facts, server: Option<&Destination>) -> Login {
    let only = std::slice::from_ref(node);
    facts.cluster.iter_mut().for_each(|cluster| cluster.nodes = only.to_vec());
    let options = options.reaching_only(std::slice::from_ref(&node.name), only);
    let (reached, problems) = match reach_each(&options, &facts, server).await {
        Ok(found) => found,
        Err(error) => return Login::Answered(ServerState::Unknown(error.message)),
    };
    if let Some(problem) = problems.into_iter().next() {
        return if problem.is_unreachable {
            Login::Unreachable
        } else {
            Login::Answered(ServerState::Unknown(problem.why))
        };
    }
    let unit = reached.into_iter().find_map(|it| it.inspected?.node.unit);
    Login::Answered(match unit.as_ref().map(|unit| unit.active_state.as_str()) {
        Some("inactive" | "failed") => ServerState::Down,
        Some(_) => ServerState::Running,
        None => ServerState::Unknown("the state of its K3s unit could not be read".to_owned()),
    })
}

/// Probes from the restored server, because a firewall may hide the ports from this machine but not from a peer. A port that only
/// this machine reaches also counts as open.
async fn probe_ports(node: &KubeNode, ports: [u16; 2], server: Option<&Destination>) -> Result<Vec<Port>, String> {
    let address: IpAddr = node.address.as_ref().and_then(|it| it.parse().ok()).ok_or("its IP address is not known")?;
    let targets = ports.map(|port| SocketAddr::new(address, port));
    let is_open = async |to| matches!(tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(to)).await, Ok(Ok(_)));
    let from_server = async { open_link(server).await?.connect(&targets, CONNECT_TIMEOUT.into()).await };
    let [api, etcd] = targets;
    let errors = match tokio::join!(is_open(api), is_open(etcd), from_server) {
        (false, false, errors) => errors.map_err(|error| format!("its ports could not be probed: {error}"))?,
        _ => return Ok(vec![Port::Open]),
    };
    errors.iter().map(|error| port_of(error)).collect()
}

/// `error` is the helper's message for one connection. A local error, such as too many open files, says nothing about the port.
fn port_of(error: &str) -> Result<Port, String> {
    match error {
        "" => Ok(Port::Open),
        _ if error.contains("refused") => Ok(Port::Closed),
        _ if ["timed out", "No route", "unreachable", "is down"].iter().any(|it| error.contains(it)) => {
            Ok(Port::Unreachable)
        }
        _ => Err(format!("its ports could not be probed: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::Port::{Closed, Open, Unreachable};
    use super::ServerState::{Down, Running, Unknown};
    use super::*;

    #[test]
    fn a_server_is_down_only_on_evidence() {
        let denied = || Login::Answered(Unknown("denied".to_owned()));
        assert_eq!(judge(denied(), Ok(vec![Closed, Closed])), Down);
        assert_eq!(judge(denied(), Ok(vec![Closed, Open])), Running);
        assert_eq!(judge(denied(), Ok(vec![Closed, Unreachable])), Unknown("denied".to_owned()));
        assert_eq!(judge(Login::Unreachable, Ok(vec![Unreachable, Unreachable])), Down);
        assert!(matches!(judge(Login::Unreachable, Err(String::new())), Unknown(_)));
        assert_eq!(judge(Login::Answered(Down), Ok(vec![Open])), Running);
        assert_eq!(judge(Login::Answered(Running), Ok(vec![Closed, Closed])), Running);
        assert!(port_of("Too many open files (os error 24)").is_err());
    }
}

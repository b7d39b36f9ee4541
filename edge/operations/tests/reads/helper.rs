//! The mock helper of a node: its login, the protocol, and its answers to questions.

use belay_facts::{Destination, Digest, NodeFacts, Secret, Span};
use belay_node::{LinkError, SshError};
use belay_runner::Clock;
use belay_wire::{Credentials, FaultKind, Frame, HELLO_VERSION, Inspection, PemFile, Reply, Request, StepMode};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use crate::api::CERTIFICATES;
use crate::cluster::{CLUSTER_ID, Cluster, Defect, ETCD_ID, Node, Shared, binary, digest};
use crate::faults::Failure;

mod steps;

pub const BACKUPS: &str = "/var/lib/belay/node/backups";
const BASE: &str = include_str!("../../../../core/checks/fixtures/base.json");

pub fn log_in(cluster: &Shared, to: Option<&Destination>) -> Result<DuplexStream, LinkError> {
    let mut state = cluster.lock();
    let node = state.nodes.iter().find(|node| to.is_none_or(|to| to.host() == node.address)).unwrap().clone();
    let (ours, theirs) = tokio::io::duplex(1 << 20);
    let says = |text: &str| format!("ssh: connect to host {} port 22: {text}", node.address);
    let error = match (state.reads.begin(&node.name, "login"), to.cloned()) {
        (None, Some(to)) if node.is_lost() => SshError::Unreachable { to, says: says("No route to host") },
        (None, _) => {
            tokio::spawn(serve(ours, cluster.clone(), node.name));
            return Ok(theirs);
        }
        (Some(Failure::Error), Some(to)) => SshError::Denied { to, says: "Permission denied".to_owned() },
        (Some(Failure::Timeout), Some(to)) => SshError::Unreachable { to, says: says("Connection timed out") },
        // The helper exits before its handshake.
        (Some(_), _) => return Ok(theirs),
    };
    Err(error.into())
}

async fn read_frame(stream: &mut DuplexStream) -> Option<(u8, Vec<u8>)> {
    let mut payload = vec![0; stream.read_u32().await.ok()? as usize];
    let kind = stream.read_u8().await.ok()?;
    stream.read_exact(&mut payload).await.ok()?;
    Some((kind, payload))
}

async fn serve(mut stream: DuplexStream, cluster: Shared, name: String) {
    while let Some((kind, payload)) = read_frame(&mut stream).await {
        if kind != b'J' {
            continue;
        }
        let request: Request = serde_json::from_slice(&payload).unwrap();
        let is_stop = matches!(&request, Request::Mutate(it) if matches!(it.op, belay_steps::Op::Stop(_)));
        if is_stop && cluster.lock().hang_at_stop.contains(&name) {
            continue;
        }
        let failure = name_of_read(&request).and_then(|read| cluster.lock().begin_read(&name, &read));
        let frames = match failure {
            Some(Failure::Timeout) => continue,
            Some(Failure::Garbage) => vec![Frame::Json(b"{\"reply\":".to_vec())],
            Some(Failure::Error) => vec![frame(&fault(FaultKind::Failed, "Input/output error (os error 5)"))],
            None => match &request {
                Request::ReadBackup { name, .. } => {
                    let read = Reply::Read { bytes: name.len() as u64 };
                    vec![Frame::Bytes(name.as_bytes().to_vec()), frame(&read)]
                }
                _ => vec![frame(&answer(&mut cluster.lock(), &name, &request))],
            },
        };
        let mut bytes = Vec::new();
        frames.iter().for_each(|frame| belay_wire::write_frame(&mut bytes, frame).unwrap());
        let _ = stream.write_all(&bytes).await;
        // K3s needs a moment to open or close its ports.
        if matches!(&request, Request::Mutate(mutation) if mutation.way == StepMode::Do) {
            tokio::task::yield_now().await;
        }
    }
}

/// `None` for what changes the node. The kill tests interrupt those.
fn name_of_read(request: &Request) -> Option<String> {
    match request {
        Request::Hello { .. } | Request::WriteBackup { .. } | Request::Prune { .. } | Request::Tell { .. } => None,
        Request::Mutate(mutation) => (mutation.way == StepMode::Probe).then(|| "helper probe".to_owned()),
        other => {
            let name = json!(other);
            Some(format!("helper {}", name.as_str().or_else(|| Some(name.as_object()?.keys().next()?)).unwrap()))
        }
    }
}

fn frame(reply: &Reply) -> Frame {
    Frame::Json(serde_json::to_vec(reply).unwrap())
}

fn fault(kind: FaultKind, message: &str) -> Reply {
    Reply::Fault(belay_wire::Fault::new(kind, message))
}

fn typed<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn answer(cluster: &mut Cluster, name: &str, request: &Request) -> Reply {
    cluster.node(name).advance_crashes();
    let node = cluster.node(name).clone();
    let held = |run| typed(json!({ "run": run, "generation": 1, "by": null, "life": "unknown", "last": "fenced" }));
    match request {
        Request::Mutate(mutation) => steps::answer(cluster, name, mutation),
        Request::Hello { .. } => Reply::Hello {
            version: HELLO_VERSION,
            helper: "mock".into(),
            boot_id: boot_id(&node),
            uid: 0,
            virtual_address: None,
        },
        Request::Held => Reply::Held(node.open_run.as_ref().map(held)),
        Request::Inspect => {
            let ca =
                PemFile { path: "/var/lib/rancher/k3s/server/tls/server-ca.crt".into(), pem: CERTIFICATES.ca.clone() };
            Reply::Inspection(Box::new(Inspection {
                node: facts(cluster, &node),
                certificates: vec![ca],
                notes: vec![],
            }))
        }
        Request::Credentials => Reply::Credentials(Box::new(credentials(&node))),
        Request::Observe { .. } => Reply::Observation(typed(observation(cluster, &node))),
        Request::Etcd => Reply::Etcd { etcd: typed(etcd(cluster, &node)), active: node.is_running },
        Request::Posture { .. } => {
            let opened = json!({ "protocol": "tcp", "port": 10255, "address": "::" });
            let open = Vec::from_iter(cluster.has_defect(&node, Defect::OpensPort).then_some(opened));
            Reply::Posture(typed(json!({ "ports": { "open": open } })))
        }
        Request::Resolve { .. } if cluster.has_defect(&node, Defect::BreaksDns) => {
            Reply::Resolved { addresses: Vec::new(), answer: "no answer".into() }
        }
        Request::Resolve { .. } => Reply::Resolved { addresses: vec!["10.43.0.1".into()], answer: String::new() },
        Request::Connect { targets, .. } => {
            cluster.connections.extend(targets.iter().cloned());
            Reply::Connected { why: targets.iter().map(|it| connect(cluster, it)).collect() }
        }
        Request::Userland => Reply::Userland(typed(json!({ "data_hash": "c", "listed": 1, "damaged": [] }))),
        Request::Objects { .. } => Reply::Objects(typed(inventory(cluster))),
        Request::Restorables => Reply::Restorables(node.copies),
        Request::Earlier { .. } => Reply::Earlier(typed(earlier(cluster, &node))),
        Request::Difference { .. } => {
            let lost = json!({ "resource": "configmaps", "namespace": "shop", "name": "new", "change": "created", "key": "k" });
            Reply::Difference(typed(json!({
                "complete": true, "objects": [lost], "uncounted": {}, "volumes": cluster.volumes,
                "reverted-files": cluster.reverted_files,
            })))
        }
        Request::Directories { paths } => {
            let state = |path| if std::fs::exists(path).unwrap() { "has-files" } else { "missing" };
            Reply::Directories(typed(paths.iter().map(state).collect()))
        }
        Request::ListBackup { .. } => Reply::Backup(typed(json!({
            "files": steps::backup_files(cluster).map(|name| (name, name.len())), "links": [],
        }))),
        Request::AdoptBackup { .. } => Reply::Restorables(cluster.node("n1").copies.iter().take(1).cloned().collect()),
        Request::Remember { .. } => typed(json!({ "reply": "remembered", "body": {
            "open": node.open_run.is_some(), "generation": 1, "turned": false, "records": 1, "last": "", "ended": null, "guard": null,
        }})),
        Request::Journal { .. } => Reply::Journal(None),
        Request::Audit { .. } => Reply::Audit(Vec::new()),
        Request::Approve(_) => Reply::Approved(None),
        Request::Integrity => Reply::Integrity { said: Some("ok".into()) },
        Request::StartupWork { .. } => Reply::StartupWork(Box::default()),
        Request::Log { .. } => Reply::Log { unit: Vec::new(), containerd: Vec::new() },
        Request::KnownErrors { .. } => Reply::KnownErrors { kinds: Vec::new() },
        Request::RecentLog { .. } => Reply::Read { bytes: 0 },
        Request::WatchDns { .. } => Reply::Dns { asked: 0, failed: 0, away: Span::ZERO },
        Request::Port => Reply::Port(belay_wire::PortHistory::default()),
        Request::Load => Reply::Load(Vec::new()),
        Request::OwnedObjects { owners, .. } => Reply::OwnedObjects(crate::vanished::in_backup(&json!(owners))),
        Request::LostValues { .. } => Reply::LostValues(belay_wire::LostValues::default()),
        Request::Leftovers { .. } | Request::Prune { .. } => Reply::Leftovers(Vec::new()),
        Request::Renew { .. } | Request::WatchPort | Request::Tell { .. } | Request::WriteBackup { .. } => Reply::Noted,
        other => panic!("the mock helper has no answer to {other:?}"),
    }
}

fn connect(cluster: &Cluster, target: &str) -> String {
    match cluster.nodes.iter().find(|node| target.starts_with(&format!("{}:", node.address))) {
        Some(node) if node.is_lost() => "No route to host (os error 113)".to_owned(),
        Some(node) if !node.is_running => "Connection refused (os error 111)".to_owned(),
        _ if cluster.closed.iter().any(|it| it == target) => "Connection refused (os error 111)".to_owned(),
        _ => String::new(),
    }
}

fn boot_id(node: &Node) -> String {
    format!("{}-boot-{}", node.name, node.boots)
}

fn credentials(node: &Node) -> Credentials {
    Credentials {
        address: format!("{}:6443", node.address),
        server_ca: CERTIFICATES.ca.clone(),
        client_certificate: CERTIFICATES.certificate.clone(),
        client_key: Secret::new(CERTIFICATES.key.clone()),
    }
}

fn etcd(cluster: &Cluster, node: &Node) -> Value {
    if !cluster.has_etcd {
        return Value::Null;
    }
    let member = |it: &Node| json!({ "id": it.name, "name": format!("{}-1a2b3c4d", it.name), "learner": false, "address": it.address });
    let members = cluster.nodes.iter().filter(|it| it.is_restored == node.is_restored);
    let is_healthy = cluster.serves(node) && !node.is_etcd_unhealthy;
    json!({
        "cluster": if node.is_restored || cluster.has_defect(node, Defect::StartsOtherEtcd) { "ffff" } else { ETCD_ID },
        "server": "3.6.7", "cluster_version": "3.6.0", "storage": "3.6.0", "members": members.map(member).collect::<Value>(),
        "alarms": [], "healthy": node.is_running.then_some(is_healthy), "leader": is_healthy, "leads": node.name == "n1",
        "learns": false, "applied": 900, "quota": 2_147_483_648_u64, "in_use": 929_792,
    })
}

fn observation(cluster: &Cluster, node: &Node) -> Value {
    let (active_state, sub_state) = match (node.is_running, node.crashes.is_restarting) {
        (true, true) => ("activating", "auto-restart"),
        (true, false) => ("active", "running"),
        (false, _) => ("inactive", "running"),
    };
    json!({
        "active-state": active_state, "sub-state": sub_state, "result": "success",
        "invocation": node.starts.to_string(), "restarts": node.crashes.restarts, "main-pid": 812, "exe": null,
        "data-hash": digest(&node.version).hex(), "exe-digest": digest(&node.version), "containerd": true,
        "etcd": etcd(cluster, node), "boot-id": boot_id(node), "uptime": Span::seconds(1000),
        "wall": Clock::of_this_machine().wall().as_millisecond(),
    })
}

fn facts(cluster: &Cluster, node: &Node) -> NodeFacts {
    let mut facts = serde_json::from_str::<Value>(BASE).unwrap()["facts"]["nodes"][0].take();
    let mut set = |path: &str, value: Value| *path.split('.').fold(&mut facts, |part, name| &mut part[name]) = value;
    set("name", json!(node.name));
    set("boot_id", json!(boot_id(node)));
    set("config.keys", json!([]));
    set("config.digest", json!(Digest::of(b"")));
    set("around.addresses", json!([node.address]));
    set("around.next_boot", json!(belay_facts::NextBoot::default()));
    set("unit.active_state", json!(if node.is_running { "active" } else { "inactive" }));
    set("unit.invocation", json!(node.starts.to_string()));
    set("binary.version", json!(node.version));
    set("binary.digest", json!(digest(&node.version)));
    set("binary.size", json!(binary(&node.version).len()));
    set("process.data_hash", json!(digest(&node.version).hex()));
    set("helper.open_run", json!(node.open_run));
    if cluster.has_etcd {
        set("datastore.kind", json!("etcd"));
        set("datastore.etcd", etcd(cluster, node));
    }
    if !node.is_running {
        set("process", Value::Null);
    }
    typed(facts)
}

fn inventory(cluster: &Cluster) -> Value {
    let mut inventory = serde_json::from_str::<Value>(BASE).unwrap()["facts"]["objects"]["read"].take();
    inventory.as_object_mut().unwrap().extend(cluster.inventory.clone());
    inventory
}

fn earlier(cluster: &Cluster, node: &Node) -> Value {
    let nodes = || cluster.nodes.iter().filter(|node| !node.joined_later);
    let machine = |it: &Node| json!({ "name": it.name, "roles": ["control-plane", "etcd"], "address": it.address });
    json!({
        "cluster": CLUSTER_ID, "name": node.name, "named": false, "addresses": [node.address], "needs": [],
        "nodes": nodes().map(|it| json!(it.name)).collect::<Value>(), "machines": nodes().map(machine).collect::<Value>(),
        "members": nodes().filter(|_| cluster.has_etcd).map(|it| json!([it.name, it.address])).collect::<Value>(),
        "credentials": credentials(node),
    })
}

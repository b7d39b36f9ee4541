//! A cluster of several servers and two agents, and what its nodes have kept to go back with.

use belay_facts::{CopyKind, DatastoreKind, Digest, EtcdMember, Facts, K3sVersion, NodeRole, RollbackMode, Span};
use belay_plan::{Artifact, ClusterRequest, EarlierState, Part, Plan, PlanRequest, RollbackPlanner, plan_cluster};
use belay_steps::{Credentials, Earlier, EarlierNode, NodeTarget, Restorable};

pub const OLD: &str = "v1.35.4+k3s1";
pub const NEW: &str = "v1.36.3+k3s1";
pub const AGENTS: [&str; 2] = ["a1", "a2"];
/// The revisions of the present datastore and of the backup.
pub const REVISIONS: (u64, u64) = (5000, 100);

pub fn server_names(servers: usize) -> Vec<String> {
    (1..=servers).map(|number| format!("n{number}")).collect()
}

fn address(name: &str) -> String {
    format!("192.0.2.{}", &name[1..])
}

pub fn agent_names(agents: usize) -> Vec<String> {
    (1..=agents).map(|number| format!("a{number}")).collect()
}

/// All nodes run `version`, and n2 leads etcd.
pub fn facts(servers: usize, version: &str) -> Facts {
    facts_with_agents(servers, AGENTS.len(), version)
}

pub fn facts_with_agents(servers: usize, agents: usize, version: &str) -> Facts {
    let base: serde_json::Value = serde_json::from_str(include_str!("../../../../checks/fixtures/base.json")).unwrap();
    let mut facts = Facts::from_json(&base["facts"].to_string()).unwrap();
    let (mut node, cluster) = (facts.nodes.remove(0), facts.cluster.as_mut().unwrap());
    let mut in_api = cluster.nodes.remove(0);
    (node.binary.as_mut().unwrap().version, in_api.kubelet) = (version.parse().ok(), version.into());
    let etcd = serde_json::json!({
        "cluster": "c1", "server": "3.6.7", "cluster_version": "3.6.0", "storage": "3.6.0", "members": [], "alarms": [],
        "healthy": true, "leader": true, "quota": null, "in_use": null,
    });
    let member = |name: &String| EtcdMember {
        id: name.clone(),
        name: format!("{name}-1a2b3c4d"),
        learner: false,
        address: None,
    };
    let datastore = node.datastore.as_mut().unwrap();
    (datastore.kind, datastore.revision) = (DatastoreKind::Etcd, Some(REVISIONS.0));
    datastore.etcd = Some(serde_json::from_value(etcd).unwrap());
    datastore.etcd.as_mut().unwrap().members = server_names(servers).iter().map(member).collect();
    for name in server_names(servers).into_iter().chain(agent_names(agents)) {
        if name.starts_with('a') {
            (node.role, node.datastore, in_api.roles) = (NodeRole::Agent, None, Vec::new());
        }
        node.datastore.iter_mut().for_each(|it| it.etcd.as_mut().unwrap().leads = Some(name == "n2"));
        node.around.get_or_insert_default().addresses = Some(vec![address(&name)]);
        (node.name, in_api.name) = (name.clone(), name);
        facts.nodes.push(node.clone());
        cluster.nodes.push(in_api.clone());
    }
    facts
}

/// The upgrade from `OLD` to `NEW`. `moves_etcd`: it brings a new minor version of etcd.
pub fn upgrade(servers: usize, moves_etcd: bool) -> Plan {
    plan_cluster(&facts(servers, OLD), &[], &upgrade_request(moves_etcd)).unwrap()
}

pub fn upgrade_request(moves_etcd: bool) -> ClusterRequest {
    let (name, arch, source, trust) = ("k3s".into(), "amd64".into(), String::new(), String::new());
    let etcd = Some(if moves_etcd { "3.7" } else { "3.6" }.into());
    let each = PlanRequest {
        charts_may_fail: false,
        add_ons: Default::default(),
        own_checks: Default::default(),
        to: NEW.parse().unwrap(),
        artifacts: vec![Artifact { name, arch, sha256: Digest::of(b"new"), size: 1, source, trust }],
        soak: Span::seconds(60),
        accepted: Vec::new(),
        ssh: None,
        class: RollbackMode::Keep,
        parts: vec![Part { name: "etcd".into(), from: Some("3.6".into()), to: etcd }],
        backup_to: None,
        date: "2026-11-23".parse().unwrap(),
    };
    ClusterRequest { each, ssh: Default::default(), canaries: Vec::new(), at_once: 2, without: Vec::new() }
}

pub fn copy(what: CopyKind) -> Restorable {
    let (old, digest): (K3sVersion, _) = (OLD.parse().unwrap(), Digest::of(b"old"));
    let of = serde_json::json!({
        "unit": "k3s.service", "binary": "/usr/local/bin/k3s", "data-dir": "/var/lib/rancher/k3s", "datastore": "etcd",
        "old": digest, "old-version": old, "new": digest, "new-version": old, "timeout-stop": Span::seconds(90),
    });
    Restorable {
        about: Default::default(),
        what,
        run: "r1".into(),
        version: old,
        datastore: DatastoreKind::Etcd,
        taken_at_unix: 1,
        revision: REVISIONS.1,
        path: "/backups/r1".into(),
        binary: "/backups/r1/files/k3s".into(),
        binary_digest: digest,
        binary_size: 1,
        of: Some(Box::new(serde_json::from_value::<NodeTarget>(of).unwrap())),
    }
}

/// The backup that n1 took before the upgrade.
pub fn backup(servers: usize) -> EarlierState {
    let names = server_names(servers);
    let machine = |name: &String| EarlierNode {
        name: name.clone(),
        roles: vec!["control-plane".into(), "etcd".into()],
        address: Some(address(name)),
    };
    let server = Earlier {
        cluster: facts(servers, OLD).cluster.unwrap().id,
        nodes: names.iter().cloned().chain(AGENTS.map(String::from)).collect(),
        name: "n1".into(),
        named: false,
        machines: names.iter().map(machine).collect(),
        members: names.iter().map(|name| (name.clone(), address(name))).collect(),
        addresses: Vec::new(),
        needs: Vec::new(),
        credentials: Credentials::default(),
    };
    EarlierState { copy: copy(CopyKind::Backup), server, facts: None }
}

/// The upgraded cluster. The nodes in `binaries` are to get their earlier one back.
pub fn going_back(servers: usize, binaries: &[&str]) -> RollbackPlanner {
    RollbackPlanner {
        facts: facts(servers, NEW),
        ssh: Default::default(),
        binaries: binaries.iter().map(|name| ((*name).to_owned(), copy(CopyKind::Kept))).collect(),
        backup_to: None,
        soak: Span::seconds(20),
        date: "2026-11-24".parse().unwrap(),
        warnings: Vec::new(),
    }
}

/// The same nodes, with their data in PostgreSQL.
pub fn on_database(mut facts: Facts) -> Facts {
    let external = serde_json::json!({ "kind": "postgres", "address": "db:5432/kubernetes", "version": "15.8" });
    for datastore in facts.nodes.iter_mut().filter_map(|node| node.datastore.as_mut()) {
        (datastore.kind, datastore.etcd) = (DatastoreKind::External, None);
        datastore.external = serde_json::from_value(external.clone()).unwrap();
    }
    facts
}

/// An upgraded cluster on PostgreSQL, and its backup from before.
pub fn database_and_backup(servers: usize) -> (RollbackPlanner, EarlierState) {
    let (mut back, mut backup) = (going_back(servers, &AGENTS), backup(servers));
    back.facts = on_database(back.facts);
    backup.server.members.clear();
    backup.copy.datastore = DatastoreKind::Postgres;
    backup.copy.of.as_mut().unwrap().datastore = DatastoreKind::Postgres;
    (back, backup)
}

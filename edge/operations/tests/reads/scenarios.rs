//! The operations and cluster states that the sweep covers.

use belay_operations::request::RollbackData;
use belay_operations::{Exit, Mode};
use serde_json::json;

use crate::cluster::{Cluster, Defect, NEW};
use crate::objects::key_of;
use crate::operations::{
    INVENTORY, Operation, World, confirmed_restore, policy, reboot, restore, rollback, rollback_with, upgrade,
    upgrade_with_restarts,
};
use crate::replica_sets::Start;

/// What an operation does if no read fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    Commits,
    /// It stops no K3s.
    Refuses,
    /// It stops no K3s, and waits for the cluster to change.
    Waits,
    RollsBack,
}

pub struct Scenario {
    pub name: String,
    pub world: World,
    pub operation: Operation,
    pub expected: Expected,
}

impl Expected {
    pub fn fits(self, exit: Option<Exit>, cluster: &Cluster) -> bool {
        match self {
            Self::Commits => exit == Some(Exit::Done) && cluster.was_disrupted(),
            Self::Refuses => exit.is_some() && !cluster.was_disrupted(),
            Self::Waits => exit.is_none() && !cluster.was_disrupted(),
            Self::RollsBack => exit == Some(Exit::WentBack) && cluster.nodes.iter().all(|node| node.version != NEW),
        }
    }
}

fn scenario(name: &str, world: &World, operation: Operation, expected: Expected) -> Scenario {
    let name = format!("{name} on {} server(s)", world.cluster.nodes.len());
    Scenario { name, world: world.clone(), operation, expected }
}

fn with_open_run(world: &World) -> World {
    world.clone().with(|cluster| cluster.node("n1").open_run = Some("2026-01-01-0000".to_owned()))
}

/// Stopping another server would cost etcd its quorum.
fn with_unhealthy_member(world: &World) -> World {
    world.clone().with(|cluster| cluster.node("n3").is_etcd_unhealthy = true)
}

pub fn with_helm_at_work(world: &World) -> World {
    let chart = json!({
        "apiVersion": "helm.cattle.io/v1", "kind": "HelmChart", "metadata": { "namespace": "shop", "name": "shop" },
        "spec": { "chart": "shop" },
    });
    world.clone().with(|cluster| {
        cluster.objects.insert(key_of("helmcharts", &chart), chart);
        cluster.is_helm_working = true;
    })
}

pub fn upgrades(servers: usize) -> Vec<Scenario> {
    let world = World::new(Cluster::of_servers(servers));
    let mut all = vec![
        scenario("upgrade", &world, upgrade(), Expected::Commits),
        scenario("upgrade beside an open run", &with_open_run(&world), upgrade(), Expected::Refuses),
    ];
    let defects: &[Defect] = if servers == 1 {
        let with_operator = world.clone().with(|cluster| cluster.add_operator("issuer", Start::Works));
        all.push(scenario("upgrade with restarts", &with_operator, upgrade_with_restarts(), Expected::Commits));
        all.push(scenario("upgrade while Helm works", &with_helm_at_work(&world), upgrade(), Expected::Waits));
        &[
            Defect::BreaksDns,
            Defect::OpensPort,
            Defect::ExposesService,
            Defect::AllowsAnonymous,
            Defect::StartsOtherEtcd,
            Defect::DamagesData,
        ]
    } else {
        all.push(scenario(
            "upgrade without a spare vote",
            &with_unhealthy_member(&world),
            upgrade(),
            Expected::Refuses,
        ));
        &[Defect::BreaksWorkload]
    };
    for &defect in defects {
        let world = world.clone().with(|cluster| {
            cluster.defect = Some(defect);
            cluster.has_etcd |= defect == Defect::StartsOtherEtcd;
        });
        all.push(scenario(&format!("upgrade to a release that {defect:?}"), &world, upgrade(), Expected::RollsBack));
    }
    all
}

pub fn rollbacks(servers: usize) -> Vec<Scenario> {
    let world = World::upgraded(Cluster::of_servers(servers));
    // Several servers get only their binaries back, so nothing is lost.
    let confirmed = if servers == 1 { world.confirm(&rollback(&world)) } else { rollback(&world) };
    let refused = match servers {
        1 => scenario("unconfirmed rollback", &world, rollback(&world), Expected::Refuses),
        _ => scenario(
            "rollback without a spare vote",
            &with_unhealthy_member(&world),
            confirmed.clone(),
            Expected::Waits,
        ),
    };
    let keeps_data = rollback_with(&world, RollbackData::Keep, Mode::Yes);
    let mut all = vec![
        scenario("rollback", &world, confirmed.clone(), Expected::Commits),
        scenario("rollback beside an open run", &with_open_run(&world), confirmed, Expected::Refuses),
        refused,
    ];
    all.extend((servers == 1).then(|| scenario("rollback that keeps the data", &world, keeps_data, Expected::Commits)));
    all
}

pub fn restores(servers: usize) -> Vec<Scenario> {
    let world = World::upgraded(Cluster::of_servers(servers));
    let mut all = vec![
        scenario("restore", &world, confirmed_restore(&world, &[], None), Expected::Commits),
        scenario("unconfirmed restore", &world, restore(&world, &[], None), Expected::Refuses),
    ];
    if servers > 1 {
        let alone = confirmed_restore(&world, &["n2", "n3"], Some(INVENTORY));
        let stopped = world.clone().with(|cluster| cluster.node("n1").is_running = false);
        let lost = stopped.clone().with(|cluster| ["n2", "n3"].into_iter().for_each(|name| cluster.lose(name)));
        all.extend([
            scenario("restore beside a live majority", &world, alone.clone(), Expected::Refuses),
            scenario("restore of a stopped server beside a live majority", &stopped, alone.clone(), Expected::Refuses),
            scenario("restore after the loss of the majority", &lost, alone, Expected::Commits),
        ]);
    }
    all
}

/// The mock cannot reboot the machine that runs the test, so `n1` only gets another boot id.
pub fn reboots(servers: usize) -> Vec<Scenario> {
    let world = World::new(Cluster::of_servers(servers));
    let refused = if servers == 1 { with_open_run(&world) } else { with_unhealthy_member(&world) };
    vec![
        scenario("reboot", &world, reboot(), Expected::Commits),
        scenario("reboot that must be refused", &refused, reboot(), Expected::Refuses),
    ]
}

pub fn policies(servers: usize) -> Vec<Scenario> {
    let world = World::new(Cluster::of_servers(servers));
    let refused = match servers {
        // The last backup is of another cluster, so K3s has started on an empty datastore.
        1 => world.run(&Operation::Policy("{backups: {every: 1d}}".to_owned())).world.with(|cluster| {
            cluster.node("n1").copies[0].about.origin.cluster = "an earlier cluster".to_owned();
        }),
        _ => with_unhealthy_member(&world),
    };
    vec![
        scenario("policy", &world, policy(), Expected::Commits),
        scenario("policy that must not upgrade", &refused, policy(), Expected::Refuses),
    ]
}

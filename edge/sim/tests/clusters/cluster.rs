//! The nodes, their etcd and its clients, and what must hold for them.

use belay_engine::{Peer, keeps_quorum};
use belay_facts::{EtcdFacts, EtcdMember};
use belay_plan::Plan;

use crate::given::{self, REVISIONS};
use crate::node::{Data, Node};
use crate::scenario::{Scenario, Task};

/// The writes that the backup has, and one that came after it.
const IN_BACKUP: [u64; 2] = [1, 2];
const AT_THE_BEGINNING: [u64; 3] = [1, 2, 3];

pub struct Cluster {
    pub scenario: Scenario,
    pub nodes: Vec<Node>,
    /// The members of the restored etcd.
    restored: usize,
    /// The revision of the present and of the restored etcd. It also names a write.
    revisions: [u64; 2],
    acknowledged: [Vec<u64>; 2],
    pub backup_of_present: Option<Vec<u64>>,
    /// The node on which the new version never gets well. In a restore, K3s does not stop there.
    pub bad_on: Option<usize>,
    /// Whether the new version passes the gates there, and fails only in the soak.
    pub is_bad_late: bool,
    /// The node whose drain a budget refuses.
    pub budget_on: Option<usize>,
}

impl Cluster {
    pub fn new(scenario: Scenario, plan: &Plan) -> Self {
        let node = |name: String| {
            let (is_server, writes) = (name.starts_with('n'), AT_THE_BEGINNING.to_vec());
            let mut node = Node {
                is_server,
                has_power: true,
                is_up: true,
                has_backup: name == "n1",
                writes,
                name,
                ..Node::default()
            };
            if let Task::Restore { is_first_broken, left_out } = &scenario.task {
                node.has_power = left_out.get(&node.name) != Some(&false);
                if *is_first_broken && node.name == "n1" {
                    node.data = Data::Broken;
                }
                node.is_up = node.has_power && node.data != Data::Broken;
            }
            node
        };
        let nodes = given::server_names(scenario.servers)
            .into_iter()
            .chain(given::agent_names(scenario.agents))
            .map(node)
            .collect();
        let restored = plan.nodes.iter().filter(|node| node.is_restored_together()).count();
        let acknowledged = [AT_THE_BEGINNING.to_vec(), IN_BACKUP.to_vec()];
        Self {
            scenario,
            nodes,
            restored,
            revisions: [REVISIONS.0, 0],
            acknowledged,
            backup_of_present: None,
            bad_on: None,
            is_bad_late: false,
            budget_on: None,
        }
    }

    fn voters(&self, data: Data) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.is_server && node.is_up && node.data == data)
    }

    fn has_database(&self) -> bool {
        self.scenario.task == Task::RestoreRows
    }

    pub fn serves(&self, data: Data) -> bool {
        if self.has_database() {
            return self.voters(data).count() > 0;
        }
        self.voters(data).count() > if data == Data::Restored { self.restored } else { self.scenario.servers } / 2
    }

    /// A majority brings its members up to date, and takes a write of a client.
    pub fn serve_clients(&mut self, writes: bool) {
        let has_database = self.has_database();
        for data in [Data::Present, Data::Restored] {
            if self.serves(data) {
                let mut log = self.voters(data).map(|node| &node.writes).max_by_key(|log| log.len()).unwrap().clone();
                if writes {
                    self.revisions[data as usize] += 1;
                    log.push(self.revisions[data as usize]);
                    self.acknowledged[data as usize].push(self.revisions[data as usize]);
                }
                self.nodes
                    .iter_mut()
                    .filter(|it| it.is_server && (it.is_up || has_database) && it.data == data)
                    .for_each(|it| it.writes.clone_from(&log));
            }
        }
    }

    /// What the real rule says about a stop of this server.
    pub fn may_stop(&self, n: usize) -> Result<String, String> {
        let member =
            |node: &Node| EtcdMember { id: node.name.clone(), name: node.name.clone(), learner: false, address: None };
        let servers = || self.nodes.iter().filter(|node| node.is_server);
        let etcd = serde_json::json!({ "members": servers().map(member).collect::<Vec<_>>(), "alarms": [] });
        let etcd = EtcdFacts { healthy: Some(self.serves(Data::Present)), ..serde_json::from_value(etcd).unwrap() };
        let told = |node: &Node| (node.name.clone(), node.is_up.then(|| etcd.clone()).ok_or_else(|| "down".to_owned()));
        keeps_quorum(&etcd, &servers().filter(|node| node.name != self.nodes[n].name).map(told).collect::<Vec<Peer>>())
    }

    pub fn reboot(&mut self, n: usize) -> Result<(), String> {
        let had_quorum = self.serves(Data::Present);
        let node = &mut self.nodes[n];
        (node.has_target, node.is_away, node.has_power, node.is_up) = (true, true, false, false);
        ensure(node.is_cordoned, "a node reboots without its drain")?;
        ensure(!had_quorum || self.serves(Data::Present), "a reboot has cost etcd its majority")
    }

    pub fn lift_cordon(&mut self, n: usize) {
        let has_api = self.serves(Data::Present) && self.nodes[if self.nodes[n].is_server { n } else { 0 }].is_up;
        let node = &mut self.nodes[n];
        node.is_cordoned &= !has_api;
        node.is_left_to_tend = node.is_cordoned;
    }

    /// The database gives all servers the rows of the backup.
    pub fn exchange_rows(&mut self, n: usize, revision: u64) -> Result<(), String> {
        if self.nodes[n].data == Data::Restored {
            return Ok(());
        }
        self.give_up_present(n, revision)?;
        for node in self.nodes.iter_mut().filter(|node| node.is_server) {
            ensure(node.marked && !node.is_up, "a kine may run while the rows are exchanged")?;
            (node.data, node.writes) = (Data::Restored, IN_BACKUP.to_vec());
        }
        Ok(())
    }

    /// A server takes the backup in the place of its data, or else its files beside the rows.
    pub fn restore(&mut self, n: usize, revision: u64) -> Result<(), String> {
        if self.has_database() {
            let node = &mut self.nodes[n];
            (node.has_target, node.marked) = (true, false);
            return ensure(node.data == Data::Restored, "a server is restored before the rows are");
        }
        self.give_up_present(n, revision)?;
        let node = &mut self.nodes[n];
        (node.data, node.has_target, node.writes) = (Data::Restored, true, IN_BACKUP.to_vec());
        Ok(())
    }

    fn give_up_present(&mut self, n: usize, revision: u64) -> Result<(), String> {
        let is_kept = |writes: &Vec<u64>| AT_THE_BEGINNING.iter().all(|write| writes.contains(write));
        ensure(
            !self.scenario.is_served() || self.backup_of_present.as_ref().is_some_and(is_kept),
            "no backup has the present",
        )?;
        ensure(self.nodes[n].has_backup, "a server lacks the backup that it restores")?;
        ensure(revision > self.revisions[0], "clients have seen the revision at which the restored cluster begins")?;
        self.revisions[1] = self.revisions[1].max(revision);
        Ok(())
    }

    /// What must hold at every moment.
    pub fn check(&self) -> Result<(), String> {
        ensure(!(self.serves(Data::Present) && self.serves(Data::Restored)), "two clusters serve")?;
        let (servers, agents) = self.nodes.split_at(self.scenario.servers);
        let away = agents.iter().filter(|node| node.is_away && !node.guarded).count();
        ensure(away <= self.scenario.at_once, "Belay has more agents away than it may")?;
        let is_mixed = |node: &Node| node.is_up && node.data == Data::Restored && !node.has_target;
        ensure(!servers.iter().any(is_mixed), "a server runs on restored data with its present files")?;
        if matches!(self.scenario.task, Task::Restore { .. } | Task::RestoreRows) {
            return Ok(());
        }
        if matches!(self.scenario.task, Task::Drained { .. }) {
            let away = self.nodes.iter().filter(|node| node.is_cordoned || node.is_away && !node.guarded).count();
            ensure(away <= 1, "Belay has two nodes away")?;
        }
        if self.scenario.reboots() {
            return Ok(());
        }
        ensure(servers.iter().filter(|node| node.held).count() <= 1, "Belay holds two servers down")?;
        let is_new = |node: &Node| node.has_target == (self.scenario.task != Task::Rollback);
        ensure(servers.iter().all(is_new) || !agents.iter().any(is_new), "an agent is newer than a server")
    }

    /// What must hold when the run has ended, and the faults are over.
    pub fn check_end(&self, plan: &Plan) -> Result<(), String> {
        ensure(
            self.nodes.iter().all(|node| !node.is_cordoned || node.is_left_to_tend),
            "a node stays cordoned, and nobody is told",
        )?;
        let servers = || self.nodes.iter().filter(|node| node.is_server && plan.node(&node.name).is_some());
        let data = if servers().any(|node| node.data == Data::Restored) { Data::Restored } else { Data::Present };
        ensure(data == Data::Present || servers().all(|node| node.data == data), "only some servers are restored")?;
        ensure(servers().all(|node| node.is_up || node.data == Data::Broken), "a server stays down")?;
        ensure(self.serves(data) || data == Data::Present && !self.scenario.is_served(), "the cluster does not serve")?;
        let has_all = |node: &Node| node.writes == self.acknowledged[data as usize];
        ensure(!self.serves(data) || self.voters(data).all(has_all), "an acknowledged write is lost")
    }
}

pub fn ensure(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

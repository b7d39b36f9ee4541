//! What a schedule begins with: a cluster, what the user asks of it, and the plan for that.

use std::collections::BTreeMap;
use std::rc::Rc;

use belay_facts::Span;
use belay_plan::{
    ClusterRequest, DrainRequest, NodePlan, Plan, RebootRequest, nodes_to_roll_back, plan_cluster, plan_reboot,
};
use belay_sim::Dice;

use crate::given::{self, AGENTS, NEW, OLD};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    Upgrade {
        moves_etcd: bool,
    },
    Rollback,
    /// `left_out` says of each such server whether it runs or is lost.
    Restore {
        is_first_broken: bool,
        left_out: BTreeMap<String, bool>,
    },
    /// The servers share an external database.
    RestoreRows,
    /// An upgrade or a reboot with drains.
    Drained {
        reboots: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scenario {
    pub servers: usize,
    pub agents: usize,
    /// How many agents may be away at the same time.
    pub at_once: usize,
    pub task: Task,
}

/// The plans that were made so far. `None` if Belay refuses.
#[derive(Default)]
pub struct Plans(BTreeMap<Scenario, Option<Rc<Plan>>>);

impl Plans {
    pub fn of(&mut self, scenario: &Scenario) -> Option<Rc<Plan>> {
        self.0.entry(scenario.clone()).or_insert_with(|| scenario.plan().map(Rc::new)).clone()
    }
}

impl Scenario {
    pub fn choose(dice: &mut Dice) -> Self {
        let servers = if dice.once_in(4) { 5 } else { 3 };
        let task = match dice.below(3) {
            0 => Task::Upgrade { moves_etcd: dice.once_in(3) },
            1 => Task::Rollback,
            _ => {
                let last = given::server_names(servers).into_iter().rev().take(dice.place(3));
                Task::Restore {
                    left_out: last.map(|name| (name, dice.once_in(2))).collect(),
                    is_first_broken: dice.once_in(3),
                }
            }
        };
        Self { servers, agents: AGENTS.len(), at_once: 2, task }
    }

    /// An upgrade with so many agents that one soaks while others are in work.
    pub const fn of_waves(agents: usize, at_once: usize) -> Self {
        Self { servers: 3, agents, at_once, task: Task::Upgrade { moves_etcd: false } }
    }

    pub const fn of_database(servers: usize) -> Self {
        Self { servers, agents: AGENTS.len(), at_once: 2, task: Task::RestoreRows }
    }

    pub const fn of_drains(reboots: bool) -> Self {
        Self { servers: 3, agents: AGENTS.len(), at_once: 1, task: Task::Drained { reboots } }
    }

    pub fn reboots(&self) -> bool {
        self.task == Task::Drained { reboots: true }
    }

    pub const fn has_waves(&self) -> bool {
        self.agents > AGENTS.len()
    }

    pub const fn name(&self) -> &'static str {
        match self.task {
            Task::Upgrade { .. } if self.has_waves() => "upgrade in waves",
            Task::Upgrade { .. } => "upgrade",
            Task::Drained { reboots: true } => "reboot",
            Task::Drained { reboots: false } => "drained upgrade",
            Task::Rollback => "rollback",
            Task::Restore { .. } | Task::RestoreRows => "restore",
        }
    }

    /// Whether the API of the first server answers at the beginning.
    pub fn is_served(&self) -> bool {
        let Task::Restore { is_first_broken, left_out } = &self.task else { return true };
        !is_first_broken && self.servers - left_out.values().filter(|runs| !**runs).count() > self.servers / 2
    }

    fn plan(&self) -> Option<Plan> {
        let servers = self.servers;
        match &self.task {
            Task::Upgrade { moves_etcd } => {
                let request = ClusterRequest { at_once: self.at_once, ..given::upgrade_request(*moves_etcd) };
                Some(plan_cluster(&given::facts_with_agents(servers, self.agents, OLD), &[], &request).unwrap())
            }
            Task::Drained { reboots } => {
                let (facts, date) = (given::facts(servers, OLD), "2026-11-23".parse().unwrap());
                let drain = DrainRequest { within: Span::seconds(60), open_nodes: None, pods: Vec::new() };
                let plan = if *reboots {
                    let ssh =
                        facts.nodes.iter().skip(1).map(|it| (it.name.clone(), it.name.parse().unwrap())).collect();
                    let (without, accepted, backup_to, own_checks, survey) = Default::default();
                    let request = RebootRequest {
                        all: true,
                        update: false,
                        soak: drain.within,
                        ssh,
                        without,
                        accepted,
                        backup_to,
                        own_checks,
                        survey,
                        date,
                    };
                    plan_reboot(&facts, &request, Some(&drain))
                } else {
                    plan_cluster(&facts, &[], &ClusterRequest { at_once: 1, ..given::upgrade_request(false) })
                        .unwrap()
                        .with_host_work(&facts, Some(&drain), date)
                };
                Some(plan.unwrap())
            }
            Task::Rollback => {
                let run = given::upgrade(servers, false);
                let committed: Vec<&NodePlan> = run.nodes.iter().collect();
                let (before, now) = (given::facts(servers, OLD), given::facts(servers, NEW));
                let nodes = nodes_to_roll_back(&committed, Some(&before), &now, &[]).unwrap();
                Some(given::going_back(servers, &nodes).plan_binaries(None).unwrap())
            }
            Task::RestoreRows => {
                let (mut back, backup) = given::database_and_backup(servers);
                let members = back.adopt_earlier_nodes(&backup, &[]).unwrap();
                Some(back.plan_servers(&backup, &members, Vec::new()).unwrap())
            }
            Task::Restore { is_first_broken, left_out } => {
                let (mut back, backup) = (given::going_back(servers, &AGENTS), given::backup(servers));
                back.facts.cluster.take_if(|_| !self.is_served());
                back.facts.nodes[0].datastore.take_if(|_| *is_first_broken);
                back.facts.nodes.retain(|node| !left_out.contains_key(&node.name));
                let without: Vec<String> = left_out.keys().cloned().collect();
                let running: Vec<String> = without.iter().filter(|name| left_out[*name]).cloned().collect();
                let members = back.adopt_earlier_nodes(&backup, &without).unwrap();
                members.ensure_no_split(&running).ok()?;
                Some(back.plan_servers(&backup, &members, without).unwrap())
            }
        }
    }
}

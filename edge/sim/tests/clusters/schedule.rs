//! One life of a cluster: a run with up to three faults, and a user who resumes it until it has ended.

use belay_engine::{ClusterEnd, EndState, cluster_end};
use belay_plan::RollbackMode;
use belay_sim::Dice;

use crate::cluster::{Cluster, ensure};
use crate::coordinator::Coordinator;
use crate::scenario::{Plans, Scenario, Task};

/// A run that needs more moments than this for each node never ends.
const LONGEST: u64 = 20_000;

/// Returns how the run ended, `None` if Belay refused or no fault happened, or the trace that ends with a broken invariant.
pub fn live(seed: u64, plans: &mut Plans) -> Result<Option<String>, String> {
    let mut dice = Dice::new(seed);
    let scenario = if seed.is_multiple_of(5) {
        Scenario::of_waves(4 + dice.place(3), 1 + dice.place(2))
    } else {
        Scenario::choose(&mut dice)
    };
    live_through(&scenario, dice, plans)
}

pub fn live_through(scenario: &Scenario, mut dice: Dice, plans: &mut Plans) -> Result<Option<String>, String> {
    let Some(plan) = plans.of(scenario) else { return Ok(None) };
    let (mut cluster, mut belay) = (Cluster::new(scenario.clone(), &plan), Coordinator::begin(plan));
    let ended = run(&mut cluster, &mut belay, &mut dice);
    let end = ended.map_err(|broken| format!("{scenario:?}\n{}\n{broken}", belay.trace.join("\n")))?;
    Ok(end.map(|end| format!("{} {}", scenario.name(), end.name())))
}

fn run(cluster: &mut Cluster, belay: &mut Coordinator, dice: &mut Dice) -> Result<Option<ClusterEnd>, String> {
    let plan = belay.plan.clone();
    let index = |place: usize| cluster.nodes.iter().position(|node| node.name == plan.nodes[place].node()).unwrap();
    let nodes: Vec<usize> = (0..plan.nodes.len()).map(index).collect();
    if cluster.scenario.has_waves() && dice.once_in(2) {
        (cluster.bad_on, cluster.is_bad_late) = (dice.pick(&nodes[cluster.scenario.servers..]), !dice.once_in(4));
    } else if matches!(cluster.scenario.task, Task::Upgrade { .. }) && dice.once_in(3) {
        cluster.bad_on = dice.pick(&nodes);
    } else if matches!(cluster.scenario.task, Task::Drained { .. }) {
        [cluster.bad_on, cluster.budget_on] = [(); 2].map(|()| dice.pick(&nodes).filter(|_| dice.once_in(5)));
    } else if plan.nodes[0].is_restored_together() && dice.once_in(8) {
        cluster.bad_on = Some(nodes[0]);
    }
    // A restore has its servers at work side by side, so it is over much sooner.
    let Scenario { servers, agents, at_once, .. } = cluster.scenario;
    let moments_of_each = match cluster.scenario.task {
        Task::Restore { .. } | Task::RestoreRows => 70,
        _ if cluster.scenario.has_waves() => 90 * (servers + 1) + 45 * agents / at_once,
        _ => 45 * nodes.len(),
    };
    let moments = (nodes.len() * moments_of_each) as u64;
    let mut faults: Vec<u64> = (0..=dice.below(3)).map(|_| dice.below(moments)).collect();
    let (planned, mut humans) = (faults.len(), 0);
    for moment in 0..LONGEST * nodes.len() as u64 {
        let place = dice.place(nodes.len());
        if faults.extract_if(.., |at| *at == moment).count() > 0 {
            strike(cluster, belay, (&nodes, nodes[place]), dice);
        }
        let is_calm = faults.is_empty() && nodes.iter().all(|n| cluster.nodes[*n].has_power);
        let (node, class) = (&mut cluster.nodes[nodes[place]], plan.nodes[place].way_back.class);
        if !node.has_power && dice.once_in(40) {
            belay.trace.push(format!("{} boots", node.name));
            // The boot unit finishes a way back.
            (node.has_power, node.has_target) =
                (true, node.has_target && (node.turned.is_none() || node.ended || cluster.scenario.reboots()));
            node.start();
        } else if belay.is_silent_to(place) && node.is_due(class) && dice.once_in(10) {
            belay.trace.push(format!("the guard of {} acts", node.name));
            node.guard(class);
        } else if node.guarded && node.has_power && node.held && !node.has_target && dice.once_in(4) {
            node.start();
        }
        belay.act(place, cluster, dice, is_calm)?;
        // A large cluster has more moments, and must not have more writes to copy.
        cluster.serve_clients(dice.once_in(20 * (agents as u64).div_ceil(6)));
        cluster.check()?;
        if belay.lives() || !dice.once_in(60) {
            continue;
        }
        match cluster_end(&belay.states) {
            None => belay.resume(!is_calm && dice.once_in(3) || dice.once_in(6)),
            Some(_) if nodes.iter().any(|n| !cluster.nodes[*n].has_power) => {}
            Some(ClusterEnd::Whole(EndState::NeedsHuman)) if humans < 2 => {
                (humans, faults) = (humans + 1, Vec::new());
                belay.resume(false);
            }
            Some(end) => {
                check_end(cluster, belay, &nodes)?;
                return Ok((faults.len() < planned).then_some(end));
            }
        }
    }
    Err("the run does not end".to_owned())
}

fn strike(cluster: &mut Cluster, belay: &mut Coordinator, (all, one): (&[usize], usize), dice: &mut Dice) {
    let (what, kills, cuts) = match dice.below(8) {
        0 | 1 => ("belay is killed", true, &[][..]),
        2 => ("the whole site loses its power", true, all),
        3 => ("the node of belay loses its power", true, &[0][..]),
        4 => ("Ctrl-C", false, &[][..]),
        _ => ("a node loses its power", false, &[one][..]),
    };
    belay.trace.push(format!("{what} {cuts:?}"));
    belay.is_halted |= !kills && cuts.is_empty();
    if kills {
        belay.kill();
    }
    for node in cuts {
        let node = &mut cluster.nodes[*node];
        (node.has_power, node.is_up) = (false, false);
    }
}

/// The end of each node is true of it. Only the last member of etcd may be left to a human, with a release that is bad there, or
/// if a boot has made it too late to go back.
fn check_end(cluster: &Cluster, belay: &Coordinator, nodes: &[usize]) -> Result<(), String> {
    for (plan, n) in belay.plan.nodes.iter().zip(nodes) {
        let is_true = match belay.states[plan.node()].end().unwrap() {
            EndState::Committed => cluster.nodes[*n].has_target,
            EndState::Restored | EndState::Unchanged => !cluster.nodes[*n].has_target,
            // Nothing leads back from a bad kernel.
            _ if cluster.scenario.reboots() => cluster.bad_on == Some(*n),
            _ if plan.way_back.class != RollbackMode::LastMember => false,
            _ => {
                cluster.bad_on == Some(*n)
                    || belay.states[plan.node()].rollback_decision().is_some() && cluster.nodes[*n].started
            }
        };
        ensure(is_true, &format!("the end of {} is wrong", plan.node()))?;
    }
    cluster.check_end(&belay.plan)
}

//! The previous version of K3s exits by itself after a rollback, and systemd restarts it.

use std::collections::VecDeque;
use std::time::Duration;

use belay_operations::Exit;
use tokio::time::Instant;

use crate::cluster::{Cluster, Defect, Node, OLD};
use crate::operations::{Ending, World, upgrade};
use crate::sandbox::in_sandbox;

/// `RestartSec` in the unit of K3s.
const RESTART_DELAY: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub struct Crashes {
    /// How long each of the next processes lives.
    lifetimes: VecDeque<Duration>,
    started: Option<Instant>,
    pub is_restarting: bool,
    pub restarts: u32,
}

impl Node {
    pub fn advance_crashes(&mut self) {
        let crashes = &mut self.crashes;
        if self.version != OLD || self.starts < 2 || !self.is_running {
            return;
        }
        let Some(&lifetime) = crashes.lifetimes.front() else { return };
        let age = crashes.started.get_or_insert_with(Instant::now).elapsed();
        crashes.is_restarting = (lifetime..lifetime + RESTART_DELAY).contains(&age);
        if age >= lifetime + RESTART_DELAY {
            crashes.lifetimes.pop_front();
            (crashes.started, crashes.restarts, self.starts) = (None, crashes.restarts + 1, self.starts + 1);
        }
    }
}

fn rollback_with_lifetimes(servers: usize, seconds: &[u64]) -> Ending {
    let world = World::new(Cluster::of_servers(servers)).with(|cluster| {
        cluster.defect = Some(Defect::OpensPort);
        for node in &mut cluster.nodes {
            node.crashes.lifetimes = seconds.iter().copied().map(Duration::from_secs).collect();
        }
    });
    world.run(&upgrade())
}

#[test]
fn a_rollback_succeeds_if_k3s_exits_once_and_then_stays_up() {
    in_sandbox(|| {
        for servers in [1, 3] {
            let ending = rollback_with_lifetimes(servers, &[0]);
            assert_eq!(ending.exit, Some(Exit::WentBack), "{}", ending.output);
            assert_eq!(ending.world.cluster.nodes.iter().map(|node| node.crashes.restarts).sum::<u32>(), 1);
        }
    });
}

#[test]
fn a_rollback_fails_if_k3s_exits_again_even_after_the_health_checks_could_have_passed() {
    in_sandbox(|| {
        let ending = rollback_with_lifetimes(1, &[0, 45]);
        ending.assert_ends(Exit::WentBack, &["The binary-only rollback failed, so the datastore was restored"]);
        rollback_with_lifetimes(1, &[0; 100]).assert_ends(Exit::NeedsHuman, &["restart"]);
    });
}

//! Checks runs of three servers and an agent: stateright tries every order of their steps, of cut links, of a killed
//! coordinator and of guards that act meanwhile.
//!
//! The loops are the real ones, and [`belay_engine::permit`] says who may go. `../protocol` has the details of one node.

#[allow(dead_code, reason = "shared with the model of one node")]
mod plans;
mod world;

use std::collections::BTreeSet;

use stateright::{Checker, Expectation, HasDiscoveries, Model};

use world::{Flaw, Rollout};

fn explore(faults: u8) {
    let checker = Rollout::new(faults, None).checker().threads(1).spawn_bfs().join();
    println!("up to {faults} fault(s): {} unique states", checker.unique_state_count());
    for property in checker.model().properties() {
        let found = checker.discovery(property.name);
        match property.expectation {
            Expectation::Sometimes => assert!(found.is_some(), "never reached: {}", property.name),
            _ => {
                if let Some(path) = found {
                    panic!("{}: broken by {:#?}", property.name, path.into_actions());
                }
            }
        }
    }
}

#[test]
fn at_most_one_server_is_down_with_any_fault() {
    explore(1);
}

/// Explores millions of states. Run it with `./dev crash --model`.
#[test]
#[ignore = "a minute, and gigabytes of memory; ./dev crash --model"]
fn at_most_one_server_is_down_with_any_two_faults() {
    explore(2);
}

/// The model must notice when the rules have a flaw.
#[test]
fn each_flaw_stops_two_servers_at_once() {
    for flaw in [Flaw::CommitAtTheEnd, Flaw::NoOrder] {
        let checker = Rollout::new(1, Some(flaw)).checker().threads(1);
        let checker = checker.finish_when(HasDiscoveries::AnyOf(BTreeSet::from([world::ONE_DOWN]))).spawn_bfs().join();
        assert!(checker.discovery(world::ONE_DOWN).is_some(), "no counterexample for {flaw:?}");
    }
}

//! Checks the protocol between coordinators, nodes and their guards: stateright tries every order of events.
//!
//! The engine is the real one. The nodes are a model of how the helper must behave.

mod act;
mod flaw;
pub mod law;
use crate::model;
mod node;
mod property;
mod world;

use std::collections::BTreeSet;
use std::sync::Mutex;

use stateright::{Checker, Expectation, HasDiscoveries, Model};

use flaw::Flaw;
use law::{Law, Next};
use world::{Action, Protocol, State};

fn protocol(servers: u8, faults: u8, coarse: bool, flaw: Option<Flaw>) -> Protocol {
    Protocol { law: Law::of(model::made()), servers, faults, coarse, flaw, crashed_in: Mutex::default() }
}

/// Explores all states. Every `always` property must hold, and every `sometimes` property must be reached, except
/// `unreachable`.
fn explore(protocol: Protocol, unreachable: &[&str]) -> BTreeSet<String> {
    let (servers, faults) = (protocol.servers, protocol.faults);
    let checker = protocol.checker().threads(1).spawn_bfs().join();
    let model = checker.model();
    println!(
        "{servers} server(s), up to {faults} fault(s): {} unique states, {} transitions, depth {}, {} states of the engine",
        checker.unique_state_count(),
        checker.state_count(),
        checker.max_depth(),
        model.law.folds(),
    );
    for property in model.properties() {
        let found = checker.discovery(property.name);
        match property.expectation {
            Expectation::Sometimes => {
                assert_eq!(found.is_some(), !unreachable.contains(&property.name), "reached: {}", property.name);
            }
            _ => {
                if let Some(path) = found {
                    panic!("{}: broken by\n{}", property.name, story(&model.law, path.into_vec()));
                }
            }
        }
    }
    model.crashed_in.lock().unwrap().clone()
}

/// A counterexample as readable text.
fn story(law: &Law, path: Vec<(State, Option<Action>)>) -> String {
    let mut text = String::new();
    for (state, action) in path {
        let Some(action) = action else {
            text.push_str(&format!("{:?}", state.nodes));
            continue;
        };
        let about = match action {
            Action::Go(c) | Action::Judge(c, _) => {
                let c = &state.coordinators[usize::from(c)];
                let next = law.standing(c.folds[usize::from(c.at)]).next;
                let name = if let Next::Do(step) | Next::Probe(step) = next { law.name(step) } else { "" };
                format!("{next:?} {name}, generation {}", c.generation)
            }
            Action::Deliver(c) | Action::Repeat(c) | Action::Lose(c) | Action::LoseAnswer(c) | Action::HalfWay(c) => {
                format!("{:?}", state.coordinators[usize::from(c)].wire)
            }
            Action::Stray(n) => format!("{:?}", state.strays[usize::from(n)]),
            _ => String::new(),
        };
        text.push_str(&format!("  {action:?} {about}\n"));
    }
    text
}

/// Properties that can only be reached with more than one fault.
const NEED_MORE_FAULTS: [&str; 1] = ["a refused coordinator read how it ended"];

#[test]
fn one_server_with_a_fault_at_every_step() {
    let protocol = protocol(1, 1, false, None);
    let steps: BTreeSet<String> = protocol.law.names().map(str::to_owned).collect();
    let crashed = explore(protocol, &NEED_MORE_FAULTS);
    let at: BTreeSet<String> = crashed.iter().map(|phase| phase.trim_start_matches("before ").to_owned()).collect();
    println!("killed in {} phases: {crashed:?}", crashed.len());
    // A run reaches `swap-back` only after another fault, so one fault cannot kill the coordinator there.
    let missed: Vec<&str> = steps.difference(&at).map(String::as_str).collect();
    assert_eq!(missed, ["n1.back.swap-back"], "never killed in these");
    assert!(["turn", "vouch"].iter().all(|phase| at.iter().any(|at| at.starts_with(phase))), "{at:?}");
}

#[test]
fn three_servers_with_any_fault() {
    explore(protocol(3, 1, true, None), &NEED_MORE_FAULTS);
}

/// Explores millions of states. Run it with `./dev crash --model`.
#[test]
#[ignore = "minutes, and gigabytes of memory; ./dev crash --model"]
fn one_server_with_any_two_faults() {
    let crashed = explore(protocol(1, 2, true, None), &[]);
    assert!(crashed.contains("n1.back.swap-back"), "{crashed:?}");
}

/// The model must notice when the protocol has a flaw.
#[test]
fn flaws_that_need_one_fault_are_found() {
    assert_found(&Flaw::OF_ONE_FAULT, &[(1, 1), (3, 1)]);
}

#[test]
#[ignore = "minutes, and gigabytes of memory; ./dev crash --model"]
fn flaws_that_need_two_faults_are_found() {
    assert_found(&Flaw::OF_TWO_FAULTS, &[(1, 2)]);
}

fn assert_found(flaws: &[Flaw], bounds: &[(u8, u8)]) {
    let missed: Vec<&Flaw> = flaws.iter().filter(|flaw| !bounds.iter().any(|bound| breaks(**flaw, *bound))).collect();
    assert!(missed.is_empty(), "no counterexample for {missed:?}");
}

fn breaks(flaw: Flaw, (servers, faults): (u8, u8)) -> bool {
    let checker = protocol(servers, faults, true, Some(flaw)).checker().threads(1);
    let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    let always =
        checker.model().properties().into_iter().filter(|property| property.expectation == Expectation::Always);
    let broken = always.filter_map(|property| Some((property.name, checker.discovery(property.name)?.into_actions())));
    let states = checker.unique_state_count();
    let bound = format!("{servers} server(s), {faults} fault(s), {states} states");
    let Some((name, path)) = broken.min_by_key(|(_, path)| path.len()) else {
        println!("{flaw:?}: nothing broken, {bound}");
        return false;
    };
    println!("{flaw:?}: `{name}` broken after {} steps, {bound}", path.len());
    true
}

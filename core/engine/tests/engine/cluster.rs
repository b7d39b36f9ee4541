//! Plays runs of a server with three agents in random order and with random faults. Each node has the real loop, and the
//! test checks what [`permit`] promises: when K3s may be touched, and how the whole run ends.

mod plans;

use belay_engine::{
    Act, Answer, Circumstances, ClusterEnd, Command, Driver, EndState, Event, Fault, FaultKind, Halt, NodeStates,
    Permit, ProbeState, Record, RollbackCause, RunState, cluster_end, is_upgraded_soon, permit,
};
use belay_facts::Span;
use belay_plan::{NodePlan, Plan, Reached, RollbackMode, StepKind};
use proptest::prelude::*;

use self::plans::{facts_with, made, made_back, made_for, made_forward_only, made_reboot, made_together};

/// The run of one node, with a host that does nothing but answer.
struct NodeRun {
    plan: NodePlan,
    driver: Driver,
    answer: Answer,
    is_down: bool,
    finished: bool,
    is_waiting: bool,
    fails_at: &'static [StepKind],
}

fn record(plan: &NodePlan, state: &mut RunState, event: Event) {
    let at = jiff::Timestamp::UNIX_EPOCH;
    let record = Record { run: plan.id.clone(), generation: 1, at, up: 0, boot: "b".into(), event };
    state.apply(plan, &record).unwrap_or_else(|why| panic!("{record:?}: {why}"));
}

impl NodeRun {
    /// Does the next act. Returns the step, if it is one that changes the node.
    fn proceed(&mut self, state: &mut RunState, permit: &Permit, fails: bool) -> Option<StepKind> {
        let halt = if let Permit::GoBack { why } = permit { Some(why) } else { None };
        let now = Circumstances { halt, must_wait: permit.must_wait(), ..Circumstances::default() };
        let null = serde_json::Value::Null;
        let mut taken = None;
        if self.is_waiting && halt.is_some() {
            // Another node may fail right after this one has looked for a reason to halt.
            let act = self.driver.clone().next(&self.plan, state, Circumstances { halt: None, ..now }, Answer::Done);
            assert!(matches!(act, Act::Wait), "{} continues out of turn: {act:?}", self.plan.node());
        }
        let act = self.driver.next(&self.plan, state, now, std::mem::replace(&mut self.answer, Answer::Done));
        self.is_waiting = matches!(act, Act::Wait);
        self.answer = match act {
            Act::Journal(event) => {
                record(&self.plan, state, event);
                Answer::Done
            }
            Act::Take(step) | Act::Confirm(step) => {
                taken = Some(step.kind);
                let is_back = state.rollback_decision().is_some();
                let may_fail = !is_back && self.fails_at.contains(&step.kind);
                let kind = if step.kind == StepKind::Reboot { FaultKind::Refused } else { FaultKind::Failed };
                let fault = Fault::new(kind, "test");
                let result = if fails && may_fail { Err(fault) } else { Ok(null) };
                match step.kind {
                    StepKind::Stop => self.is_down = true,
                    // Where nothing was exchanged, the release of a server that is restored starts K3s.
                    StepKind::Start | StepKind::Cleanup => self.is_down = false,
                    _ => {}
                }
                Answer::Taken { result, took: Span::ZERO }
            }
            Act::FindOut(_) => Answer::Found(Ok((ProbeState::NotDone, null, String::new()))),
            Act::TellTurn { .. } => Answer::Told(Ok(())),
            Act::CleanUp => Answer::Notes(Vec::new()),
            Act::Measure => Answer::Measured(Event::Measured {
                outages: Vec::new(),
                probes: 1,
                seen: 0,
                on_node: None,
                load: None,
                dns: None,
            }),
            Act::Finished { .. } => {
                self.finished = true;
                Answer::Done
            }
            Act::Begin(_) | Act::Wait | Act::NoteOnce(_) | Act::StandDown { .. } => Answer::Done,
            other => panic!("{other:?}"),
        };
        taken
    }
}

/// Plays one run. Each number chooses a node, and whether its next step fails.
fn play(plan: &Plan, choices: &[u8]) -> (NodeStates, ClusterEnd) {
    play_and_watch(plan, choices, |_| {})
}

fn play_and_watch(plan: &Plan, choices: &[u8], mut watch: impl FnMut(&NodeStates)) -> (NodeStates, ClusterEnd) {
    let mut runs: Vec<NodeRun> = Vec::new();
    let mut states = NodeStates::new();
    for node in &plan.nodes {
        let run = NodeRun {
            plan: node.clone(),
            driver: Driver::default(),
            answer: Answer::Done,
            is_down: false,
            finished: false,
            is_waiting: false,
            fails_at: if node.is_restored_together() {
                &[StepKind::Stage, StepKind::Rebuild, StepKind::Stop]
            } else {
                &[StepKind::Stage, StepKind::Swap, StepKind::Reboot, StepKind::Gate]
            },
        };
        let mut state = RunState::default();
        let (from, to) = (node.from.clone(), node.to.clone());
        record(node, &mut state, Event::Open { plan: node.digest, from, to, by: "test".into(), belay: "0".into() });
        states.insert(node.node().to_owned(), state);
        runs.push(run);
    }
    let mut choices = choices.iter().copied();
    for turn in 0..20_000_usize {
        if let Some(end) = cluster_end(&states).filter(|_| runs.iter().all(|run| run.finished)) {
            return (states, end);
        }
        let choice = choices.next();
        let chosen = choice.map_or(turn, usize::from) % runs.len();
        let run = &mut runs[chosen];
        let node = run.plan.node().to_owned();
        if run.finished {
            continue;
        }
        let allowed = permit(plan, &states, &node);
        let faults =
            states.values().filter_map(|state| state.rollback_decision()).filter(|(_, cause)| cause.fault.is_some());
        let causes: Vec<&str> = faults.map(|(_, cause)| cause.why.as_str()).collect();
        if let (Permit::GoBack { why }, false) = (&allowed, causes.is_empty()) {
            assert!(
                causes.iter().any(|cause| why.to_string().ends_with(cause)),
                "{node} is told `{why}`, and not {causes:?}"
            );
        }
        let mut state = states.remove(&node).unwrap();
        let taken = run.proceed(&mut state, &allowed, choice.is_some_and(|choice| choice > 250));
        let forward = state.rollback_decision().is_none();
        states.insert(node.clone(), state);
        watch(&states);
        if taken == Some(StepKind::Stop) && forward {
            for other in &plan.nodes {
                let state = &states[other.node()];
                let staged = format!("{}.stage", other.node());
                assert!(state.is_done(&staged), "{node} stops while {} is not prepared", other.node());
            }
            let before = plan.order.iter().take_while(|group| !group.nodes.contains(&node));
            for other in before.flat_map(|group| &group.nodes) {
                assert_eq!(states[other].end(), Some(EndState::Committed), "{node} goes before {other} has committed");
            }
        }
        if taken == Some(StepKind::Reboot) {
            for other in plan.order[0].nodes.iter().take_while(|other| **other != node) {
                assert_eq!(
                    states[other].end(),
                    Some(EndState::Committed),
                    "{node} reboots before {other} has committed"
                );
            }
        }
        if taken == Some(StepKind::Restore) {
            let servers = plan.nodes.iter().filter(|plan| plan.is_restored_together());
            let stopped = |other: &NodePlan| states[other.node()].is_done(&format!("{}.stop", other.node()));
            assert!(servers.into_iter().all(stopped), "{node} gives up its data while another server still serves");
        }
        let down = runs.iter().filter(|run| run.is_down).count();
        let at_once = plan.order.iter().map(|group| group.at_once).max().unwrap();
        assert!(down <= at_once, "{down} nodes are down");
    }
    panic!("the run does not end: {states:#?}")
}

#[test]
fn servers_that_are_restored_together_give_up_their_data_when_all_are_stopped() {
    let plan = made_together();
    assert_eq!(play(&plan, &[]).1, ClusterEnd::Whole(EndState::Committed));
    let unchanged = std::cell::Cell::new(0);
    proptest!(ProptestConfig::with_cases(300), |(choices in proptest::collection::vec(any::<u8>(), 0..300))| {
        let (states, end) = play(&plan, &choices);
        let committed = |name: &&&str| states[**name].end() == Some(EndState::Committed);
        // A stop or a preparation that fails leaves all servers as they were.
        match ["n1", "n2", "n3"].iter().filter(committed).count() {
            3 => {}
            0 => {
                prop_assert_eq!(end, ClusterEnd::Whole(EndState::Unchanged));
                unchanged.set(unchanged.get() + 1);
            }
            some => prop_assert!(false, "{} of 3 servers were restored", some),
        }
    });
    assert!(unchanged.get() > 0, "no run of this test met a fault");
}

/// It could neither obey nor wait: K3s is down, and nothing else will happen.
#[test]
fn a_server_that_cannot_roll_back_continues_when_an_agent_halts() {
    let (plan, mut seen) = (made_forward_only(), 0);
    play_and_watch(&plan, &[], |states| {
        if states["n1"].has_begun("n1.restore") && states["n1"].end().is_none() {
            let (mut states, agent) = (states.clone(), plan.node("a1").unwrap());
            let Some(Command::Turn { reached, cause }) = states["a1"].request_rollback(agent, &Halt::CtrlC) else {
                panic!()
            };
            record(agent, states.get_mut("a1").unwrap(), Event::Turn { reached, cause });
            assert_eq!(permit(&plan, &states, "n1"), Permit::Go);
            seen += 1;
        }
    });
    assert!(seen > 0);
}

#[test]
fn an_undisturbed_run_gives_every_node_the_new_version() {
    for plan in [made(), made_back()] {
        let (states, end) = play(&plan, &[]);
        assert_eq!(end, ClusterEnd::Whole(EndState::Committed));
        assert_eq!(states.len(), 4);
    }
}

/// Regression: all nodes got their binary at once over one line, and each within the deadline of a single node.
#[test]
fn four_nodes_are_staged_at_a_time() {
    let plan = made_for(&facts_with(&["a1", "a2", "a3", "a4", "a5", "a6", "a7", "a8"]));
    let most_staged = |choices: &[u8]| {
        let mut most = 0;
        let (_, end) = play_and_watch(&plan, choices, |states| {
            let stages = |(node, state): &(&String, &RunState)| {
                let step = format!("{node}.stage");
                state.has_begun(&step) && !state.is_done(&step) && state.end().is_none()
            };
            most = most.max(states.iter().filter(stages).count());
        });
        (most, end)
    };
    assert_eq!(most_staged(&[]), (4, ClusterEnd::Whole(EndState::Committed)));
    proptest!(ProptestConfig::with_cases(40), |(choices in proptest::collection::vec(any::<u8>(), 0..400))| {
        prop_assert!(most_staged(&choices).0 <= 4);
    });
}

/// A boot may start the last member of etcd with the new version, while the user rolls it back.
#[test]
fn a_server_that_could_not_go_back_is_not_called_restored() {
    let (mut plan, mut state) = (made().node("n1").unwrap().clone(), RunState::default());
    plan.way_back.class = RollbackMode::LastMember;
    let (from, to) = (plan.from.clone(), plan.to.clone());
    record(&plan, &mut state, Event::Open { plan: plan.digest, from, to, by: "test".into(), belay: "0".into() });
    let cause = RollbackCause { asked: true, ..RollbackCause::new(belay_facts::ErrorCode::RolledBack, String::new()) };
    record(&plan, &mut state, Event::Turn { reached: Reached::Started, cause });
    let next = state.next(&plan);
    assert!(matches!(next, Command::End { state: EndState::NeedsHuman, .. }), "{next:?}");
}

/// Regression: K3s lost its leader election while all servers extracted the release.
#[test]
fn servers_are_staged_one_at_a_time() {
    let plan = made_together();
    let mut most = 0;
    play_and_watch(&plan, &[], |states| {
        let servers = plan.nodes.iter().filter(|node| node.is_restored_together());
        let steps = servers.map(|node| (&states[node.node()], format!("{}.stage", node.node())));
        most = most.max(steps.filter(|(state, step)| state.has_begun(step) && !state.is_done(step)).count());
    });
    assert_eq!(most, 1);
}

#[test]
fn a_turn_is_near_when_the_agent_before_has_started_and_never_after_a_server() {
    let plan = made();
    play_and_watch(&plan, &[], |states| {
        let has_started = |node: &str| states[node].is_done(&format!("{node}.start"));
        let near = ["n1", "a1", "a2", "a3"].map(|node| is_upgraded_soon(&plan, states, node));
        assert_eq!(near, [false, false, has_started("a1"), has_started("a2")]);
    });
}

#[test]
fn after_a_no_nobody_new_is_stopped_and_all_are_healthy() {
    let (forward, back) = (made(), made_back());
    let refused = std::cell::Cell::new(0);
    proptest!(ProptestConfig::with_cases(300), |(is_rolling_back: bool, choices in proptest::collection::vec(any::<u8>(), 0..900))| {
        let (states, end) = play(if is_rolling_back { &back } else { &forward }, &choices);
        let committed = states.values().filter(|state| state.end() == Some(EndState::Committed)).count();
        let expected = match committed {
            4 => ClusterEnd::Whole(EndState::Committed),
            0 if states.values().any(|state| state.end() == Some(EndState::Restored)) => {
                ClusterEnd::Whole(EndState::Restored)
            }
            0 => ClusterEnd::Whole(EndState::Unchanged),
            _ => ClusterEnd::Halted,
        };
        prop_assert_eq!(end, expected);
        refused.set(refused.get() + usize::from(committed < 4));
    });
    assert!(refused.get() > 0, "no run of this test met a fault");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// `play` checks that a node reboots only after all before it have committed.
    #[test]
    fn a_refused_reboot_changes_nothing_and_a_failed_gate_needs_a_human(
        choices in proptest::collection::vec(prop_oneof![4 => any::<u8>(), 1 => 251..=255_u8], 0..600),
    ) {
        let plan = made_reboot();
        let (states, _) = play(&plan, &choices);
        for (node, state) in &states {
            let is_done = |step| state.is_done(&format!("{node}.{step}"));
            let wanted = match (is_done("reboot"), is_done("gate")) {
                (false, _) => EndState::Unchanged,
                (true, false) => EndState::NeedsHuman,
                (true, true) => EndState::Committed,
            };
            prop_assert_eq!(state.end(), Some(wanted), "{}", node);
        }
    }
}

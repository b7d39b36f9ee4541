//! What can happen in each state, and what must hold there.

use super::*;

impl Model for Rollout {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let node = Node {
            up: true,
            new: false,
            armed: false,
            stop_begun: false,
            started: false,
            vouched: false,
            turned: false,
            ended: false,
            guard: Guard::Idle,
            taken: false,
        };
        let part = Part {
            fold: Law::START,
            driver: Law::BEGINNING,
            heard: Heard::Done,
            cut_off: false,
            needs_link: false,
            left: false,
        };
        vec![State {
            nodes: vec![node; self.laws.len()],
            parts: vec![part; self.laws.len()],
            lives: true,
            asked_back: false,
            faults: self.faults,
            guarded_while_alive: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let fate = state.faults > 0;
        let all_prepared = (0..self.laws.len()).position(|n| !self.is_prepared(state, n));
        for (n, part) in state.parts.iter().enumerate() {
            let node = &state.nodes[n];
            let is_over = self.ended(n, part).is_some() && part.heard == Heard::Done || part.left;
            let may_go = state.lives && !is_over && all_prepared.is_none_or(|first| first == n);
            let step = self.next_step(n, part);
            let held = step == Some(StepKind::Quorum) && n < SERVERS && !self.has_quorum(state, n)
                || self.flaw == Some(Flaw::CommitAtTheEnd)
                    && step == Some(StepKind::Commit)
                    && !state.nodes.iter().take(SERVERS).all(|node| node.vouched || node.turned);
            if may_go && !held && !part.needs_link {
                actions.push(Action::Go(n));
            }
            if may_go && (held || fate) && matches!(step, Some(StepKind::Quorum | StepKind::Gate | StepKind::Soak)) {
                actions.push(Action::Refuse(n));
            }
            if fate && state.lives && !part.cut_off && all_prepared.is_none() {
                actions.push(Action::Cut(n));
            }
            if part.cut_off {
                actions.push(Action::Heal(n));
            }
            if node.is_due() && (!state.lives || part.cut_off || part.left) {
                actions.push(Action::GuardBegins(n));
            }
            if node.guard == Guard::AtWork {
                actions.push(Action::GuardEnds(n));
            }
        }
        match state.lives {
            true if fate && all_prepared.is_none() => actions.extend([Action::Kill, Action::AskBack]),
            false => actions.push(Action::Resume),
            true if state.parts.iter().any(|part| part.left) => actions.push(Action::Resume),
            true => {}
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Go(n) => self.go(&mut state, n, false),
            Action::Refuse(n) => {
                let is_late = self.next_step(n, &state.parts[n]) == Some(StepKind::Quorum);
                state.faults -= u8::from(state.faults > 0 && !is_late);
                self.go(&mut state, n, true);
            }
            Action::Cut(n) => (state.parts[n].cut_off, state.faults) = (true, state.faults - 1),
            Action::Heal(n) => (state.parts[n].cut_off, state.parts[n].needs_link) = (false, false),
            Action::Kill => (state.lives, state.faults) = (false, state.faults - 1),
            Action::AskBack => (state.asked_back, state.faults) = (true, state.faults - 1),
            Action::Resume => {
                (state.lives, state.asked_back) = (true, false);
                for (n, part) in state.parts.iter_mut().enumerate() {
                    (part.left, part.heard, part.driver) = (false, Heard::Done, Law::RESUMING);
                    part.needs_link = false;
                    let ended = self.laws[n].standing(part.fold).ended;
                    if matches!(ended, None | Some(End::NeedsHuman)) {
                        part.fold = self.laws[n].resumed(part.fold);
                    }
                }
            }
            Action::GuardBegins(n) => {
                state.guarded_while_alive |= state.lives;
                let node = &mut state.nodes[n];
                node.taken = true;
                if node.stop_begun {
                    (node.turned, node.guard) = (true, Guard::AtWork);
                    node.up &= !node.new;
                } else {
                    (node.ended, node.armed, node.guard) = (true, false, Guard::Done);
                }
            }
            Action::GuardEnds(n) => {
                let node = &mut state.nodes[n];
                (node.new, node.up, node.guard) = (false, true, Guard::Done);
            }
        }
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_DOWN, |_, state: &State| {
                state.nodes.iter().take(SERVERS).filter(|node| !node.up).count() <= 1
            }),
            Property::always("no agent is newer than a server", |_, state: &State| {
                let old_server = state.nodes.iter().take(SERVERS).any(|node| !node.new);
                !old_server || state.nodes.iter().skip(SERVERS).all(|node| !node.new)
            }),
            Property::always("a node that has committed stays new", |model, state: &State| {
                let mut both = state.nodes.iter().zip(&state.parts).enumerate();
                both.all(|(n, (node, part))| model.ended(n, part) != Some(End::Committed) || node.new && node.up)
            }),
            Property::sometimes("all nodes commit", |model, state: &State| {
                state.parts.iter().enumerate().all(|(n, part)| model.ended(n, part) == Some(End::Committed))
            }),
            Property::sometimes("one server is new, and the others stay old", |model, state: &State| {
                let ends: Vec<Option<End>> =
                    state.parts.iter().enumerate().map(|(n, part)| model.ended(n, part)).collect();
                ends[0] == Some(End::Committed)
                    && ends[1..].iter().all(|end| end.is_some_and(|end| end != End::Committed))
            }),
            Property::sometimes(
                "a guard acts while its coordinator lives, and the run ends",
                |model, state: &State| {
                    let ended = state.parts.iter().enumerate().all(|(n, part)| model.ended(n, part).is_some());
                    state.guarded_while_alive && ended
                },
            ),
        ]
    }
}

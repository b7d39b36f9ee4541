use belay_engine::{NodeState, NodeStatus};
use belay_facts::{Facts, NodeRole};

fn state(changes: &[fn(&mut Facts)]) -> NodeState {
    let base: serde_json::Value = serde_json::from_str(include_str!("../../../checks/fixtures/base.json")).unwrap();
    let mut facts = Facts::from_json(&base["facts"].to_string()).unwrap();
    changes.iter().for_each(|change| change(&mut facts));
    NodeStatus::from_facts(&facts.nodes[0], &facts).state
}

#[test]
fn the_cause_comes_before_its_effects() {
    let silent = |it: &mut Facts| it.cluster = None;
    let stopped = |it: &mut Facts| it.nodes[0].unit.as_mut().unwrap().active_state = "inactive".into();
    let damaged =
        |it: &mut Facts| it.nodes[0].datastore.as_mut().unwrap().integrity = Some("page 3 is never used".into());
    assert_eq!(state(&[]), NodeState::Ready);
    assert_eq!(state(&[|it| it.cluster.as_mut().unwrap().nodes[0].ready = false]), NodeState::NotReady);
    assert_eq!(state(&[damaged]), NodeState::DatastoreDamaged);
    assert_eq!(state(&[silent]), NodeState::NoApi);
    assert_eq!(state(&[silent, |it| it.nodes[0].role = NodeRole::Agent]), NodeState::Unknown);
    assert_eq!(state(&[silent, stopped]), NodeState::Stopped);
    assert_eq!(state(&[silent, stopped, damaged]), NodeState::DatastoreDamaged);
    assert_eq!(state(&[silent, stopped, damaged, |it| it.nodes[0].helper.half_exchanged = true]), NodeState::HeldDown);
}

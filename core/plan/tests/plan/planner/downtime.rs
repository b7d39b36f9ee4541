//! Tests the downtime that a plan expects.

use belay_facts::{ConfigKey, Facts, Span};
use belay_plan::plan;

use super::{facts, request};

/// With the option `log`, K3s reports READY to systemd before anything has started. Belay took this half second for the
/// time that a start needs.
#[test]
fn the_time_to_a_premature_ready_is_not_used_as_the_time_of_a_start() {
    let gap = |change: &dyn Fn(&mut Facts)| {
        let mut facts = facts();
        facts.nodes[0].unit.as_mut().unwrap().last_start = Some(Span::millis(500));
        change(&mut facts);
        plan(&facts, &[], &request()).unwrap().expect.api_gap
    };
    let stop_and_copy = gap(&|_| {});
    let own_log = |facts: &mut Facts| {
        let line = ConfigKey {
            key: "log".into(),
            values: vec!["/var/log/k3s.log".into()],
            ..facts.nodes[0].config.keys[0].clone()
        };
        facts.nodes[0].config.keys.push(line);
    };
    let exec = |facts: &mut Facts| facts.nodes[0].unit.as_mut().unwrap().kind = "exec".into();
    let with_up_after = |facts: &mut Facts| facts.nodes[0].unit.as_mut().unwrap().up_after = Some(Span::seconds(50));
    for makes_ready_premature in [&own_log as &dyn Fn(&mut Facts), &exec] {
        let unknown = gap(makes_ready_premature);
        assert!(unknown >= stop_and_copy + Span::seconds(29), "{unknown}");
        let known = gap(&|facts| {
            makes_ready_premature(facts);
            with_up_after(facts);
        });
        assert_eq!(known, unknown + Span::seconds(20));
    }
    assert_eq!(gap(&with_up_after), stop_and_copy, "a reliable READY is the better measure");
}

#[test]
fn a_large_datastore_adds_to_the_expected_downtime_if_the_memory_cannot_hold_it_twice() {
    let downtime = |size, available| {
        let mut facts = facts();
        facts.nodes[0].datastore.as_mut().unwrap().size = size;
        facts.nodes[0].memory = Some(belay_facts::MemoryFacts { total: 8_000_000_000, available });
        plan(&facts, &[], &request()).unwrap().expect.api_gap.as_seconds()
    };
    let least = downtime(0, 4_000_000_000);
    assert_eq!([4_000_000_000, 1_500_000_000].map(|available| downtime(1_000_000_000, available) - least), [1, 40]);
}

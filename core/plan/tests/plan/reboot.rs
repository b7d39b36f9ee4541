//! The plan of a reboot.

use belay_facts::{Destination, Digest, Facts, HookFacts, Span};
use belay_plan::{GateName, Plan, RebootRequest, Refusal, plan_reboot};

use crate::given::cluster::{NEW, OLD, facts};

/// Belay runs on n1.
pub fn request(facts: &Facts, all: bool, update: bool) -> RebootRequest {
    let others = facts.nodes.iter().skip(1).map(|it| (it.name.clone(), it.name.parse::<Destination>().unwrap()));
    RebootRequest {
        all,
        update,
        soak: Span::seconds(60),
        ssh: others.collect(),
        without: Vec::new(),
        accepted: Vec::new(),
        backup_to: Some("/mnt".into()),
        own_checks: Default::default(),
        survey: Default::default(),
        date: "2026-11-23".parse().unwrap(),
    }
}

fn planned(facts: &Facts, all: bool, update: bool) -> Result<Plan, Refusal> {
    let plan = plan_reboot(facts, &request(facts, all, update), None)?;
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    Ok(plan)
}

fn steps(plan: &Plan, node: &str) -> String {
    plan.node(node).unwrap().steps().map(|step| step.kind.name()).collect::<Vec<_>>().join(" ")
}

#[test]
fn agents_go_first_then_the_leader_after_other_servers_and_this_machine_last() {
    let mut facts = facts(3, OLD);
    facts.nodes[2].binary.as_mut().unwrap().version = NEW.parse().ok();
    let plan = planned(&facts, true, false).unwrap();
    assert_eq!((plan.order[0].nodes.join(" "), plan.order[0].at_once), ("a1 a2 n3 n2 n1".into(), 1));
    assert_eq!(steps(&plan, "a1"), "fence baseline spare-pods reboot gate soak commit");
    assert_eq!(
        steps(&plan, "n2"),
        "fence backup prove-backup copy-backup baseline spare-pods quorum reboot gate soak commit"
    );
    let asks_peers = |node| plan.node(node).unwrap().steps().any(|step| step.gates.contains(&GateName::Peers));
    assert_eq!(["n2", "n1"].map(asks_peers), [true, false]);
}

#[test]
fn by_default_only_nodes_that_ask_take_part() {
    let mut facts = facts(1, OLD);
    assert!(matches!(planned(&facts, false, false), Err(Refusal::NobodyAsks)));
    facts.nodes[0].helper.asks_for_reboot = Some("why".into());
    let plan = planned(&facts, false, false).unwrap();
    assert_eq!(plan.nodes.len(), 1);
    assert_eq!(steps(&plan, "n1"), "fence backup prove-backup copy-backup baseline spare-pods reboot gate soak commit");
    facts.nodes[0].unit.as_mut().unwrap().enabled = false;
    assert!(matches!(planned(&facts, false, false), Err(Refusal::NotEnabled { node, .. }) if node == "n1"));
}

#[test]
fn an_update_needs_its_hook_on_every_node_and_nothing_else_calls_that() {
    let mut facts = facts(1, OLD);
    let hook = HookFacts {
        name: "apt".into(),
        sha256: Digest::of(b"a"),
        deadline: Span::seconds(7),
        updates: true,
        fault: None,
    };
    facts.nodes[1].helper.hooks = vec![hook.clone()];
    assert!(matches!(planned(&facts, false, true), Err(Refusal::NoUpdateHook(nodes)) if nodes == ["a2", "n1"]));
    facts.nodes.iter_mut().for_each(|node| node.helper.hooks = vec![hook.clone()]);
    let plan = planned(&facts, false, true).unwrap();
    assert_eq!(steps(&plan, "a1"), "fence baseline update spare-pods reboot gate soak commit");
    assert!(plan.nodes[0].way_back.why.contains("cannot undo a system update"));
    assert_eq!(
        steps(&planned(&facts, true, false).unwrap(), "a1"),
        "fence baseline spare-pods reboot gate soak commit"
    );
}

//! Tests the plans that take a cluster back, and each reason to refuse one.

use belay_facts::{DatastoreKind, Facts};
use belay_plan::{NodePlan, Plan, Refusal, RollbackPlanner, StepKind, nodes_to_roll_back};

use crate::given::cluster::{AGENTS, NEW, OLD, REVISIONS, backup, facts, going_back, upgrade};

fn order(plan: &Plan) -> Vec<&str> {
    plan.order.iter().flat_map(|group| &group.nodes).map(String::as_str).collect()
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn roll_back(run: &Plan, now: &Facts, without: &[&str]) -> Result<Vec<String>, Refusal> {
    let committed: Vec<&NodePlan> = run.nodes.iter().collect();
    nodes_to_roll_back(&committed, Some(&facts(3, OLD)), now, &names(without)).map(|nodes| names(&nodes))
}

/// The restore of three servers, after `change`.
fn restore(change: impl FnOnce(&mut RollbackPlanner), without: &[&str]) -> Result<(Plan, RollbackPlanner), Refusal> {
    let mut back = going_back(3, &AGENTS);
    change(&mut back);
    let members = back.adopt_earlier_nodes(&backup(3), &names(without))?;
    back.facts.nodes.retain(|node| !without.contains(&node.name.as_str()));
    Ok((back.plan_servers(&backup(3), &members, names(without))?, back))
}

#[test]
fn a_rollback_takes_the_agents_first_and_the_leader_of_etcd_last() {
    let plan = going_back(3, &["n1", "n2", "n3", "a1", "a2"]).plan_binaries(None).unwrap();
    assert_eq!((order(&plan), plan.lint()), (vec!["a1", "a2", "n1", "n3", "n2"], vec![]));
}

#[test]
fn a_node_that_is_left_out_or_old_again_is_not_rolled_back() {
    let mut now = facts(3, NEW);
    now.cluster.as_mut().unwrap().nodes[0].kubelet = OLD.into();
    assert_eq!(roll_back(&upgrade(3, false), &now, &["a2"]).unwrap(), ["n3", "n2", "a1"]);
}

#[test]
fn several_servers_are_not_rolled_back_without_an_api() {
    let now = Facts { cluster: None, ..facts(3, NEW) };
    assert!(matches!(roll_back(&upgrade(3, false), &now, &[]), Err(Refusal::NoServerAnswers)));
    assert_eq!(roll_back(&upgrade(1, false), &now, &[]).unwrap(), [""; 0]);
}

#[test]
fn servers_are_not_rolled_back_after_etcd_has_moved_on() {
    let with_etcd = |version: Option<&str>| {
        let mut now = facts(3, NEW);
        now.nodes
            .iter_mut()
            .filter_map(|node| node.datastore.as_mut()?.etcd.as_mut())
            .for_each(|etcd| etcd.server = version.map(Into::into));
        roll_back(&upgrade(3, true), &now, &[])
    };
    assert!(matches!(with_etcd(Some("3.7.0")), Err(Refusal::EtcdMoved { is_sure: true, .. })));
    assert!(matches!(with_etcd(None), Err(Refusal::EtcdMoved { is_sure: false, .. })));
    assert!(with_etcd(Some("3.6.9")).is_ok(), "the plan was only careful");
}

#[test]
fn the_data_of_one_of_several_servers_do_not_go_back_alone() {
    assert!(matches!(going_back(3, &AGENTS).plan_server(&backup(1)), Err(Refusal::OneOfSeveral { .. })));
    assert!(matches!(going_back(1, &AGENTS).plan_server(&backup(3)), Err(Refusal::OneOfSeveral { .. })));
}

#[test]
fn a_server_does_not_go_back_below_its_agents() {
    let refused = going_back(1, &["a1"]).plan_server(&backup(1));
    assert!(matches!(refused, Err(Refusal::NewerAgents { agents, .. }) if agents == ["a2"]));
    assert_eq!(order(&going_back(1, &AGENTS).plan_server(&backup(1)).unwrap()), ["a1", "a2", "n1"]);
}

#[test]
fn a_lost_server_comes_back_only_under_its_name_and_address() {
    let on_empty_machine = |change: &dyn Fn(&mut belay_steps::Earlier)| {
        let (mut back, mut earlier) = (going_back(1, &AGENTS), backup(1));
        back.facts.nodes[0].datastore = None;
        change(&mut earlier.server);
        back.plan_server(&earlier).map(|_| back.warnings)
    };
    assert!(on_empty_machine(&|_| {}).unwrap()[0].contains("the current datastore is missing"));
    assert!(matches!(on_empty_machine(&|then| then.name = "shop".into()), Err(Refusal::OtherName { .. })));
    let elsewhere = on_empty_machine(&|then| then.needs = vec![("192.0.2.9".into(), "node-ip".into())]);
    assert!(matches!(elsewhere, Err(Refusal::OtherAddress { needs, .. }) if needs == "192.0.2.9"));
}

#[test]
fn the_backup_of_the_present_and_the_copies_are_steps_of_a_restore() {
    let (plan, back) = restore(|back| back.backup_to = Some("/mnt/nas".into()), &[]).unwrap();
    let before_rebuild = |node| {
        let kinds = plan.node(node).unwrap().steps().map(|step| step.kind.name());
        kinds.take_while(|kind| *kind != "rebuild").collect::<Vec<_>>().join(" ")
    };
    assert_eq!(before_rebuild("n1"), "fence stage backup prove-backup copy-backup");
    assert_eq!(before_rebuild("n3"), "fence receive-backup stage");
    let source = plan.node("n3").unwrap().restore.clone().unwrap();
    assert_eq!(
        (source.binary.as_str(), source.copy_of),
        ("/backups/r1-of-n1/files/k3s", Some(("n1".into(), "r1".into())))
    );
    assert_eq!(source.together.unwrap().revision, REVISIONS.0 + 1_000_000);
    assert_eq!((Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), back.warnings), (plan, vec![]));
}

fn without_api(back: &mut RollbackPlanner, is_etcd_healthy: Option<bool>) {
    back.facts.cluster = None;
    back.facts.nodes[0].datastore.as_mut().unwrap().etcd.as_mut().unwrap().healthy = is_etcd_healthy;
}

#[test]
fn a_healthy_etcd_is_backed_up_although_the_api_cannot_be_read() {
    let (plan, back) = restore(|back| without_api(back, Some(true)), &[]).unwrap();
    assert!(plan.node("n1").unwrap().backs_up());
    assert_eq!(back.warnings, [""; 0]);
}

#[test]
fn a_cluster_that_does_not_serve_is_restored_without_a_backup_and_says_so() {
    let (plan, back) = restore(|back| without_api(back, Some(false)), &["n3"]).unwrap();
    assert!(plan.nodes.iter().flat_map(NodePlan::steps).all(|step| step.kind != StepKind::Backup));
    assert!(back.warnings[0].starts_with("n3 will not take part") && back.warnings[1].contains("cannot back it up"));
}

#[test]
fn a_server_that_cannot_be_the_member_in_the_backup_is_refused() {
    let refusal = |change: fn(&mut RollbackPlanner)| restore(change, &[]).unwrap_err();
    assert!(
        matches!(refusal(|back| back.facts.nodes[2].name = "n4".into()), Refusal::JoinedLater(node) if node == "n4")
    );
    assert!(matches!(refusal(|back| back.facts.nodes[1].arch = "arm64".into()), Refusal::OtherArchitecture { .. }));
    let moved = refusal(|back| back.facts.nodes[1].around.as_mut().unwrap().addresses = Some(vec!["192.0.2.9".into()]));
    assert_eq!(moved.hint().unwrap(), "assign n2 the address 192.0.2.2, then run the command again");
}

#[test]
fn no_restore_splits_the_cluster() {
    let splits = |servers, is_served: bool, without: &[&str], running: &[&str]| {
        let mut back = going_back(servers, &[]);
        if !is_served {
            back.facts.cluster = None;
            back.facts.nodes[0].datastore.as_mut().unwrap().kind = DatastoreKind::Sqlite;
            back.facts.nodes[0].datastore.as_mut().unwrap().etcd = None;
        }
        let members = back.adopt_earlier_nodes(&backup(servers), &names(without)).unwrap();
        matches!(members.ensure_no_split(&names(running)), Err(Refusal::Split(_)))
    };
    assert!(splits(3, true, &["n2", "n3"], &["n2"]));
    assert!(splits(3, false, &["n2", "n3"], &["n2", "n3"]), "the named server is down, and the others serve");
    assert!(!splits(3, false, &["n2", "n3"], &[]), "two are lost");
    assert!(!splits(3, true, &["n3"], &["n3"]), "one alone has no majority");
    assert!(
        splits(5, true, &["n4", "n5"], &["n4", "n5"]),
        "they have one with a server that boots before it is restored"
    );
    assert!(!splits(5, true, &["n4", "n5"], &["n4"]));
}

#[test]
fn data_go_back_only_on_a_single_server_that_still_has_the_release() {
    let takes = |servers, now| {
        RollbackPlanner { facts: facts(servers, now), ..going_back(servers, &AGENTS) }
            .restores_datastore_by_default(&Vec::from_iter(&upgrade(servers, false).nodes))
    };
    assert_eq!([takes(1, NEW), takes(1, OLD), takes(3, NEW)], [true, false, false]);
}

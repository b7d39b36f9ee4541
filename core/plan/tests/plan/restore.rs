//! Tests plans that restore an earlier state of a server.

use belay_facts::{CopyKind, DatastoreKind, Digest, Facts, NodeRole, Span};
use belay_plan::{
    BinaryRestoreRequest, ClusterLint, GateName, Goal, Lint, NodePlan, NodePreconditions, Plan, Reached, Refusal,
    RestoreRequest, RestoreSource, RollbackMode, Server, StepKind, Unread, binary_restore_plan, plan_rollback,
    restore_plan,
};

fn facts() -> Facts {
    let base: serde_json::Value = serde_json::from_str(include_str!("../../../checks/fixtures/base.json")).unwrap();
    let facts = base.get("facts").cloned().unwrap_or(base);
    Facts::from_json(&facts.to_string()).unwrap()
}

fn source() -> RestoreSource {
    RestoreSource {
        what: CopyKind::Kept,
        run: "2026-11-22-aaaa".into(),
        taken_at: "2026-11-22T10:00:00Z".parse().unwrap(),
        revision: 4711,
        path: "/var/lib/rancher/k3s/server.belay-2026-11-22-aaaa".into(),
        binary: "/usr/local/bin/.k3s.belay-2026-11-22-aaaa".into(),
        binary_digest: Digest::of(b"old"),
        binary_size: 70_000_000,
        copy_of: None,
        together: None,
    }
}

fn request(datastore: DatastoreKind) -> RestoreRequest {
    RestoreRequest {
        to: "v1.34.1+k3s1".parse().unwrap(),
        datastore,
        source: source(),
        ssh: None,
        backup_to: None,
        soak: Span::seconds(20),
        date: "2026-11-24".parse().unwrap(),
        unread: None,
        backs_up: false,
    }
}

fn made(datastore: DatastoreKind) -> Result<NodePlan, Refusal> {
    restore_plan(&facts(), request(datastore))
}

#[test]
fn a_restore_first_backs_up_the_present_state_and_can_go_back_to_it() {
    use StepKind::{
        ArmGuard, Backup, Cleanup, Commit, Fence, Gate, ProveBackup, PutBack, Rebuild, Restore, SaveRollbackCopy, Soak,
        Stage, Start, Stop,
    };
    let plan = made(DatastoreKind::Sqlite).unwrap();
    assert_eq!(plan.lint(), []);
    assert_eq!(NodePlan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    let kinds: Vec<StepKind> = plan.steps().map(|step| step.kind).collect();
    assert_eq!(
        kinds,
        [
            Fence,
            Stage,
            Backup,
            ProveBackup,
            Rebuild,
            StepKind::PreCopy,
            ArmGuard,
            Stop,
            SaveRollbackCopy,
            Restore,
            Start,
            Gate,
            Soak,
            Commit
        ]
    );
    let back: Vec<StepKind> = plan.inverse(Reached::Started).iter().map(|step| step.kind).collect();
    assert_eq!(back, [Stop, PutBack, Start, Gate, Cleanup]);
    let gate = plan.steps().find(|step| step.kind == Gate).unwrap();
    assert!(!gate.gates.contains(&GateName::Posture), "a less secure version must be able to come back");
    assert!(gate.gates.contains(&GateName::Identity) && gate.not_asked.contains(&GateName::Workloads));
    assert_eq!(plan.steps().find(|step| step.kind == Soak).unwrap().length, Some(Span::seconds(20)));
}

#[test]
fn exactly_the_plans_with_the_goal_restore_name_a_source() {
    let mut plan = made(DatastoreKind::Sqlite).unwrap();
    plan.way_back.class = RollbackMode::Binary;
    assert!(plan.lint().contains(&Lint::WrongClass(RollbackMode::Binary)), "a restore exchanges the data");
    plan.restore = None;
    assert!(plan.lint().contains(&Lint::RestoresNothing));
    plan.restore = Some(source());
    plan.goal = Goal::Upgrade;
    assert!(plan.lint().contains(&Lint::RestoresNothing));
}

#[test]
fn a_restore_into_another_kind_of_datastore_is_refused() {
    let refused = made(DatastoreKind::Etcd).unwrap_err();
    assert!(matches!(refused, Refusal::Datastore { .. }), "{refused}");
}

fn earlier_k3s() -> NodePreconditions {
    NodePreconditions {
        name: "pi".into(),
        version: "v1.34.1+k3s1".parse().unwrap(),
        binary: "/usr/local/bin/k3s".into(),
        binary_digest: Digest::of(b"old"),
        unit: "k3s.service".into(),
        unit_digest: Digest::of(b""),
        timeout_stop: Span::seconds(90),
        config_digest: None,
        data_dir: "/var/lib/rancher/k3s".into(),
        datastore: DatastoreKind::Sqlite,
        database: None,
    }
}

/// Belay once refused to make such a plan, because it required a readable datastore, a unit and a binary.
#[test]
fn a_restore_over_an_unreadable_server_makes_no_backup_and_cannot_go_back() {
    use StepKind::{Cleanup, Commit, Fence, Gate, Rebuild, Restore, Soak, Stage, Start, Stop};
    for without_k3s in [false, true] {
        let mut facts = facts();
        facts.nodes[0].datastore = None;
        if without_k3s {
            (facts.nodes[0].unit, facts.nodes[0].binary) = (None, None);
        }
        let unread = Some(Unread { why: "the present datastore could not be read".into(), earlier_k3s: earlier_k3s() });
        let plan = restore_plan(&facts, RestoreRequest { unread, ..request(DatastoreKind::Sqlite) }).unwrap();
        assert_eq!(plan.lint(), []);
        assert_eq!(NodePlan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
        let kinds: Vec<StepKind> = plan.steps().map(|step| step.kind).collect();
        assert_eq!(kinds, [Fence, Stage, Rebuild, Stop, Restore, Start, Gate, Soak, Commit]);
        let back = |reached| plan.inverse(reached).iter().map(|step| step.kind).collect::<Vec<_>>();
        assert_eq!((back(Reached::Prepared), back(Reached::Stopped)), (vec![Cleanup], vec![Cleanup]));
        assert_eq!((back(Reached::Started), plan.can_roll_back_from(Reached::Started)), (vec![], false));
        assert_eq!(
            plan.preconditions.touched[0].name, facts.nodes[0].name,
            "the present name of the node, not the earlier one"
        );
    }
}

fn agent_plan(name: &str) -> NodePlan {
    let mut facts = facts();
    let agent = &mut facts.nodes[0];
    (agent.name, agent.role, agent.datastore) = (name.into(), NodeRole::Agent, None);
    let (to, soak, date) = ("v1.34.1+k3s1".parse().unwrap(), Span::seconds(20), "2026-11-24".parse().unwrap());
    binary_restore_plan(&facts, BinaryRestoreRequest { to, source: source(), ssh: None, soak, date }).unwrap()
}

#[test]
fn a_rollback_takes_the_agents_back_before_their_server() {
    let (server, date) = (Server { name: "n1".into(), ssh: None }, "2026-11-24".parse().unwrap());
    let agents = || ["a1", "a2", "a3"].map(agent_plan).to_vec();
    let of_server = made(DatastoreKind::Sqlite).unwrap();
    let plan = plan_rollback(vec![server.clone()], vec![of_server.clone()], agents(), 1, date).unwrap();
    assert_eq!(plan.lint(), []);
    assert_eq!(Plan::from_yaml(&plan.to_yaml().unwrap()).unwrap(), plan);
    let order: Vec<&str> = plan.order.iter().map(|group| group.name.as_str()).collect();
    assert_eq!(order, ["canary", "agents", "server"]);
    assert_eq!(plan.nodes[0].node(), "n1", "what belongs to the whole run is kept under its server");
    let kinds: Vec<StepKind> = plan.node("a1").unwrap().steps().map(|step| step.kind).collect();
    use StepKind::{ArmGuard, Baseline, Commit, Fence, Gate, Soak, Stage, Start, Stop, Swap};
    assert_eq!(
        kinds,
        [Fence, Stage, Baseline, ArmGuard, Stop, Swap, Start, Gate, Soak, Commit],
        "an agent has no data to restore"
    );

    let mut wrong = plan;
    wrong.order.rotate_right(1);
    assert!(wrong.lint().contains(&ClusterLint::NewerAgent("a1".into())), "{:?}", wrong.lint());
    let only_agents = plan_rollback(vec![server.clone()], Vec::new(), agents(), 1, date).unwrap();
    assert_eq!((only_agents.nodes.len(), only_agents.lint()), (3, Vec::new()));
    let alone = plan_rollback(vec![server], vec![of_server.clone()], Vec::new(), 1, date).unwrap();
    assert_eq!(alone.to_yaml().unwrap(), of_server.to_yaml().unwrap(), "the file of a server alone is as it was");
}

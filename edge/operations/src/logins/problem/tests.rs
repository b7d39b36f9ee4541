use belay_facts::{Facts, NodeFacts};
use belay_node::SshError;

use super::*;

fn route(ready: bool, role: NodeRole) -> Route {
    let (node, to) = ("agent-1".to_owned(), "pi@192.0.2.7".parse().ok());
    Route { node, role, to, is_known: false, ready, version: "v1.35.4+k3s1".to_owned() }
}

#[test]
fn each_problem_names_the_command_that_mends_it() {
    let to = || "pi@192.0.2.7".parse().unwrap();
    let says = |text: &str| text.to_owned();
    let timeout = || SshError::Unreachable { to: to(), says: says("Connection timed out") };
    for (error, ready, next) in [
        (
            SshError::Denied { to: to(), says: says("Permission denied (publickey).") },
            true,
            "ssh-copy-id pi@192.0.2.7;",
        ),
        (SshError::HostKeyUnknown { to: to(), says: says("") }, true, "log in once manually: ssh pi@192.0.2.7"),
        (SshError::HostKeyChanged { to: to(), says: says("") }, true, "ssh-keygen -R '192.0.2.7'"),
        (SshError::Sudo { to: to(), says: says("a password is required") }, true, "NOPASSWD: ALL"),
        (timeout(), false, "start agent-1, or keep it at v1.35.4+k3s1 with --without agent-1"),
        (timeout(), true, "specify a reachable address: --host agent-1="),
        (SshError::Unreachable { to: to(), says: says("Connection refused") }, true, "--host agent-1=[USER@]HOST:PORT"),
    ] {
        let problem = Problem::of_link(&route(ready, NodeRole::Agent), &LinkError::Ssh(error));
        assert!(problem.next.as_ref().is_some_and(|said| said.contains(next)), "{next}: {problem:?}");
    }
    let server = Problem::of_link(&route(false, NodeRole::Server), &LinkError::Ssh(timeout()));
    assert_eq!(server.next.as_deref(), Some("start agent-1"), "no agent may be newer than its server");
}

#[test]
fn a_check_offers_the_enrolment_only_if_a_key_is_the_problem() {
    let note = |error| {
        let problem = Problem::of_link(&route(true, NodeRole::Agent), &LinkError::Ssh(error));
        Problem::describe_unjudged(&[problem]).join("\n")
    };
    let (to, says) = (|| "pi@192.0.2.7".parse().unwrap(), String::new);
    assert!(note(SshError::Denied { to: to(), says: says() }).ends_with(": belay auto enrol"));
    assert!(!note(SshError::Unreachable { to: to(), says: says() }).contains("enrol"));
}

#[test]
fn only_the_node_itself_may_answer_for_it() {
    let base = include_str!("../../../../../core/checks/fixtures/base.json");
    let facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
    let node = Facts::from_json(&facts.to_string()).unwrap().nodes.remove(0);
    let ca = || Some(Digest::of(b"ca"));
    let problem = |change: &dyn Fn(&mut NodeFacts), server_ca: Option<&str>| {
        let mut node = NodeFacts { name: "Agent-1".to_owned(), role: NodeRole::Agent, ..node.clone() };
        change(&mut node);
        let server_ca = server_ca.map(str::to_owned);
        let found = Inspected { node, notes: Vec::new(), unread: Vec::new(), server_ca };
        Problem::of_identity(&route(true, NodeRole::Agent), &found, ca()).map(|problem| problem.why)
    };
    assert_eq!(problem(&|_| (), Some("ca")), None);
    assert!(problem(&|_| (), None).unwrap().contains("has no copy of the cluster CA"));
    assert_eq!(problem(&|node| node.name = "agent-2".to_owned(), None).unwrap(), "pi@192.0.2.7 is the node agent-2");
    assert!(problem(&|node| node.role = NodeRole::None, None).unwrap().contains("a machine without K3s"));
    assert!(problem(&|node| node.role = NodeRole::Server, None).unwrap().contains("runs K3s as a server"));
    assert!(problem(&|_| (), Some("other")).unwrap().contains("belongs to another cluster"));
}

#[test]
fn all_problems_are_one_error_and_a_common_remedy_is_named_once() {
    let problem = |node: &str, why: &str, next: &str| Problem {
        code: ErrorCode::LoginFailed,
        lacks_key: false,
        is_unreachable: false,
        node: node.to_owned(),
        why: why.to_owned(),
        next: Some(next.to_owned()),
    };
    let problems =
        vec![problem("c", "off", "start c"), problem("b", "no ssh", "install"), problem("a", "no ssh", "install")];
    let error = refusal(problems, 4);
    assert_eq!(
        error.message,
        "3 of 4 nodes are unreachable or failed verification:\n  a: no ssh\n  b: no ssh\n  c: off"
    );
    assert_eq!(error.hints[..2], ["a, b: install", "c: start c"]);
}

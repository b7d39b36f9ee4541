use serde_json::{Value as Json, json};

use super::fixture::Fixture;

/// A healthy server with an agent, which has neither a datastore nor an API.
fn with_agent(agent: Json) -> Fixture {
    let kube = |name: &str, roles: Json| {
        json!({"name": name, "uid": name, "roles": roles, "kubelet": "v1.35.4+k3s1", "ready": true,
            "unschedulable": false, "pressure": [], "password": true, "certificates": [],
            "runtime": "containerd://2.2.0-k3s1", "encryption": ""})
    };
    let mut fixture = Fixture::patched(json!({
        "second": {"name": "a1", "role": "agent", "datastore": null, "encryption": null,
            "around": {"missing_inputs": []}},
        "cluster": {"nodes": [kube("a1", json!([])), kube("n1", json!(["control-plane"]))]},
    }));
    super::fixture::merge(&mut fixture.facts["nodes"][1], &agent);
    fixture
}

#[test]
fn a_healthy_agent_blocks_nothing() {
    let findings = with_agent(json!({})).check();
    let blocking: Vec<_> =
        findings.iter().filter(|finding| belay_checks::blocks(std::slice::from_ref(*finding))).collect();
    assert!(blocking.is_empty(), "{blocking:#?}");
}

/// Regression: rules about etcd asked the agents for their datastore, and some of them block if they do not know.
#[test]
fn an_agent_makes_no_rule_about_the_datastore_unknown() {
    for (from, to) in
        [("v1.33.3+k3s1", "v1.34.2+k3s1"), ("v1.35.4+k3s1", "v1.35.5+k3s1"), ("v1.36.2+k3s1", "v1.37.1+k3s1")]
    {
        let mut fixture = with_agent(json!({}));
        fixture.edge = serde_json::from_value(json!({ "from": from, "to": to })).unwrap();
        let mut findings = fixture.check();
        findings.retain(|finding| finding.verdict == belay_checks::Verdict::Unknown);
        assert!(findings.is_empty(), "{from}: {findings:#?}");
    }
}

#[test]
fn an_agent_is_judged_like_a_server_where_both_can_fail() {
    let found = with_agent(json!({"cgroup": "v1"})).finding("belay-cgroup-v1-kubelet").unwrap();
    assert_eq!(found.node.as_deref(), Some("a1"));
}

#[test]
fn an_agent_without_its_server_is_refused() {
    let mut alone = with_agent(json!({}));
    alone.facts["nodes"].as_array_mut().unwrap().remove(0);
    assert!(alone.finding("belay-not-a-server").is_some());
}

fn blocking_rules(fixture: &Fixture) -> Vec<String> {
    let blocking = fixture.check().into_iter().filter(|finding| belay_checks::blocks(std::slice::from_ref(finding)));
    blocking.map(|finding| finding.rule).collect()
}

#[test]
fn an_agent_without_its_password_is_refused_unless_the_cluster_has_forgotten_it() {
    for (kept, is_refused) in [(json!(true), true), (Json::Null, true), (json!(false), false)] {
        let mut fixture = with_agent(json!({"around": {"node_password": false}}));
        fixture.facts["cluster"]["nodes"][0]["password"] = kept.clone();
        assert_eq!(blocking_rules(&fixture), ["belay-agent-password-gone"][..usize::from(is_refused)], "{kept}");
    }
}

#[test]
fn saved_facts_of_an_earlier_version_show_an_agent_without_a_server() {
    let mut fixture = with_agent(json!({}));
    fixture.facts["nodes"][1]["around"]["missing_inputs"] = Json::Null;
    assert_eq!(blocking_rules(&fixture), ["belay-start-input-missing"]);
    fixture.facts["nodes"][1]["config"]["keys"] =
        json!([{"key": "server", "values": ["https://n1:6443"], "source": "environment", "line": 0, "append": false}]);
    assert_eq!(blocking_rules(&fixture), [""; 0]);
}

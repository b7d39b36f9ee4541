use belay_policy::{Imported, Memory, NewerPlan, PolicyStatus, State, SucPlan, import_plans};
use serde_json::{Value, json};

fn plan(node: &str, image: &str, mut spec: Value) -> SucPlan {
    spec["upgrade"] = json!({ "image": image });
    spec.as_object_mut().unwrap().entry("concurrency").or_insert(json!(1));
    SucPlan {
        applied_by: None,
        namespace: "up".into(),
        name: node.into(),
        body: json!({ "spec": spec }),
        nodes: vec![node.into()],
        held_back: Vec::new(),
        selects_a_server: node == "server",
    }
}

fn import(plans: &[SucPlan]) -> Result<Imported, String> {
    import_plans(plans, &["server".into(), "agent".into(), "till".into()])
}

#[test]
fn the_tag_wins_over_the_version_and_that_over_the_channel() {
    let version = |image| {
        let spec = json!({ "version": "v1.36.3+k3s1", "channel": "https://example.com/stable" });
        import(&[plan("server", image, spec)]).unwrap().spec.version.unwrap()
    };
    assert_eq!(version("registry.example:5000/rancher/k3s-upgrade"), "v1.36.3+k3s1");
    assert_eq!(version("rancher/k3s-upgrade:v1.35.9-k3s1@sha256:ab"), "v1.35.9+k3s1");
    assert_eq!(version("rancher/k3s-upgrade:v1.35.9-k3s1-amd64"), "v1.35.9+k3s1");
}

#[test]
fn nothing_of_a_plan_is_dropped_in_silence() {
    let spec = json!({ "version": "v1.36.3+k3s1", "prepare": { "args": ["prepare", "server"] }, "tolerations": [] });
    let (server, mut agent) = (plan("server", "k3s-upgrade", spec.clone()), plan("agent", "k3s-upgrade", spec));
    let notes = |agent: &SucPlan| import_plans(&[server.clone(), agent.clone()], &[]).unwrap().notes;
    assert_eq!(notes(&agent), [""; 0]);
    agent.body["spec"]["postCompleteDelay"] = json!("10m");
    agent.body["spec"]["upgrade"]["command"] = json!(["sh"]);
    agent.held_back = vec!["agent".into()];
    let notes = notes(&agent);
    for (note, words) in notes.iter().zip(["spec.postCompleteDelay", "spec.upgrade.command", "without: [agent]"]) {
        assert!(notes.len() == 3 && note.contains(words), "{words}: {notes:?}");
    }
    let unfilled = plan("server", "k3s-upgrade", json!({ "version": "${K3S_VERSION}" }));
    assert!(import(&[unfilled]).unwrap_err().contains("has the variable ${K3S_VERSION}"));
}

#[test]
fn the_window_of_the_servers_counts_and_each_difference_is_named() {
    let spec = |day| {
        json!({
            "channel": "https://example.com/channels/v1.36", "concurrency": 2, "drain": {},
            "window": { "days": [day], "startTime": "10pm", "endTime": "03:00" },
        })
    };
    let plans = [
        plan("agent", "k3s-upgrade", spec("mo")),
        plan("server", "k3s-upgrade", spec("sa")),
        plan("os", "debian", json!({})),
    ];
    let Imported { spec, notes } = import(&plans).unwrap();
    assert_eq!(spec.drain.as_deref(), Some("300s"));
    for timeout in [json!("10m"), json!(600_000_000_000_u64)] {
        let timed =
            plan("server", "k3s-upgrade", json!({ "version": "v1.36.3+k3s1", "drain": { "timeout": timeout } }));
        assert_eq!(import(&[timed]).unwrap().spec.drain.as_deref(), Some("600s"));
    }
    assert_eq!((spec.channel.unwrap(), spec.window.unwrap().days.unwrap()), ("v1.36".into(), vec!["sa".into()]));
    for words in [
        "waits 7 days",
        "BELAY_CHANNELS=https://example.com/channels",
        "up/agent did not have this maintenance window",
        "several nodes at once",
        "drain",
        "spans midnight",
        "selects till",
        "up/os does not upgrade K3s",
    ] {
        assert!(notes.iter().any(|note| note.contains(words)), "{words}: {notes:?}");
    }
}

#[test]
fn plans_that_amount_to_no_policy_are_refused() {
    let to = |node, version| plan(node, "k3s-upgrade", json!({ "version": version }));
    assert!(import(&[]).unwrap_err().contains("no Plan"));
    assert!(
        import(&[to("server", "v1.36.3+k3s1"), to("agent", "v1.35.9+k3s1")])
            .unwrap_err()
            .contains("different releases")
    );
    assert!(
        import(&[SucPlan { namespace: "cattle-system".into(), ..to("server", "v1.36.3+k3s1") }])
            .unwrap_err()
            .contains("Rancher")
    );
}

#[test]
fn a_tag_that_is_no_release_does_not_become_a_channel() {
    for image in ["rancher/k3s-upgrade:latest", "rancher/k3s-upgrade:v1.36"] {
        let refused = import(&[plan("server", image, json!({ "version": "v1.35.9+k3s1" }))]).unwrap_err();
        assert!(refused.contains("Remove the tag"), "{refused}");
    }
}

#[test]
fn a_field_at_any_depth_is_named_also_if_it_is_false_or_unknown() {
    let spec = json!({ "version": "v1.36.3+k3s1", "channel": "https://example.com/stable", "exclusive": true, "later": false,
  "drain": { "podSelector": {}, "deleteEmptydirData": false }, "window": { "holidays": "skip" } });
    let notes = import(&[plan("server", "k3s-upgrade", spec)]).unwrap().notes.concat();
    for field in
        ["spec.channel", "exclusive", "spec.later", "drain.podSelector", "drain.deleteEmptydirData", "window.holidays"]
    {
        assert!(notes.contains(field), "{field}: {notes}");
    }
}

#[test]
fn a_version_that_git_pins_is_to_stay_in_git() {
    let notes = |applied_by, spec| {
        import(&[SucPlan { applied_by, ..plan("server", "k3s-upgrade", spec) }]).unwrap().notes.join("\n")
    };
    let pinned = notes(Some("Argo CD"), json!({ "version": "v1.36.3+k3s1" }));
    for words in ["Argo CD applies Plan up/server", "would stay at v1.36.3+k3s1", "belay auto crd"] {
        assert!(pinned.contains(words), "{words}: {pinned}");
    }
    assert!(!notes(None, json!({ "version": "v1.36.3+k3s1" })).contains("Git"));
    assert!(!notes(Some("Flux"), json!({ "channel": "https://example.com/stable" })).contains("Git"));
}

#[test]
fn a_plan_that_upgrades_nothing_is_named() {
    let with = |key: &str, value| plan("agent", "k3s-upgrade", json!({ "version": "v1.36.3+k3s1", key: value }));
    let server = plan("server", "k3s-upgrade", json!({ "version": "v1.36.3+k3s1" }));
    for (agent, why) in [
        (with("concurrency", json!(null)), "no concurrency"),
        (with("window", json!({ "startTime": "01:00", "endTime": "03:00" })), "no days"),
        (SucPlan { nodes: Vec::new(), ..with("cordon", json!(false)) }, "matches no node"),
    ] {
        let notes = import(&[server.clone(), agent]).unwrap().notes;
        let idle: Vec<_> = notes.iter().filter(|note| note.contains("upgrades nothing")).collect();
        assert!(idle.len() == 1 && idle[0].starts_with("Plan up/agent") && idle[0].contains(why), "{notes:?}");
    }
}

#[test]
fn each_newer_release_of_a_disabled_plan_is_news_once() {
    let disabled = |image| SucPlan { held_back: vec!["server".into()], ..plan("server", image, json!({})) };
    let find = |plan| NewerPlan::find(&[plan], &"v1.36.3+k3s1".parse().unwrap());
    assert_eq!(find(disabled("k3s-upgrade:v1.36.3-k3s1")), None);
    assert_eq!(find(disabled("other:v1.36.4-k3s1")), None);
    assert_eq!(find(plan("server", "k3s-upgrade:v1.36.4-k3s1", json!({}))), None);
    let up_to_date = PolicyStatus::new(State::UpToDate, "up to date".into());
    let mut memory = Memory::default();
    memory.told = Some(up_to_date.clone());
    let news = ["k3s-upgrade:v1.36.4-k3s1", "k3s-upgrade:v1.36.4-k3s1", "k3s-upgrade:v1.36.5-k3s1"].map(|image| {
        let status = find(disabled(image)).unwrap().add_to(up_to_date.clone());
        memory.note_pass(status.clone(), jiff::Timestamp::UNIX_EPOCH);
        let is_news = memory.news().is_some();
        memory.told = Some(status);
        is_news
    });
    assert_eq!(news, [true, false, true]);
    assert!(memory.told.unwrap().says.contains("Plan up/server specifies v1.36.5+k3s1"));
}

//! The run of an agent, which asks its own helper for the steps and the server's API for the gates.

use std::fs;
use std::path::Path;

use belay_checks::Acceptance;
use belay_engine::{Event, Verdict};
use belay_facts::{Digest, Facts, NodeRole};
use belay_plan::{NodePlan, plan};

use crate::api::MockApi;
use crate::made::{facts, upgrade_request};
use crate::node::{BREAKS, ENDS, GO, OPENS_PORT, REQUESTS};
use crate::run::Scene;

/// This file in the directory of a node says that it is an agent. The same program is then the helper on its server.
pub const IS_AGENT: &str = "is-agent";
/// This file has the last day on which the user accepts port 10255.
const ACCEPTS_UNTIL: &str = "accepts-until";
/// The name of the agent.
pub const AGENT: &str = "a1";

/// The facts and the plan of the node in `dir`.
pub fn made_for(dir: &Path) -> (Facts, NodePlan) {
    let mut facts = facts();
    if dir.join(IS_AGENT).exists() {
        let (node, cluster) = (&mut facts.nodes[0], facts.cluster.as_mut().unwrap());
        (node.name, node.role, node.datastore) = (AGENT.into(), NodeRole::Agent, None);
        let mut agent = cluster.nodes[0].clone();
        (agent.name, agent.roles) = (AGENT.into(), Vec::new());
        cluster.nodes.push(agent);
        cluster.ca = Digest::of(&fs::read(dir.join("ca")).unwrap());
    }
    let mut request = upgrade_request();
    request.accepted.extend(fs::read_to_string(dir.join(ACCEPTS_UNTIL)).map(|until| Acceptance {
        rule: "belay-posture-port-10255".into(),
        reason: "a firewall is in front".into(),
        by: "root".into(),
        until: until.parse().unwrap(),
    }));
    let plan = plan(&facts, &[], &request).unwrap();
    (facts, plan)
}

/// A node that is an agent, and the API of its server.
fn scene() -> (Scene, MockApi) {
    let scene = Scene::new();
    scene.write(IS_AGENT, "");
    let api = MockApi::start(scene.dir.path());
    (scene, api)
}

/// How many connections to helpers were opened.
fn connections(scene: &Scene) -> usize {
    let requests = fs::read_to_string(scene.dir.path().join(REQUESTS)).unwrap();
    requests.lines().filter(|line| *line == "hello").count()
}

pub fn an_agent_is_upgraded_and_its_gates_ask_the_server() {
    let (scene, api) = scene();
    assert_eq!(scene.output_of("new", None), "committed 0\n", "{:?}", scene.events());
    let requests = scene.requests();
    let of_server: Vec<_> = requests.iter().filter(|request| request.starts_with("server ")).collect();
    // They are read again before the first gate, because the server was upgraded meanwhile.
    assert_eq!(of_server, ["server credentials", "server credentials"], "{requests:?}");
    let steps: Vec<&str> = requests.iter().filter_map(|request| request.strip_prefix("a1.")).collect();
    assert_eq!(
        steps,
        ["fence", "stage", "arm-guard", "stop", "swap", "start", "vouch", "commit"],
        "an agent has nothing to back up"
    );
    let events = scene.events();
    let answers = events.iter().filter_map(|event| match event {
        Event::Gate { step, answer } if step == "a1.gate" => Some(answer),
        _ => None,
    });
    let answers: Vec<_> = answers.collect();
    let gates: Vec<String> = answers.iter().map(|answer| answer.name.to_string()).collect();
    assert_eq!(gates, ["identity", "invocation", "kubelet", "posture", "dns", "network", "workloads", "canary-pod"]);
    assert!(answers.iter().all(|answer| answer.verdict == Verdict::Yes), "{answers:?}");
    let image = &answers[7].evidence["image"];
    assert_eq!(image, "docker.io/rancher/mirrored-pause:of-the-agent", "the server may have another image");
    let posted = api.requests().into_iter().filter(|request| request.starts_with("POST"));
    let (told, created): (Vec<String>, Vec<String>) = posted.partition(|request| request.contains("/events"));
    assert_eq!(told.len(), 2, "one event at the beginning, and one at the end: {told:?}");
    assert_eq!(created.len(), 2, "one canary pod before the stop, and one after the start: {created:?}");
    assert!(created.iter().all(|request| request.ends_with(&format!(" {AGENT}"))), "{created:?}");
    assert!(api.pods().is_empty(), "{:?}", api.pods());
}

pub fn the_link_of_an_agent_to_its_server_is_opened_again() {
    let (scene, _api) = scene();
    scene.write(BREAKS, "a1.stage server credentials");
    assert_eq!(scene.output_of("new", None), "committed 0\n", "{:?}", scene.events());
    assert!(!scene.dir.path().join(BREAKS).exists(), "the link was broken");
    assert_eq!(connections(&scene), 3, "one to the agent and two to the server: {:?}", scene.requests());
}

pub fn an_agent_whose_helper_ends_in_its_start_is_started_all_the_same() {
    let (scene, _api) = scene();
    scene.write(BREAKS, "a1.start");
    assert_eq!(scene.output_of("new", None), "committed 0\n", "{:?}", scene.events());
    let requests = scene.requests();
    let last = requests.iter().rposition(|request| request == "a1.start").unwrap();
    assert!(requests[..last].contains(&"probe a1.start".to_owned()), "{requests:?}");
    assert_eq!(connections(&scene), 3, "two to the agent and one to the server: {requests:?}");
}

pub fn an_agent_whose_new_version_ends_gets_the_old_one_back() {
    let (scene, api) = scene();
    scene.write(ENDS, "");
    let said = scene.output_of("new", None);
    assert!(said.starts_with("restored "), "{said}{:?}", scene.events());
    let requests = scene.requests();
    let back: Vec<&str> = requests.iter().filter_map(|request| request.strip_prefix("a1.back.")).collect();
    assert_eq!(back, ["stop", "swap-back", "start", "release"], "{requests:?}");
    let gate = |event: &&Event| matches!(event, Event::Gate { step, .. } if step == "a1.back.gate");
    assert_eq!(scene.events().iter().filter(gate).count(), 7, "the old version is asked the same questions");
    assert!(api.pods().is_empty(), "{:?}", api.pods());
}

pub fn a_new_port_takes_a_release_back_if_its_acceptance_is_over() {
    let (scene, _api) = scene();
    scene.write(OPENS_PORT, "");
    scene.write(ACCEPTS_UNTIL, "2020-01-01");
    let said = scene.output_of("new", None);
    assert!(said.starts_with("restored "), "{said}{:?}", scene.events());
    let fault = scene.events().into_iter().find_map(|event| match event {
        Event::Outcome { step, fault, .. } if step == "a1.gate" => fault,
        _ => None,
    });
    let fault = fault.unwrap();
    assert!(
        fault.message.contains("health check posture") && fault.message.contains("port 10255/tcp is open"),
        "{fault:?}"
    );
    assert!(fault.hint.unwrap().ends_with("--accept 'belay-posture-port-10255=REASON@DATE'"));
}

pub fn an_accepted_port_stays_and_the_soak_tells_of_it() {
    let (scene, _api) = scene();
    scene.write(OPENS_PORT, "");
    scene.write(ACCEPTS_UNTIL, "2999-01-01");
    assert_eq!(scene.output_of("new", None), "committed 0\n", "{:?}", scene.events());
    let effect = scene.events().into_iter().find_map(|event| match event {
        Event::Outcome { step, proof, .. } if step == "a1.soak" => proof.pointer("/posture/worse/0/effect").cloned(),
        _ => None,
    });
    assert_eq!(effect.unwrap(), "accepted");
}

/// Kills a run in this step, and resumes it with a journal whose baseline has another name for the workloads.
fn resume_with_damaged_baseline(killed_in: &str) -> (String, Vec<String>) {
    let (scene, _api) = scene();
    scene.kill_coordinator_in(killed_in, "new");
    scene.write(GO, "");
    let (records, path) = (scene.run().records().unwrap(), scene.run().journal_path());
    fs::remove_file(&path).unwrap();
    let mut journal = belay_journal::Journal::create(&path).unwrap();
    for mut record in records {
        if let Event::Outcome { step, proof, .. } = &mut record.event
            && step == "a1.baseline"
        {
            proof["deployments"] = proof.as_object_mut().unwrap().remove("workloads").unwrap();
        }
        journal.append(&record).unwrap();
    }
    drop(journal);
    let said = scene.output_of("resume", None);
    let Some(Event::End { why, .. }) = scene.events().pop() else { panic!("{said}") };
    assert!(why.ends_with("the result of a1.baseline in the journal cannot be read: it lacks the workloads"), "{why}");
    (said, scene.requests().iter().filter_map(|it| Some(it.strip_prefix("a1.")?.to_owned())).collect())
}

pub fn a_damaged_baseline_keeps_k3s_from_its_stop() {
    let (said, steps) = resume_with_damaged_baseline("a1.arm-guard");
    assert!(said.starts_with("unchanged "), "{said}");
    assert_eq!(steps, ["fence", "stage", "arm-guard", "back.release"]);
}

pub fn a_damaged_baseline_is_no_yes_for_either_version() {
    let (said, steps) = resume_with_damaged_baseline("a1.start");
    assert!(said.starts_with("needs-human "), "{said}");
    assert!(steps.join(" ").ends_with("start turn back.stop back.swap-back back.start stand-down"), "{steps:?}");
}

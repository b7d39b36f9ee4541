//! A busy neighbour uses the cluster during a run. A good release must still commit, and a bad one must still be rolled back.
//!
//! `BELAY_NEIGHBOUR_RUNS` is the number of runs of each test, and `BELAY_SEED` the seed of the first one.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use serde_json::json;

use crate::applications::{TYPO, VICTIM, with_image, with_route};
use crate::cluster::{Cluster, Defect, OLD};
use crate::operations::{World, upgrade};
use crate::sandbox::in_sandbox;
use crate::scenarios::Expected;

/// The last one does not exist before the run.
const APPLICATIONS: [&str; 4] = ["till", "wiki", "blog", "preview"];
const MANAGERS: [&str; 4] = ["kubectl-edit", "kustomize-controller", "argocd-controller", "helm"];
const DEFECTS: [Defect; 7] = [
    Defect::CrashesApplication,
    Defect::ForgetsRoute,
    Defect::BreaksWorkload,
    Defect::BreaksDns,
    Defect::OpensPort,
    Defect::ExposesService,
    Defect::AllowsAnonymous,
];

/// It gets a manager and an application.
type Action = fn(&mut Cluster, &str, &str);

const ACTIONS: [(&str, Action); 18] = [
    ("deploys", |it, by, app| it.deploy(by, app)),
    ("updates", |it, by, app| it.patch(by, "deployments", app, &with_image("app:2"))),
    ("mistypes the image of", |it, by, app| it.patch(by, "deployments", app, &with_image(TYPO))),
    ("breaks the ConfigMap of", |it, by, app| it.patch(by, "configmaps", app, &json!({ "data": { "mode": TYPO } }))),
    ("breaks the Secret of", |it, by, app| it.patch(by, "secrets", app, &json!({ "data": { "mode": TYPO } }))),
    ("deletes the Secret of", |it, _, app| it.delete("secrets", app)),
    ("scales up", |it, by, app| it.patch(by, "deployments", app, &json!({ "spec": { "replicas": 3 } }))),
    ("scales down", |it, by, app| it.patch(by, "deployments", app, &json!({ "spec": { "replicas": 0 } }))),
    ("deletes the Deployment of", |it, _, app| it.delete("deployments", app)),
    ("deletes the Ingress of", |it, _, app| it.delete("ingresses", app)),
    ("deletes the Service of", |it, _, app| it.delete("services", app)),
    ("renames the host of", |it, by, app| it.patch(by, "ingresses", app, &with_route(&format!("new-{app}"), app))),
    ("mistypes the backend of", |it, by, app| it.patch(by, "ingresses", app, &with_route(app, TYPO))),
    ("mistypes the selector of", |it, by, app| {
        it.patch(by, "services", app, &json!({ "spec": { "selector": { "app": TYPO } } }))
    }),
    ("runs a failing Job for", |it, by, app| it.write(by, "jobs", app, &json!({ "status": { "failed": 3 } }))),
    ("adds a node for", |it, _, _| {
        // Belay would log in to a node that it finds while it plans.
        if it.reads.after != "plan" {
            it.join_agent("guest", OLD);
        }
    }),
    ("removes a node for", |it, _, _| it.remove_agent("guest")),
    // None of this excuses the release.
    ("scales, labels and restarts the victim beside", |it, by, _| {
        let text = it.revision.to_string();
        let template = json!({ "metadata": { "annotations": { "kubectl.kubernetes.io/restartedAt": text } } });
        let spec = json!({ "replicas": 1 + it.revision % 3, "template": template });
        it.patch(by, "deployments", VICTIM, &json!({ "metadata": { "labels": { "team": text } }, "spec": spec }));
        it.patch(by, "ingresses", VICTIM, &json!({ "metadata": { "labels": { "team": text } } }));
    }),
];

#[derive(Clone, Debug, Default)]
pub struct Neighbour {
    seed: Option<u64>,
    /// Each of these happens once, right after that step.
    pub script: Vec<(&'static str, Change)>,
    /// This happens before every read.
    pub always: Option<Change>,
    log: Vec<String>,
}

pub type Change = fn(&mut Cluster);

fn draw(seed: impl Hash, below: usize) -> usize {
    let mut hasher = DefaultHasher::new();
    seed.hash(&mut hasher);
    usize::try_from(hasher.finish() % below as u64).unwrap()
}

impl Cluster {
    pub fn run_script(&mut self) {
        while let Some(index) = self.neighbour.script.iter().position(|(after, _)| *after == self.reads.after) {
            self.neighbour.script.remove(index).1(self);
        }
    }

    /// Called before each request to the API or a helper, so that the neighbour can act between any two of them.
    pub fn let_neighbour_act(&mut self) {
        if let Some(change) = self.neighbour.always {
            change(self);
        }
        let Some(seed) = self.neighbour.seed else { return };
        let read = self.reads.seen.len();
        let pause = [5, 20, 60][draw((seed, "pause"), 3)];
        if draw((seed, read), pause) == 0 {
            let (does, action) = ACTIONS[draw((seed, read, "action"), ACTIONS.len())];
            let manager = MANAGERS[draw((seed, read, "manager"), MANAGERS.len())];
            let application = APPLICATIONS[draw((seed, read, "application"), APPLICATIONS.len())];
            action(self, manager, application);
            self.neighbour.log.push(format!("read {read}, after {}: {manager} {does} {application}", self.reads.after));
        }
    }
}

pub fn world_with_applications(servers: usize) -> World {
    World::new(Cluster::of_servers(servers)).with(|cluster| {
        cluster.add_ingress_controller();
        for name in [VICTIM, "till", "wiki", "blog"] {
            cluster.deploy("kustomize-controller", name);
        }
    })
}

fn run_with_neighbour(servers: usize) {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse::<u64>().unwrap());
    let first = setting("BELAY_SEED", 1);
    let runs = setting("BELAY_NEIGHBOUR_RUNS", 3);
    let mut wrong = Vec::new();
    let mut actions = 0;
    for seed in first..first + runs {
        let defect = (seed % 3 == 0).then(|| DEFECTS[draw((seed, "defect"), DEFECTS.len())]);
        let world = world_with_applications(servers).with(|cluster| {
            cluster.neighbour.seed = Some(seed);
            cluster.defect = defect;
        });
        let ending = world.run(&upgrade());
        let cluster = &ending.world.cluster;
        actions += cluster.neighbour.log.len();
        let expected = if defect.is_some() { Expected::RollsBack } else { Expected::Commits };
        if !expected.fits(ending.exit, cluster) {
            wrong.push(seed);
            println!(
                "seed {seed}, {defect:?}: {:?}\n{}\n{}",
                ending.exit,
                cluster.neighbour.log.join("\n"),
                ending.output
            );
        }
    }
    println!("{runs} runs on {servers} server(s), with {actions} actions");
    assert!(wrong.is_empty() && actions > 0, "wrong results with the seeds {wrong:?}");
}

#[test]
fn on_one_server() {
    in_sandbox(|| run_with_neighbour(1));
}

#[test]
fn on_three_servers() {
    in_sandbox(|| run_with_neighbour(3));
}

//! Runs one operation against a mock cluster, in virtual time.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use belay_facts::{ErrorCode, K3sVersion, Span};
use belay_operations::approve::{Approve, accept_follow_ups};
use belay_operations::request::{Checks, Nodes, Reboot, RollbackData, RollbackOptions, Upgrade};
use belay_operations::{Context, Detail, Ended, Error, Exit, Meter, Mode, Outcome, Prepared, Request, Screen, operate};
use belay_plan::{Plan, RestartChoice};
use belay_report_model::Report;
use belay_runner::{RunDir, Sink, StateDir};

use crate::cluster::{Cluster, NEW, Shared, binary, digest};
use crate::faults::{Fault, Reads};
use crate::sandbox::MIRROR;

pub const STATE: &str = "/var/lib/belay";
pub const INVENTORY: &str = "/etc/inventory.yml";
const SOAK: Span = Span::seconds(1);

/// Everything that Belay has logged or shown as the verdict of a run.
static OUTPUT: Mutex<String> = Mutex::new(String::new());

struct Recording;

impl Screen for Recording {
    fn meter(&self, _: &K3sVersion) -> Meter {
        Box::new(|_, _| {})
    }
    fn show_plan(&self, _: &Prepared) {}
    fn announce(&self, _: &Prepared) {}
    fn ask(&self, question: &str) -> Result<(), Error> {
        Err(Error::refused(ErrorCode::ConfirmationRequired, question))
    }
    fn count_down(&self, _: &Prepared) {}
    fn sinks(&self, _: &Plan) -> Vec<Box<dyn Sink>> {
        Vec::new()
    }
    fn show_end(&self, ended: &Ended) {
        ended.report.iter().for_each(|report| {
            log::info!("{}\n{}\n{}", report.verdict, report.data_sentence(), report.next.join("\n"));
            log::info!("code of the report: {}", serde_json::json!(report)["code"]);
        });
    }
    fn render_html(&self, report: &Report) -> String {
        report.run.clone()
    }
}

impl log::Log for Recording {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }
    fn log(&self, record: &log::Record<'_>) {
        OUTPUT.lock().unwrap().push_str(&format!("{}\n", record.args()));
    }
    fn flush(&self) {}
}

/// All operations of a test share it, because it parses the rules once.
pub static CONTEXT: LazyLock<Context> = LazyLock::new(|| {
    log::set_logger(&Recording).unwrap();
    log::set_max_level(log::LevelFilter::Info);
    let release = Path::new(MIRROR).join(NEW);
    fs::create_dir_all(&release).unwrap();
    fs::write(release.join("k3s"), binary(NEW)).unwrap();
    fs::write(release.join("sha256sum-amd64.txt"), format!("{}  k3s\n", digest(NEW).hex())).unwrap();
    Context::new(StateDir::new(STATE), None, &Recording)
});

#[derive(Clone, Debug)]
pub enum Operation {
    Request(Request, Mode),
    /// A scheduled run of the policy with this `spec`.
    Policy(String),
    /// `belay approve RUN`. It exits with 1 if the run has no regression to accept.
    Accept(String),
    Status,
}

/// A cluster, with the state directory of the machine that runs Belay.
#[derive(Clone)]
pub struct World {
    pub cluster: Cluster,
    files: BTreeMap<PathBuf, Vec<u8>>,
    /// The virtual time of the next operation starts after that of all earlier ones.
    hours: u64,
}

/// How an operation ended.
pub struct Ending {
    pub world: World,
    /// `None` if it was still waiting at the limit.
    pub exit: Option<Exit>,
    pub output: String,
    pub error: Option<Error>,
    /// The steps of all its plans, each with its health checks.
    pub steps: Vec<String>,
}

impl Ending {
    #[track_caller]
    pub fn assert_ends(&self, exit: Exit, texts: &[&str]) {
        assert_eq!(self.exit, Some(exit), "{}", self.output);
        for text in texts {
            assert!(self.output.contains(text), "{text:?} is not in: {}", self.output);
        }
    }
}

impl World {
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster, files: BTreeMap::new(), hours: 1 }
    }

    /// The same after a successful upgrade.
    pub fn upgraded(cluster: Cluster) -> Self {
        let ending = Self::new(cluster).run(&upgrade());
        assert_eq!(ending.exit, Some(Exit::Done), "{}", ending.output);
        ending.world
    }

    pub fn with(mut self, change: impl FnOnce(&mut Cluster)) -> Self {
        change(&mut self.cluster);
        self
    }

    pub fn with_file(mut self, path: &str, content: &str) -> Self {
        self.files.insert(path.into(), content.into());
        self
    }

    pub fn first_run(&self) -> String {
        self.cluster.nodes[0].copies[0].run.clone()
    }

    /// The same rollback or restore, with the time that confirms its loss.
    pub fn confirm(&self, operation: &Operation) -> Operation {
        let refused = self.run(operation);
        let Some(Detail::LostWrites(loss)) = refused.error.and_then(|error| error.detail).map(|it| *it) else {
            panic!("Belay asked for no confirmation: {}", refused.output);
        };
        let mut confirmed = operation.clone();
        if let Operation::Request(Request::Rollback { back, .. } | Request::Restore { back, .. }, _) = &mut confirmed {
            back.discard_writes_since = Some(loss.since);
        }
        confirmed
    }

    pub fn run(&self, operation: &Operation) -> Ending {
        self.run_with(operation, None, Duration::from_secs(3000))
    }

    /// `limit` is the virtual time after which the operation is dropped, as if it were killed.
    pub fn run_with(&self, operation: &Operation, fault: Option<Fault>, limit: Duration) -> Ending {
        let _ = fs::remove_dir_all(STATE);
        for (path, content) in &self.files {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let cluster = Shared::new(Cluster { reads: Reads::with(fault), changes: Vec::new(), ..self.cluster.clone() });
        write_inventory(&mut cluster.lock());
        let logins = cluster.clone();
        belay_node::mock::replace_logins(Box::new(move |to| crate::helper::log_in(&logins, to)));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        let earlier: Vec<String> = CONTEXT.state.runs().unwrap().iter().map(RunDir::id).collect();
        let ended = runtime.block_on(async {
            tokio::time::advance(Duration::from_secs(self.hours * 3600)).await;
            for node in &self.cluster.nodes {
                tokio::spawn(crate::api::serve(cluster.clone(), node.name.clone()));
            }
            if let Some(site) = self.cluster.site {
                tokio::spawn(crate::probes::serve_site(cluster.clone(), site));
            }
            tokio::task::yield_now().await;
            let kill = async {
                while !cluster.lock().is_belay_killed() {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            };
            tokio::select! {
                ended = tokio::time::timeout(limit, Box::pin(carry_out(operation))) => ended.ok(),
                () = kill => None,
            }
        });
        drop(runtime);
        let mut output = std::mem::take(&mut *OUTPUT.lock().unwrap());
        let exit = ended.as_ref().map(|ended| ended.as_ref().map_or_else(Error::exit, |exit| *exit));
        let error = ended.and_then(Result::err);
        output.extend(error.iter().map(|it| format!("error: {}\n{}", it.message, it.hints_with_evidence().join("\n"))));
        let runs = CONTEXT.state.runs().unwrap().into_iter().filter(|run| !earlier.contains(&run.id()));
        let nodes: Vec<_> = runs.flat_map(|run| run.plan().unwrap().nodes).collect();
        let steps = nodes.iter().flat_map(|node| node.steps()).map(|it| format!("{} {:?}", it.id, it.gates)).collect();
        let cluster = cluster.lock().clone();
        Ending {
            world: Self { cluster, files: files_below(STATE.as_ref()), hours: self.hours + 1 },
            exit,
            output,
            error,
            steps,
        }
    }
}

/// The entry of a node is a part of its login. One that fails is a template, which Belay cannot evaluate.
fn write_inventory(cluster: &mut Cluster) {
    let mut text = "server:\n  hosts:\n".to_owned();
    for node in cluster.nodes.iter().skip(1) {
        let user = cluster.reads.begin(&node.name, "inventory entry").map_or("root", |_| "{{ admin }}");
        text += &format!("    {}: {{ansible_host: {}, ansible_user: '{user}'}}\n", node.name, node.address);
    }
    fs::write(INVENTORY, text).unwrap();
}

async fn carry_out(operation: &Operation) -> Result<Exit, Error> {
    match operation {
        Operation::Request(request, mode) => Ok(match operate(&CONTEXT, request, *mode).await? {
            Outcome::Ran(ended) => ended.exit,
            Outcome::Planned(_) => Exit::Done,
            Outcome::NothingToDo(why) => {
                log::info!("{why}");
                Exit::Done
            }
        }),
        Operation::Accept(run) => {
            let options =
                Approve { plan: run.clone(), key: None, until: None, witness: Default::default(), dry_run: false };
            Ok(accept_follow_ups(&CONTEXT, &options)?.map_or(Exit::No, |_| Exit::Done))
        }
        Operation::Status => {
            let status = belay_operations::status::status(&CONTEXT).await?;
            log::info!("{}\nhealthy: {}", serde_json::json!(status), status.advice().well);
            Ok(Exit::Done)
        }
        Operation::Policy(spec) => {
            fs::create_dir_all("/etc/belay").unwrap();
            let head = "apiVersion: upgrade.belay/v1alpha1\nkind: UpgradePolicy\nmetadata: {name: default}";
            fs::write("/etc/belay/policy.yaml", format!("{head}\nspec: {spec}\n")).unwrap();
            CONTEXT.state.auto().make_directory()?;
            CONTEXT.state.auto().keep_switch(&belay_policy::Switch { enabled: true, paused_until: None })?;
            let show = |it: &belay_policy::PolicyStatus| {
                log::info!("{:?}: {}\n{}", it.state, it.says, it.next.join("\n"));
                log::info!("code of the policy: {}", serde_json::json!(it)["code"]);
            };
            Ok(belay_operations::tend::tend(&CONTEXT, Mode::Yes, show).await?.exit)
        }
    }
}

fn files_below(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path());
    let files = |path: PathBuf| {
        if path.is_dir() { files_below(&path) } else { [(path.clone(), fs::read(path).unwrap())].into() }
    };
    paths.flat_map(files).collect()
}

pub fn upgrade() -> Operation {
    let usual = belay_operations::unattended::upgrade_by_settings(&NEW.parse().unwrap(), &|it| std::env::var(it).ok());
    Operation::Request(Request::Upgrade(Box::new(Upgrade { soak: SOAK, ..usual.unwrap() })), Mode::Yes)
}

pub fn upgrade_with_restarts() -> Operation {
    let Operation::Request(Request::Upgrade(mut asked), mode) = upgrade() else { panic!("no upgrade") };
    asked.restart = RestartChoice::Operators(Default::default());
    Operation::Request(Request::Upgrade(asked), mode)
}

pub fn reboot() -> Operation {
    let reboot = Reboot {
        all: true,
        update: false,
        soak: SOAK,
        nodes: Nodes::default(),
        drain: None,
        checks: Checks::default(),
        backup_to: None,
        encrypt_to: Vec::new(),
        accept: Vec::new(),
    };
    Operation::Request(Request::Reboot(Box::new(reboot)), Mode::Yes)
}

pub fn policy() -> Operation {
    Operation::Policy(format!("{{version: {NEW}, soak: 1s, backups: {{every: 1d}}}}"))
}

fn go_back(nodes: Nodes) -> RollbackOptions {
    RollbackOptions {
        discard_writes_since: None,
        data: RollbackData::Unspecified,
        accept: Vec::new(),
        soak: SOAK,
        nodes,
        encrypt_to: Vec::new(),
    }
}

pub fn rollback(world: &World) -> Operation {
    Operation::Request(Request::Rollback { run: Some(world.first_run()), back: go_back(Nodes::default()) }, Mode::Yes)
}

pub fn rollback_with(world: &World, data: RollbackData, mode: Mode) -> Operation {
    let back = RollbackOptions { data, ..go_back(Nodes::default()) };
    Operation::Request(Request::Rollback { run: Some(world.first_run()), back }, mode)
}

/// A restore of the first run's backup that leaves these nodes out.
pub fn restore(world: &World, without: &[&str], inventory: Option<&str>) -> Operation {
    let nodes = Nodes {
        without: without.iter().map(|&name| name.to_owned()).collect(),
        inventory: inventory.map(Into::into),
        ..Nodes::default()
    };
    let request = Request::Restore { run: Some(world.first_run()), from: None, backup_to: None, back: go_back(nodes) };
    Operation::Request(request, Mode::Yes)
}

/// Confirms the loss without asking, because the restore would be refused before that question.
pub fn confirmed_restore(world: &World, without: &[&str], inventory: Option<&str>) -> Operation {
    let mut operation = restore(world, without, inventory);
    if let Operation::Request(Request::Restore { back, .. }, _) = &mut operation {
        back.discard_writes_since = Some(world.cluster.nodes[0].copies[0].taken_at());
    }
    operation
}

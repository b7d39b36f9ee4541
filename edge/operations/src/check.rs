//! Lists the risks of an upgrade, or what is worse since one. It reads the facts of a node, only the API, saved facts, or only
//! folders of manifests, and changes nothing.

use std::path::{Path, PathBuf};

use belay_checks::{AdvisoryBalance, ApiUser, Baseline, Finding, Severity, api_users, blocks};
use belay_facts::{Facts, K3sVersion, ManifestFolder, NodeRole};
use belay_plan::Preview;
use belay_report::count;
use belay_runner::{Clock, Gathered, Kubeconfig, has_k3s_service, trace_of_k3s};
use serde::Serialize;

use crate::context::Context;
use crate::error::Error;
use crate::given_file::read_given;
use crate::logins::facts::{ask_for_lost_passwords, without_left_out};
use crate::logins::link::node_name;
use crate::logins::options::NodeOptions;
use crate::logins::problem::Problem;
use crate::logins::reach::{ReachedNode, reach_all, reach_each};
use crate::plan_inputs::accepted::accepted_risks;
use crate::plan_inputs::advisories::{count_advisories, learn_cached_contents};
use crate::plan_inputs::components::learn_from_cache;
use crate::plan_inputs::judge::{describe_open_run, judge, ladder_hints};
use crate::plan_inputs::preview::make_preview;
use crate::plan_inputs::target::{may_exist, target_release, unknown_release};
use crate::readers::api::read_through_api;
use crate::readers::facts::{add_rehearsals, gather_facts_as, read_saved_facts};
use crate::readers::manifest_folder::manifest_folder;
use crate::request::{Nodes, Objects};
use crate::root::ensure_root;
use crate::runs::since::{has_committed, judge_since, last_committed};

/// The fields are the options of `belay check`.
pub struct Check {
    pub to: Option<String>,
    pub channels: String,
    pub facts: Option<PathBuf>,
    pub kubeconfig: Option<PathBuf>,
    pub kube_context: Option<String>,
    pub objects: Option<Objects>,
    pub deep: bool,
    pub manifests: Vec<PathBuf>,
    pub save_facts: Option<PathBuf>,
    pub baseline: Option<PathBuf>,
    pub write_baseline: Option<PathBuf>,
    pub nodes: Nodes,
    pub accept: Vec<String>,
}

#[derive(Serialize)]
pub struct Checked {
    pub to: Option<K3sVersion>,
    pub findings: Vec<Finding>,
    /// The findings that are in the baseline.
    pub known: Vec<Finding>,
    /// What Belay could not read.
    pub notes: Vec<String>,
    /// What to type if one upgrade does not reach the target.
    pub next: Vec<String>,
    pub users: Vec<ApiUser>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reached: Vec<Reached>,
    /// The nodes that told nothing about themselves. The notes have the causes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unjudged: Vec<String>,
    /// `None` without a K3s, and for the time since a run.
    pub advisories: Option<AdvisoryBalance>,
    pub preview: Option<Preview>,
    pub facts: Facts,
}

pub async fn check(context: &Context, asked: &Check) -> Result<Checked, Error> {
    let knowledge = &context.known()?.knowledge;
    let policy = accepted_risks(&asked.accept, knowledge)?;
    let baseline = asked.baseline.as_deref().map(read_baseline).transpose()?;
    let to = match &asked.to {
        Some(to) => Some(target_release(to, &asked.channels, knowledge).await?),
        None => None,
    };
    let folders = asked.manifests.iter().map(|dir| manifest_folder(dir)).collect::<Result<Vec<_>, _>>()?;
    if let Some(empty) = folders.iter().find(|folder| folder.is_empty() && folder.charts.is_empty()) {
        return Err(empty_folder(empty));
    }
    let options = NodeOptions::with_enrolment(context, &asked.nodes)?;
    let wants_cluster = asked.nodes != Nodes::default();
    let lacks_node = context.node().is_none() && !wants_cluster && asked.facts.is_none() && !has_k3s_service();
    // A check of manifests must not reach a cluster that the user has not named.
    let kubeconfig = chosen_kubeconfig(asked, lacks_node && folders.is_empty())?;
    let wants_node =
        context.node().is_some() || asked.objects.is_some() || asked.deep || kubeconfig.is_some() || wants_cluster;
    let only_folders = !wants_node && !folders.is_empty() && trace_of_k3s().is_none();
    let is_live = asked.facts.is_none() && !only_folders && kubeconfig.is_none();
    // A check must not pass what an upgrade refuses, and a bundle may block because of any object.
    let needs_inventory = knowledge.rules.iter().any(|rule| rule.needs_inventory && rule.severity == Severity::Block);
    let objects = asked.objects.unwrap_or(if needs_inventory { Objects::Now } else { Objects::Quick });
    let Gathered { mut facts, mut notes, holding, .. } = match (&asked.facts, &kubeconfig) {
        (Some(file), _) => gathered_from(read_saved_facts(file)?, Vec::new()),
        (None, Some(file)) if lacks_node => {
            let (facts, notes) = read_through_api(file, to.as_ref(), knowledge).await?;
            gathered_from(facts, notes)
        }
        (None, _) if only_folders => facts_without_node(),
        (None, file) => gather_facts_as(context.node(), Some(objects), asked.deep, file.as_ref()).await?.ensure_up()?,
    };
    // With a node, a rule warns about a target that the tables lack. No rule does that for folders alone.
    if let Some(to) = to.as_ref().filter(|_| only_folders) {
        if !may_exist(to, knowledge) {
            return Err(unknown_release(to, knowledge));
        }
        if knowledge.releases.is_later_minor(to.minor) {
            notes.push(format!(
                "the APIs that Kubernetes {} removes: this version is newer than Belay's release data",
                to.minor_name()
            ));
        }
    }
    if !folders.is_empty() {
        facts.manifests = Some(folders);
    }
    if asked.facts.is_none() && facts.api.is_none() {
        add_rehearsals(&context.state, &mut facts)?;
    }
    // They are saved once now, in case that a node which the user has named does not answer.
    let save = |facts: &Facts| asked.save_facts.as_ref().map_or(Ok(()), |file| write_json(file, "the facts", facts));
    save(&facts)?;
    let mut unjudged = Vec::new();
    let reached = if wants_cluster {
        reach_all(&options, &facts, context.node()).await?
    } else if is_live && has_other_nodes(&facts) {
        // The user did not ask for the other nodes, so the check goes on without them.
        let (reached, problems) = match reach_each(&options, &facts, context.node()).await {
            Ok(found) => found,
            Err(error) => {
                notes.push(format!("the other nodes were not checked: {}", error.message));
                Default::default()
            }
        };
        notes.extend(Problem::describe_unjudged(&problems));
        unjudged.extend(problems.into_iter().map(|problem| problem.node));
        reached
    } else {
        Vec::new()
    };
    let reached: Vec<Reached> = reached.into_iter().map(|node| add_facts(&mut facts, node)).collect();
    if !reached.is_empty() {
        ask_for_lost_passwords(&mut facts, context.node()).await?;
        save(&facts)?;
    }
    let knowledge = &mut knowledge.clone();
    if let Some(to) = &to {
        learn_from_cache(context, &facts, to, knowledge);
    }
    learn_cached_contents(context, &facts, to.as_ref(), knowledge);
    let judged = without_left_out(&facts, &options);
    let mut found = judge(&judged, to.clone(), &policy, knowledge)?;
    let advisories = count_advisories(&judged, to.as_ref(), knowledge);
    describe_open_run(&mut found, holding.as_ref());
    let preview = to.as_ref().map_or(Ok(None), |to| make_preview(context, &facts, &found, to, None))?;
    if let Some(file) = &asked.write_baseline {
        write_json(file, "the baseline", &Baseline::from_findings(&found))?;
    }
    let is_known = |finding: &Finding| baseline.as_ref().is_some_and(|baseline| baseline.knows(finding));
    let (known, findings): (Vec<Finding>, Vec<Finding>) = found.into_iter().partition(is_known);
    let users = to.as_ref().map(|to| api_users(&facts, to, knowledge)).unwrap_or_default();
    let next = to.as_ref().filter(|_| blocks(&findings)).and_then(|to| ladder_hints(&facts, to, knowledge));
    Ok(Checked {
        to,
        findings,
        known,
        notes,
        next: next.unwrap_or_default(),
        users,
        reached,
        unjudged,
        advisories,
        preview,
        facts,
    })
}

/// The kubeconfig that the options name. With `by_default`, kubectl's own counts too, if there is one.
fn chosen_kubeconfig(asked: &Check, by_default: bool) -> Result<Option<Kubeconfig>, Error> {
    const NO_KUBECONFIG: &str = "there is no kubeconfig in KUBECONFIG or at ~/.kube/config";
    let files = match &asked.kubeconfig {
        Some(file) => vec![file.clone()],
        None if by_default || asked.kube_context.is_some() => Kubeconfig::default_files(),
        None => Vec::new(),
    };
    match (files.is_empty(), asked.kube_context.as_deref()) {
        (true, None) if !by_default || trace_of_k3s().is_some() => Ok(None),
        (true, None) => Err(Error::refused(format!("no K3s was found on this machine, and {NO_KUBECONFIG}")).with_hint(
            "specify a kubeconfig: --kubeconfig FILE. Or run belay on the K3s server, or specify the server: --node root@SERVER",
        )),
        (true, Some(_)) => Err(Error::refused(NO_KUBECONFIG).with_hint("specify one: --kubeconfig FILE")),
        (false, name) => Ok(Some(Kubeconfig::merged(&files, name)?)),
    }
}

/// Lists what is worse than before a run. `None` is the last one that committed.
pub async fn check_since(context: &Context, run: Option<&str>, accept: &[String]) -> Result<Checked, Error> {
    let run =
        if run.is_some() { Some(context.state.find(run)?) } else { last_committed(context)? }.ok_or_else(|| {
            Error::refused("no run has been committed on this machine, so there is nothing to compare with")
                .with_hint("list the runs of this machine: belay report --list")
        })?;
    ensure_root(context.node_for(run.first_node_plan().ok().as_ref()).as_ref())?;
    if !has_committed(&run) {
        let why = format!("run {} was not committed, so there is nothing to compare", run.id());
        return Err(Error::refused(why).with_hint(format!("see how it ended: belay report {}", run.id())));
    }
    let policy = accepted_risks(accept, &context.known()?.knowledge)?;
    let (Gathered { facts, notes, .. }, findings) = judge_since(context, &run, &policy).await?;
    let (to, known, next, users, reached, unjudged, advisories, preview) = Default::default();
    Ok(Checked { to, findings, known, notes, next, users, reached, unjudged, advisories, preview, facts })
}

/// A node to which Belay could log in, if the cluster has several.
#[derive(Serialize)]
pub struct Reached {
    pub node: String,
    role: NodeRole,
    /// How Belay reaches it.
    pub at: String,
}

impl std::fmt::Display for Reached {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.at == node_name(None) {
            true => write!(f, "{} is this machine", self.node),
            false => write!(f, "{} is reachable at {}", self.node, self.at),
        }
    }
}

/// Adds what a node says about itself to the facts, so that the rules judge it, too.
fn add_facts(facts: &mut Facts, node: ReachedNode) -> Reached {
    facts.nodes.extend(node.inspected.map(|inspected| inspected.node));
    Reached { node: node.name, role: node.role, at: node_name(node.to.as_ref()) }
}

fn has_other_nodes(facts: &Facts) -> bool {
    facts.cluster.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1)
}

fn read_baseline(file: &Path) -> Result<Baseline, Error> {
    const WRITE: &str = "write one with: belay check --write-baseline FILE";
    let text = read_given(file, "the baseline", WRITE)?;
    Baseline::from_json(&text).map_err(|error| Error::refused(error).with_file(file).with_hint(WRITE))
}

fn write_json<T: Serialize>(file: &Path, what: &str, model: &T) -> Result<(), Error> {
    let text = serde_json::to_string_pretty(model).map_err(Error::internal)?;
    std::fs::write(file, text + "\n")
        .map_err(|error| Error::refused(format!("could not write {what} to {}: {error}", file.display())))
        .map_err(|error| error.with_hint("specify a writable file in an existing directory"))
}

/// The error for a folder without manifests. If Belay said that all is well, it would hide a wrong path.
fn empty_folder(folder: &ManifestFolder) -> Error {
    let ManifestFolder { dir, files, .. } = folder;
    let why = match files {
        0 => "it has no file that ends in .yaml, .yml or .json".to_owned(),
        _ => format!(
            "{} there, but none has an object with an apiVersion and a kind",
            count(usize::try_from(*files).unwrap_or(usize::MAX), "file is", "files are")
        ),
    };
    Error::refused(format!("there is no manifest in {dir}: {why}"))
        .with_hint("specify the directory with the manifests, or one file: --manifests DIR")
}

/// Empty facts, for a check of folders on a machine without K3s.
fn facts_without_node() -> Gathered {
    let note = "a cluster: this machine has no K3s, so only the manifests were checked".to_owned();
    gathered_from(Facts::empty(Clock::of_this_machine().wall()), vec![note])
}

const fn gathered_from(facts: Facts, notes: Vec<String>) -> Gathered {
    Gathered { facts, notes, holding: None, starting: None, is_waiting_useless: false }
}

//! Gathers the facts of a check. Unlike a plan, a check continues without a node that it cannot reach.

use belay_checks::{Knowledge, Severity};
use belay_facts::{Facts, K3sVersion, NodeRole};
use belay_runner::{Clock, Gathered};
use serde::Serialize;

use super::GatheredFacts;
use crate::context::Context;
use crate::error::Error;
use crate::given_file::write_json;
use crate::logins::facts::ask_for_lost_passwords;
use crate::logins::link::node_name;
use crate::logins::problem::Problem;
use crate::logins::reach::{ReachedNode, reach_all, reach_each};
use crate::phases::resolve::{FactSource, ResolvedCheck};
use crate::plan_inputs::target::{may_exist, unknown_release};
use crate::readers::api::read_through_api;
use crate::readers::facts::{add_rehearsals, gather_facts_as, read_saved_facts};
use crate::readers::failed_upgrades::add_failed_upgrades;
use crate::request::{Check, Nodes, Objects};

pub struct CheckFacts {
    pub cluster: GatheredFacts,
    pub reached: Vec<Reached>,
    /// The nodes that could not be read. The notes have the causes.
    pub unjudged: Vec<String>,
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

pub async fn gather_check(context: &Context, request: &Check, resolved: &ResolvedCheck) -> Result<CheckFacts, Error> {
    let mut cluster = GatheredFacts::of_server(read_source(context, request, resolved).await?, &resolved.nodes);
    if !resolved.folders.is_empty() {
        cluster.facts.manifests = Some(resolved.folders.clone());
    }
    if matches!(resolved.source, FactSource::Node(_) | FactSource::OnlyManifests) {
        add_rehearsals(&context.state, &mut cluster.facts)?;
        add_failed_upgrades(&context.state, &mut cluster.facts);
    }
    // Save the facts now as well, in case a node that the user named does not answer.
    save_facts(request, &cluster.facts)?;
    let (nodes, unjudged) = if request.nodes != Nodes::default() {
        (reach_all(&cluster.nodes, &cluster.facts, context.node()).await?, Vec::new())
    } else if matches!(resolved.source, FactSource::Node(None)) && has_other_nodes(&cluster.facts) {
        reach_if_possible(context, &mut cluster).await
    } else {
        (Vec::new(), Vec::new())
    };
    let reached: Vec<Reached> = nodes.into_iter().map(|node| add_facts(&mut cluster.facts, node)).collect();
    if !reached.is_empty() {
        ask_for_lost_passwords(&mut cluster.facts, context.node()).await?;
        save_facts(request, &cluster.facts)?;
    }
    Ok(CheckFacts { cluster, reached, unjudged })
}

async fn read_source(context: &Context, request: &Check, resolved: &ResolvedCheck) -> Result<Gathered, Error> {
    let (knowledge, target) = (&context.known()?.knowledge, resolved.target.as_ref());
    let (facts, notes) = match &resolved.source {
        FactSource::SavedFacts(file) => (read_saved_facts(file)?, Vec::new()),
        FactSource::OnlyApi(file) => read_through_api(file, target, knowledge).await?,
        FactSource::OnlyManifests => {
            (Facts::empty(Clock::of_this_machine().wall()), notes_on_manifests(target, knowledge)?)
        }
        FactSource::Node(kubeconfig) => {
            let objects = request.objects.unwrap_or_else(|| default_objects(knowledge));
            return gather_facts_as(context.node(), Some(objects), request.deep, kubeconfig.as_ref())
                .await?
                .ensure_up()
                .map_err(Error::from);
        }
    };
    Ok(Gathered { facts, notes, holding: None, starting: None, is_waiting_useless: false })
}

/// A check must not pass what an upgrade refuses, and a bundle may block because of any object.
fn default_objects(knowledge: &Knowledge) -> Objects {
    let needs_inventory = knowledge.rules.iter().any(|rule| rule.needs_inventory && rule.severity == Severity::Block);
    if needs_inventory { Objects::Now } else { Objects::Quick }
}

/// A check of a node has a rule that warns if the target is not in the release tables. A check of only manifests does not.
fn notes_on_manifests(target: Option<&K3sVersion>, knowledge: &Knowledge) -> Result<Vec<String>, Error> {
    let mut notes = vec!["a cluster: this machine has no K3s, so only the manifests were checked".to_owned()];
    let Some(to) = target else { return Ok(notes) };
    if !may_exist(to, knowledge) {
        return Err(unknown_release(to, knowledge));
    }
    if knowledge.releases.is_later_minor(to.minor) {
        notes.push(format!(
            "the APIs that Kubernetes {} removes: this version is newer than Belay's release data",
            to.minor_name()
        ));
    }
    Ok(notes)
}

/// Returns the nodes that were reached, and the names of the others.
async fn reach_if_possible(context: &Context, cluster: &mut GatheredFacts) -> (Vec<ReachedNode>, Vec<String>) {
    match reach_each(&cluster.nodes, &cluster.facts, context.node()).await {
        Ok((reached, problems)) => {
            cluster.notes.extend(Problem::describe_unjudged(&problems));
            (reached, problems.into_iter().map(|problem| problem.node).collect())
        }
        Err(error) => {
            cluster.notes.push(format!("the other nodes were not checked: {}", error.message));
            (Vec::new(), Vec::new())
        }
    }
}

fn save_facts(request: &Check, facts: &Facts) -> Result<(), Error> {
    request.save_facts.as_ref().map_or(Ok(()), |file| write_json(file, "the facts", facts))
}

/// Adds a node's own facts, so that the rules evaluate that node too.
fn add_facts(facts: &mut Facts, node: ReachedNode) -> Reached {
    facts.nodes.extend(node.inspected.map(|inspected| inspected.node));
    Reached { node: node.name, role: node.role, at: node_name(node.to.as_ref()) }
}

fn has_other_nodes(facts: &Facts) -> bool {
    facts.cluster.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1)
}

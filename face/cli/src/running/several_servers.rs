//! Restores several servers at the same time, from the backup of one of them.
//!
//! The servers begin a new cluster of etcd together, which the old members do not know (ADR 0028). Belay first backs up
//! the present, so another restore leads back to it, and copies the backup to each server.

use std::collections::BTreeMap;

use belay_facts::{ClusterFacts, Destination, Facts, K3sVersion, KubeNode, NodeFacts, NodeRole, Span};
use belay_node::{Earlier, Restorable};
use belay_plan::{
    BackupRequest, BinaryRestoreRequest, ClusterPlan, Plan, Refusal, RestoreRequest, RestoreSource, Server, Together,
    Unread, backup_plan, binary_restore_plan, plan_whole_restore, restore_plan,
};
use belay_runner::StoredCopy;

use crate::args::{NodesArgs, OutputFormat};
use crate::context::{Context, today};
use crate::error::CommandError;
use crate::output;
use crate::reaching::link::open_link;
use crate::reaching::options::NodeOptions;
use crate::reaching::problem::refusal;
use crate::reaching::reach::reach_each;
use crate::running::binaries_back::kept_binary;
use crate::running::earlier_copy::restore_source;
use crate::running::present;
use crate::running::run::{Prepared, run_one_of_several};

/// Added to the highest known revision. The cluster may write until all servers have stopped, and its last revisions may
/// be lost with a server.
const REVISION_MARGIN: u64 = 1_000_000;

/// The servers and agents that take part in the restore, all of which answer.
pub struct Whole {
    /// The backup, on the first server.
    found: Restorable,
    /// Those of the first server, of the other ones, and of the agents.
    facts: Facts,
    ssh: BTreeMap<String, Destination>,
    servers: Vec<String>,
    /// Servers of the present or the earlier cluster that do not take part.
    lost: Vec<String>,
    without: Vec<String>,
    soak: Span,
    is_served: bool,
}

impl Whole {
    /// Whether the backup or the present belongs to several servers.
    pub fn is_needed(now: Option<&NodeFacts>, then: &Earlier) -> bool {
        let etcd = now.and_then(|node| node.datastore.as_ref()?.etcd.as_ref());
        then.members.len().max(etcd.map_or(0, |etcd| etcd.members.len())) > 1
    }

    /// Logs in to all nodes that take part, and checks that the restored cluster can start on them.
    pub async fn reach(
        mut facts: Facts,
        (found, then, facts_then): (Restorable, Earlier, Option<Facts>),
        server: Option<&Destination>,
        nodes: &NodesArgs,
        soak: Span,
    ) -> Result<Self, CommandError> {
        let options = NodeOptions::read(nodes)?;
        let is_served = facts.cluster.is_some();
        let first = facts.nodes.first().cloned().ok_or(Refusal::Facts)?;
        let mut lost = members_that_stay(&first, &then, &options);
        if is_served {
            ensure_cannot_go_on(&lost, &first)?;
        }
        let mut known: Vec<KubeNode> = facts.cluster.iter().flat_map(|cluster| cluster.nodes.clone()).collect();
        facts = present::with_earlier_cluster(facts, &then, facts_then);
        let cluster = facts.cluster.as_mut().ok_or(Refusal::Facts)?;
        fill_in_earlier_nodes(cluster, &then);
        known.extend(cluster.nodes.clone());
        options.ensure_in_cluster(&known)?;
        let options = options.only_for(&cluster.nodes);
        // A node that was lost a moment ago still counts as ready, and no gate may wait for it.
        for node in cluster.nodes.iter_mut().filter(|node| options.is_left_out(&node.name)) {
            node.ready = false;
        }
        let (reached, problems) = reach_each(&options, &facts, server).await?;
        if !problems.is_empty() {
            let mut silent: Vec<String> = problems.iter().map(|problem| problem.node.clone()).collect();
            silent.sort_unstable();
            let count = reached.len() + problems.len();
            return Err(refusal(problems, count).with_hint(format!(
                "or restore the others without what is lost or switched off: --without {}",
                silent.join(" --without ")
            )));
        }
        let mut ssh: BTreeMap<String, Destination> = BTreeMap::new();
        for node in reached {
            if let Some(to) = node.to {
                ssh.insert(node.name, to);
            }
            facts.nodes.extend(node.inspected.map(|inspected| inspected.node));
        }
        // The restored cluster of etcd gets a new id.
        let etcd = facts.nodes.iter_mut().filter_map(|node| node.datastore.as_mut()?.etcd.as_mut());
        etcd.for_each(|etcd| etcd.cluster = None);
        let servers: Vec<String> = facts.nodes.iter().filter(|node| node.role != NodeRole::Agent).map(name).collect();
        for node in facts.nodes.iter().filter(|node| servers.contains(&node.name)) {
            ensure_member_can_start(node, &first, &then)?;
        }
        lost.extend(then.members.into_iter().map(|(name, _)| name).filter(|name| !servers.contains(name)));
        lost.sort_unstable();
        lost.dedup();
        Ok(Self { found, facts, ssh, servers, lost, without: options.left_out(), soak, is_served })
    }

    /// Backs up the present state of the cluster, so that another restore leads back to it. Returns the run of the backup;
    /// `None` if the cluster does not serve, or the exit code if there is no backup.
    pub async fn back_up_present(
        &self,
        context: &Context,
        backup_to: Option<String>,
    ) -> Result<Result<Option<String>, u8>, CommandError> {
        let first = self.servers.first().ok_or(Refusal::Facts)?;
        if !self.is_served {
            output::print_note(
                "The cluster does not serve, so Belay cannot back it up. Each server sets its present data aside.",
            );
            return Ok(Ok(None));
        }
        let facts = self.facts.of_node(first).ok_or(Refusal::Facts)?;
        let request = BackupRequest { ssh: self.ssh.get(first).cloned(), backup_to, boots: false, date: today() };
        let plan = ClusterPlan::of_one(backup_plan(&facts, request)?);
        let run = plan.id.clone();
        let code = run_one_of_several(
            context,
            Prepared { plan, facts, findings: Vec::new(), preview: None, follow_ups: Vec::new(), allowance: None },
            true,
        )
        .await?;
        Ok(if code == 0 { Ok(Some(run)) } else { Err(code) })
    }

    /// Copies the backup to the other servers.
    pub async fn share_backup(&self, context: &Context) -> Result<(), CommandError> {
        let Some((first, others)) = self.servers.split_first().filter(|(_, others)| !others.is_empty()) else {
            return Ok(());
        };
        let transit = context.state.backup_in_transit();
        let failed = |error: std::io::Error| CommandError::refused(format!("{}: {error}", transit.display()));
        let text = context.format == OutputFormat::Text;
        let note = |what: String| {
            if text {
                output::print_note(&what)
            }
        };
        let run = self.shared_run();
        let path = match self.ssh.get(first) {
            None => self.found.path.clone().into(),
            Some(to) => {
                note(format!("Copying the backup of run {} from {first} to this machine", self.found.run));
                belay_journal::durable::remove_tree(&transit).map_err(failed)?;
                StoredCopy::fetch(&mut open_link(Some(to)).await?, &self.found.run, &transit, |_, _| {}).await?;
                transit.clone()
            }
        };
        let copy = StoredCopy { run, path, taken_at_unix: self.found.taken_at_unix };
        for node in others {
            note(format!("Copying the backup of run {} to {node}", self.found.run));
            copy.send(&mut open_link(self.ssh.get(node)).await?, |_, _| {}).await?;
        }
        belay_journal::durable::remove_tree(&transit).map_err(failed)
    }

    /// Makes the plan for all servers, and for the agents that would be newer than they.
    pub async fn plan(&self) -> Result<ClusterPlan, CommandError> {
        let to = &self.found.version;
        let mut of_servers: Vec<Plan> = Vec::new();
        for name in &self.servers {
            let facts = self.facts.of_node(name).ok_or(Refusal::Facts)?;
            let node = facts.nodes.first().ok_or(Refusal::Facts)?;
            let why = present::why_unreadable(node, &self.found);
            let request = RestoreRequest {
                to: to.clone(),
                datastore: self.found.datastore,
                source: self.source_on(name),
                ssh: self.ssh.get(name).cloned(),
                backup_to: None,
                soak: self.soak,
                date: today(),
                unread: why.and_then(|why| Some(Unread { why, earlier_k3s: present::earlier_node(&self.found)? })),
            };
            of_servers.push(restore_plan(&facts, request)?);
        }
        let mut agents = Vec::new();
        for node in self.facts.nodes.iter().filter(|node| node.role == NodeRole::Agent && is_newer(node, to)) {
            let ssh = self.ssh.get(&node.name);
            let found = kept_binary(&node.name, ssh, own_run(&self.found.run)).await?;
            let request = BinaryRestoreRequest {
                to: found.version.clone(),
                source: restore_source(found),
                ssh: ssh.cloned(),
                soak: self.soak,
                date: today(),
            };
            agents.push(binary_restore_plan(&self.facts.of_node(&node.name).ok_or(Refusal::Facts)?, request)?);
        }
        let server = |name: &String| Server { name: name.clone(), ssh: self.ssh.get(name).cloned() };
        let servers = self.servers.iter().map(server).collect();
        Ok(plan_whole_restore(servers, of_servers, agents, self.without.clone(), today())?)
    }

    /// The facts of all nodes that take part.
    pub const fn facts(&self) -> &Facts {
        &self.facts
    }

    /// Says how a server that did not take part comes back. `None` if all did.
    pub fn describe_lost(&self) -> Option<String> {
        let first = self.servers.first().filter(|_| !self.lost.is_empty())?;
        Some(format!(
            "{} did not take part, and cannot serve with its old data. To join it to the restored cluster, stop K3s there, \
             move /var/lib/rancher/k3s/server/db away, and start it with `server: https://{first}:6443` in its configuration",
            self.lost.join(", ")
        ))
    }

    /// The backup as it lies on this server.
    fn source_on(&self, name: &str) -> RestoreSource {
        let is_first = self.servers.first().is_some_and(|first| first == name);
        let present = self.facts.nodes.iter().filter_map(|node| node.datastore.as_ref()?.revision).max();
        let together = Together {
            own: name.to_owned(),
            backup_of: self.server_of_backup(),
            servers: self.servers.clone(),
            revision: present.unwrap_or(0).max(self.found.revision) + REVISION_MARGIN,
        };
        let mut source = RestoreSource { together: Some(together), ..restore_source(self.found.clone()) };
        if !is_first {
            let shared = self.shared_run();
            for path in [&mut source.path, &mut source.binary] {
                *path = path.replacen(&format!("/{}", source.run), &format!("/{shared}"), 1);
            }
            source.run = shared;
        }
        source
    }

    /// The name of the backup on the other servers, which may have a backup of their own from the same run.
    fn shared_run(&self) -> String {
        let run = own_run(&self.found.run);
        // A name in Kubernetes has no underscore.
        format!("{run}{OF}{}", self.server_of_backup().replace('.', "_"))
    }

    /// The server of which the backup was taken.
    fn server_of_backup(&self) -> String {
        let first = || self.servers.first().cloned().unwrap_or_default();
        self.found.run.split_once(OF).map_or_else(first, |(_, node)| node.replace('_', "."))
    }
}

/// Stands between a run and the server of which it took the backup.
const OF: &str = "-of-";

/// The run that took a backup, without the name of the server.
fn own_run(run: &str) -> &str {
    run.split_once(OF).map_or(run, |(run, _)| run)
}

fn name(node: &NodeFacts) -> String {
    node.name.clone()
}

fn is_newer(node: &NodeFacts, than: &K3sVersion) -> bool {
    node.binary.as_ref().and_then(|binary| binary.version.as_ref()).is_some_and(|version| version > than)
}

/// The present members of etcd that the user left out, or that the backup does not know.
fn members_that_stay(first: &NodeFacts, then: &Earlier, options: &NodeOptions) -> Vec<String> {
    let was_there = |name: &str| then.members.iter().any(|(node, _)| node.eq_ignore_ascii_case(name));
    let now = present_members(first).into_iter();
    now.filter(|name| options.is_left_out(name) || !was_there(name)).collect()
}

/// The nodes of the present members of etcd. K3s appends a dash and eight digits to their names.
fn present_members(node: &NodeFacts) -> Vec<String> {
    let etcd = node.datastore.as_ref().and_then(|datastore| datastore.etcd.as_ref());
    let members = etcd.iter().flat_map(|etcd| &etcd.members);
    members.map(|it| it.name.rsplit_once('-').map_or(it.name.clone(), |(node, _)| node.to_owned())).collect()
}

/// Fails if these servers could go on as the old cluster while the others are restored: then there would be two.
fn ensure_cannot_go_on(stay: &[String], first: &NodeFacts) -> Result<(), CommandError> {
    if stay.len() <= present_members(first).len() / 2 {
        return Ok(());
    }
    let names = stay.join(", ");
    Err(CommandError::refused(format!(
        "{names} would go on as the old cluster while the others are restored, because most servers are there"
    ))
    .with_hint(format!(
        "stop K3s for good on {names}: systemctl disable --now k3s. Then type the same command with --without {}",
        stay.join(" --without ")
    )))
}

/// Adds what the backup knows of each node, where the API does not tell.
fn fill_in_earlier_nodes(cluster: &mut ClusterFacts, then: &Earlier) {
    for node in &mut cluster.nodes {
        let Some(known) = then.machines.iter().find(|known| known.name == node.name) else { continue };
        fill_in(node, known);
    }
}

fn fill_in(node: &mut KubeNode, known: &belay_node::EarlierNode) {
    if node.address.is_none() {
        node.address.clone_from(&known.address);
    }
    if node.roles.is_empty() && known.is_server {
        node.roles = vec!["control-plane".to_owned(), "etcd".to_owned()];
    }
}

/// Fails if the server cannot be the member of etcd that the backup knows.
fn ensure_member_can_start(node: &NodeFacts, first: &NodeFacts, then: &Earlier) -> Result<(), CommandError> {
    let name = &node.name;
    let Some((_, address)) = then.members.iter().find(|(member, _)| member == name) else {
        return Err(CommandError::refused(format!("{name} joined the cluster after this backup was made")).with_hint(
            format!(
                "stop K3s there for good: systemctl disable --now k3s. Then type the same command with --without {name}. \
                 It can join the restored cluster again"
            ),
        ));
    };
    if node.arch != first.arch {
        return Err(CommandError::refused(format!(
            "{name} is a machine of the kind {}, and the binary in the backup is for {}",
            node.arch, first.arch
        ))
        .with_hint(format!("restore the others without it: --without {name}")));
    }
    let own = node.around.as_ref().and_then(|around| around.addresses.as_ref());
    match own.filter(|own| !own.contains(address)) {
        Some(own) => Err(CommandError::refused(format!(
            "{name} has the addresses {}, and etcd in the backup knows it at {address}",
            own.join(", ")
        ))
        .with_hint(format!("give {name} the address {address}, or restore the others without it: --without {name}"))),
        None => Ok(()),
    }
}

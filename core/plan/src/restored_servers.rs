//! Plans the restore of several servers that form a new etcd cluster from the backup of the first one (ADR 0028), and the restore of
//! the servers that share an external database (ADR 0042).

use std::collections::BTreeMap;

use belay_facts::{Mutant, NodeFacts, NodeRole, mutated};
use belay_steps::{MultiServerRestore, Restorable};

use crate::present::{ensure_address, forget_etcd_cluster};
use crate::{
    EarlierState, NodePlan, Plan, Refusal, RestoreSource, RollbackPlanner, StepKind, plan_whole_restore,
    with_earlier_cluster,
};

/// Belay adds this to the highest known revision. The cluster may write until all servers have stopped, and its last revisions
/// may be lost with a server.
pub(crate) const REVISION_MARGIN: u64 = 1_000_000;

/// About 23 writes a second. kine compacts a gap in steps of 1,000, so a far larger guess would keep the database busy.
const REVISIONS_OF_A_DAY: u64 = 2_000_000;

/// In the name of a copied backup, separates the run from the server that was backed up.
const OF: &str = "-of-";

/// The members of the current etcd cluster, some or all of which are restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    count: usize,
    /// The members that keep their data, because the user left them out or the backup does not include them.
    pub stay: Vec<String>,
    /// The address of each member, according to etcd or the backup. The API may be down, and the backup lacks members that joined
    /// later.
    pub addresses: BTreeMap<String, String>,
    /// Whether the current cluster's API responds.
    is_served: bool,
    /// Whether the servers share an external database, in which case none of them may keep running.
    pub share_database: bool,
}

impl Members {
    /// Fails if the old cluster could keep running alongside the restored one. `running` lists the members of `stay` on which K3s runs.
    ///
    /// # Errors
    /// Names the servers on which the user must stop K3s.
    pub fn ensure_no_split(&self, running: &[String]) -> Result<(), Refusal> {
        if self.share_database {
            return if running.is_empty() { Ok(()) } else { Err(Refusal::StillRuns(running.to_vec())) };
        }
        let majority = |members: usize| members / 2 + 1;
        let may_serve = match self.is_served {
            true if self.stay.len() >= majority(self.count) => &self.stay,
            false if mutated(Mutant::TrustSilentApi) => return Ok(()),
            _ => running,
        };
        // A reboot can restart a server on its old data while a majority of the restored servers is already serving.
        let restored = self.count - self.stay.len();
        let servers_on_old_data = restored.saturating_sub(majority(restored));
        if may_serve.len() + servers_on_old_data < majority(self.count) {
            Ok(())
        } else {
            Err(Refusal::Split(may_serve.to_vec()))
        }
    }
}

/// The revision above which restored servers continue. No client has seen it, so all of them list their objects again.
fn restored_revision(present: &[NodeFacts], backup: &Restorable, today: jiff::civil::Date) -> u64 {
    let present = present.iter().filter_map(|node| node.datastore.as_ref()?.revision).max();
    let days = (today - backup.taken_at().to_zoned(jiff::tz::TimeZone::UTC).date()).get_days();
    // A datastore that was lost or recreated does not show which revision the cluster had reached.
    let guessed_revision = backup.revision + REVISIONS_OF_A_DAY * (u64::try_from(days).unwrap_or(0).min(365) + 1);
    let highest_revision = present.filter(|present| *present >= backup.revision).unwrap_or(guessed_revision);
    if mutated(Mutant::RevisionOfBackup) { backup.revision } else { highest_revision + REVISION_MARGIN }
}

/// The members of etcd in the earlier state, or its servers if they shared an external database.
fn servers_with_data(earlier: &EarlierState) -> Vec<&str> {
    let of_database =
        earlier.server.machines.iter().filter(|it| earlier.copy.datastore.is_sql_server() && !it.roles.is_empty());
    let members = earlier.server.members.iter().map(|(name, _)| name.as_str());
    members.chain(of_database.map(|it| it.name.as_str())).collect()
}

/// K3s appends a dash and eight digits to the name of the node.
fn node_of_member(name: &str) -> &str {
    name.rsplit_once('-').map_or(name, |(node, _)| node)
}

fn ensure_same_kind_of_database(node: &NodeFacts, copy: &Restorable) -> Result<(), Refusal> {
    let is_same = node.datastore.as_ref().is_some_and(|datastore| datastore.exact_kind() == copy.datastore);
    if is_same { Ok(()) } else { Err(Refusal::NoDatabase(node.name.clone())) }
}

impl RollbackPlanner {
    /// Changes the facts into those of the restored cluster, so that they list its nodes even without an API. Returns the members of
    /// the current cluster.
    ///
    /// # Errors
    /// If the facts have no node.
    pub fn adopt_earlier_nodes(&mut self, earlier: &EarlierState, without: &[String]) -> Result<Members, Refusal> {
        let is_left_out = |name: &str| without.contains(&name.to_lowercase());
        let share_database = earlier.copy.datastore.is_sql_server();
        let earlier_members = servers_with_data(earlier);
        let etcd = self.server()?.datastore.as_ref().and_then(|datastore| datastore.etcd.as_ref());
        let etcd_members = || etcd.iter().flat_map(|etcd| &etcd.members);
        let mut current_members: Vec<&str> = etcd_members().map(|it| node_of_member(&it.name)).collect();
        if current_members.is_empty() {
            // A damaged datastore cannot list its members, but the API may.
            let nodes = self.facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
            let has_data = nodes.filter(|node| if share_database { node.is_server() } else { node.has_etcd() });
            current_members.extend(has_data.map(|node| node.name.as_str()));
        }
        let mut addresses: BTreeMap<String, String> = earlier.server.members.iter().cloned().collect();
        addresses
            .extend(etcd_members().filter_map(|it| Some((node_of_member(&it.name).to_owned(), it.address.clone()?))));
        let current_members = if current_members.is_empty() { &earlier_members } else { &current_members };
        let keeps_its_data =
            |name: &&&str| is_left_out(name) || !earlier_members.iter().any(|it| it.eq_ignore_ascii_case(name));
        let stay = current_members.iter().filter(keeps_its_data).map(|name| (*name).to_owned()).collect();
        let members = Members {
            count: current_members.len(),
            stay,
            addresses,
            is_served: self.facts.cluster.is_some(),
            share_database,
        };
        self.facts = with_earlier_cluster(self.facts.clone(), &earlier.server, earlier.facts.clone());
        for node in self.facts.cluster.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
            // A node that was lost a moment ago is still reported as ready, and no health check must wait for it.
            node.ready &= !is_left_out(&node.name);
            let Some(known) = earlier.server.machines.iter().find(|known| known.name == node.name) else { continue };
            node.address = node.address.take().or_else(|| known.address.clone());
            if node.roles.is_empty() {
                node.roles.clone_from(&known.roles);
            }
        }
        Ok(members)
    }

    /// The agents that would be newer than the restored servers, and the run that kept their previous binary.
    #[must_use]
    pub fn newer_agents<'a>(&self, backup: &'a Restorable) -> (Vec<String>, &'a str) {
        let is_newer = |node: &&NodeFacts| {
            let version = node.binary.as_ref().and_then(|binary| binary.version.as_ref());
            node.role == NodeRole::Agent && version.is_some_and(|version| *version > backup.version)
        };
        let run = backup.run.split_once(OF).map_or(backup.run.as_str(), |(run, _)| run);
        (self.facts.nodes.iter().filter(is_newer).map(|node| node.name.clone()).collect(), run)
    }

    /// Plans the restore of all servers in the facts. The first one backs up the current state, so that another restore can undo this
    /// one.
    ///
    /// # Errors
    /// If a server cannot become the etcd member that the backup expects.
    pub fn plan_servers(
        &mut self,
        earlier: &EarlierState,
        members: &Members,
        without: Vec<String>,
    ) -> Result<Plan, Refusal> {
        forget_etcd_cluster(&mut self.facts);
        let (first, servers) = (self.server()?, self.servers());
        let names: Vec<String> = servers.iter().map(|server| server.name.clone()).collect();
        let restored = || self.facts.nodes.iter().filter(|node| names.contains(&node.name));
        let with_data: Vec<String> =
            restored().filter(|node| !node.has_only_control_plane()).map(|node| node.name.clone()).collect();
        // A backup reads etcd, so it does not need the API.
        let etcd = first.datastore.as_ref().and_then(|datastore| datastore.etcd.as_ref());
        let can_back_up = members.is_served || etcd.is_some_and(|etcd| etcd.healthy == Some(true));
        let mut plans = Vec::new();
        for node in restored() {
            if members.share_database {
                ensure_same_kind_of_database(node, &earlier.copy)?;
            } else if !node.has_only_control_plane() {
                let member = earlier.server.members.iter().find(|(name, _)| *name == node.name);
                let (_, address) = member.ok_or_else(|| Refusal::JoinedLater(node.name.clone()))?;
                ensure_address(node, address, "etcd")?;
            }
            if node.arch != first.arch {
                let (node, is, needs) = (node.name.clone(), node.arch.clone(), first.arch.clone());
                return Err(Refusal::OtherArchitecture { node, is, needs });
            }
            let source = self.backup_on(&node.name, &first.name, &with_data, &earlier.copy);
            plans.push(self.data_plan(node, &earlier.copy, source, can_back_up && node.name == first.name)?);
        }
        let mut lost = servers_with_data(earlier);
        lost.extend(members.stay.iter().map(String::as_str));
        lost.retain(|name| !names.iter().any(|it| it == name));
        let lost = Vec::from_iter(std::collections::BTreeSet::from_iter(lost)).join(", ");
        if !lost.is_empty() && members.share_database {
            self.warnings.push(format!(
                "{lost} will not take part. Keep K3s stopped there until the restore has finished, then start it with \
                 {}",
                earlier.copy.version
            ));
        } else if !lost.is_empty() {
            self.warnings.push(format!(
                "{lost} will not take part, and cannot run with its old data. To join it to the restored cluster, stop \
                 K3s there, move /var/lib/rancher/k3s/server/db elsewhere, and start it with `server: https://{}:6443` \
                 in its configuration",
                names.first().map_or("", String::as_str)
            ));
        }
        if !plans.iter().flat_map(NodePlan::steps).any(|step| step.kind == StepKind::Backup) {
            self.warnings.push(format!(
                "the cluster is not available on {}, so Belay cannot back it up",
                names.first().map_or("", String::as_str)
            ));
        }
        plan_whole_restore(servers, plans, self.binary_plans()?, without, self.date)
    }

    /// The backup as it is stored on `server`. On every server but the first, the copy's name includes the server that was
    /// backed up, because `server` may have its own backup from the same run. Dots in that name become underscores, which Kubernetes
    /// names never contain.
    fn backup_on(&self, server: &str, first_server: &str, servers: &[String], backup: &Restorable) -> RestoreSource {
        let (run, backup_of) = backup.run.split_once(OF).unwrap_or((&backup.run, first_server));
        let together = MultiServerRestore {
            own: server.to_owned(),
            backup_of: backup_of.replace('_', "."),
            servers: servers.to_vec(),
            revision: restored_revision(&self.facts.nodes, backup, self.date),
        };
        let mut source = RestoreSource { together: Some(together), ..backup.into() };
        if server != first_server {
            source.run = format!("{run}{OF}{}", backup_of.replace('.', "_"));
            for path in [&mut source.path, &mut source.binary] {
                *path = path.replacen(&format!("/{}", backup.run), &format!("/{}", source.run), 1);
            }
            source.copy_of = Some((first_server.to_owned(), backup.run.clone()));
        }
        source
    }
}

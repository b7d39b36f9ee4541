use belay_checks::{Finding, Operation, Verdict};
use belay_facts::{ErrorCode, Facts, K3sVersion, NodeFacts};

/// Why there is no plan.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error("the hook {}/{hook} on {node} cannot run: {why}", belay_facts::HookFacts::DIRECTORY)]
    Hook { node: String, hook: String, why: String },
    #[error("{}", describe_blockers(Operation::Upgrade, .0))]
    Blocked(Vec<Finding>),
    #[error("the facts are incomplete: the API, the unit, the binary or the datastore could not be read")]
    Facts,
    #[error("no artifact of {tag} for {arch}, the architecture of {node}")]
    Artifact { tag: K3sVersion, arch: String, node: String },
    #[error("nothing to do: {node} already runs {tag}")]
    NothingToDo { node: String, tag: K3sVersion },
    #[error("cannot plan the operator restarts, because the operators could not be read")]
    OperatorsUnknown,
    #[error("cannot restart {0}: the cluster has no such workload")]
    NoWorkload(String),
    #[error("nothing to do: no node requires a reboot. To reboot them anyway, add --all")]
    NobodyAsks,
    #[error("no hook in {} updates the system on {}", belay_facts::HookFacts::DIRECTORY, .0.join(", "))]
    NoUpdateHook(Vec<String>),
    #[error("{unit} is not enabled on {node}, so K3s would not start after the reboot")]
    NotEnabled { node: String, unit: String },
    #[error("no clone can start, because {0} is mounted noexec")]
    NoExec(String),
    #[error("the facts describe {0} nodes, but this only works on a single-node cluster")]
    Nodes(usize),
    #[error("the cluster has {0} servers that do not all share one datastore, and Belay cannot upgrade such a cluster")]
    Servers(usize),
    #[error("rollback mode `binary-only` is not possible for an upgrade from {from} to {to}: {}", .against.join("; "))]
    Binary { from: K3sVersion, to: K3sVersion, against: Vec<String> },
    #[error("run {run} cannot be rolled back with the current data: {why}")]
    DataCannotStay { run: String, why: String },
    #[error(
        "the datastore type of {node} differs from the one in the {} of run {run}",
        if *.what == belay_facts::CopyKind::Kept { "rollback copy" } else { "backup" }
    )]
    Datastore { node: String, what: belay_facts::CopyKind, run: String },
    #[error("no server responds, so Belay cannot check whether the cluster tolerates stopping one")]
    NoServerAnswers,
    #[error("no API server responds, and Belay cannot check a rollback without one")]
    NoApiOnDatabase { run: String, binary: String },
    #[error(
        "the etcd data on all servers {} been migrated by {new}, and the etcd in {old} cannot start on migrated data",
        if *.is_sure { "has" } else { "may have" }
    )]
    EtcdMoved { run: String, old: K3sVersion, new: K3sVersion, is_sure: bool },
    /// Its etcd member would forget the votes and writes that it has acknowledged to the others.
    #[error("this server is one of several that share one etcd, so its data cannot be rolled back on its own")]
    OneOfSeveral { run: String },
    #[error("{} would be newer than the server, which would be rolled back to {to}: Kubernetes does not allow that", .agents.join(", "))]
    NewerAgents { agents: Vec<String>, to: K3sVersion },
    #[error(
        "this machine is named {now}, but the server in the backup is named {then}: with a different name it would \
         register as a different node"
    )]
    OtherName { now: String, then: String },
    #[error("{node} has the addresses {}, and the server in the backup needs {needs}: {why}", .own.join(", "))]
    OtherAddress { node: String, own: Vec<String>, needs: String, why: String },
    #[error("{node} has the architecture {is}, but the binary in the backup is for {needs}")]
    OtherArchitecture { node: String, is: String, needs: String },
    #[error("{node} runs only the control plane: the cluster's data is on the etcd servers")]
    NoData { node: String, with_etcd: String },
    #[error("Belay does not restore an external etcd")]
    ExternalEtcd { snapshot: String },
    #[error(
        "the backup is of an external database, but the K3s configuration on {0} specifies no database of that type"
    )]
    NoDatabase(String),
    #[error("{node} cannot restore the database {address}: {why}")]
    Database { node: String, address: String, why: String },
    #[error("K3s is still running on {}, and would keep running against the restored database", .0.join(", "))]
    StillRuns(Vec<String>),
    #[error("{0} joined the cluster after this backup was made")]
    JoinedLater(String),
    #[error("{} would keep running as the old cluster while the others are restored", .0.join(", "))]
    Split(Vec<String>),
}

/// Instructions for manually restoring a snapshot of an external etcd. The higher revision makes every watcher list its objects again.
#[must_use]
pub fn etcd_restore_commands(snapshot: &str) -> String {
    format!(
        "stop K3s on all servers, and etcd on all members. Copy {snapshot} to each member, and run there: `etcdutl \
         snapshot restore snapshot.db --bump-revision 1000000000 --mark-compacted --data-dir NEW --name NAME \
         --initial-advertise-peer-urls URL --initial-cluster NAME=URL,…`. Start etcd on the directory NEW, then start \
         the K3s version that the backup was taken with"
    )
}

impl Refusal {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Blocked(findings) => code_of_blockers(findings),
            Self::Facts | Self::OperatorsUnknown => ErrorCode::FactsMissing,
            Self::NothingToDo { .. } | Self::NobodyAsks => ErrorCode::NothingToDo,
            Self::Artifact { .. } | Self::NoWorkload(..) => ErrorCode::NotFound,
            Self::NoServerAnswers | Self::NoApiOnDatabase { .. } => ErrorCode::ApiUnavailable,
            Self::Nodes(..)
            | Self::Servers(..)
            | Self::Binary { .. }
            | Self::DataCannotStay { .. }
            | Self::EtcdMoved { .. }
            | Self::OneOfSeveral { .. }
            | Self::OtherArchitecture { .. }
            | Self::NoData { .. }
            | Self::ExternalEtcd { .. } => ErrorCode::Unsupported,
            Self::Hook { .. }
            | Self::NoUpdateHook(..)
            | Self::NotEnabled { .. }
            | Self::NoExec(..)
            | Self::Datastore { .. }
            | Self::NewerAgents { .. }
            | Self::OtherName { .. }
            | Self::OtherAddress { .. }
            | Self::NoDatabase(..)
            | Self::Database { .. }
            | Self::StillRuns(..)
            | Self::JoinedLater(..)
            | Self::Split(..) => ErrorCode::PreconditionFailed,
        }
    }

    /// For a server with only the control plane, which can be neither backed up nor cloned.
    #[must_use]
    pub fn no_data(facts: &Facts, node: &NodeFacts) -> Self {
        let with_etcd = facts.cluster.iter().flat_map(|cluster| &cluster.nodes).find(|other| other.has_etcd());
        let with_etcd = with_etcd.map_or("SERVER", |other| other.address.as_deref().unwrap_or(&other.name));
        Self::NoData { node: node.name.clone(), with_etcd: with_etcd.to_owned() }
    }

    /// The command or action to try next.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        let stop_for_good = |nodes: &[String]| {
            let (on, without) = (nodes.join(", "), nodes.join(" --without "));
            format!(
                "stop K3s permanently on {on}: systemctl disable --now k3s. Then run the command again \
                 with --without {without}"
            )
        };
        Some(match self {
            Self::Blocked(_) => "fix the findings, or accept a risk by name: --accept 'RULE=REASON@DATE'".to_owned(),
            Self::Hook { node, .. } => format!("fix the hook on {node}, then run the command again"),
            Self::NoUpdateHook(_) => format!(
                "copy update-apt or update-dnf there from /usr/share/belay/hooks, as root: install -D -t {} update-apt",
                belay_facts::HookFacts::DIRECTORY
            ),
            Self::NotEnabled { node, unit } => format!("on {node}, run: systemctl enable {unit}"),
            Self::Facts => "list what Belay could not read: belay check".to_owned(),
            Self::OperatorsUnknown => {
                "run the same command again, or upgrade without restarts: --restart none".to_owned()
            }
            Self::NoWorkload(_) => {
                "correct `--restart`, or `restart` in the policy. To list the names: k3s kubectl get deployments -A"
                    .to_owned()
            }
            Self::NoExec(_) => "see how to allow it: belay explain belay-state-no-exec".to_owned(),
            Self::NothingToDo { .. } => "list the releases: belay versions".to_owned(),
            Self::DataCannotStay { run, .. } => {
                format!(
                    "see what a rollback of the datastore would discard: belay rollback {run} --rollback-mode restore-datastore"
                )
            }
            Self::Binary { to, .. } => {
                format!(
                    "omit `--rollback-mode binary-only`, so that a rollback restores the datastore: \
                     belay plan --to {to}"
                )
            }
            Self::NoServerAnswers => {
                "on each server, check the log for why K3s does not start: journalctl -u k3s".to_owned()
            }
            Self::NoApiOnDatabase { run, binary } => format!(
                "check the log: journalctl -u k3s. If the release is the cause, run this on each server (no data is \
                 lost): install /var/lib/belay/node/backups/{run}/files{binary} {binary} && systemctl restart k3s"
            ),
            Self::EtcdMoved { run, .. } | Self::OneOfSeveral { run } => {
                format!("restore all servers as they were before the run: belay restore {run}")
            }
            Self::NewerAgents { to, .. } => {
                format!("install {to} on the agents first, then run the command again")
            }
            Self::OtherName { then, .. } => {
                format!("run hostnamectl set-hostname {then}, then run the command again")
            }
            Self::OtherAddress { node, needs, .. } => {
                format!("assign {node} the address {needs}, then run the command again")
            }
            Self::OtherArchitecture { node, .. } => format!("restore the others without it: --without {node}"),
            Self::JoinedLater(node) => stop_for_good(std::slice::from_ref(node)),
            Self::Split(nodes) => stop_for_good(nodes),
            Self::NoData { with_etcd, .. } => {
                format!("run the same command on one of them, or add: --node root@{with_etcd}")
            }
            Self::ExternalEtcd { snapshot } => etcd_restore_commands(snapshot),
            Self::NoDatabase(node) => format!(
                "install K3s on {node} with the backup's token and with `datastore-endpoint`, then run the command \
                 again"
            ),
            Self::Database { .. } => "fix that, then run the command again".to_owned(),
            Self::StillRuns(nodes) => {
                format!("stop it on {}: systemctl stop k3s. Then run the command again", nodes.join(", "))
            }
            Self::Datastore { node, .. } => format!(
                "to return to that datastore type, stop K3s on {node}, undo the change of `cluster-init` or \
                 `datastore-endpoint`, move /var/lib/rancher/k3s/server/db elsewhere, and run the command again. To \
                 list later backups: belay restore"
            ),
            Self::NobodyAsks | Self::Artifact { .. } | Self::Nodes(_) | Self::Servers(_) => return None,
        })
    }
}

#[must_use]
pub fn code_of_blockers(findings: &[Finding]) -> ErrorCode {
    // A rule that could not be evaluated lacks no fact, so a retry would not help.
    let names_a_fact = findings.iter().any(|finding| !finding.missing.is_empty());
    if names_a_fact && belay_checks::blocked_only_by_missing_facts(findings) {
        ErrorCode::FactsMissing
    } else {
        ErrorCode::Blocked
    }
}

#[must_use]
pub fn describe_blockers(operation: Operation, findings: &[Finding]) -> String {
    let operation = if operation == Operation::Reboot { "reboot" } else { "upgrade" };
    match findings.len() {
        1 => format!("1 finding blocks this {operation}: {}", list_findings(findings)),
        count => format!("{count} findings block this {operation}: {}", list_findings(findings)),
    }
}

/// Lists title and rule of each finding, so that the error alone explains what blocks. Findings that are only possible,
/// because facts are missing, are listed separately.
pub(crate) fn list_findings(findings: &[Finding]) -> String {
    let (unknown, known): (Vec<&Finding>, Vec<&Finding>) =
        findings.iter().partition(|finding| finding.verdict == Verdict::Unknown);
    let list = |findings: &[&Finding]| {
        findings.iter().map(|f| format!("{} ({})", f.title, f.rule)).collect::<Vec<_>>().join("; ")
    };
    match (known.is_empty(), unknown.is_empty()) {
        (_, true) => list(&known),
        (true, false) => format!("it cannot be ruled out, since facts are missing: {}", list(&unknown)),
        (false, false) => {
            format!("{}; and it cannot be ruled out, since facts are missing: {}", list(&known), list(&unknown))
        }
    }
}

/// Fails if Belay's state directory is mounted `noexec`, because a clone runs its K3s from there.
pub(crate) fn ensure_clone_can_start(node: &NodeFacts) -> Result<(), Refusal> {
    let no_exec = node.disks.get("state").filter(|disk| disk.no_exec == Some(true));
    no_exec.map_or(Ok(()), |disk| Err(Refusal::NoExec(disk.path.clone())))
}

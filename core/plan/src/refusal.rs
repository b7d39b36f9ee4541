use belay_checks::{Finding, Verdict};
use belay_facts::{K3sVersion, NodeFacts};

/// Why there is no plan.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error("{} block{} this upgrade: {}", count_findings(.0.len()), if .0.len() == 1 { "s" } else { "" }, list_findings(.0))]
    Blocked(Vec<Finding>),
    #[error("the facts are incomplete: the API, the unit, the binary or the datastore could not be read")]
    Facts,
    #[error("no artifact of {tag} for {arch}, the architecture of {node}")]
    Artifact { tag: K3sVersion, arch: String, node: String },
    #[error("nothing to do: {node} already runs {tag}")]
    NothingToDo { node: String, tag: K3sVersion },
    #[error("no clone can start, because {0} is mounted noexec")]
    NoExec(String),
    #[error("the facts describe {0} nodes, and this can be done on a cluster of one node only")]
    Nodes(usize),
    #[error(
        "the cluster has {0} servers that do not all share one embedded etcd, and Belay cannot upgrade such a cluster"
    )]
    Servers(usize),
    #[error("no way back of class binary from {from} to {to}: {}", .against.join("; "))]
    Binary { from: K3sVersion, to: K3sVersion, against: Vec<String> },
    #[error("the datastore of {node} is now of another kind than in the {what} of run {run}")]
    Datastore { node: String, what: belay_facts::CopyKind, run: String },
}

fn count_findings(findings: usize) -> String {
    if findings == 1 { "1 finding".to_owned() } else { format!("{findings} findings") }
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

/// A clone runs its K3s from Belay's own directory.
pub(crate) fn ensure_clone_can_start(node: &NodeFacts) -> Result<(), Refusal> {
    let no_exec = node.disks.get("state").filter(|disk| disk.no_exec == Some(true));
    no_exec.map_or(Ok(()), |disk| Err(Refusal::NoExec(disk.path.clone())))
}

//! Predicts the *fate* of a workload: whether its pods keep running, restart, or are replaced during an upgrade.

use belay_checks::{Finding, Knowledge, Verdict};
use belay_facts::{HeldLease, K3sVersion, NodeFacts, Span};
use serde::{Deserialize, Serialize};

/// What happens to the pods of a workload while K3s is upgraded. Later variants are worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// Its containers keep running. K3s stops without them (`KillMode=process`), and their containerd shims outlive it.
    RunsOn,
    /// K3s applies its manifest again, and replaces the pods if the new release changed it.
    MayBeReplaced,
    /// Its pods stay, but their containers may restart.
    MayRestart,
    /// Its containers restart.
    Restarts,
    /// The drain evicts its pods.
    Moves,
}

/// Predicts what happens to each workload.
pub(super) struct Judge<'a> {
    pub node: &'a NodeFacts,
    pub to: &'a K3sVersion,
    /// The fate of every pod on the node, with the reason, if a finding affects all of them.
    pub shared: Option<(Fate, String)>,
    /// The longest expected API downtime.
    pub gap: Span,
}

/// The worst fate that findings predict for all pods of the node, with these findings as the reason.
pub(super) fn fate_of_all_pods(findings: &[Finding], knowledge: &Knowledge) -> Option<(Fate, String)> {
    let restarts_pods = |finding: &&Finding| knowledge.rule(&finding.rule).is_some_and(|rule| rule.restarts_pods);
    let found: Vec<&Finding> = findings.iter().filter(restarts_pods).collect();
    let is_certain = |finding: &&&Finding| finding.verdict == Verdict::Yes;
    let fate = if found.iter().any(|finding| is_certain(&finding)) { Fate::Restarts } else { Fate::MayRestart };
    let reasons = found.iter().filter(|finding| fate == Fate::MayRestart || is_certain(finding));
    let reasons: Vec<String> = reasons.map(|finding| format!("{} [{}]", finding.title, finding.rule)).collect();
    (!reasons.is_empty()).then(|| (fate, reasons.join("; ")))
}

/// A leader gives up once it could not renew its lease for two thirds of the lease's length: by default, client-go and
/// controller-runtime try for 10 s with a lease of 15 s.
const RENEW_DEADLINE: (u64, u64) = (2, 3);

impl Judge<'_> {
    /// The fate of a workload such as `Deployment kube-system/coredns`, whose pods hold these leases.
    pub fn fate_of(&self, workload: &str, leases: &[&HeldLease]) -> (Fate, Option<String>) {
        let worst = [self.shared.clone(), self.fate_of_packaged(workload), self.fate_of_leader(leases)];
        match worst.into_iter().flatten().max_by_key(|(fate, _)| *fate) {
            Some((fate, why)) => (fate, Some(why)),
            None => (Fate::RunsOn, None),
        }
    }

    /// The fate of a workload that K3s packages, recognised by its name. If that component is disabled, the workload
    /// belongs to the user.
    fn fate_of_packaged(&self, workload: &str) -> Option<(Fate, String)> {
        let to = self.to;
        let balancer_namespace = self.node.config.last("servicelb-namespace").unwrap_or("kube-system");
        if workload.strip_prefix("Job kube-system/").is_some_and(|job| job.starts_with("helm-install-")) {
            let why = "it needs the API and fails while the API is down; K3s then runs it again";
            return Some((Fate::MayRestart, why.to_owned()));
        }
        let is_balancer =
            |name: &str| name.strip_prefix(balancer_namespace).is_some_and(|name| name.starts_with("/svclb-"));
        let component = match workload {
            "Deployment kube-system/coredns" => "coredns",
            "Deployment kube-system/local-path-provisioner" => "local-storage",
            "Deployment kube-system/metrics-server" => "metrics-server",
            "Deployment kube-system/traefik" => "traefik",
            other if other.strip_prefix("DaemonSet ").is_some_and(is_balancer) => "servicelb",
            _ => return None,
        };
        let disabled = self.node.config.effective("disable");
        if disabled.iter().flat_map(|items| items.split(',')).any(|one| one.trim() == component) {
            return None;
        }
        let why = format!(
            "K3s applies its own manifests at every start: if {to} changes the image or the settings, the pods are replaced"
        );
        Some((Fate::MayBeReplaced, why))
    }

    /// A leader may exit if the API is down for longer than the leader tries to renew its lease.
    fn fate_of_leader(&self, leases: &[&HeldLease]) -> Option<(Fate, String)> {
        let (share, whole) = RENEW_DEADLINE;
        let renew_deadline_ms =
            |lease: &HeldLease| u64::from(lease.seconds).saturating_mul(1000).saturating_mul(share) / whole;
        let shortest = leases.iter().filter(|lease| lease.seconds > 0).min_by_key(|lease| lease.seconds)?;
        (renew_deadline_ms(shortest) <= self.gap.as_millis()).then(|| {
            let why = format!(
                "it is a leader with the lease {} of {} s, and leaders exit if they cannot renew it for {} s",
                shortest.lease,
                shortest.seconds,
                renew_deadline_ms(shortest) / 1000
            );
            (Fate::MayRestart, why)
        })
    }
}

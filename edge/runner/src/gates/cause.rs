//! Explains why a health check did not pass, adds the details that an administrator would look at next, and suggests what to do.

use std::time::Duration;

use belay_engine::{Event, Fault, FaultKind, GateAnswer, Verdict};
use belay_facts::{last_error, shorten};
use belay_plan::{ADD_ON_STAYS, GateName, Step};
use belay_steps::Evidence;
use belay_vitals::Stuck;

use super::Expectation;
use super::canary_volume::PROVISIONER;
use crate::records::error::RunError;
use crate::records::recorder::Recorder;
use crate::session::{ClusterAccess, Session};

/// The timeout for reading the cause from the API. A rollback must not wait for an explanation.
const CAUSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Enough lines to include the cause above the stack trace of a panic.
const LOG_LINES: u32 = 1000;

/// Records the result of a health check that did not pass, and returns the fault for its step.
pub async fn record_failed_gate(
    session: &mut Session,
    (step, expected): (&Step, &Expectation),
    mut answer: GateAnswer,
    recorder: &mut Recorder,
) -> Result<Fault, RunError> {
    use GateName::{AddOns, CanaryPod, Charts, Checks, Dns, Invocation, Kubelet, Network, Readyz, Routes, Workloads};
    let needs_pods = matches!(answer.name, Dns | Network | Workloads | AddOns | Charts | Routes);
    let stuck = if needs_pods { stuck_pod(&mut session.cluster, expected, &answer).await } else { None };
    if let Some((pod, why)) = &stuck {
        answer.says = format!("{}; {}", answer.says.trim_end_matches('.'), why.describe(pod));
    }
    if !answer.says.ends_with(['.', '!', '?']) {
        answer.says.push('.');
    }
    recorder.record(Event::Gate { step: step.id.clone(), answer: answer.clone() })?;

    let (unit, containerd) = session.last_log_lines(LOG_LINES).await;
    let mut message = format!("health check {}: {}", answer.name, answer.says);
    let evidence = Evidence::shown_in(&answer.evidence);
    if answer.name == Kubelet
        && evidence.lease_renewed == Some(false)
        && let Some(line) = containerd.last()
    {
        message.push_str(&format!(" From the containerd log: {}", shorten(line)));
    } else if matches!(answer.name, Invocation | Readyz)
        && let Some(line) = last_error(&unit)
    {
        message.push_str(&format!(" From the K3s log: {}", shorten(&line)));
    }
    if matches!(answer.name, Dns | Workloads | AddOns | CanaryPod | Charts) {
        let pressure = node_pressure(&mut session.cluster, &session.info.name).await;
        message.push_str(&pressure_sentence(session.node(), &pressure));
    }
    let hint = match (answer.name, stuck) {
        (_, Some((pod, why))) => Some(why.advice(&pod)),
        (Charts | AddOns, None) => evidence.add_on.map(|name| {
            let fix = if answer.name == Charts {
                "choose another release, fix your values for the chart"
            } else {
                "remove whatever overrides its image"
            };
            format!("{fix}, or continue without the new {name}: --accept '{ADD_ON_STAYS}{name}=REASON@DATE'")
        }),
        (GateName::Posture, None) => {
            evidence.posture.map(|it| format!("choose another release, or accept the change: {}", it.accept_options()))
        }
        (GateName::Operators, None) => Some(format!(
            "upgrade that workload to a version that supports {}, or skip this test: --restart none",
            expected.version
        )),
        (GateName::CanaryVolume, None) => Some(format!(
            "choose another release, or continue without new volumes: --accept '{ADD_ON_STAYS}{PROVISIONER}=REASON@DATE'"
        )),
        (GateName::ObjectHealth, None) => {
            Some("upgrade or fix that object or its controller first, or suspend it".to_owned())
        }
        (GateName::UserObjects, None) => {
            Some("find out what deleted the CRD or Helm release before you upgrade again".to_owned())
        }
        (Checks, None) => Some("fix the application, or skip the check: --skip-check NAME".to_owned()),
        _ => None,
    };
    let kind = if answer.verdict == Verdict::No { FaultKind::GateNo } else { FaultKind::Inconclusive };
    Ok(Fault { hint, ..Fault::new(kind, message) }.with_unit_result(&evidence.unit_result.unwrap_or_default()))
}

/// Finds a pod that cannot start, and was not stuck before K3s stopped. Pods of a workload that the health check named
/// are preferred.
async fn stuck_pod(
    cluster: &mut ClusterAccess,
    expected: &Expectation,
    answer: &GateAnswer,
) -> Option<(String, Stuck)> {
    let request = async { cluster.api().await?.pod_activity().await };
    let mut stuck = tokio::time::timeout(CAUSE_TIMEOUT, request).await.ok()?.ok()?.stuck;
    stuck.retain(|pod, _| !expected.unsettled.pods.contains(pod));
    let subjects = Evidence::shown_in(&answer.evidence).subjects;
    let named: Vec<&str> = subjects.iter().filter_map(|subject| subject.rsplit(' ').next()).collect();
    let is_named = |pod: &str| named.iter().any(|workload| pod.starts_with(&format!("{workload}-")));
    let is_relevant = |pod: &str, why: &Stuck| match answer.name {
        // The health check quotes the log of a failing job, which is more informative than its exit code.
        GateName::Charts => is_named(pod) && !matches!(why, Stuck::Crashes { .. }),
        GateName::Workloads | GateName::AddOns => is_named(pod),
        GateName::Dns => pod.starts_with("kube-system/coredns-"),
        // A chart's job may fail while some servers lack that chart. This does not affect any Ingress route.
        _ => pod.starts_with("kube-system/") && !pod.starts_with("kube-system/helm-install-"),
    };
    stuck.into_iter().filter(|(pod, why)| is_relevant(pod, why)).max_by_key(|(pod, _)| is_named(pod))
}

/// The resource pressure conditions of the node. Empty if the API does not respond quickly.
async fn node_pressure(cluster: &mut ClusterAccess, node: &str) -> Vec<String> {
    let request = async { cluster.api().await?.node_pressure(node).await };
    tokio::time::timeout(CAUSE_TIMEOUT, request).await.ok().and_then(Result::ok).unwrap_or_default()
}

/// Explains that pods cannot start with any K3s version until someone frees up resources on the node.
fn pressure_sentence(node: &str, pressure: &[String]) -> String {
    if pressure.is_empty() {
        return String::new();
    }
    format!(
        " {node} is under {}: its kubelet evicts pods and admits no new ones until a few minutes after the pressure \
         ends.",
        pressure.join(" and ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gate_about_pods_names_the_pressure_on_the_node() {
        assert_eq!(pressure_sentence("n1", &[]), "");
        let sentence = pressure_sentence("n1", &["DiskPressure".to_owned(), "PIDPressure".to_owned()]);
        assert!(
            sentence.starts_with(" n1 is under DiskPressure and PIDPressure: its kubelet evicts pods"),
            "{sentence}"
        );
    }
}

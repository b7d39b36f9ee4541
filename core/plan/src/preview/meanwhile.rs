use belay_facts::{Facts, HeldLease, ObjectFacts};

use crate::{AddOns, Fate};

/// Describes what keeps working while the API is down, and what has to wait.
pub(super) fn sentences(
    facts: &Facts,
    fate_of_all_pods: Option<&(Fate, String)>,
    add_ons: Option<&AddOns>,
) -> Vec<String> {
    let running = match fate_of_all_pods {
        None if add_ons.is_some_and(|add_ons| !add_ons.stay_up()) => {
            "Containers and services keep working. An add-on that K3s replaces may be unavailable until its new pod is \
             ready."
        }
        None => "Containers, services, ingress and DNS keep working.",
        Some(_) => "Containers that restart are unavailable until they are ready again. Everything else keeps running.",
    };
    let mut all = vec![
        running.to_owned(),
        "Nothing is scheduled, scaled or healed: a container that exits in the meantime restarts when K3s is up \
         again.".to_owned(),
        "kubectl, logs, exec, metrics, operators, autoscalers and webhooks get no response from the API; jobs that are \
         due start late."
            .to_owned(),
    ];
    if let Some(ObjectFacts::Read(inventory)) = &facts.objects {
        let count =
            |kind: &str| -> u64 { inventory.kinds.iter().filter(|one| one.kind == kind).map(|one| one.count).sum() };
        let webhooks = u64::try_from(inventory.webhooks.len()).unwrap_or(u64::MAX);
        let waiting = [
            (count("HorizontalPodAutoscaler"), "autoscaler", "autoscalers"),
            (count("CronJob"), "cron job", "cron jobs"),
            (webhooks, "admission webhook", "admission webhooks"),
        ];
        let waiting: Vec<String> = (waiting.into_iter().filter(|(n, ..)| *n > 0))
            .map(|(n, one, many)| format!("{n} {}", if n == 1 { one } else { many }))
            .collect();
        if !waiting.is_empty() {
            all.push(format!("This affects {}.", waiting.join(", ")));
        }
    }
    let pods = facts.cluster.iter().filter_map(|cluster| cluster.pods.as_ref()).flat_map(|pods| &pods.pods);
    let leases: Vec<&HeldLease> = pods.flat_map(|pod| &pod.leases).collect();
    if let Some(shortest) = leases.iter().map(|lease| lease.seconds).filter(|seconds| *seconds > 0).min() {
        let subject = if leases.len() == 1 { "leader lease" } else { "leader leases" };
        all.push(format!(
            "{} {subject} cannot be renewed; the shortest lasts {shortest} s. Most leaders exit after two thirds of \
             that time and restart.",
            leases.len()
        ));
    }
    all.push("If Belay rolls back, the API is down a second time, for about as long.".to_owned());
    all
}

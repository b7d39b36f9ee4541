use std::collections::BTreeMap;

use belay_facts::{Facts, NodePod};
use belay_steps::Disturbed;

/// Compares the pods before and after the run. `None` if either list is unknown.
pub(super) fn disturbed(before: Option<&Facts>, after: Option<&Facts>) -> Option<Disturbed> {
    let (before, after) = (pods(before?)?, pods(after?)?);
    let now: BTreeMap<(&str, &str), &NodePod> = after.iter().map(|pod| (full_name(pod), pod)).collect();
    let mut disturbed = Disturbed { pods: before.len(), ..Disturbed::default() };
    for old in before {
        let name = format!("{}/{}", old.namespace, old.name);
        match now.get(&full_name(old)) {
            Some(new) if new.uid == old.uid && new.restarts > old.restarts => disturbed.restarted.push(name),
            Some(new) if new.uid == old.uid => {}
            _ => disturbed.replaced.push(name),
        }
    }
    Some(disturbed)
}

fn pods(facts: &Facts) -> Option<&[NodePod]> {
    Some(facts.cluster.as_ref()?.pods.as_ref()?.pods.as_slice())
}

fn full_name(pod: &NodePod) -> (&str, &str) {
    (&pod.namespace, &pod.name)
}

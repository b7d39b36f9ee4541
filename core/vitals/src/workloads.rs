//! Finds the workloads that are less healthy than before.

use belay_facts::{UnhealthyObject, Workload};

use crate::Blame;

/// The kinds that own pods which are meant to terminate, and which are not ready while they do.
pub const SHORT_LIVED_KINDS: [&str; 4] = ["Job", "Workflow", "TaskRun", "EphemeralRunner"];

/// The kind, the namespace and the name.
#[must_use]
pub fn full_name(workload: &Workload) -> String {
    format!("{} {}/{}", workload.kind, workload.namespace, workload.name)
}

fn find_again<'a>(before: &Workload, now: &'a [Workload]) -> Option<&'a Workload> {
    now.iter().find(|current| {
        (&current.kind, &current.namespace, &current.name) == (&before.kind, &before.namespace, &before.name)
    })
}

/// The workloads that are not there any more.
pub fn find_gone<'a>(before: &'a [Workload], now: &[Workload]) -> impl Iterator<Item = &'a Workload> {
    before.iter().filter(|earlier| find_again(earlier, now).is_none())
}

/// Names the workloads that have fewer ready replicas than before. A workload that somebody scaled down or deleted
/// since is not worse.
///
/// The API does not distinguish deleted workloads from lost ones. During an upgrade people may delete some of them, but
/// hardly all: if there were several and none is left, they count as lost, whatever there is instead. From an agent,
/// however, all pods may have moved to other nodes.
#[must_use]
pub fn find_worse(is_agent: bool, before: &[Workload], now: &[Workload]) -> Vec<String> {
    find_worse_by_release(is_agent, before, now, &Blame::default())
}

/// The same, without those that `blame` excuses.
#[must_use]
pub fn find_worse_by_release(is_agent: bool, before: &[Workload], now: &[Workload], blame: &Blame) -> Vec<String> {
    worse_workloads(is_agent, before, now, blame).into_iter().map(|workload| workload.says).collect()
}

/// Like [`find_worse_by_release`], with the name of each workload beside its description.
#[must_use]
pub fn worse_workloads(is_agent: bool, before: &[Workload], now: &[Workload], blame: &Blame) -> Vec<UnhealthyObject> {
    if !is_agent && before.len() > 1 && find_gone(before, now).count() == before.len() {
        let says = format!("all {} workloads that existed before are gone", before.len());
        return vec![UnhealthyObject { name: "all workloads".to_owned(), says }];
    }
    let regression_of = |earlier: &Workload| {
        let current = find_again(earlier, now)?;
        let wanted = earlier.ready.min(current.desired);
        let is_regression = current.ready < wanted
            && !SHORT_LIVED_KINDS.contains(&earlier.kind.as_str())
            && blame.excuse(&full_name(earlier)).is_none();
        is_regression.then(|| UnhealthyObject {
            name: full_name(earlier),
            says: format!("{} has {} of {wanted} ready", full_name(earlier), current.ready),
        })
    };
    before.iter().filter_map(regression_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(name: &str, desired: u32, ready: u32) -> Workload {
        Workload {
            kind: "Deployment".into(),
            namespace: "shop".into(),
            name: name.into(),
            desired,
            ready,
            images: Vec::new(),
        }
    }

    #[test]
    fn a_workload_is_worse_with_fewer_ready_replicas_than_before_and_than_desired() {
        let before = [workload("web", 3, 2), workload("till", 1, 1), workload("gone", 1, 1)];
        assert!(find_worse(false, &before, &[workload("web", 3, 2), workload("till", 1, 1)]).is_empty());
        assert!(
            find_worse(false, &before, &[workload("web", 1, 1), workload("till", 0, 0)]).is_empty(),
            "scaled down is not worse"
        );
        let found = find_worse(false, &before, &[workload("web", 3, 1), workload("till", 1, 1)]);
        assert_eq!(found, ["Deployment shop/web has 1 of 2 ready"]);
    }

    /// The gate once looked only at the workloads that it found, and said yes when all of them were gone.
    #[test]
    fn several_workloads_that_are_all_gone_are_lost_and_not_deleted() {
        let before = ["a", "b", "c", "d", "e"].map(|name| workload(name, 1, 1));
        for now in [&[][..], &[workload("new", 1, 1)]] {
            assert_eq!(find_worse(false, &before, now), ["all 5 workloads that existed before are gone"]);
        }
        assert!(
            find_worse(false, &before, &before[4..]).is_empty(),
            "one is left, so somebody may have deleted the others"
        );
        assert!(find_worse(false, &before[..1], &[]).is_empty(), "a single workload may be deleted");
    }

    /// A Deployment's pods are replaced on other nodes if an agent is away for five minutes.
    #[test]
    fn pods_that_moved_away_from_an_agent_are_not_lost() {
        let before = ["a", "b"].map(|name| workload(name, 2, 2));
        assert!(find_worse(true, &before, &[]).is_empty());
        let job = |ready| [Workload { kind: "Job".to_owned(), ..workload("import", 1, ready) }];
        assert!(find_worse(true, &job(1), &job(0)).is_empty(), "a Job is meant to end");
        assert_eq!(find_worse(true, &before, &[workload("a", 2, 1)]), ["Deployment shop/a has 1 of 2 ready"]);
        assert!(find_worse(true, &before, &[workload("a", 1, 1)]).is_empty(), "the other pod is elsewhere now");
    }
}

use belay_facts::Digest;

/// How many characters of the node's name are used. With this limit, the longest pod name has 63 characters.
const MAX_NODE_CHARS: usize = 19;

/// The name that an agent's run uses for its objects in the cluster. It replaces the run ID, which is the same on all nodes, so
/// that two nodes do not remove each other's objects.
///
/// A pod's name becomes its host name, which is a DNS label of at most 63 characters. A long node name is therefore truncated,
/// and a digest distinguishes it from others with the same prefix.
#[must_use]
pub fn agent_run(run: &str, node: &str) -> String {
    let readable: String =
        node.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).take(MAX_NODE_CHARS).collect();
    format!("{run}-{}-{}", readable.trim_matches('-'), Digest::of(node.as_bytes()).short(8))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CanaryTime, canary_pod, write_read};

    const RUN: &str = "2026-11-23-3fa9";

    #[test]
    fn the_names_of_all_objects_are_dns_labels() {
        for node in ["a1", "ip-10-0-12-7.eu-central-1.compute.internal", "rack-7.room-12.cellar.example"] {
            let run = agent_run(RUN, node);
            for name in [canary_pod::name((&run, CanaryTime::AfterStart)), write_read::name(&run)] {
                assert!(name.len() <= 63, "{name} has {} characters", name.len());
                let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
                assert!(name.chars().all(plain) && !name.ends_with('-'), "{name}");
            }
        }
    }

    #[test]
    fn no_two_nodes_share_an_object() {
        let nodes = ["a", "a-after", "worker-of-the-cellar-1", "worker-of-the-cellar-2", "a.b", "a-b"];
        let runs = nodes.iter().map(|node| agent_run(RUN, node)).chain([RUN.to_owned()]);
        let mut names: Vec<String> =
            runs.flat_map(|run| CanaryTime::ALL.map(|when| canary_pod::name((&run, when)))).collect();
        let all = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), all, "{names:?}");
    }
}

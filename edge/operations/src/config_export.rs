//! Writes the configuration of every node into a directory. Each node redacts its own secrets, so none reach this machine.

mod directory;

use std::collections::BTreeMap;
use std::path::Path;

use belay_facts::ErrorCode;

use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::logins::options::NodeOptions;
use crate::logins::problem::{Problem, refusal};
use crate::logins::reach::reach_all;
use crate::readers::facts::gather_facts;
use crate::request::Nodes;
use crate::root::is_root;
pub use directory::Exported;

/// Writes nothing unless every node has answered: a missing file would look like a node that has left the cluster.
pub async fn export_config(context: &Context, dir: &Path, nodes: &Nodes) -> Result<Exported, Error> {
    let options = NodeOptions::with_enrolment(context, nodes)?;
    if dir.exists() && !dir.is_dir() {
        return Err(Error::usage(format!("{} is not a directory", dir.display()))
            .with_hint("specify a new or existing directory: belay config export DIR"));
    }
    if context.node().is_none() && !is_root() {
        return Err(Error::refused(
            ErrorCode::PermissionDenied,
            "only root can read the K3s configuration on this node",
        )
        .with_hint("run the same command with sudo, or connect to a server over SSH: --node root@SERVER"));
    }
    let facts = gather_facts(context.node()).await?.ensure_up()?.facts;
    let reached = reach_all(&options, &facts, context.node()).await?;
    let all = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let mut texts: BTreeMap<String, Option<String>> = all.map(|node| (node.name.clone(), None)).collect();
    let mut problems = Vec::new();
    for node in &reached {
        match async { open_link(node.to.as_ref()).await?.config_export().await }.await {
            Ok(text) => drop(texts.insert(node.name.clone(), Some(text))),
            Err(error) => {
                // A planner's key starts the helper that is installed on the node, which may be too old to support this request.
                let usual =
                    || format!("install this version of Belay there, or exclude the node: --without {}", node.name);
                let next = Some(error.hint().unwrap_or_else(usual));
                problems.push(Problem {
                    code: error.code(),
                    node: node.name.clone(),
                    why: error.to_string(),
                    next,
                    lacks_key: false,
                    is_unreachable: false,
                });
            }
        }
    }
    if problems.is_empty() { directory::write(dir, &texts) } else { Err(refusal(problems, reached.len())) }
}

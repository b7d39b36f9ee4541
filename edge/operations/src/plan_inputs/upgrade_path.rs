//! Finds the upgrade path to a release that one upgrade cannot reach, such as one that is two minor versions ahead.

use belay_checks::{CurrentVersion, Knowledge, ReleaseGraph};
use belay_facts::{ErrorCode, Facts, K3sVersion};
use belay_plan::ensure_room_for_backups;

use crate::context::Context;
use crate::error::Error;
use crate::plan_inputs::accepted::accepted_risks;
use crate::plan_inputs::components::{learn_from_cache, learn_hops};
use crate::plan_inputs::judge::judge;
use crate::request::Upgrade;

/// The releases of all hops to a target.
pub struct UpgradePath {
    pub first: K3sVersion,
    /// Empty for a direct upgrade.
    pub later: Vec<K3sVersion>,
}

impl UpgradePath {
    pub const fn direct(target: K3sVersion) -> Self {
        Self { first: target, later: Vec::new() }
    }
}

pub async fn find_upgrade_path(
    context: &Context,
    channels: &str,
    accept: &[String],
    facts: &Facts,
    to: K3sVersion,
) -> Result<UpgradePath, Error> {
    let Some(current) = CurrentVersion::from_facts(facts) else { return Ok(UpgradePath::direct(to)) };
    let knowledge = &mut context.known()?.knowledge.clone();
    learn_from_cache(context, facts, &to, knowledge);
    let hops = route(&current, &to, channels, knowledge).await;
    let [first, later @ ..] = hops.as_slice() else { return Ok(UpgradePath::direct(to)) };
    // The user may have accepted the risk of a direct upgrade.
    let accepted = accepted_risks(accept, knowledge)?;
    let is_direct = later.is_empty() || !belay_checks::blocks(&judge(facts, Some(to.clone()), &accepted, knowledge)?);
    Ok(if is_direct { UpgradePath::direct(to) } else { UpgradePath { first: first.clone(), later: later.to_vec() } })
}

/// The releases of all hops from `current` to `to`. Empty if there is no safe upgrade path.
pub async fn route(
    current: &CurrentVersion,
    to: &K3sVersion,
    channels: &str,
    knowledge: &mut Knowledge,
) -> Vec<K3sVersion> {
    learn_hops(current, to, channels, knowledge).await;
    let route = ReleaseGraph::new(&knowledge.releases, current).route(to).map(|route| route.hops);
    route.into_iter().flatten().map(|hop| hop.tag).collect()
}

/// Refuses a request that is incompatible with an upgrade path of several hops.
pub fn ensure_can_take_hops(request: &Upgrade, facts: &Facts, path: &UpgradePath) -> Result<(), Error> {
    let UpgradePath { first, later } = path;
    let (Some(to), Some(node)) = (later.last(), facts.asked_node()) else { return Ok(()) };
    let count = later.len() + 1;
    if request.plan_file.is_some() {
        return Err(Error::usage(format!("{to} needs {count} upgrades, but a plan file covers only one"))
            .with_hint(format!("write the plan for the first hop: belay plan --to {first} -o plan.yaml")));
    }
    if !request.source.sha256.is_empty() {
        return Err(Error::usage(format!("{to} needs {count} upgrades, and --sha256 is for one release"))
            .with_hint(format!("upgrade one hop, with the checksum of that release: belay upgrade --to {first}")));
    }
    let hint =
        format!("free up space there, for example with belay prune, or upgrade one hop: belay upgrade --to {first}");
    ensure_room_for_backups(node, count).map_err(|room| Error::refused(ErrorCode::DiskFull, room).with_hint(hint))
}

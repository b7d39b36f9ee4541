//! Writes the table of removed and locked feature gates, from the lifecycle lists in the source of Kubernetes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde::Deserialize;

use crate::options::Options;

const USAGE: &str = "cargo xtask gates --from DIR";
const TABLE: &str = "core/checks/knowledge/feature-gates.toml";
const HEAD: &str = "\
# Written by `./dev tables` from `versioned_feature_list.yaml` in the source of Kubernetes (Apache-2.0). Do not edit it.
# `gone` is the first minor without a gate. From `since` on, a locked gate takes only its `value`.
# The lists begin with 1.32, so `removed.toml` has the gates that were removed until then.
";

/// Each gate of one minor version, with the value to which it is locked.
type Gates = BTreeMap<String, Option<bool>>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Listed {
    name: String,
    versioned_specs: Vec<Spec>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    default: bool,
    lock_to_default: bool,
}

/// For each minor version, the directory has the list as `TAG.yaml` and `pkg/features/kube_features.go` as `TAG.go`.
pub fn run(arguments: &[String]) -> Result<String, String> {
    let from: String = Options::new(arguments, USAGE)?.one("--from")?;
    let read = |path: &Path| fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()));
    let (mut minors, mut tags) = (BTreeMap::new(), BTreeSet::new());
    for entry in fs::read_dir(&from).map_err(|error| format!("{from}: {error}"))? {
        let path = entry.map_err(|error| format!("{from}: {error}"))?.path();
        let Some(tag) = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".yaml")) else { continue };
        let minor: u32 = tag.split('.').nth(1).and_then(|it| it.parse().ok()).ok_or(format!("{tag} is no tag"))?;
        let gates = read_list(&read(&path)?, &read(&path.with_extension("go"))?);
        minors.insert(minor, gates.map_err(|why| format!("{}: {why}", path.display()))?);
        tags.insert(tag.to_owned());
    }
    let tags = tags.into_iter().collect::<Vec<_>>().join(", ");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(TABLE);
    fs::write(file, format!("{HEAD}# From {tags}.\n{}", table(&minors)?))
        .map_err(|error| format!("{TABLE}: {error}"))?;
    Ok(format!("the feature gates are those of Kubernetes {tags}"))
}

/// Some lists have the name of a Go constant in place of its value, such as `CPUCFSQuotaPeriod` for `CustomCPUCFSQuotaPeriod`.
fn read_list(list: &str, go: &str) -> Result<Gates, String> {
    let declarations = go.lines().filter_map(|line| line.split_once(" featuregate.Feature = \""));
    let values: BTreeMap<&str, &str> =
        declarations.filter_map(|(name, rest)| Some((name.trim(), rest.split_once('"')?.0))).collect();
    let listed: Vec<Listed> = serde_saphyr::from_str(list).map_err(|error| error.to_string())?;
    let gate = |gate: Listed| {
        let name = values.get(gate.name.as_str()).map_or(gate.name.clone(), |value| (*value).to_owned());
        (name, gate.versioned_specs.last().filter(|spec| spec.lock_to_default).map(|spec| spec.default))
    };
    Ok(listed.into_iter().map(gate).collect())
}

fn table(minors: &BTreeMap<u32, Gates>) -> Result<String, String> {
    // A missing or empty list would make every gate look removed.
    if minors.len() < 2 || minors.values().any(Gates::is_empty) || !minors.keys().is_sorted_by(|a, b| **a + 1 == **b) {
        return Err(format!("the lists of these minor versions are not complete: {:?}", minors.keys()));
    }
    let (mut gone, mut locked) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
    for name in minors.values().flat_map(Gates::keys).collect::<BTreeSet<_>>() {
        let history: Vec<_> = minors.iter().filter_map(|(minor, gates)| Some((*minor, *gates.get(name)?))).collect();
        let Some(&(last, lock)) = history.last() else { continue };
        if minors.contains_key(&(last + 1)) {
            gone.entry(last + 1).or_default().push(name);
        }
        let since = history.iter().rev().take_while(|(_, earlier)| *earlier == lock).last();
        if let Some((value, (since, _))) = lock.zip(since) {
            locked.entry((*since, value)).or_default().push(name);
        }
    }
    let names = |names: &[&String]| {
        names.iter().fold("names = [\n".to_owned(), |all, name| all + "    \"" + name + "\",\n") + "]\n"
    };
    let gone = gone.iter().map(|(minor, gates)| format!("\n[[gate]]\ngone = {minor}\n{}", names(gates)));
    let locked = locked
        .iter()
        .map(|((since, value), gates)| format!("\n[[locked]]\nsince = {since}\nvalue = {value}\n{}", names(gates)));
    Ok(gone.chain(locked).collect())
}

#[cfg(test)]
mod tests;

//! Handles "unread" facts: those that Belay tried to read and could not. They are removed from the variables, so that a rule
//! that needs one is unknown, and the reason for the failure is added to its finding.

use belay_facts::{ObjectFacts, ReleaseApis, Unread};
use serde_json::{Value as Json, json};

use crate::findings::finding::{Finding, Verdict, is_from_tables};
use crate::rules::rule::Rule;
use crate::rules::situation::Situation;

/// Variables that Belay derives from other facts of a node. If the fact could not be read, its variables are unknown too.
const DERIVED: [(&str, &str); 18] = [
    ("shared_settings", "node.config"),
    ("node_ips", "node.config"),
    ("component_settings", "node.config"),
    ("config_unreadable", "node.config"),
    ("config_refused", "node.config"),
    ("config_unread", "node.config"),
    ("config_told_otherwise", "node.config"),
    ("config_keys", "node.config"),
    ("config_files", "node.config"),
    ("kubelet_args", "node.config"),
    ("args", "node.config"),
    ("arguments", "node.config"),
    ("gates", "node.config"),
    ("open_runs", "node.helper.open_run"),
    ("start_seconds", "node.unit"),
    ("daily_growth", "node.datastore"),
    ("sync_99_ms", "node.datastore"),
    ("flush_ms", "node.disks.data"),
];

/// Removes all unread facts from the variable `root`. Otherwise rules would take the default values for answers.
pub(crate) fn without_unread_facts(mut variable: Json, root: &str, unread: &[Unread]) -> Json {
    for fact in unread.iter().map(|one| one.fact.as_str()) {
        let Some(path) =
            fact.strip_prefix(root).and_then(|path| path.is_empty().then_some(path).or(path.strip_prefix('.')))
        else {
            continue;
        };
        if path.is_empty() {
            variable = json!({});
            continue;
        }
        remove_member(&mut variable, path);
        for (derived, _) in DERIVED.iter().filter(|(_, source)| root == "node" && *source == fact) {
            remove_member(&mut variable, derived);
        }
        // `userland` is usually absent because it was not requested, so rules first test whether it exists. An empty object passes
        // that test, and then makes the rule unknown.
        if fact == "node.userland"
            && let Json::Object(members) = &mut variable
        {
            members.insert("userland".to_owned(), json!({}));
        }
    }
    variable
}

/// Removes the member at a dotted path, such as `disks.data`.
fn remove_member(variable: &mut Json, path: &str) {
    let (above, last) = path.rsplit_once('.').map_or((None, path), |(above, last)| (Some(above), last));
    let pointer = above.map_or_else(String::new, |above| format!("/{}", above.replace('.', "/")));
    if let Some(Json::Object(members)) = variable.pointer_mut(&pointer) {
        members.remove(last);
    }
}

/// Explains why the objects, or individual Helm records among them, are missing.
pub(crate) fn unread_objects(objects: &ObjectFacts) -> Vec<Unread> {
    let undecoded = |ReleaseApis { namespace, name, revision, .. }: ReleaseApis| {
        let why = format!("the record of Helm release {namespace}/{name} revision {revision} could not be decoded");
        Unread::new("users.releases", why, None)
    };
    let releases = objects.helm().releases.unwrap_or_default();
    let mut unread: Vec<Unread> = releases.into_iter().filter(|it| it.apis.is_none()).map(undecoded).collect();
    if let ObjectFacts::Unread { why, .. } = objects {
        unread.extend(["objects", "users.managers"].map(|fact| Unread::new(fact, why.as_str(), None)));
    }
    unread
}

/// Returns advice for missing facts that have no recorded fix.
pub(crate) fn how_to_find_out(missing: &[String]) -> &'static str {
    if missing.first().is_some_and(|fact| is_from_tables(fact)) {
        "This problem is not confirmed: the release is not in Belay's tables. `belay knowledge` shows their age."
    } else {
        "This problem is not confirmed. Check again; `belay check --details` shows what could not be read."
    }
}

/// Adds to an unknown finding why its facts could not be read, and what to run so that Belay can read them. Returns whether any of
/// `unread` explains it.
pub(crate) fn explain_unknown(
    finding: &mut Finding,
    rule: &Rule,
    situation: &Situation<'_>,
    unread: &[Unread],
) -> bool {
    if finding.verdict != Verdict::Unknown || unread.is_empty() {
        return false;
    }
    let paths = || rule.when.paths().map(|path| path.join("."));
    let missing: Vec<String> =
        rule.when.paths().filter_map(|path| situation.missing(path)).map(|path| source_fact(&path)).collect();
    let is_missing = |one: &&Unread| missing.iter().any(|path| is_below(path, &one.fact) || is_below(&one.fact, path));
    let mut reasons: Vec<&Unread> = unread.iter().filter(is_missing).collect();
    if reasons.is_empty() {
        // None of the rule's paths is missing, so it either uses all nodes (`nodes`) or computes the name of a field.
        let is_inside_used_path = |one: &&Unread| paths().any(|path| path != one.fact && is_below(&one.fact, &path));
        let is_used_through_nodes = |one: &&Unread| {
            let field_name = one.fact.strip_prefix("node.").and_then(|rest| rest.split('.').next());
            let derived = DERIVED.iter().filter(|(_, source)| *source == one.fact).map(|(derived, _)| *derived);
            let is_named =
                field_name.into_iter().chain(derived).any(|name| rule.when.source().contains(&format!(".{name}")));
            is_named && paths().any(|path| path == "nodes")
        };
        reasons = unread.iter().filter(|one| is_inside_used_path(one) || is_used_through_nodes(one)).collect();
    }
    let mut explanations: Vec<String> = Vec::new();
    let mut fixes: Vec<&str> = Vec::new();
    for reason in reasons {
        if !explanations.contains(&reason.why) {
            explanations.push(reason.why.clone());
        }
        if let Some(fix) = reason.fix.as_deref().filter(|fix| !fixes.contains(fix)) {
            fixes.push(fix);
        }
    }
    let is_explained = !explanations.is_empty();
    finding.evidence.extend(explanations);
    // Drop a fix if a longer one begins with the same words.
    let all_fixes: Vec<&str> = fixes.clone();
    fixes.retain(|fix| !all_fixes.iter().any(|other| other != fix && other.starts_with(fix)));
    if !fixes.is_empty() {
        finding.fix = fixes.join(" ");
    }
    is_explained
}

/// Returns the fact that a variable is derived from, or `path` itself.
fn source_fact(path: &str) -> String {
    let name = path.strip_prefix("node.").and_then(|rest| rest.split('.').next());
    let derived = DERIVED.iter().find(|(derived, _)| Some(*derived) == name);
    derived.map_or_else(|| path.to_owned(), |(_, source)| (*source).to_owned())
}

/// Whether `path` equals `above` or is nested in it.
fn is_below(path: &str, above: &str) -> bool {
    path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unread(facts: &[&str]) -> Vec<Unread> {
        facts.iter().map(|fact| Unread::new(fact, "why", None)).collect()
    }

    #[test]
    fn default_values_of_unread_facts_are_removed() {
        let node =
            json!({ "disks": { "data": { "exchange": false, "free": 5 } }, "config": {}, "gates": [], "unit": {} });
        let missing = unread(&["node.disks.data.exchange", "node.config", "cluster.id"]);
        let seen = without_unread_facts(node.clone(), "node", &missing);
        assert_eq!(seen, json!({ "disks": { "data": { "free": 5 } }, "unit": {} }));
        assert_eq!(without_unread_facts(node.clone(), "cluster", &unread(&["node.disks", "clusters.x"])), node);
        assert_eq!(without_unread_facts(json!({ "id": "" }), "cluster", &unread(&["cluster"])), json!({}));
    }

    #[test]
    fn a_path_is_below_itself_but_not_below_a_similar_name() {
        assert!(is_below("node.disks", "node.disks") && is_below("node.disks.data", "node.disks"));
        assert!(!is_below("node.disks2", "node.disks"));
    }
}

use jiff::civil::Date;
use serde::Serialize;

use crate::findings::finding::Severity;
use crate::knowledge::known::Knowledge;
use crate::rules::rule::Scope;

/// One rule, for the docs and for machines. Paths are relative to `core/checks`. Texts have placeholders such as `<node>`
/// where a check would insert a fact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RuleRow {
    pub id: String,
    pub title: String,
    pub severity: Severity,
    pub scope: Scope,
    pub needs_target: bool,
    pub needs_objects: bool,
    pub needs_inventory: bool,
    pub needs_manifests: bool,
    pub needs_deep: bool,
    pub needs_since: bool,
    pub acceptable: bool,
    pub when: String,
    pub means: String,
    pub fix: String,
    /// What to do if a fact is missing. `None` if that is the same as `fix`.
    pub unknown: Option<String>,
    pub cases: Vec<String>,
    pub sources: Vec<String>,
    pub as_of: Date,
    pub red: String,
    pub green: String,
}

/// Lists all rules, worst severity first, then by id.
#[must_use]
pub fn table(knowledge: &Knowledge) -> Vec<RuleRow> {
    let mut rows: Vec<RuleRow> = knowledge
        .rules
        .iter()
        .map(|rule| RuleRow {
            id: rule.id.clone(),
            title: rule.title.clone(),
            severity: rule.severity,
            scope: rule.scope,
            needs_target: rule.needs_target,
            needs_objects: rule.needs_objects,
            needs_inventory: rule.needs_inventory,
            needs_manifests: rule.needs_manifests,
            needs_deep: rule.needs_deep,
            needs_since: rule.needs_since,
            acceptable: rule.acceptable,
            when: rule.when().to_owned(),
            means: rule.means(),
            fix: rule.fix(),
            unknown: rule.unknown(),
            cases: rule.cases.clone(),
            sources: rule.sources.clone(),
            as_of: rule.as_of,
            red: rule.red.clone(),
            green: rule.green.clone(),
        })
        .collect();
    rows.sort_by(|a, b| b.severity.cmp(&a.severity).then_with(|| a.id.cmp(&b.id)));
    rows
}

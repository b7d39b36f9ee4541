//! Passes facts to CEL, and formats CEL values as text.

use std::collections::HashMap;
use std::sync::Arc;

use cel::objects::{Key, Map};
use cel::{Context, Value};
use serde_json::Value as Json;

/// The variables for the rules about one cluster, node or version change.
///
/// Facts that are `null`, because they could not be read, are removed. In CEL, `null == "v1"` is false, so a rule would report
/// nothing although the fact is unknown. A missing key is an error instead, and errors make a rule unknown.
pub(crate) struct Situation<'a> {
    facts: Json,
    context: Context<'a, 'static>,
    /// The enclosing situation, whose variables this one inherits.
    outer: Option<&'a Situation<'a>>,
}

impl<'a> Situation<'a> {
    /// The members of the object `facts` become variables.
    pub(crate) fn new(facts: Json) -> Self {
        let mut context = Context::default();
        // This fails only if a later version of `cel` has a function of this name. The tests of the rules would notice.
        let _ = context.add_function("human", human_size);
        Self::in_context(context, facts, None)
    }

    /// Returns this situation with additional variables. Existing variables are not copied, so the cost does not depend on the
    /// size of the cluster.
    pub(crate) fn with(&'a self, facts: Json) -> Self {
        Self::in_context(self.context.new_inner_scope(), facts, Some(self))
    }

    fn in_context(mut context: Context<'a, 'static>, mut facts: Json, outer: Option<&'a Self>) -> Self {
        drop_nulls(&mut facts);
        for (name, value) in facts.as_object_mut().into_iter().flatten() {
            context.add_variable_from_value(name.as_str(), to_cel(value));
            // Do not keep the elements of lists: `missing` never reads them, and the list of all nodes is large.
            if let Json::Array(elements) = value {
                *elements = Vec::new();
            }
        }
        Self { facts, context, outer }
    }

    pub(crate) fn context(&self) -> &Context<'a, 'static> {
        &self.context
    }

    /// Returns the first part of `path` that is missing, such as `node.datastore` for `node.datastore.size`.
    pub(crate) fn missing(&self, path: &[String]) -> Option<String> {
        let is_inherited = path.first().is_some_and(|name| self.facts.get(name).is_none());
        if is_inherited && let Some(outer) = self.outer {
            return outer.missing(path);
        }
        let mut current = &self.facts;
        let mut prefix = Vec::new();
        for part in path {
            prefix.push(part.as_str());
            match current {
                Json::Object(members) => match members.get(part) {
                    Some(member) => current = member,
                    None => return Some(prefix.join(".")),
                },
                _ => return None,
            }
        }
        None
    }
}

fn drop_nulls(value: &mut Json) {
    match value {
        Json::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(drop_nulls);
        }
        Json::Array(elements) => elements.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Converts JSON for CEL. Integers become `int`, because the literals in rules are `int` and CEL cannot calculate with `int`
/// and `uint` together. The conversion of the `cel` crate makes them `uint`.
fn to_cel(value: &Json) -> Value {
    match value {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Bool(*value),
        Json::Number(number) => match (number.as_i64(), number.as_u64(), number.as_f64()) {
            (Some(int), _, _) => Value::Int(int),
            (None, Some(uint), _) => Value::UInt(uint),
            (None, None, float) => Value::Float(float.unwrap_or(f64::NAN)),
        },
        Json::String(text) => Value::String(Arc::new(text.clone())),
        Json::Array(elements) => Value::List(Arc::new(elements.iter().map(to_cel).collect())),
        Json::Object(members) => {
            let map: HashMap<Key, Value> =
                members.iter().map(|(name, member)| (Key::String(Arc::new(name.clone())), to_cel(member))).collect();
            Value::Map(Map { map: Arc::new(map) })
        }
    }
}

/// Formats a value for display, with one string for each element of a list.
pub(crate) fn value_in_words(value: &Value) -> Vec<String> {
    match value {
        Value::List(elements) => elements.iter().flat_map(value_in_words).collect(),
        Value::String(text) => vec![text.to_string()],
        Value::Bool(value) => vec![value.to_string()],
        Value::Int(value) => vec![value.to_string()],
        Value::UInt(value) => vec![value.to_string()],
        Value::Float(value) => vec![value.to_string()],
        Value::Null => Vec::new(),
        other => vec![other.json().map_or_else(|_| "(not printable)".to_owned(), |json| json.to_string())],
    }
}

/// The function `human` for rules. It formats a number of bytes for display, such as `1.2 GiB`.
fn human_size(bytes: i64) -> String {
    let mut size = bytes;
    let mut unit = "B";
    let mut rest = 0;
    for larger in ["KiB", "MiB", "GiB", "TiB"] {
        if size < 1024 {
            break;
        }
        (size, rest, unit) = (size / 1024, size % 1024, larger);
    }
    if unit == "B" || size >= 10 { format!("{size} {unit}") } else { format!("{size}.{} {unit}", rest * 10 / 1024) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::predicate::{Answer, Predicate};
    use serde_json::json;

    fn ask(source: &str, facts: Json) -> Answer {
        Predicate::compile("test", source).unwrap().ask(&Situation::new(facts))
    }

    #[test]
    fn every_comparison_with_null_is_unknown() {
        let facts = json!({"node": {"cgroup": null, "unit": {"name": "k3s.service"}}});
        for source in ["node.cgroup == 'v1'", "node.cgroup != 'v1'", "!(node.cgroup == 'v2')", "node.cgroup == null"] {
            assert_eq!(ask(source, facts.clone()), Answer::Missing(vec!["node.cgroup".into()]), "{source}");
        }
        assert_eq!(ask("node.unit.main_pid == 0", facts), Answer::Missing(vec!["node.unit.main_pid".into()]));
    }

    #[test]
    fn a_missing_fact_does_not_matter_if_the_other_facts_decide() {
        let facts = json!({"node": {"kind": "sqlite"}});
        assert_eq!(ask("node.kind == 'etcd' && node.missing == 1", facts.clone()), Answer::No);
        assert_eq!(ask("node.missing == 1 && node.kind == 'etcd'", facts.clone()), Answer::No);
        assert_eq!(ask("node.missing == 1 || node.kind == 'sqlite'", facts.clone()), Answer::Yes);
        assert!(matches!(ask("node.missing == 1 || node.kind == 'etcd'", facts.clone()), Answer::Missing(_)));
        assert!(matches!(ask("node.missing == 1 && node.kind == 'sqlite'", facts), Answer::Missing(_)));
    }

    #[test]
    fn a_missing_member_of_an_element_is_unknown() {
        let facts = json!({"node": {"certificates": [{"days_left": 5}, {"days_left": null}]}});
        assert_eq!(ask("node.certificates.exists(c, c.days_left < 10)", facts.clone()), Answer::Yes);
        assert!(matches!(ask("node.certificates.exists(c, c.days_left < 0)", facts), Answer::Missing(_)));
    }

    #[test]
    fn a_wrong_rule_is_unknown_and_says_why() {
        for source in ["node.name", "node.name > 3", "nobody.name == ''", "frobnicate(node.name)"] {
            let Answer::Unknown(why) = ask(source, json!({"node": {"name": "n1"}})) else { panic!("{source}") };
            assert!(why.starts_with("the rule"), "{source}: {why}");
        }
    }

    #[test]
    fn numbers_are_ints_so_that_arithmetic_works() {
        let facts = json!({"node": {"free": 12_884_901_888_u64, "device": u64::MAX}});
        assert_eq!(ask("node.free < 300 * 1048576 + node.free && node.free - 1 > 0", facts.clone()), Answer::Yes);
        assert_eq!(ask("human(node.free) == '12 GiB'", facts), Answer::Yes);
        let sizes = [(0, "0 B"), (1023, "1023 B"), (1536, "1.5 KiB"), (20_480, "20 KiB"), (1_288_490_188, "1.1 GiB")];
        for (bytes, text) in sizes {
            assert_eq!(human_size(bytes), text);
        }
    }

    #[test]
    fn paths_are_the_facts_that_an_expression_needs() {
        let source = "node.a.b > 1 && has(node.c.d) && cluster.list.exists(x, x.y == edge.to.minor) && x.z";
        let predicate = Predicate::compile("test", source).unwrap();
        let paths: Vec<String> = predicate.paths().map(|path| path.join(".")).collect();
        assert_eq!(paths, ["cluster.list", "edge.to.minor", "node.a.b", "node.c", "x.z"]);
    }
}

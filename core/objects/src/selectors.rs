//! The node labels without which a pod or a custom object matches no node.

use crate::tally::title;
use crate::value::{Field, Key, Value};
use crate::{Meta, Object, Tally};

/// The labels for node roles have changed between releases, and operators use them in their own selector formats.
const ROLE: &str = "node-role.kubernetes.io/";
/// A node has to match only one of them. Many charts accept the old role or the new one in this way.
const TERMS: Field = Field(1, "nodeSelectorTerms");
const OPERATOR: Field = Field(2, "operator");

/// Records the labels under `kubernetes.io` that a pod requires on its node.
pub(crate) fn of_pod(tally: &mut Tally, spec: Value<'_>, object_name: &dyn Fn() -> String) {
    let mut select = |label: &[u8]| {
        if let Some(label) = std::str::from_utf8(label).ok().filter(|label| label.contains("kubernetes.io/")) {
            tally.select(label, object_name);
        }
    };
    spec.pairs(Field(7, "nodeSelector"), |label, _| select(label));
    let required = Field(1, "requiredDuringSchedulingIgnoredDuringExecution");
    let Some(required) = spec.at(&[Field(18, "affinity"), Field(1, "nodeAffinity"), required]) else { return };
    let terms: Vec<Vec<&[u8]>> = required.all(TERMS).map(labels_of_term).collect();
    for label in terms.first().into_iter().flatten().copied() {
        if terms.iter().all(|term| term.contains(&label)) {
            select(label);
        }
    }
}

fn labels_of_term(term: Value<'_>) -> Vec<&[u8]> {
    term.all(Field(1, "matchExpressions"))
        .filter(|requirement| requirement.get(OPERATOR).is_some_and(|it| matches!(it.raw(), b"In" | b"Exists")))
        .filter_map(|requirement| requirement.get(Field(1, "key")).map(Value::raw))
        .collect()
}

/// The roles of nodes in the selectors of a custom object, which is always JSON. A role elsewhere, such as in a toleration
/// or in the values of a chart, selects nothing.
pub(crate) fn of_custom_object(tally: &mut Tally, object: &Object<'_>, meta: &Meta<'_>) {
    let Value::Json(json) = object.body() else { return };
    if json.contains(ROLE) {
        record_selected_roles(tally, object.body(), 0, false, &|| format!("{} {}", object.kind, title(meta)));
    }
}

fn record_selected_roles(
    tally: &mut Tally,
    object: Value<'_>,
    depth: u32,
    is_in_selector: bool,
    object_name: &dyn Fn() -> String,
) {
    let excludes = object.get(OPERATOR).is_some_and(|it| matches!(it.raw(), b"DoesNotExist" | b"NotIn"));
    if excludes || object.all(TERMS).count() > 1 {
        return;
    }
    for (key, value) in object.fields() {
        let Key::Name(name) = key else { return };
        if matches!(&*name, "metadata" | "status") {
            continue;
        }
        let is_selector = is_in_selector || name.to_ascii_lowercase().contains("selector");
        if is_selector {
            for label in [role_in(&name), role_in(&value.text())].into_iter().flatten() {
                tally.select(&label, object_name);
            }
        }
        if depth < 32 {
            record_selected_roles(tally, value, depth + 1, is_selector, object_name);
        }
    }
}

/// The string may be an expression, such as Calico's `has(node-role.kubernetes.io/master)`.
fn role_in(text: &str) -> Option<String> {
    // With a negation or an alternative, the expression may not require the role.
    if text.contains(['!', '|']) {
        return None;
    }
    let (_, after) = text.split_once(ROLE)?;
    let end = after.find(|c: char| !c.is_ascii_alphanumeric() && c != '-').unwrap_or(after.len());
    after.get(..end).filter(|role| !role.is_empty()).map(|role| format!("{ROLE}{role}"))
}

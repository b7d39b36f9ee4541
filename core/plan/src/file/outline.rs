//! Reads the known parts of plans that later Belay versions have written.

use belay_facts::Digest;
use serde::Deserialize as _;
use serde_json::Value;

use super::yaml::read_plan_yaml;
use crate::{GateName, Goal, NodePlan, PlanError, Step};

/// A plan without its unknown parts. A plan from a later version may have steps, health checks and fields that this version does not
/// know. This version can then report on its run, but not execute it (ADR 0022).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outline<P = NodePlan> {
    /// The known part; `None` if nothing useful is left.
    pub plan: Option<P>,
    /// The unknown parts, each as a noun phrase such as `the step n1.defrag`.
    pub unknown: Vec<String>,
}

impl Outline {
    /// Reads the plan of a later version. `None` if its digest shows that it was edited.
    pub(crate) fn read_later_plan(text: &str) -> Option<Self> {
        let mut value: Value = read_plan_yaml(text).ok()?;
        let recorded = Digest::deserialize(value.get("digest")?).ok()?;
        if digest_of(value.clone()) != recorded {
            return None;
        }
        let mut unknown = Vec::new();
        if let Some(goal) = value.get("goal").filter(|goal| Goal::deserialize(*goal).is_err()) {
            return Some(Self { plan: None, unknown: vec![format!("the goal {}", plain_text(goal))] });
        }
        for wave in value.get_mut("waves").and_then(Value::as_array_mut).into_iter().flatten() {
            if let Some(steps) = wave.get_mut("steps").and_then(Value::as_array_mut) {
                steps.retain_mut(|step| keep_known_parts(step, &mut unknown));
            }
        }
        match NodePlan::deserialize(&value) {
            Ok(plan) => {
                collect_unknown_fields(&value, &serde_json::to_value(&plan).unwrap_or_default(), &mut unknown);
                Some(Self { plan: Some(plan), unknown })
            }
            Err(error) => {
                unknown.push(format!("a value in it ({error})"));
                Some(Self { plan: None, unknown })
            }
        }
    }

    /// The plan, if this version knows all of it.
    pub(crate) fn into_plan(self) -> Result<NodePlan, PlanError> {
        match self {
            Self { plan: Some(plan), unknown } if unknown.is_empty() => Ok(plan),
            Self { unknown, .. } => Err(PlanError::LaterVersion(unknown)),
        }
    }
}

/// The digest of everything except `id` and `digest`, including the parts that this version does not know.
pub(crate) fn digest_of(mut plan: Value) -> Digest {
    if let Some(map) = plan.as_object_mut() {
        map.remove("id");
        map.remove("digest");
    }
    Digest::of(plan.to_string().as_bytes())
}

/// Removes unknown health checks from a step and returns whether this version knows the rest of it.
fn keep_known_parts(step: &mut Value, unknown: &mut Vec<String>) -> bool {
    let id = step.get("id").map(plain_text).unwrap_or_default();
    for field in ["gates", "not-asked"] {
        if let Some(gates) = step.get_mut(field).and_then(Value::as_array_mut) {
            gates.retain(|gate| {
                let is_known = GateName::deserialize(gate).is_ok();
                if !is_known {
                    unknown.push(format!("the health check {} of the step {id}", plain_text(gate)));
                }
                is_known
            });
        }
    }
    let is_known = Step::deserialize(&*step).is_ok();
    if !is_known {
        unknown.push(format!("the step {id}"));
    }
    is_known
}

/// Collects the fields that are in the file but not in the plan that was read from it.
pub(crate) fn collect_unknown_fields(written: &Value, read: &Value, unknown: &mut Vec<String>) {
    match (written, read) {
        (Value::Object(written), Value::Object(read)) => {
            for (name, value) in written {
                match read.get(name) {
                    Some(read) => collect_unknown_fields(value, read, unknown),
                    None if value.is_null() => {}
                    None => unknown.push(format!("the field `{name}`")),
                }
            }
        }
        (Value::Array(written), Value::Array(read)) => {
            written.iter().zip(read).for_each(|(written, read)| collect_unknown_fields(written, read, unknown));
        }
        _ => {}
    }
}

fn plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

//! The released file formats of a plan, and their digests. `plan/v1` is for a single server. `plan/v2` is for any other plan, and
//! contains each node in the form of `plan/v1`.
//!
//! To *sign* a plan here means to compute its digest, and the id that follows from it. No key is involved.

use belay_facts::Digest;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use self::outline::Outline;
use self::outline::{collect_unknown_fields, digest_of};
use self::yaml::read_plan_yaml;
use crate::{NodePlan, Plan, PlanError};

mod outline;
mod yaml;

/// The value of `belay` in the first line of a plan file.
pub const FORMAT: &str = "plan/v1";

/// The value of `belay` in the plan file of several nodes.
pub const CLUSTER_FORMAT: &str = "plan/v2";

fn format_of(text: &str) -> Result<String, PlanError> {
    #[derive(Deserialize)]
    struct Head {
        belay: String,
    }
    Ok(read_plan_yaml::<Head>(text).map_err(|error| PlanError::yaml(&error))?.belay)
}

impl Serialize for Plan {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.nodes.as_slice() {
            [node] if self.is_single_server() => node.serialize(to),
            _ => Self::serialize(self, to),
        }
    }
}

impl Plan {
    /// # Errors
    /// If the file is not a plan, was edited, or breaks a rule.
    pub fn from_yaml(text: &str) -> Result<Self, PlanError> {
        Self::read_v2(text).unwrap_or_else(|| NodePlan::from_yaml(text).map(Self::of_one))
    }

    /// Reads the plan of an existing run.
    ///
    /// # Errors
    /// As for `from_yaml`, except that the plan may lack the rollback watchdog.
    pub fn from_run_yaml(text: &str) -> Result<Self, PlanError> {
        Self::read_v2(text).unwrap_or_else(|| NodePlan::from_run_yaml(text).map(Self::of_one))
    }

    /// Reads the parts of a plan that this version understands. Use the result only for reports, never to execute the plan.
    ///
    /// # Errors
    /// If the format is unknown or the digest is wrong.
    pub fn outline(text: &str) -> Result<Outline<Self>, PlanError> {
        match Self::read_v2(text) {
            Some(plan) => Ok(Outline { plan: Some(plan?), unknown: Vec::new() }),
            None => NodePlan::outline(text).map(|it| Outline { plan: it.plan.map(Self::of_one), unknown: it.unknown }),
        }
    }

    /// `None` if the text has another format.
    fn read_v2(text: &str) -> Option<Result<Self, PlanError>> {
        #[derive(Deserialize)]
        #[serde(transparent)]
        struct V2(#[serde(with = "Plan")] Plan);
        format_of(text).ok().filter(|format| format == CLUSTER_FORMAT)?;
        Some(read_plan_yaml(text).map_err(|error| PlanError::yaml(&error)).and_then(|V2(plan)| {
            let actual = plan.content_digest();
            if actual != plan.digest {
                return Err(PlanError::Edited { said: plan.digest, is: actual });
            }
            let lints = plan.lint();
            if lints.is_empty() { Ok(plan) } else { Err(PlanError::ClusterLint(lints)) }
        }))
    }

    /// # Errors
    /// Only if a value cannot be written as YAML, which would be a bug.
    pub fn to_yaml(&self) -> Result<String, PlanError> {
        serde_saphyr::to_string(self).map_err(|error| PlanError::Yaml(error.to_string()))
    }

    /// Recomputes the digests and the id after the nodes of a plan were changed.
    pub(crate) fn signed_again(mut self, date: jiff::civil::Date) -> Self {
        self.nodes.iter_mut().for_each(|node| node.sign(date));
        match self.nodes.as_slice() {
            [node] if self.is_single_server() => Self::of_one(node.clone()),
            _ => self.signed(date),
        }
    }

    pub(crate) fn signed(mut self, date: jiff::civil::Date) -> Self {
        self.digest = self.content_digest();
        self.id = format!("{date}-{}", self.digest.short(4));
        self.nodes.iter_mut().for_each(|node| node.id.clone_from(&self.id));
        self
    }

    fn content_digest(&self) -> Digest {
        // The ids contain the digest, so they cannot be part of it.
        let mut plan = self.clone();
        plan.nodes.iter_mut().for_each(|node| node.id.clear());
        digest_of(serde_json::to_value(plan).unwrap_or_default())
    }
}

/// The `plan/v1` format.
impl NodePlan {
    /// Reads a plan file. Refuses it if its digest is wrong or if it breaks a rule.
    ///
    /// # Errors
    /// If the file is not a valid plan.
    pub fn from_yaml(text: &str) -> Result<Self, PlanError> {
        let plan = Self::read_complete(text)?;
        let lints = plan.lint();
        if lints.is_empty() { Ok(plan) } else { Err(PlanError::Lint(lints)) }
    }

    /// Reads the plan of an existing run. Plans from early versions have no rollback watchdog; Belay still reports on their runs and
    /// continues them.
    ///
    /// # Errors
    /// If the file is not a valid plan.
    pub fn from_run_yaml(text: &str) -> Result<Self, PlanError> {
        let plan = Self::read_complete(text)?;
        let lints = plan.lints_of_run();
        if lints.is_empty() { Ok(plan) } else { Err(PlanError::Lint(lints)) }
    }

    /// Reads a plan that has a valid digest and that this version fully understands.
    fn read_complete(text: &str) -> Result<Self, PlanError> {
        Self::outline(text)?.into_plan()
    }

    /// Reads the parts of a plan that this version understands, even if a later version made it. Use the result only for reports, never
    /// to execute the plan.
    ///
    /// # Errors
    /// If the format is unknown or the digest is wrong.
    pub fn outline(text: &str) -> Result<Outline, PlanError> {
        let format = format_of(text)?;
        if format != FORMAT {
            return Err(PlanError::Format(format.chars().take(40).collect()));
        }
        let read = read_plan_yaml::<Self>(text).map_err(|e| PlanError::yaml(&e)).and_then(|plan| {
            let actual = plan.content_digest();
            if actual != plan.digest {
                return Err(PlanError::Edited { said: plan.digest, is: actual });
            }
            let mut unknown = Vec::new();
            let written = read_plan_yaml(text).map_err(|e| PlanError::yaml(&e))?;
            collect_unknown_fields(&written, &serde_json::to_value(&plan).unwrap_or_default(), &mut unknown);
            match unknown.first() {
                None => Ok(Outline { plan: Some(plan), unknown }),
                Some(field) => Err(PlanError::Yaml(format!("{field} was added to it"))),
            }
        });
        // The error may only mean that a later version made the plan, with parts that this version does not know.
        read.or_else(|error| Outline::read_later_plan(text).filter(|outline| !outline.unknown.is_empty()).ok_or(error))
    }

    /// The content of the plan file.
    ///
    /// # Errors
    /// Only if a value cannot be written as YAML, which would be a bug.
    pub fn to_yaml(&self) -> Result<String, PlanError> {
        serde_saphyr::to_string(self).map_err(|e| PlanError::Yaml(e.to_string()))
    }

    /// The digest of everything except `id` and `digest`.
    #[must_use]
    pub fn content_digest(&self) -> Digest {
        digest_of(serde_json::to_value(self).unwrap_or_default())
    }

    /// Sets the digest and the id.
    pub(crate) fn sign(&mut self, date: jiff::civil::Date) {
        self.digest = self.content_digest();
        self.id = format!("{date}-{}", self.digest.short(4));
    }
}

/// The file format has a list of waves, each with a list of nodes. No version has written more than one of either.
pub(crate) mod one_wave {
    use super::{Deserialize, Deserializer, Serialize, Serializer};
    use crate::{NodeWork, Step};

    #[derive(Serialize, Deserialize)]
    struct Wave {
        name: String,
        nodes: Vec<String>,
        steps: Vec<Step>,
    }

    pub fn serialize<S: Serializer>(work: &NodeWork, to: S) -> Result<S::Ok, S::Error> {
        let NodeWork { group, node, steps } = work.clone();
        vec![Wave { name: group, nodes: vec![node], steps }].serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<NodeWork, D::Error> {
        let wrong = || serde::de::Error::custom("`waves` must have one wave of one node");
        let [Wave { name, nodes, steps }] = Vec::<Wave>::deserialize(from)?.try_into().map_err(|_| wrong())?;
        let [node] = nodes.try_into().map_err(|_| wrong())?;
        Ok(NodeWork { group: name, node, steps })
    }
}

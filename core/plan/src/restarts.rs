//! Which workloads an upgrade copies or restarts to verify that they start on the new version, and at which servers (ADR 0049).
//!
//! A *copy* is an additional pod that Belay starts and deletes again. A *restart* replaces one of the running pods.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{AddOn, ClusterFacts, Facts, RestartCandidate, Span};
use belay_steps::RESTARTS_TIME;
use serde::{Deserialize, Serialize};

use crate::{GateName, NodePlan, Plan, Refusal, StepKind};

/// The typical time for a pod to start, stay ready for the required time, and take over from the old pod.
const USUAL_RESTART: Span = Span::seconds(30);
const USUAL_COPY: Span = Span::seconds(20);
const CHOICES: &str = "specify none, operators, or Deployments as NAMESPACE/NAME";

/// What the user wants restarted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RestartChoice {
    /// The default: nothing is restarted, but a minor upgrade starts copies of the operators.
    #[default]
    ByVersion,
    Nothing,
    /// The operators, and these additional workloads as `namespace/name`.
    Operators(BTreeSet<String>),
}

/// The restarts in the plans of the first and the last API server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Restarts {
    /// Such as `Deployment cert-manager/cert-manager`.
    pub workloads: Vec<String>,
    /// The workloads that cannot be tested safely, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, String>,
    /// The server in whose soak they are tested last.
    pub last_server: String,
    /// Belay only starts copies, and replaces no pod.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
}

impl RestartChoice {
    /// Reads the values of `--restart`, or of the policy's key.
    ///
    /// # Errors
    /// What is wrong, and what to write instead.
    pub fn read(values: &[String]) -> Result<Self, String> {
        let words = values.iter().flat_map(|it| it.split(',')).map(|it| it.trim().to_lowercase());
        let mut words: BTreeSet<String> = words.filter(|it| !it.is_empty()).collect();
        if words.is_empty() {
            return Ok(Self::ByVersion);
        } else if words.remove("none") {
            return if words.is_empty() {
                Ok(Self::Nothing)
            } else {
                Err("`none` cannot be combined with other values".to_owned())
            };
        }
        words.remove("operators");
        let is_name = |it: &str| !it.is_empty() && it.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c));
        match words
            .iter()
            .find(|it| !it.split_once('/').is_some_and(|(namespace, name)| is_name(namespace) && is_name(name)))
        {
            Some(wrong) => {
                Err(format!("`{}` is not valid; {CHOICES}", wrong.escape_debug().take(80).collect::<String>()))
            }
            None => Ok(Self::Operators(words)),
        }
    }

    /// The value of `--restart` for this choice.
    #[must_use]
    pub fn option(&self) -> Option<String> {
        match self {
            Self::ByVersion => None,
            Self::Nothing => Some("none".to_owned()),
            Self::Operators(named) => {
                Some(named.iter().fold("operators".to_owned(), |all, name| format!("{all},{name}")))
            }
        }
    }

    /// Whether an upgrade copies or restarts anything.
    #[must_use]
    pub const fn restarts(&self, is_minor: bool) -> bool {
        match self {
            Self::ByVersion => is_minor,
            Self::Nothing => false,
            Self::Operators(_) => true,
        }
    }
}

impl Restarts {
    fn choose(cluster: &ClusterFacts, choice: &RestartChoice) -> Result<Self, Refusal> {
        let names = if let RestartChoice::Operators(names) = choice { names.clone() } else { BTreeSet::new() };
        let copies = *choice == RestartChoice::ByVersion;
        let (candidates, workloads) =
            cluster.restart_candidates.as_ref().zip(cluster.workloads.as_ref()).ok_or(Refusal::OperatorsUnknown)?;
        // K3s' own add-ons come with the release, which restarts those that it changes.
        let operators = candidates.iter().filter(|it| it.is_operator && AddOn::of_workload(&it.workload).is_none());
        let mut named = BTreeSet::new();
        for name in &names {
            let found = workloads.iter().filter(|it| name.split_once('/') == Some((&it.namespace, &it.name)));
            let found: Vec<String> = found.map(|it| format!("{} {name}", it.kind)).collect();
            if found.is_empty() {
                return Err(Refusal::NoWorkload(name.clone()));
            }
            named.extend(found);
        }
        let mut chosen: BTreeSet<String> = operators.map(|it| &it.workload).chain(&named).cloned().collect();
        let obstacle = |it: &RestartCandidate| match &it.floating_image {
            _ if copies => it.copy_obstacle.clone(),
            Some(image) if it.obstacle.is_none() && !named.contains(&it.workload) => {
                Some(format!("a new pod may run another version of {image}"))
            }
            _ => it.obstacle.clone(),
        };
        let obstacles = candidates.iter().filter_map(|it| Some((it.workload.clone(), obstacle(it)?)));
        let mut skipped = BTreeMap::new();
        for (workload, why) in obstacles {
            if chosen.remove(&workload) {
                skipped.insert(workload, why);
            }
        }
        Ok(Self { skipped, workloads: chosen.into_iter().collect(), last_server: String::new(), copies })
    }

    /// How long it usually takes to test all workloads once.
    fn usual_time(&self) -> Span {
        let count = u64::try_from(self.workloads.len()).unwrap_or(u64::MAX);
        let each = if self.copies { USUAL_COPY } else { USUAL_RESTART };
        Span::seconds(each.as_seconds().saturating_mul(count)).min(RESTARTS_TIME)
    }
}

impl Plan {
    /// The servers with an API, in upgrade order.
    pub fn api_servers(&self) -> impl DoubleEndedIterator<Item = &NodePlan> {
        let in_order = self.order.iter().flat_map(|group| &group.nodes).filter_map(|name| self.node(name));
        in_order.filter(|node| node.has_api())
    }

    /// Adds the restarts for this choice to the plan.
    ///
    /// # Errors
    /// If the operators are unknown, or the cluster lacks a workload that the user has named.
    pub fn with_restarts(
        mut self,
        facts: &Facts,
        choice: &RestartChoice,
        date: jiff::civil::Date,
    ) -> Result<Self, Refusal> {
        let servers: Vec<String> = self.api_servers().map(|server| server.node().to_owned()).collect();
        let is_minor = self.api_servers().any(|server| server.from.minor != server.to.minor);
        if !choice.restarts(is_minor) {
            return Ok(self);
        }
        let (Some(first), Some(last)) = (servers.first(), servers.last()) else { return Ok(self) };
        let restarts = Restarts::choose(facts.cluster.as_ref().ok_or(Refusal::Facts)?, choice)?;
        if restarts.workloads.is_empty() && restarts.skipped.is_empty() {
            return Ok(self);
        }
        let restarts = Restarts { last_server: last.clone(), ..restarts };
        for plan in self.nodes.iter_mut().filter(|plan| plan.node() == first || plan.node() == last) {
            plan.restarts = Some(restarts.clone());
            if restarts.workloads.is_empty() {
                continue;
            }
            plan.add_gate(GateName::Operators);
            // The restarts on the new version overlap with the soak.
            let soak: Span = plan.steps().filter_map(|step| step.length).sum();
            let mut extra_seconds = restarts.usual_time().as_seconds().saturating_sub(soak.as_seconds());
            if plan.node() == first {
                plan.add_step(StepKind::RestartOperators, RESTARTS_TIME);
                extra_seconds += restarts.usual_time().as_seconds();
            }
            plan.expect.duration = plan.expect.duration + Span::seconds(extra_seconds);
        }
        Ok(self.signed_again(date))
    }
}

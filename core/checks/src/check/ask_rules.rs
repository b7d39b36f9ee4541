//! Selects the rules that apply to an operation, evaluates them for the cluster and for each node, and returns the findings.

use belay_facts::{Facts, K3sVersion, NodeFacts, NodeRole, Unread};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::check::{advisories, api_view, unread, variables};
use crate::findings::accepted::AcceptedRisks;
use crate::findings::finding::{Finding, Verdict, sort};
use crate::knowledge::known::Knowledge;
use crate::knowledge::retired::ADVISORY_OPENED;
use crate::rules::evidence::EvidenceItems;
use crate::rules::predicate::Answer;
use crate::rules::rule::{Operation, Rule, Scope};
use crate::rules::situation::Situation;

/// The running version and the target. Without a target, `check` evaluates only the rules that need none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VersionChange {
    pub from: K3sVersion,
    pub to: Option<K3sVersion>,
}

/// Evaluates the rules of an upgrade over the facts and returns the findings, worst first. The same input gives the same bytes.
#[must_use]
pub fn check(facts: &Facts, edge: &VersionChange, knowledge: &Knowledge, policy: &AcceptedRisks) -> Vec<Finding> {
    check_for(Operation::Upgrade, facts, edge, knowledge, policy)
}

/// Like [`check`], but evaluates the rules that apply to this operation.
#[must_use]
pub fn check_for(
    operation: Operation,
    facts: &Facts,
    edge: &VersionChange,
    knowledge: &Knowledge,
    policy: &AcceptedRisks,
) -> Vec<Finding> {
    let mut findings = evaluate_rules(operation, facts, edge, knowledge, policy);
    for finding in findings.iter_mut().filter(|finding| finding.rule == ADVISORY_OPENED && finding.accepted.is_none()) {
        finding.accepted = advisories::accepted_one_by_one(&advisories::opened(facts, edge, knowledge), policy);
    }
    // A knowledge bundle that the project did not sign must not hide a risk. `floor` is the knowledge from before that bundle was
    // added, so keep its findings too.
    if let Some(floor) = &knowledge.floor {
        keep_earlier_findings(&mut findings, check_for(operation, facts, edge, floor, policy));
    }
    sort(&mut findings);
    findings
}

/// Adds each earlier finding that `findings` lacks, or has with less certainty.
fn keep_earlier_findings(findings: &mut Vec<Finding>, earlier: Vec<Finding>) {
    for old in earlier {
        let is_same_finding = |new: &&mut Finding| (&new.rule, &new.node) == (&old.rule, &old.node);
        match findings.iter_mut().find(is_same_finding) {
            Some(new) if new.verdict < old.verdict => *new = old,
            Some(_) => {}
            None => findings.push(old),
        }
    }
}

fn evaluate_rules(
    operation: Operation,
    facts: &Facts,
    edge: &VersionChange,
    knowledge: &Knowledge,
    policy: &AcceptedRisks,
) -> Vec<Finding> {
    let shared_situation = Situation::new(variables::shared_variables(facts, edge, knowledge));
    let only_manifests = facts.has_only_manifests();
    let is_api_only = facts.api.is_some();
    let is_applicable = |rule: &&Rule| {
        rule.concerns.contains(&operation) && (edge.to.is_some() || !rule.needs_target)
            && (facts.objects.is_some() || !rule.needs_objects)
            && (facts.has_tried_inventory() || !rule.needs_inventory)
            && (facts.manifests.is_some() || !rule.needs_manifests)
            && facts.since.is_some() == rule.needs_since
            // If the caller named only folders of manifests, evaluate no rule about clusters and nodes.
            && (rule.needs_manifests || !only_manifests)
    };
    let rules: Vec<&Rule> = knowledge.rules.iter().map(AsRef::as_ref).filter(is_applicable).collect();
    let evaluate = |rule: &Rule, node: Option<&String>, situation: &Situation<'_>, unread: &[Unread]| {
        let mut finding = evaluate_rule(rule, node, situation, knowledge, policy)?;
        let is_explained = unread::explain_unknown(&mut finding, rule, situation, unread);
        (!is_api_only || api_view::is_reported(&finding, is_explained)).then_some(finding)
    };
    // Without facts of any node, a rule about nodes must be unknown: silence would mean that all nodes are fine.
    let (node_rules, cluster_rules): (Vec<&Rule>, Vec<&Rule>) =
        rules.into_iter().partition(|rule| rule.scope == Scope::Node && (!facts.nodes.is_empty() || is_api_only));
    let mut all_unread: Vec<Unread> =
        facts.unread.iter().chain(facts.nodes.iter().flat_map(|node| &node.helper.unread)).cloned().collect();
    all_unread.extend(facts.objects.iter().flat_map(unread::unread_objects));
    if let Some(view) = &facts.api {
        all_unread = api_view::failed_reads(all_unread, view);
    }
    let mut findings: Vec<Finding> =
        cluster_rules.iter().filter_map(|rule| evaluate(rule, None, &shared_situation, &all_unread)).collect();
    for (name, node) in facts.api.iter().flat_map(|view| api_view::reported_nodes(facts, view)) {
        let unread = api_view::failed_reads_of(&node, &all_unread);
        let situation = shared_situation.with(json!({ "node": node }));
        findings.extend(node_rules.iter().filter_map(|rule| evaluate(rule, Some(name), &situation, &unread)));
    }
    for node in &facts.nodes {
        let situation = shared_situation.with(json!({ "node": variables::node_variable(node, &facts.unread) }));
        let unread = unread_on(node, facts);
        for rule in &node_rules {
            let Some(finding) = evaluate(rule, Some(&node.name), &situation, &unread) else { continue };
            // An agent has no datastore, so missing facts about it are not a risk.
            let is_server_rule_on_agent = node.role == NodeRole::Agent && rule.needs_server;
            if is_server_rule_on_agent && finding.verdict == Verdict::Unknown {
                continue;
            }
            findings.push(finding);
        }
    }
    findings
}

/// Lists the unread facts that can make a rule about `node` unknown. An unreadable configuration file is one of them,
/// besides being a finding of its own.
fn unread_on(node: &NodeFacts, facts: &Facts) -> Vec<Unread> {
    let unread_file = |why: &String| Unread::new("node.config", why, Some("Correct the file.".to_owned()));
    node.config
        .unreadable
        .iter()
        .map(unread_file)
        .chain(node.helper.unread.iter().chain(&facts.unread).cloned())
        .collect()
}

/// Returns `None` if the rule found nothing.
fn evaluate_rule(
    rule: &Rule,
    node: Option<&String>,
    situation: &Situation<'_>,
    knowledge: &Knowledge,
    policy: &AcceptedRisks,
) -> Option<Finding> {
    let (verdict, reason, missing) = match rule.when.ask(situation) {
        Answer::No => return None,
        Answer::Yes => (Verdict::Yes, None, Vec::new()),
        Answer::Unknown(why) => (Verdict::Unknown, Some(why), Vec::new()),
        Answer::Missing(facts) => (Verdict::Unknown, Some(format!("not known: {}", facts.join(", "))), facts),
    };
    // Do not suggest the fix for a problem that is not confirmed, because applying it can do harm.
    let fix = match (&reason, &rule.unknown) {
        (None, _) => rule.fix.fill(situation),
        (Some(_), Some(unknown)) => unknown.fill(situation),
        (Some(_), None) => unread::how_to_find_out(&missing).to_owned(),
    };
    // Evidence states what is wrong, which is not known if a fact is missing.
    let EvidenceItems { texts, mut subjects } = match &rule.evidence {
        Some(evidence) if verdict == Verdict::Yes => {
            evidence.evaluate(situation, knowledge.replaced_evidence(&rule.id))
        }
        _ => EvidenceItems::default(),
    };
    // In other rules, an absolute path is a file on a node.
    subjects.retain(|it| rule.needs_manifests || it.has_relative_path());
    let accepted = if rule.acceptable { policy.acceptance(&rule.id).cloned() } else { None };
    Some(Finding {
        rule: rule.id.clone(),
        title: rule.title.clone(),
        severity: rule.severity,
        verdict,
        node: node.cloned(),
        means: rule.means.fill(situation),
        fix,
        evidence: reason.into_iter().chain(texts).collect(),
        cases: rule.cases.clone(),
        sources: rule.sources.clone(),
        accepted,
        missing,
        subjects,
    })
}

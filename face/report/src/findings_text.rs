//! Findings on one screen. Rules that could not be checked for the same reason are shown as one finding.

use std::collections::BTreeMap;

use belay_checks::{Finding, Severity, Verdict};

use crate::{Mark, Style};

/// How many pieces of evidence a brief text shows for a finding.
const MAX_EVIDENCE: usize = 3;
/// The minimum number of rules that are grouped because they are unknown for the same reason.
const MIN_GROUP: usize = 3;
/// Up to this many lines of brief output, findings include their evidence and fix.
const MAX_FULL_LINES: usize = 11;
/// After that, and up to this many lines, findings show only their title.
const MAX_BRIEF_LINES: usize = 15;
/// These warnings only recommend the upgrade that the user is about to make, so they are listed last.
const END_OF_LIFE: [&str; 2] = ["belay-release-end-of-life", "belay-running-end-of-life"];

/// Shows the findings, worst first. Blocking findings and warnings have their evidence and fix, informational ones take one
/// line each in a brief text, and accepted ones come last. Rules that could not be checked for the same reason are counted as one
/// finding; `verbose` names them.
#[must_use]
pub fn findings_text(findings: &[Finding], verbose: bool, style: Style) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let findings = &merged(findings, if style.brief { |nodes| crate::names(nodes) } else { |nodes| nodes.join(", ") });
    let groups = groups_of_unknown(findings);
    let is_grouped = |finding: &Finding| groups.iter().flatten().any(|grouped| std::ptr::eq(*grouped, finding));
    let open = |severity| {
        findings
            .iter()
            .filter(move |finding| finding.accepted.is_none() && finding.severity == severity && !is_grouped(finding))
    };
    let mut parts: Vec<String> = open(Severity::Block).map(|finding| full_finding(finding, style)).collect();
    parts.extend(groups.iter().map(|group| group_text(group, findings, verbose, style)));
    let mut warnings: Vec<&Finding> = open(Severity::Warn).collect();
    warnings.sort_by_key(|finding| END_OF_LIFE.contains(&finding.rule.as_str()));
    parts.extend(warnings.iter().map(|finding| full_finding(finding, style)));
    if !style.brief {
        for part in &mut parts {
            part.push('\n');
        }
    }
    let (unknown, known): (Vec<&Finding>, Vec<&Finding>) =
        open(Severity::Info).partition(|finding| finding.verdict == Verdict::Unknown);
    parts.extend(known.iter().map(|finding| note_text(finding, style)));
    if !unknown.is_empty() {
        let rules: Vec<&str> = unknown.iter().map(|finding| finding.rule.as_str()).collect();
        let text = format!("note: could not be checked: {}", rules.join(", "));
        parts.push(style.paragraph(Mark::Known, &text));
    }
    for (finding, accepted) in findings.iter().filter_map(|finding| Some((finding, finding.accepted.as_ref()?))) {
        let by = format!("accepted by {} until {}: {}", accepted.by, accepted.until, accepted.reason);
        parts.push(style.paragraph(Mark::Known, &format!("{} ({by})", statement(finding))));
    }
    let parts = if style.brief { shortened(&parts) } else { parts.concat() };
    format!("{}\n", parts.trim_end())
}

fn note_text(finding: &Finding, style: Style) -> String {
    let mut out = style.paragraph(Mark::Known, &format!("note: {}", title(finding)));
    if !style.brief {
        evidence_lines(&mut out, finding, style);
        labelled_line(&mut out, "fix", &finding.fix, style);
    }
    out
}

fn shortened(parts: &[String]) -> String {
    let mut out = String::new();
    for (shown, part) in parts.iter().enumerate() {
        let used = out.lines().count();
        if used == 0 || used + part.lines().count() <= MAX_FULL_LINES {
            out.push_str(part);
        } else if used < MAX_BRIEF_LINES {
            // A title ends with the name of its rule.
            let title = part.split_inclusive("]\n").next().filter(|title| title.ends_with("]\n"));
            out.extend(title.or(part.split_inclusive('\n').next()));
        } else {
            return format!("{out}  and {} more", parts.len() - shown);
        }
    }
    out
}

/// Groups the findings that are unknown for the same reason. Each group begins with its most severe finding.
fn groups_of_unknown(findings: &[Finding]) -> Vec<Vec<&Finding>> {
    let mut groups: Vec<Vec<&Finding>> = Vec::new();
    for finding in findings.iter().filter(|finding| finding.accepted.is_none()) {
        match groups.iter_mut().find(|group| group.first().is_some_and(|first| has_same_reason(first, finding))) {
            Some(group) => group.push(finding),
            None => groups.push(vec![finding]),
        }
    }
    groups.retain(|group| group.len() >= MIN_GROUP);
    groups.iter_mut().for_each(|group| group.sort_by_key(|finding| std::cmp::Reverse(finding.severity)));
    groups
}

/// The findings that are in the baseline, one line each.
#[must_use]
pub fn known_text(known: &[Finding], style: Style) -> String {
    let line = |finding: &Finding| style.paragraph(Mark::Known, &format!("in the baseline: {}", statement(finding)));
    merged_across_nodes(known).iter().map(line).collect()
}

fn title(finding: &Finding) -> String {
    let node = finding.node.as_ref().map_or_else(String::new, |node| format!("{node}: "));
    format!("{node}{} [{}]", finding.title, finding.rule)
}

/// The title of a finding. If the finding is unknown, the text says so.
#[must_use]
pub fn statement(finding: &Finding) -> String {
    let unknown = if finding.verdict == Verdict::Unknown { "could not be checked: " } else { "" };
    format!("{unknown}{}", title(finding))
}

/// Whether two findings are unknown for the same reason. The first piece of evidence names the missing facts, which may
/// differ; the second is the reason.
fn has_same_reason(a: &Finding, b: &Finding) -> bool {
    let reason = |finding: &Finding| finding.evidence.get(1).cloned();
    let is_unknown = a.verdict == Verdict::Unknown && b.verdict == Verdict::Unknown;
    is_unknown && reason(a).is_some() && (reason(a), &a.node, &a.fix) == (reason(b), &b.node, &b.fix)
}

/// Shows a group of rules that could not be checked for the same reason. The JSON output lists each rule. If `all`
/// contains a finding about that reason itself, one line is enough.
fn group_text(findings: &[&Finding], all: &[Finding], verbose: bool, style: Style) -> String {
    let Some(first) = findings.first() else { return String::new() };
    let node = first.node.as_ref().map_or_else(String::new, |node| format!("{node}: "));
    let reason = first.evidence.get(1).map_or("", String::as_str);
    let names: Vec<&str> = findings.iter().map(|finding| finding.rule.as_str()).collect();
    let names = if verbose { names.join(", ") } else { "belay check --details lists them".to_owned() };
    if all.iter().any(|finding| finding.verdict == Verdict::Yes && finding.evidence.iter().any(|seen| seen == reason)) {
        let cause = reason.split_once(": ").map_or(reason, |(cause, _)| cause);
        let text = format!("{node}{} rules could not be checked because of {cause}: {names}", findings.len());
        return style.paragraph(mark(first), &text);
    }
    let head = format!("{}: {node}{} rules could not be checked", severity_name(first.severity), findings.len());
    let mut out = style.paragraph(mark(first), &head);
    labelled_line(&mut out, "found", reason, style);
    labelled_line(&mut out, "fix", &first.fix, style);
    labelled_line(&mut out, "rules", &names, style);
    out
}

pub(crate) const fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Block => "blocker",
        Severity::Warn => "warning",
        Severity::Info => "note",
    }
}

fn mark(finding: &Finding) -> Mark {
    if finding.severity == Severity::Block { Mark::No } else { Mark::Unsure }
}

fn labelled_line(out: &mut String, label: &str, text: &str, style: Style) {
    out.push_str(&style.row(label, 7, text));
}

/// A finding with its meaning, evidence and fix.
fn full_finding(finding: &Finding, style: Style) -> String {
    let mut out =
        style.paragraph(mark(finding), &format!("{}: {}", severity_name(finding.severity), statement(finding)));
    if !style.brief {
        let label = if finding.verdict == Verdict::Unknown { "risk" } else { "why" };
        labelled_line(&mut out, label, &finding.means, style);
    }
    evidence_lines(&mut out, finding, style);
    labelled_line(&mut out, "fix", &finding.fix, style);
    out
}

fn evidence_lines(out: &mut String, finding: &Finding, style: Style) {
    let shown = if style.brief { MAX_EVIDENCE } else { usize::MAX };
    for (index, seen) in finding.evidence.iter().take(shown).enumerate() {
        labelled_line(out, if index == 0 { "found" } else { "" }, seen, style);
    }
    if finding.evidence.len() > shown {
        labelled_line(out, "", &format!("and {} more", finding.evidence.len() - shown), style);
    }
}

/// Keeps one finding from each set that a single change fixes, or that differs only by node.
pub(crate) fn distinct(findings: &[Finding]) -> Vec<Finding> {
    let findings = merged_across_nodes(findings);
    let groups = groups_of_unknown(&findings);
    let is_repeat =
        |it: &&Finding| groups.iter().flat_map(|group| group.iter().skip(1)).any(|other| std::ptr::eq(*other, *it));
    findings.iter().filter(|it| !is_repeat(it)).cloned().collect()
}

/// Merges findings that differ only by node. The merged finding lists the nodes in `node`, and its texts use `NODE` for the name.
#[must_use]
pub fn merged_across_nodes(findings: &[Finding]) -> Vec<Finding> {
    merged(findings, |nodes| crate::names(nodes))
}

/// Writes the names of the nodes that have a finding in common.
type NodeList = fn(&[&str]) -> String;

fn merged(findings: &[Finding], list: NodeList) -> Vec<Finding> {
    let without_node = |finding: &Finding, name: &str| {
        let [title, means, fix] = [&finding.title, &finding.means, &finding.fix].map(|text| without_name(text, name));
        Finding { title, means, fix, node: None, evidence: Vec::new(), ..finding.clone() }
    };
    let mut sets: Vec<(Finding, Vec<&Finding>)> = Vec::new();
    let mut sets_of_rule: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for finding in findings {
        let common = finding.node.as_ref().map_or_else(|| finding.clone(), |name| without_node(finding, name));
        let candidates = sets_of_rule.entry(&finding.rule).or_default();
        let same = candidates.iter().find(|index| sets.get(**index).is_some_and(|(other, _)| *other == common));
        let mergeable = if finding.node.is_some() { same } else { None };
        match mergeable.and_then(|index| sets.get_mut(*index)) {
            Some((_, members)) => members.push(finding),
            None => {
                candidates.push(sets.len());
                sets.push((common, vec![finding]));
            }
        }
    }
    sets.into_iter().map(|(common, members)| merge(common, &members, list)).collect()
}

fn merge(common: Finding, members: &[&Finding], list: NodeList) -> Finding {
    let nodes: Vec<&str> = members.iter().filter_map(|finding| finding.node.as_deref()).collect();
    let evidence = match members {
        [only] => return (*only).clone(),
        [first, rest @ ..] if rest.iter().all(|other| other.evidence == first.evidence) => first.evidence.clone(),
        _ => {
            let of_node = |(finding, node): (&&Finding, &&str)| format!("{node}: {}", finding.evidence.join("; "));
            members.iter().zip(&nodes).map(of_node).collect()
        }
    };
    Finding { node: Some(list(&nodes)), evidence, ..common }
}

/// Replaces the name wherever it appears as a separate word.
fn without_name(text: &str, name: &str) -> String {
    let is_of_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '.' | '_');
    let replace = |word: &str| match word.strip_prefix(name) {
        Some(rest) if !rest.trim_start_matches('.').starts_with(is_of_name) => format!("NODE{rest}"),
        _ => word.to_owned(),
    };
    text.split_inclusive(|letter| !is_of_name(letter)).map(replace).collect()
}

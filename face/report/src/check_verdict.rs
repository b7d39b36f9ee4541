//! The first line of a check: whether the upgrade can go ahead, and whether all nodes were checked.

use std::collections::BTreeSet;

use belay_checks::{Finding, Severity};
use belay_facts::{Facts, K3sVersion, shorten};

use crate::findings_text::distinct;
use crate::markdown::cell;
use crate::{Mark, Style, count, names};

/// The number of findings of each severity. Findings that a single change fixes count as one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub blockers: usize,
    pub warnings: usize,
    pub notes: usize,
    pub accepted: usize,
}

impl Tally {
    #[must_use]
    pub fn of(findings: &[Finding]) -> Self {
        let mut tally = Self::default();
        for finding in distinct(findings) {
            let counter = match finding.severity {
                _ if finding.accepted.is_some() => &mut tally.accepted,
                Severity::Block => &mut tally.blockers,
                Severity::Warn => &mut tally.warnings,
                Severity::Info => &mut tally.notes,
            };
            *counter += 1;
        }
        tally
    }

    /// Adds warnings that are not findings, so that the headline does not contradict them.
    #[must_use]
    pub const fn with_warnings(self, more: usize) -> Self {
        Self { warnings: self.warnings + more, ..self }
    }

    #[must_use]
    pub const fn mark(self) -> Mark {
        match (self.blockers, self.warnings) {
            (0, 0) => Mark::Yes,
            (0, _) => Mark::Unsure,
            _ => Mark::No,
        }
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            out,
            "{}, {}",
            count(self.blockers, "blocker", "blockers"),
            count(self.warnings, "warning", "warnings")
        )?;
        if self.notes > 0 {
            write!(out, ", {}", count(self.notes, "note", "notes"))?;
        }
        if self.accepted > 0 {
            write!(out, ", {} accepted", self.accepted)?;
        }
        Ok(())
    }
}

/// The inputs for the verdict of a check.
#[derive(Clone, Copy, Debug)]
pub struct CheckVerdict<'a> {
    pub to: Option<&'a K3sVersion>,
    pub facts: &'a Facts,
    pub findings: &'a [Finding],
    /// The findings in the baseline. They still block an upgrade.
    pub known: &'a [Finding],
    /// The nodes that could not be inspected.
    pub unreached: &'a [String],
    /// How many of the printed warnings are not findings.
    pub other_warnings: usize,
    /// A notice that Belay's data is outdated, if it is.
    pub age: Option<&'a str>,
}

impl CheckVerdict<'_> {
    #[must_use]
    pub fn text(&self, style: Style) -> String {
        let tally = Tally::of(self.findings).with_warnings(self.other_warnings);
        let (coverage, is_complete) = self.coverage();
        let is_blocker = |it: &&Finding| it.accepted.is_none() && it.severity == Severity::Block;
        // A plan does not read the folders of manifests.
        let is_blocked =
            self.findings.iter().chain(self.known).filter(is_blocker).any(|it| !it.rule.starts_with("belay-folder-"));
        let breaks_manifests = self.has("belay-folder-chart-excludes-target") || self.has("belay-folder-traefik-v2");
        let verdict = match self.to {
            _ if tally.blockers == 0 && !self.known.is_empty() => "Compared with the baseline".to_owned(),
            Some(to) if is_blocked => format!("Cannot upgrade to {to} yet"),
            Some(to) if tally.blockers > 0 || breaks_manifests => format!("Your manifests are not ready for {to}"),
            Some(to) if self.facts.has_only_manifests() && is_complete => format!("Your manifests are ready for {to}"),
            Some(to) if self.facts.api.is_some() && is_complete => {
                format!("Nothing in the API blocks an upgrade to {to}")
            }
            Some(to) if is_complete => format!("Ready to upgrade to {to}"),
            Some(to) => format!("Incomplete check for {to}"),
            None if is_blocked => "Cannot upgrade yet".to_owned(),
            None => "Checked the current state".to_owned(),
        };
        let baseline_note = match (self.known.len(), is_blocked && tally.blockers == 0) {
            (0, _) => String::new(),
            (known, false) => format!("; {known} more in the baseline"),
            (known, true) => format!("; {known} more in the baseline, which still block an upgrade"),
        };
        let mark = match tally.mark() {
            Mark::Yes if is_blocked || !is_complete => Mark::Unsure,
            mark => mark,
        };
        let mut text = style.paragraph(mark, format!("{verdict}: {tally}{baseline_note}. {coverage}").trim_end());
        if let Some(cluster) = cluster_sentence(self.facts) {
            text += &style.paragraph(Mark::Known, &cluster);
        }
        if let Some(age) = self.age {
            text += &style.paragraph(Mark::Known, age);
        }
        text
    }

    fn has(&self, rule: &str) -> bool {
        self.findings.iter().any(|it| it.accepted.is_none() && it.rule == rule)
    }

    fn evidence_count(&self, rule: &str) -> usize {
        self.findings.iter().chain(self.known).filter(|it| it.rule == rule).map(|it| it.evidence.len()).sum()
    }

    /// Describes what was and was not checked, and returns whether the verdict covers everything.
    fn coverage(&self) -> (String, bool) {
        let (nodes, has_all_nodes) = self.node_coverage();
        let folders = || self.facts.manifests.iter().flatten();
        let unread: BTreeSet<&str> = folders().flat_map(|it| &it.unread).map(|it| it.file.as_str()).collect();
        let references: usize = folders().map(|folder| folder.chart_references.len()).sum();
        let of_manifests = self.evidence_count("belay-folder-chart-unjudged").max(references);
        let unjudged = of_manifests + self.evidence_count("belay-software-unjudged");
        let mut sentences = vec![nodes];
        if !unread.is_empty() {
            sentences.push(format!("{} could not be read.", count(unread.len(), "file", "files")));
        }
        if unjudged > 0 {
            let subject = count(unjudged, "chart or add-on was", "charts or add-ons were");
            sentences.push(format!("{subject} not compared with the target."));
        }
        let has_gaps = self.facts.has_only_manifests() && (!unread.is_empty() || of_manifests > 0);
        (sentences.join(" ").trim_start().to_owned(), has_all_nodes && !has_gaps)
    }

    /// Which nodes were checked, and whether that is all of them.
    fn node_coverage(&self) -> (String, bool) {
        if self.facts.has_only_manifests() {
            return ("No cluster was checked.".to_owned(), true);
        }
        if self.facts.api.is_some() {
            let is_complete = self.facts.unread.is_empty();
            return (if is_complete { "" } else { "Some facts could not be read." }.to_owned(), is_complete);
        }
        let checked: Vec<&str> = self.facts.nodes.iter().map(|node| node.name.as_str()).collect();
        let listed = self.facts.cluster.iter().flat_map(|cluster| &cluster.nodes).map(|node| &node.name);
        let is_unchecked = |name: &&String| !checked.iter().any(|it| it.eq_ignore_ascii_case(name));
        let unchecked: BTreeSet<&String> = listed.filter(is_unchecked).chain(self.unreached).collect();
        let is_listed = self.facts.cluster.as_ref().is_some_and(|cluster| !cluster.nodes.is_empty());
        match checked.as_slice() {
            _ if !unchecked.is_empty() => {
                let all = checked.len() + unchecked.len();
                (
                    format!("Checked {} of {all} nodes, but not {}.", checked.len(), names(&Vec::from_iter(unchecked))),
                    false,
                )
            }
            _ if !is_listed => {
                (format!("Checked only {}: the list of nodes could not be read.", names(&checked)), false)
            }
            [only] => (format!("Checked {only}, the only node."), true),
            all => (format!("Checked all {} nodes.", all.len()), true),
        }
    }
}

/// Names the cluster, because the current context of a kubeconfig may not be the one that the user expects.
fn cluster_sentence(facts: &Facts) -> Option<String> {
    let (view, cluster) = (facts.api.as_ref()?, facts.cluster.as_ref()?);
    let version = cluster.version.as_ref().map(|version| format!(": {version}")).unwrap_or_default();
    let nodes = match cluster.nodes.len() {
        0 => String::new(),
        nodes => format!(", {}", count(nodes, "node", "nodes")),
    };
    Some(format!("Cluster {} at {}{version}{nodes}", shorten(&view.context), shorten(&view.server)))
}

/// Describes the cluster and the skipped checks, for a pull request. Empty unless only the API was read.
#[must_use]
pub fn api_scope_markdown(facts: &Facts, to: Option<&K3sVersion>) -> String {
    let sentences = [cluster_sentence(facts), needs_node_sentence(facts, to)].into_iter().flatten();
    sentences.map(|sentence| format!("\n{}\n", cell(&sentence))).collect()
}

/// Describes what an API-only check has skipped, and how to check it. Empty for any other check.
#[must_use]
pub fn needs_node_text(facts: &Facts, to: Option<&K3sVersion>, style: Style) -> String {
    needs_node_sentence(facts, to).map(|it| style.paragraph(Mark::Known, &it)).unwrap_or_default()
}

fn needs_node_sentence(facts: &Facts, to: Option<&K3sVersion>) -> Option<String> {
    let (Some(cluster), Some(_)) = (&facts.cluster, &facts.api) else { return None };
    let address = cluster.nodes.iter().filter(|node| node.has_api()).find_map(|node| node.address.as_deref());
    // The user may paste this command into a shell, and the address comes from the node, so it is untrusted.
    let address = address.filter(|it| it.parse::<std::net::Ipv4Addr>().is_ok()).unwrap_or("SERVER");
    let to = to.map(|to| format!(" {to}")).unwrap_or_default();
    Some(format!(
        "Not checked, because that needs access to a node: disks, datastore, certificates, configuration files and the \
         K3s service. To check them: `belay check{to} --node root@{address}`"
    ))
}

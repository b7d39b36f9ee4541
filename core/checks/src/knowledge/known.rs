//! All rules and tables together, as embedded in this build.

use std::collections::BTreeSet;
use std::sync::Arc;

use belay_facts::K3sVersion;
use jiff::civil::Date;

use crate::findings::error::KnowledgeError;
use crate::knowledge::mark::BundleMark;
use crate::knowledge::retired::{ADVISORY_OPENED, RETIRED};
use crate::releases::advisory::list::Advisories;
use crate::releases::components::Components;
use crate::releases::contents::Contents;
use crate::releases::release::Releases;
use crate::rules::evidence::Evidence;
use crate::rules::rule::Rule;
use crate::tables::add_ons::KnownAddOn;
use crate::tables::changed::ChangedFlags;
use crate::tables::flags::K3sFlags;
use crate::tables::removed::Removed;
use crate::tables::replacements::Replacements;
use crate::tables::tested::TestedVersions;

mod merge;

include!(concat!(env!("OUT_DIR"), "/rules.rs"));

/// Everything that Belay knows about risks and releases: rules, release tables, flag tables, advisories.
#[derive(Clone, Debug)]
pub struct Knowledge {
    /// Sorted by id.
    pub rules: Vec<Arc<Rule>>,
    /// The embedded rules about manifests that the project's bundle has replaced or withdrawn.
    replaced_rules: Vec<Arc<Rule>>,
    pub releases: Releases,
    /// The flags of `k3s server`.
    pub flags: K3sFlags,
    /// The flags of `k3s agent`.
    pub agent_flags: K3sFlags,
    pub removed: Removed,
    pub advisories: Advisories,
    pub changed: ChangedFlags,
    pub replacements: Replacements,
    pub(crate) add_ons: Vec<KnownAddOn>,
    /// The Kubernetes versions that add-ons are tested with.
    pub tested: Vec<TestedVersions>,
    /// The newest date in the embedded rules and tables.
    pub build_as_of: Date,
    /// The bundles that were added to the embedded knowledge, in order.
    pub bundles: Vec<BundleMark>,
    /// The knowledge without the bundles that other keys signed. `check` keeps all its findings, whatever those bundles contain.
    pub(crate) floor: Option<Box<Self>>,
}

/// A function that reads a rule from the name of its file and its text.
type ReadRule = fn(&str, &str) -> Result<Rule, KnowledgeError>;

impl Knowledge {
    /// Reads the embedded knowledge (`core/checks/knowledge/`).
    ///
    /// # Errors
    /// If a file is broken. The tests of this crate find that before a release.
    pub fn embedded() -> Result<Self, KnowledgeError> {
        let (releases, flags) =
            (include_str!("../../knowledge/releases.toml"), include_str!("../../knowledge/server-flags.toml"));
        Self::read(RULES, releases, flags, Rule::parse_embedded)
    }

    /// Reads knowledge from texts: rules as (file name without `.toml`, text), the release table and the table of server
    /// flags. The other tables are the embedded ones.
    ///
    /// # Errors
    /// If a text is broken, or if two rules have the same id.
    pub fn parse(rules: &[(&str, &str)], releases: &str, flags: &str) -> Result<Self, KnowledgeError> {
        Self::read(rules, releases, flags, Rule::parse)
    }

    fn read(rules: &[(&str, &str)], releases: &str, flags: &str, read: ReadRule) -> Result<Self, KnowledgeError> {
        let mut rules: Vec<Arc<Rule>> =
            rules.iter().map(|(name, text)| read(name, text).map(Arc::new)).collect::<Result<_, _>>()?;
        rules.sort_by(|a, b| a.id.cmp(&b.id));
        let mut seen = BTreeSet::new();
        if let Some(twice) = rules.iter().find(|rule| !seen.insert(rule.id.as_str())) {
            return Err(KnowledgeError::rule("rules", format!("two rules have the id `{}`", twice.id)));
        }
        let releases = Releases::parse(releases)?;
        let flags = K3sFlags::parse("server-flags.toml", flags)?;
        let agent_flags = K3sFlags::parse("agent-flags.toml", include_str!("../../knowledge/agent-flags.toml"))?;
        let removed = Removed::parse(
            include_str!("../../knowledge/removed.toml"),
            include_str!("../../knowledge/feature-gates.toml"),
        )?;
        let advisories = Advisories::embedded()?;
        let changed = ChangedFlags::parse(include_str!("../../knowledge/changed-flags.toml"))?;
        let replacements = Replacements::parse(include_str!("../../knowledge/replacements.toml"))?;
        let tables = [releases.as_of, flags.as_of, agent_flags.as_of, removed.as_of, advisories.as_of, changed.as_of];
        let build_as_of = rules.iter().map(|rule| rule.as_of).chain(tables).max().unwrap_or(releases.as_of);
        Ok(Self {
            rules,
            replaced_rules: Vec::new(),
            releases,
            flags,
            agent_flags,
            removed,
            advisories,
            changed,
            replacements,
            add_ons: KnownAddOn::parse_all(include_str!("../../knowledge/software.toml"))?,
            tested: TestedVersions::parse_all(include_str!("../../knowledge/tested-versions.toml"))?,
            build_as_of,
            bundles: Vec::new(),
            floor: None,
        })
    }

    /// Records that a release exists, and which components it contains.
    pub fn learn(&mut self, tag: &K3sVersion, components: Components) {
        if let Some(floor) = &mut self.floor {
            floor.learn(tag, components.clone());
        }
        self.releases.learn(tag, components);
    }

    /// Records the exact component versions that a release reports.
    pub fn learn_contents(&mut self, tag: &K3sVersion, reported: &Contents) {
        if let Some(floor) = &mut self.floor {
            floor.learn_contents(tag, reported);
        }
        self.releases.learn_contents(tag, reported);
    }

    /// Returns the rule with this id, or the rule that replaces it.
    #[must_use]
    pub fn rule(&self, id: &str) -> Option<&Rule> {
        let find = |id: &str| self.rules.iter().find(|rule| rule.id == id).map(Arc::as_ref);
        match find(id) {
            None if RETIRED.contains(&id) => find(ADVISORY_OPENED),
            rule => rule,
        }
    }

    pub(crate) fn replaced_evidence(&self, id: &str) -> Option<&Evidence> {
        self.replaced_rules.iter().find(|rule| rule.id == id)?.evidence.as_ref()
    }

    /// Returns the rule ids that the user probably meant: up to five that contain `text`, or otherwise the most similar one.
    #[must_use]
    pub fn nearest(&self, text: &str) -> Vec<&str> {
        let text = text.to_ascii_lowercase();
        let ids = || self.rules.iter().map(|rule| rule.id.as_str());
        let named = text.trim_start_matches("belay-");
        let containing: Vec<&str> = ids().filter(|id| !named.is_empty() && id.contains(named)).take(5).collect();
        if !containing.is_empty() {
            return containing;
        }
        ids().min_by_key(|id| strsim::levenshtein(id.trim_start_matches("belay-"), named)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{RULES, Rule};

    /// `Rule::parse_embedded` does not compile the evidence. So this test does, and it checks that the evidence needs no other
    /// kinds of facts than the rest of its rule.
    #[test]
    fn the_evidence_of_embedded_rules_compiles_and_needs_no_other_facts() {
        for (name, text) in RULES {
            let complete = Rule::parse(name, text).unwrap();
            let embedded = Rule::parse_embedded(name, text).unwrap();
            let needs = |rule: &Rule| {
                (rule.needs_target, rule.needs_objects, rule.needs_manifests, rule.needs_deep, rule.needs_since)
            };
            assert_eq!(needs(&complete), needs(&embedded), "{name}");
        }
    }
}

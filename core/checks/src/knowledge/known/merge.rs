//! Adds knowledge bundles (signed files with newer rules and tables) to the embedded knowledge. What a bundle may change depends
//! on who signed it.

use std::collections::BTreeSet;

use jiff::civil::Date;

use super::Knowledge;
use crate::knowledge::age::{Age, Aged};
use crate::knowledge::bundle::Bundle;
use crate::knowledge::clash::Clash;
use crate::knowledge::mark::BundleMark;
use crate::knowledge::signer::Signer;

impl Knowledge {
    /// Adds a bundle to this knowledge. If the project's key signed it, the bundle may replace and withdraw entries. If
    /// another key did, it may only add. Returns the parts that were not used.
    ///
    /// An added entry could still suppress a finding. Therefore [`crate::check::ask_rules::check`] keeps every finding of the
    /// knowledge without this bundle.
    #[must_use]
    pub fn with(self, bundle: &Bundle, signer: Signer) -> (Self, Vec<Clash>) {
        let build = self.build_as_of;
        if signer == Signer::Project && bundle.date < build {
            return (self, vec![Clash::Superseded { bundle: bundle.date, build }]);
        }
        let mark = BundleMark { serial: bundle.serial, date: bundle.date, digest: bundle.digest, signer };
        let (mut merged, mut clashes, excluded) = match &mark.signer {
            Signer::Project => self.prepared_for_project(bundle),
            Signer::Other(_) => self.prepared_for_other_key(bundle),
        };
        merged.bundles.push(mark);
        merged.append(bundle, &excluded, &mut clashes);
        (merged, clashes)
    }

    /// Takes the tables of the bundle, and removes the entries that it withdraws or replaces.
    fn prepared_for_project(mut self, bundle: &Bundle) -> (Self, Vec<Clash>, BTreeSet<String>) {
        self.releases = bundle.releases.clone().unwrap_or(self.releases);
        self.flags = bundle.flags.clone().unwrap_or(self.flags);
        self.changed = bundle.changed.clone().unwrap_or(self.changed);
        self.advisories.as_of = bundle.advisories_as_of.unwrap_or(self.advisories.as_of);
        for tested in &bundle.tested {
            match self.tested.iter_mut().find(|existing| existing.id == tested.id) {
                Some(existing) if existing.as_of <= tested.as_of => existing.clone_from(tested),
                Some(_) => {}
                None => self.tested.push(tested.clone()),
            }
        }
        let removed_ids: BTreeSet<String> = bundle.withdrawn.iter().cloned().chain(bundle.ids()).collect();
        let removed_rules = self.rules.extract_if(.., |rule| removed_ids.contains(&rule.id));
        self.replaced_rules.extend(removed_rules.filter(|rule| rule.needs_manifests));
        self.advisories.advisory.retain(|advisory| !advisory.names().any(|name| removed_ids.contains(name)));
        self.releases.hazard.retain(|hazard| !removed_ids.contains(&hazard.id));
        self.removed.lists.remove_ids(&removed_ids);
        (self, Vec::new(), BTreeSet::new())
    }

    /// Saves a copy of this knowledge in `floor`. Also returns the ids in the bundle that already exist and must be skipped.
    fn prepared_for_other_key(mut self, bundle: &Bundle) -> (Self, Vec<Clash>, BTreeSet<String>) {
        let existing_ids = self.ids();
        let clashing_ids: BTreeSet<String> = bundle.ids().filter(|id| existing_ids.contains(id)).collect();
        let withdrawn = bundle.withdrawn.iter().cloned().map(Clash::Withdraws);
        let clashes = clashing_ids.iter().cloned().map(Clash::Replaces).chain(withdrawn);
        let clashes = clashes.chain(bundle.tables().map(Clash::Table)).collect();
        self.floor = Some(Box::new(self.clone()));
        (self, clashes, clashing_ids)
    }

    /// Adds all entries of the bundle whose ids are not in `excluded`.
    fn append(&mut self, bundle: &Bundle, excluded: &BTreeSet<String>, clashes: &mut Vec<Clash>) {
        self.rules.extend(bundle.rules.iter().filter(|rule| !excluded.contains(&rule.id)).cloned());
        self.rules.sort_by(|a, b| a.id.cmp(&b.id));
        bundle.advisories.iter().for_each(|advisory| self.advisories.add(advisory.clone()));
        let mut lists = bundle.removed.clone();
        lists.remove_ids(excluded);
        self.removed.lists.append(lists);
        for hazard in bundle.hazards.iter().filter(|hazard| !excluded.contains(&hazard.id)) {
            match self.releases.hazard_error(hazard) {
                Some(why) => clashes.push(Clash::Range { id: hazard.id.clone(), why }),
                None => self.releases.hazard.push(hazard.clone()),
            }
        }
    }

    /// The ids that a bundle signed by another key may not use. Advisory ids are allowed: a second entry only extends the first,
    /// and a bundle must not become invalid because a later build includes the same advisory.
    fn ids(&self) -> BTreeSet<String> {
        let rules = self.rules.iter().map(|rule| rule.id.clone());
        let hazards = self.releases.hazard.iter().map(|hazard| hazard.id.clone());
        rules.chain(hazards).chain(self.removed.lists.ids()).collect()
    }

    /// Lists the knowledge that is too old on `today`. Rules, releases and advisories each have their own date, so that a new rule
    /// does not hide an old table. A bundle from the project renews the date of the embedded rules; a bundle signed by another key
    /// does not.
    #[must_use]
    pub fn ages(&self, today: Date) -> Vec<Age> {
        let has_project_bundle = self.bundles.iter().any(|bundle| bundle.signer == Signer::Project);
        let own_rules = &self.floor.as_deref().unwrap_or(self).rules;
        let newest_rule_date = own_rules.iter().map(|rule| rule.as_of).max();
        let rules = if has_project_bundle { None } else { newest_rule_date.map(|date| (Aged::Build, date)) };
        let bundles = self.bundles.iter().map(|bundle| (Aged::Bundle, bundle.date));
        let tables = [(Aged::Releases, self.releases.newest_on()), (Aged::Advisories, self.advisories.as_of)];
        rules.into_iter().chain(bundles).chain(tables).filter_map(|(of, date)| Age::warning(of, date, today)).collect()
    }
}

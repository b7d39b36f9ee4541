//! Counts the advisories of an upgrade, for the user and for the rule that warns about newly introduced advisories.

use belay_facts::Facts;
use jiff::civil::Date;

use crate::check::ask_rules::VersionChange;
use crate::findings::accepted::{Acceptance, AcceptedRisks};
use crate::knowledge::age::Age;
use crate::knowledge::known::Knowledge;
use crate::releases::advisory::balance::{AdvisoryBalance, CountedAdvisory};

/// Returns the advisories that the upgrade fixes, leaves unfixed and introduces in the components that this cluster uses.
#[must_use]
pub fn advisory_balance(facts: &Facts, edge: &VersionChange, knowledge: &Knowledge, today: Date) -> AdvisoryBalance {
    let Knowledge { advisories, releases, .. } = knowledge;
    let days = Age::in_days(advisories.as_of, today);
    AdvisoryBalance::new((facts, None), (&edge.from, edge.to.as_ref()), (advisories, releases), days)
}

/// Returns the same balance after the run, based on what the cluster ran `before` and `after` it.
#[must_use]
pub fn advisory_balance_after_run(
    (before, after): (&Facts, &Facts),
    edge: &VersionChange,
    knowledge: &Knowledge,
    today: Date,
) -> AdvisoryBalance {
    let Knowledge { advisories, releases, .. } = knowledge;
    AdvisoryBalance::new(
        (before, Some(after)),
        (&edge.from, edge.to.as_ref()),
        (advisories, releases),
        Age::in_days(advisories.as_of, today),
    )
}

/// Returns the advisories that affect the target but not the running version.
pub(crate) fn opened(facts: &Facts, edge: &VersionChange, knowledge: &Knowledge) -> Vec<CountedAdvisory> {
    advisory_balance(facts, edge, knowledge, knowledge.advisories.as_of).opens
}

/// Policies may still accept the retired rules for individual advisories. If they accept one for every introduced advisory, the
/// warning counts as accepted.
pub(crate) fn accepted_one_by_one(opened: &[CountedAdvisory], policy: &AcceptedRisks) -> Option<Acceptance> {
    let each = opened.iter().map(|advisory| policy.acceptance(&format!("belay-{}", advisory.id.to_ascii_lowercase())));
    each.collect::<Option<Vec<_>>>()?.into_iter().min_by_key(|acceptance| acceptance.until).cloned()
}

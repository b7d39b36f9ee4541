use maud::{Markup, html as markup};

use super::section;
use crate::duration;
use crate::model::Report;

/// The sites that answered before the upgrade, and how they answer now.
pub(super) fn sites(report: &Report) -> Markup {
    let table = markup! {
        div.scroll { table.facts {
            thead { tr { th { "site" } th { "before" } th { "" } th { "now" } th { "" } th { "away" } } }
            tbody {
                @for site in &report.sites {
                    tr {
                        td { (site) }
                        td { (site.before) }
                        td { (duration(site.before.took)) }
                        td { @if let Some(now) = &site.now { (now) } @else { "not asked" } }
                        td { @if let Some(now) = &site.now { (duration(now.took)) } }
                        td { @if site.away.as_millis() > 0 { (duration(site.away)) } @else { "never" } }
                    }
                }
            }
        } }
    };
    let lead = "Belay asked the load balancer for each site. The times are the median. A site counts as away from its last \
                good answer to the next one.";
    section("sites", "Sites", lead, (!report.sites.is_empty()).then_some(table))
}

use maud::{Markup, html as markup};

use super::{section, time_away};
use crate::duration;
use crate::model::Report;
use crate::sites_text::unwatched_time;

/// The sites that answered before the upgrade, and how they answer now.
pub(super) fn sites(report: &Report) -> Markup {
    let unwatched = unwatched_time(report);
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
                        td { (time_away(site.away, unwatched.is_none())) }
                    }
                }
            }
        } }
    };
    let lead = "Belay asked the load balancer for each site. The times are the median. A site counts as away from its last \
                good answer to the next one.";
    let lead = unwatched.map_or_else(|| lead.to_owned(), |when| format!("{lead} Belay did not watch them {when}."));
    section("sites", "Sites", &lead, (!report.sites.is_empty()).then_some(table))
}

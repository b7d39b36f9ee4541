use belay_report_model::Report;
use maud::{Markup, html as markup};

use super::section;
use crate::duration;
use crate::impact_text::measured;
use crate::routes_text::unwatched_time;

/// The Ingress routes that responded before the upgrade, and how they respond now.
pub(super) fn sites(report: &Report) -> Markup {
    let unwatched = unwatched_time(report);
    let table = markup! {
        div.scroll { table.facts {
            thead { tr { th { "route" } th { "before" } th { "" } th { "now" } th { "" } th { "downtime" } } }
            tbody {
                @for site in &report.sites {
                    tr {
                        td { (site) }
                        td { (site.before) }
                        td { (duration(site.before.took)) }
                        td { @if let Some(now) = &site.now { (now) } @else { "not probed" } }
                        td { @if let Some(now) = &site.now { (duration(now.took)) } }
                        td { (measured(site.away, unwatched.is_none())) }
                    }
                }
            }
        } }
    };
    let lead = "Belay requested each route through the load balancer. Times are medians. A route counts as down from its last \
                successful response to the next one.";
    let lead = unwatched.map_or_else(|| lead.to_owned(), |when| format!("{lead} They were not measured {when}."));
    section("sites", "Ingress routes", &lead, (!report.sites.is_empty()).then_some(table))
}

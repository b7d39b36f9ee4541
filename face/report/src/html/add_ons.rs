use belay_report_model::Report;
use maud::{Markup, html};

use super::section;

pub(super) fn left_open(report: &Report) -> Markup {
    let list = html! { ul { @for open in &report.left_open { li { (open.says) } } } };
    section("left-open", "Left open", "", (!report.left_open.is_empty()).then_some(list))
}

pub(super) fn add_ons(report: &Report) -> Markup {
    let table = html! {
        div.scroll { table {
            thead { tr { th { "workload" } th { "images" } } }
            tbody { @for it in &report.add_ons { tr { td { (it.workload) } td { code { (it.images.join(" ")) } } } } }
        } }
    };
    section("add-ons", "Add-ons after the run", "", (!report.add_ons.is_empty()).then_some(table))
}

use belay_plan::{Basis, Fate, Preview};
use belay_report_model::{Disturbed, Report};
use maud::{Markup, html};

use super::section;
use crate::{count, duration};

/// The effect on workloads that was expected when the run started, and what happened to the pods.
pub(super) fn preview(report: &Report) -> Markup {
    let content = report.preview.as_ref().map(|preview| {
        html! {
            p { (api_gap(preview)) }
            @if let Some(disturbed) = &report.disturbed { (pods_after(disturbed)) }
            @if !preview.workloads.is_empty() {
                div.scroll { table {
                    thead { tr { th { "workload" } th { "pods here" } th { "during the upgrade" } th { "without the node" } } }
                    tbody { @for workload in &preview.workloads {
                        tr {
                            td { (workload.workload) }
                            td { @match workload.pods { Some(pods) => (pods), None => "?" } }
                            td { (fate_text(workload.fate)) @if let Some(why) = &workload.why { span.quiet { ": " (why) } } }
                            td { @for (index, hold) in workload.holds.iter().enumerate() { @if index > 0 { "; " } (hold) } }
                        }
                    } }
                } }
            }
            @for unknown in &preview.unknown { p.quiet { "Unknown: " (unknown) } }
        }
    });
    section("preview", "Expected effect on workloads", "", content)
}

/// What happened to the pods that ran before.
fn pods_after(disturbed: &Disturbed) -> Markup {
    let Disturbed { pods, restarted, replaced } = disturbed;
    html! {
        p {
            "Of " (count(*pods, "pod", "pods")) " that ran before, "
            (restarted.len()) " had a container restart" @if !restarted.is_empty() { " (" (restarted.join(", ")) ")" }
            " and " (replaced.len()) " were replaced or deleted" @if !replaced.is_empty() { " (" (replaced.join(", ")) ")" }
            "."
        }
    }
}

const fn fate_text(fate: Fate) -> &'static str {
    match fate {
        Fate::RunsOn => "unaffected",
        Fate::MayBeReplaced => "its pods may be replaced",
        Fate::MayRestart => "its containers may restart",
        Fate::Moves => "its pods move",
        Fate::Restarts => "its containers restart",
    }
}

fn api_gap(preview: &Preview) -> String {
    let expected = &preview.expected;
    let most = duration(expected.api_gap.most);
    match expected.basis {
        Basis::Estimated => {
            format!(
                "The API was expected to be unavailable for about {most}. This was an estimate, because no earlier upgrade had been measured."
            )
        }
        Basis::Measured => {
            let runs = count(expected.runs.len(), "earlier upgrade", "earlier upgrades");
            format!(
                "The API was expected to be unavailable for at most {most}, as measured in {runs} of {}.",
                preview.node
            )
        }
    }
}

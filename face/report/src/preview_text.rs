//! How an upgrade affects the workloads of a node, on one screen. `core/plan` computes this; this module only formats it.

use belay_facts::Span;
use belay_plan::{Basis, Expected, Fate, Hold, Preview, Range, StepKind, WorkloadPreview, WorkloadSource};
use belay_report_model::{capitalised, uncapitalised};

use crate::plan_text::Sheet;
use crate::{Style, duration, planned_duration};

/// How many workloads are named in a row. The JSON output has all.
const MAX_NAMES: usize = 6;

/// Shows what happens to workloads during the upgrade, and what would happen to them without the node.
#[must_use]
pub fn preview_text(preview: &Preview, style: Style) -> String {
    let mut sheet = Sheet { width: 12, out: String::new(), style };
    let node = &preview.node;
    if style.brief {
        let of_fate = |fate| preview.workloads.iter().filter(move |it| it.fate == fate).map(|it| it.workload.clone());
        let fates = [(Fate::Moves, "moves"), (Fate::Restarts, "restarts"), (Fate::MayRestart, "may restart")];
        fates.into_iter().for_each(|(fate, label)| sheet.row(label, &first_names(of_fate(fate), ", ")));
        return sheet.out;
    }
    sheet.title(&format!("What happens to workloads on {node}"));
    fates(&mut sheet, preview);
    if preview.workloads.iter().all(|workload| workload.fate != Fate::Moves) {
        sheet.row("moves", "nothing: K3s is replaced in place, and no node is drained");
    }
    sheet.row("API down", &api_gap(&preview.expected, node));
    sheet.row("in total", &total(&preview.expected));
    for (index, sentence) in preview.meanwhile.iter().enumerate() {
        sheet.row(if index == 0 { "meanwhile" } else { "" }, sentence);
    }
    if preview.workloads.iter().any(|workload| workload.holds.iter().any(|hold| *hold != Hold::Node)) {
        sheet.title(&format!("If {node} had to be drained, or failed"));
        holds(&mut sheet, preview);
    }
    if !preview.unknown.is_empty() {
        sheet.title("Unknown");
        for unknown in &preview.unknown {
            sheet.row("", unknown);
        }
    }
    sheet.out
}

/// The rows that say which workloads restart, may be replaced, or keep running.
fn fates(sheet: &mut Sheet, preview: &Preview) {
    match preview.told_by {
        WorkloadSource::Api if preview.workloads.is_empty() => sheet.row("runs", "no pod"),
        WorkloadSource::Api => {}
        WorkloadSource::Datastore | WorkloadSource::Nobody => sheet.row("runs", "not known"),
    }
    for (fate, label) in [
        (Fate::Moves, "moves"),
        (Fate::Restarts, "restarts"),
        (Fate::MayRestart, "may restart"),
        (Fate::MayBeReplaced, "may replace"),
        (Fate::RunsOn, "unaffected"),
    ] {
        // The objects of the datastore name only workloads that depend on the node. They do not show everything that
        // runs.
        if fate == Fate::RunsOn && preview.told_by != WorkloadSource::Api {
            continue;
        }
        let workloads: Vec<&WorkloadPreview> =
            preview.workloads.iter().filter(|workload| workload.fate == fate).collect();
        let mut reasons: Vec<Option<&str>> = workloads.iter().map(|workload| workload.why.as_deref()).collect();
        reasons.sort_unstable();
        reasons.dedup();
        for why in reasons {
            let with_reason = workloads.iter().filter(|workload| workload.why.as_deref() == why);
            let names = first_names(with_reason.map(|workload| workload.workload.clone()), ", ");
            let why = why.map_or_else(String::new, |why| format!(". {}", capitalised(why)));
            sheet.row(label, &format!("{names}{why}"));
        }
    }
    let is_complete = preview.told_by == WorkloadSource::Api && !preview.workloads.is_empty();
    if is_complete && preview.workloads.iter().all(|workload| workload.fate == Fate::RunsOn) {
        sheet.row("", "None of their containers is stopped.");
    }
}

/// The expected API downtime, and the source of the estimate.
fn api_gap(expected: &Expected, node: &str) -> String {
    match expected.basis {
        Basis::Measured => {
            let n = expected.runs.len();
            let last = expected.runs.first().map_or_else(String::new, |run| {
                let took = |kind| run.steps.iter().find(|step| step.kind == kind).map(|step| (kind, step.took));
                let steps = [StepKind::Stop, StepKind::SaveRollbackCopy, StepKind::Swap, StepKind::Start]
                    .into_iter()
                    .filter_map(took);
                let steps: Vec<String> = steps
                    .map(|(kind, took)| format!("{} {}", uncapitalised(kind.declaration().title), unbroken(took)))
                    .collect();
                format!(
                    "; the last one, {} → {}, took {}, of which {}",
                    run.from,
                    run.to,
                    unbroken(run.api_gap),
                    steps.join(", ")
                )
            });
            format!(
                "{}, measured in {n} upgrade{} of {node}{last}",
                range(expected.api_gap),
                if n == 1 { "" } else { "s" }
            )
        }
        Basis::Estimated => {
            let elsewhere = expected.elsewhere.iter().map(|text| format!(". Measured elsewhere: {text}"));
            let elsewhere: String = elsewhere.collect();
            format!(
                "about {}, estimated from the last start of {node} and the size of its datastore, because no upgrade \
                 of it has been measured yet{elsewhere}",
                planned_duration(expected.api_gap.most).replace(' ', "\u{a0}")
            )
        }
    }
}

/// How long the whole upgrade will take.
fn total(expected: &Expected) -> String {
    let soak = expected.soak.map_or_else(
        || "plus the soak".to_owned(),
        |soak| format!("plus a soak of {}", planned_duration(soak).replace(' ', "\u{a0}")),
    );
    match expected.basis {
        Basis::Measured => format!("{} {soak}", range(expected.duration)),
        Basis::Estimated => format!("about {} {soak}", planned_duration(expected.duration.most).replace(' ', "\u{a0}")),
    }
}

fn range(range: Range) -> String {
    let (least, most) = (unbroken(range.least), unbroken(range.most));
    if least == most { least } else { format!("{least} to {most}") }
}

/// Formats a duration so that no line break separates the number from its unit.
fn unbroken(span: Span) -> String {
    duration(span).replace(' ', "\u{a0}")
}

const fn has_details(hold: &Hold) -> bool {
    matches!(hold, Hold::Volume { .. } | Hold::Budget { .. } | Hold::SeveralBudgets { .. } | Hold::HostPath { .. })
}

/// The rows that say what would happen to workloads without this node, one for each reason.
fn holds(sheet: &mut Sheet, preview: &Preview) {
    /// The label, the explanation, and a predicate that selects the matching `Hold` values.
    type Reason = (&'static str, &'static str, fn(&Hold) -> bool);
    const REASONS: [Reason; 7] = [
        ("is lost", "no controller would create it again", |hold| matches!(hold, Hold::NothingMakesItAgain)),
        ("is pinned", "its volume exists only on this node, so it would stay pending", |hold| {
            matches!(hold, Hold::Volume { .. })
        }),
        ("blocked by", "the PodDisruptionBudget allows no disruption now, so a drain waits", |hold| {
            matches!(hold, Hold::Budget { .. })
        }),
        ("blocked", "several budgets select it, and the API refuses to evict such pods", |hold| {
            matches!(hold, Hold::SeveralBudgets { .. })
        }),
        ("host files", "it mounts files of its node, and these differ on other nodes", |hold| {
            matches!(hold, Hold::HostPath { .. })
        }),
        ("loses data", "its emptyDir is deleted together with the pod", |hold| matches!(hold, Hold::EmptyDir { .. })),
        ("goes down", "no other replica is ready on another node", |hold| matches!(hold, Hold::NoOtherReplica)),
    ];
    let all = &preview.workloads;
    for (label, why, matches_reason) in REASONS {
        let mut matching = all.iter().flat_map(|workload| &workload.holds).filter(|hold| matches_reason(hold));
        let with_details = matching.any(has_details);
        let affected: Vec<String> = (all.iter())
            .filter_map(|workload| {
                let holds = workload.holds.iter().filter(|hold| matches_reason(hold));
                let holds: Vec<String> = holds.map(ToString::to_string).collect();
                let name = &workload.workload;
                match holds.as_slice() {
                    [] => None,
                    holds if with_details => Some(format!("{name}: {}", holds.join(", "))),
                    _ => Some(name.clone()),
                }
            })
            .collect();
        if affected.is_empty() {
            continue;
        }
        if matches_reason(&Hold::NoOtherReplica) && preview.only_node == Some(true) {
            let all = if affected.len() == 1 {
                affected.concat()
            } else {
                format!("all {} that have a controller", affected.len())
            };
            sheet.row(label, &format!("{all}: {} is the only node", preview.node));
            continue;
        }
        let separator = if with_details { "; " } else { ", " };
        sheet.row(label, &format!("{}. {}", first_names(affected.into_iter(), separator), capitalised(why)));
    }
}

/// The first names, and how many more there are.
fn first_names(names: impl Iterator<Item = String>, between: &str) -> String {
    let names: Vec<String> = names.collect();
    let more = names.len().saturating_sub(MAX_NAMES);
    let first =
        names.iter().take(MAX_NAMES).map(|name| name.replacen(' ', "\u{a0}", 1)).collect::<Vec<_>>().join(between);
    if more == 0 { first } else { format!("{first} and {more} more") }
}

//! How the cluster's Ingress routes responded during a run.

use belay_engine::SiteAnswer;
use belay_plan::{Goal, RollbackMode, StepKind};
use belay_report_model::{Report, StepOutcome, StepReport};

use crate::{Mark, Style, count, duration};

/// Counts the routes that respond as before, and lists those that were or still are down.
pub(crate) fn sites_text(report: &Report, style: Style) -> String {
    const MAX_SITES: usize = 5;
    let responding =
        report.sites.iter().filter(|site| site.now.is_some() && !site.is_worse() && !site.is_untested()).count();
    let Some(longest) = report.sites.iter().map(|site| site.away).max() else { return String::new() };
    let all = report.sites.len();
    let summary =
        format!("{responding} of {} as before", count(all, "Ingress route responds", "Ingress routes respond"));
    let mut lines = vec![match (longest.as_millis(), unwatched_time(report)) {
        (0, None) => format!("{summary}; no probe failed"),
        (0, Some(when)) => format!("{summary}; not measured {when}"),
        (_, None) => format!("{summary}; the longest downtime was {}", duration(longest)),
        (_, Some(when)) => {
            format!("{summary}; the longest downtime was at least {}; not measured {when}", duration(longest))
        }
    }];
    let degraded = report.sites.iter().filter(|site| site.is_worse());
    lines.extend(degraded.take(MAX_SITES).map(|site| {
        let now = site.now.as_ref().map(SiteAnswer::to_string).unwrap_or_default();
        format!("{site}: {} before, {now} now", site.before)
    }));
    let untested: Vec<_> = report.sites.iter().filter(|site| site.is_untested()).collect();
    lines.extend(untested.iter().take(MAX_SITES).map(|site| format!("{site}: untested, because it returned 429")));
    let mark = match all - responding {
        0 => Mark::Yes,
        others if others == untested.len() => Mark::Unsure,
        _ => Mark::No,
    };
    style.paragraph(mark, &lines.join(" · "))
}

/// Describes when the routes were not probed. Belay probes them during a server's upgrade, and only while Belay is running and that server
/// is up.
pub(crate) fn unwatched_time(report: &Report) -> Option<&'static str> {
    let agents = report.nodes.iter().filter(|node| node.way_back.class == RollbackMode::Swap);
    let is_drain = |step: &StepReport| step.kind == Some(StepKind::Drain) && step.state != StepOutcome::NotReached;
    let is_disruptive = report.goal == Goal::Reboot || agents.flat_map(|node| &node.steps).any(is_drain);
    match (is_disruptive, report.resumes.is_empty()) {
        (false, true) => None,
        (true, true) => Some("during each drain and reboot"),
        (false, false) => Some("while the run was interrupted"),
        (true, false) => Some("during each drain, reboot and interruption"),
    }
}

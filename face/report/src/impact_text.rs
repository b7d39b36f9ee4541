//! The downtime that a run caused.

use belay_engine::EndState;
use belay_facts::Span;
use belay_plan::{Goal, Reached, StepKind};
use belay_report_model::{ApiGap, Report};

use crate::{count, dns_text, duration, routes_text};

/// Such as `API 12.8 s · DNS none · shop.example none`.
pub(crate) fn downtime(report: &Report) -> String {
    let has_begun = |kind| report.nodes.iter().any(|node| node.begun(kind).is_some());
    // The node's journal may have shown a stop that is missing from the coordinator's journal.
    let was_stopped =
        report.nodes.iter().any(|node| node.turn.as_ref().is_some_and(|turn| turn.reached != Reached::Prepared));
    if !was_stopped && !has_begun(StepKind::Stop) && !has_begun(StepKind::Reboot) {
        let drained = if has_begun(StepKind::Drain) { "API none; pods may have been evicted" } else { "None" };
        return format!("{drained} (Belay did not stop K3s)");
    }
    let is_finished = matches!(report.state(), Some(EndState::Committed | EndState::Restored));
    let api = match (report.single_server(), &report.client_gap) {
        (Some(server), _) if server.way_back.class.has_shared_datastore() => {
            Some(format!("API of {} {}", server.node, total(&server.api)))
        }
        (Some(server), _) => Some(format!("API {}", total(&server.api))),
        (None, Some(gap)) if gap.interrupted && !gap.outages.is_empty() => {
            Some(format!("API {} (not measured while the run was interrupted)", gap.figure()))
        }
        (None, Some(gap)) if report.has_several_servers() => Some(format!("API {} (with failover)", gap.figure())),
        (None, Some(gap)) => Some(format!("API {}", gap.figure())),
        // An agent may host the database.
        (None, None)
            if report.nodes.iter().any(|node| node.goal == Goal::Reboot && node.expect.api_gap != Span::ZERO) =>
        {
            Some("API not measured".to_owned())
        }
        (None, None) => Some("API none (no server was stopped)".to_owned()),
    };
    let dns = report.dns.map(|dns| format!("DNS {}", measured(dns.away, dns_text::unasked_time(report).is_none())));
    let untested = report.sites.iter().filter(|site| site.is_untested()).count();
    let untested = (untested > 0).then(|| format!("{} untested (rate limit)", count(untested, "route", "routes")));
    // A protected route is not probed while K3s restarts.
    let probed = report
        .sites
        .iter()
        .filter(|site| site.away > Span::ZERO || site.is_worse() || !site.is_untested() && !site.before.is_refusal());
    let worst_route = probed.max_by_key(|site| (site.is_worse(), site.away));
    let routes = worst_route.map(|site| {
        let time = match site.away {
            // Routes are probed too rarely to rule out a short failure.
            Span::ZERO => measured(Span::ZERO, false),
            away => measured(away, routes_text::unwatched_time(report).is_none()),
        };
        match report.sites.len() {
            _ if site.is_worse() => format!("{site} still down"),
            _ if !is_finished => "Ingress routes not measured".to_owned(),
            1 => format!("{site} {time}"),
            _ => format!("Ingress routes {time}"),
        }
    });
    [api, dns, routes, untested].into_iter().flatten().collect::<Vec<_>>().join(" · ")
}

/// The downtime of the upgrade and its rollback together.
fn total(api: &ApiGap) -> String {
    const INTERRUPTED: &str = " (not measured while the run was interrupted)";
    let Some(sum) = [api.forward, api.through, api.back].into_iter().flatten().reduce(|all, part| all + part) else {
        let remark = if api.unmeasured.is_empty() || api.probes == 0 { "" } else { INTERRUPTED };
        return format!("{}{remark}", api.parts().0);
    };
    let remark = match api.outages.last() {
        Some(outage) if outage.to.is_none() => ", and still down",
        _ if !api.unmeasured.is_empty() => INTERRUPTED,
        _ => "",
    };
    format!("{}{remark}", measured(sum, api.complete))
}

/// Reports "none" only if the measurement has no gaps.
pub(crate) fn measured(downtime: Span, is_complete: bool) -> String {
    let time = duration(downtime).replace(' ', "\u{a0}");
    match (downtime == Span::ZERO, is_complete) {
        (true, true) => "none".to_owned(),
        (true, false) => "none seen".to_owned(),
        (false, true) => time,
        (false, false) => format!("at least {time}"),
    }
}

//! What a run has cost: downtime and data.

use belay_engine::EndState;
use belay_facts::{Author, Span};
use belay_plan::{Goal, Reached, StepKind, WayClass};

use crate::model::{ApiGap, Lost, NodeReport, Report, StepOutcome, yours_counted};
use crate::{count, dns_text, duration, sites_text};

/// Such as `API 12.8 s · DNS none · shop.example none`.
pub(crate) fn downtime(report: &Report) -> String {
    let has_begun = |kind| report.nodes.iter().any(|node| node.begun(kind).is_some());
    // The node's own journal may have shown a stop that this one lacks.
    let was_stopped =
        report.nodes.iter().any(|node| node.turn.as_ref().is_some_and(|turn| turn.reached != Reached::Prepared));
    if !was_stopped && !has_begun(StepKind::Stop) && !has_begun(StepKind::Reboot) {
        let drained = if has_begun(StepKind::Drain) { "API none; pods may have been evicted" } else { "None" };
        return format!("{drained} (Belay did not stop K3s)");
    }
    let is_finished = matches!(report.state(), Some(EndState::Committed | EndState::Restored));
    let api = match (report.single_server(), &report.client_gap) {
        (Some(own), _) if own.way_back.class.is_of_member() => Some(format!("API of {} {}", own.node, total(&own.api))),
        (Some(own), _) => Some(format!("API {}", total(&own.api))),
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
    let longest = report.sites.iter().max_by_key(|site| (site.is_worse(), site.away));
    let routes = longest.map(|site| {
        let time = match site.away {
            // Routes are probed too rarely to rule out a short failure.
            Span::ZERO => measured(Span::ZERO, false),
            away => measured(away, sites_text::unwatched_time(report).is_none()),
        };
        match report.sites.len() {
            _ if site.is_worse() => format!("{site} still down"),
            _ if !is_finished => "Ingress routes not measured".to_owned(),
            1 => format!("{site} {time}"),
            _ => format!("Ingress routes {time}"),
        }
    });
    [api, dns, routes].into_iter().flatten().collect::<Vec<_>>().join(" · ")
}

/// The downtime of the upgrade and its rollback together.
fn total(api: &ApiGap) -> String {
    let Some(sum) = [api.forward, api.through, api.back].into_iter().flatten().reduce(|all, part| all + part) else {
        return api.parts().0;
    };
    let remark = match api.outages.last() {
        Some(outage) if outage.to.is_none() => ", and still down",
        _ if !api.unmeasured.is_empty() => " (not measured while the run was interrupted)",
        _ => "",
    };
    format!("{}{remark}", measured(sum, api.complete))
}

/// Only a measurement without a break can report "none".
pub(crate) fn measured(downtime: Span, is_complete: bool) -> String {
    let time = duration(downtime).replace(' ', "\u{a0}");
    match (downtime == Span::ZERO, is_complete) {
        (true, true) => "none".to_owned(),
        (true, false) => "none seen".to_owned(),
        (false, true) => time,
        (false, false) => format!("at least {time}"),
    }
}

/// Whether objects were lost, and where they are.
pub(crate) fn data(report: &Report) -> String {
    let Some(first) = report.nodes.first() else { return String::new() };
    if let Some(lost) = report.lost() {
        return lost.given_up_sentence().unwrap_or_else(|| discarded(lost));
    }
    let replaces_data = |kind| matches!(kind, Some(StepKind::PutBack | StepKind::Restore | StepKind::ExchangeRows));
    let exchanges = || report.steps().filter(|step| replaces_data(step.kind) && step.state != StepOutcome::NotReached);
    let was_refused =
        |step: &crate::StepReport| step.fault().is_some_and(|it| it.kind == belay_engine::FaultKind::Refused);
    match report.state() {
        _ if report.goal == Goal::Backup => backup_data(first),
        Some(EndState::Unchanged) if !report.is_halted() => "Unchanged".to_owned(),
        Some(EndState::Unchanged) => "Nothing was lost".to_owned(),
        Some(EndState::Committed | EndState::Restored) if exchanges().all(was_refused) => "Nothing was lost".to_owned(),
        Some(EndState::Committed | EndState::Restored) => {
            "The earlier datastore was restored; the discarded writes are not known".to_owned()
        }
        _ if exchanges().all(was_refused) => unfinished(first),
        _ => format!("The datastore was being restored; Belay has deleted neither version{}", backup_note(first)),
    }
}

fn backup_data(report: &NodeReport) -> String {
    match (report.state(), &report.receipt) {
        (Some(EndState::Committed), Some(receipt)) => {
            let keys = receipt.keys.map(|keys| format!("{keys} keys"));
            let level = receipt.level.as_deref().map(|level| crate::proof::level_words(level).to_owned());
            let integrity = receipt.integrity.as_ref().map(|result| format!("integrity {result}"));
            [keys, integrity, level].into_iter().flatten().collect::<Vec<_>>().join(" · ")
        }
        _ if report.begun(StepKind::BootBackup).is_some_and(|boot| boot.state != StepOutcome::Done) => {
            "Unchanged. K3s has not been shown to start from the new backup".to_owned()
        }
        (_, Some(_)) => "Unchanged. The new backup on the node is verified".to_owned(),
        (_, None) => "Unchanged. There is no new backup; earlier backups are kept".to_owned(),
    }
}

/// The watchdog may have rolled back without the knowledge of this journal.
fn unfinished(report: &NodeReport) -> String {
    let is_unwatched = matches!(report.state(), None | Some(EndState::Abandoned));
    let has_copy =
        matches!(report.way_back.class, WayClass::Keep | WayClass::Binary) && report.begun(StepKind::Keep).is_some();
    if is_unwatched && has_copy && report.begun(StepKind::Start).is_some() {
        return "Intact up to the restart. A rollback may discard later writes".to_owned();
    }
    format!("Nothing was discarded{}", backup_note(report))
}

fn backup_note(report: &NodeReport) -> String {
    report.receipt.as_ref().map_or_else(String::new, |_| ". A verified backup exists".to_owned())
}

/// The writes that an automatic rollback has discarded.
fn discarded(lost: &Lost) -> String {
    let yours = lost.by(Author::User).count();
    let what = match (lost.complete, yours, usize::try_from(lost.unlisted).unwrap_or(usize::MAX)) {
        (true, 0, 0) => return "None of your objects were lost".to_owned(),
        (true, _, 0) => format!("Writes to {}", yours_counted(yours)),
        (true, _, more) => {
            format!("Writes to {} and {}", yours_counted(yours), count(more, "unlisted object", "unlisted objects"))
        }
        (false, ..) => "Writes since the restart could not all be listed, and".to_owned(),
    };
    format!("{what} were discarded; a copy is kept")
}

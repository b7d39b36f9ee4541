//! What a run has cost: downtime and data.

use belay_engine::EndState;
use belay_facts::{Author, Span};
use belay_plan::{Goal, StepKind, WayClass};

use crate::model::{Lost, NodeReport, Report, StepOutcome, yours_counted};
use crate::{count, dns_text, duration, sites_text};

/// Such as `API 12.8 s · DNS none · shop.example none`.
pub(crate) fn downtime(report: &Report) -> String {
    let has_begun = |kind| report.nodes.iter().any(|node| node.begun(kind).is_some());
    if ![StepKind::Stop, StepKind::Reboot].into_iter().any(has_begun) {
        return "None: Belay did not stop K3s".to_owned();
    }
    let api = match (report.single_server(), &report.client_gap) {
        (Some(own), _) if own.way_back.class.is_of_member() => {
            Some(format!("API of {} {}", own.node, own.api.sentence()))
        }
        (Some(own), _) => Some(format!("API {}", own.api.sentence())),
        (None, Some(gap)) if gap.interrupted && !gap.outages.is_empty() => {
            Some(format!("API {} (not measured while the run was interrupted)", gap.figure()))
        }
        (None, Some(gap)) if report.has_several_servers() => Some(format!("API {} (with failover)", gap.figure())),
        (None, Some(gap)) => Some(format!("API {}", gap.figure())),
        (None, None) => Some("API none (no server was stopped)".to_owned()),
    };
    let dns = report.dns.map(|dns| format!("DNS {}", measured(dns.away, dns_text::unasked_time(report).is_none())));
    let longest = report.sites.iter().max_by_key(|site| (site.is_worse(), site.away));
    let routes = longest.map(|site| {
        let time = measured(site.away, sites_text::unwatched_time(report).is_none());
        match report.sites.len() {
            _ if site.is_worse() => format!("{site} still down"),
            1 => format!("{site} {time}"),
            all if site.away == Span::ZERO => format!("{all} Ingress routes {time}"),
            _ => format!("Ingress routes up to {time} ({site})"),
        }
    });
    [api, dns, routes].into_iter().flatten().collect::<Vec<_>>().join(" · ")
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
        Some(EndState::Unchanged) => "Unchanged".to_owned(),
        Some(EndState::Committed | EndState::Restored) if exchanges().all(was_refused) => "Nothing was lost".to_owned(),
        Some(EndState::Committed | EndState::Restored) => {
            "The earlier datastore was restored; the discarded writes are not known".to_owned()
        }
        _ if exchanges().all(was_refused) => format!("Nothing was discarded so far{}", unfinished(first)),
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
        (_, Some(_)) => "Unchanged. The new backup on the node is verified".to_owned(),
        (_, None) => "Unchanged. There is no new backup; earlier backups are kept".to_owned(),
    }
}

/// What the rest of an unfinished run may still cost.
fn unfinished(report: &NodeReport) -> String {
    let may_discard =
        report.state().is_none() && report.way_back.class == WayClass::Keep && report.begun(StepKind::Start).is_some();
    if may_discard { ". A rollback discards writes made since the restart".to_owned() } else { backup_note(report) }
}

fn backup_note(report: &NodeReport) -> String {
    report.receipt.as_ref().map_or_else(String::new, |_| ". A verified backup exists".to_owned())
}

/// The writes that an automatic rollback has discarded.
fn discarded(lost: &Lost) -> String {
    let (yours, copy) = (lost.by(Author::User).count(), format!("A copy is kept in {}", lost.abandoned));
    let (named, more) = lost.first(1);
    let example =
        named.first().map(|first| format!(" ({first}{})", if more > 0 { ", …" } else { "" })).unwrap_or_default();
    match (lost.complete, yours, lost.unlisted) {
        (true, 0, 0) => "None of your objects were lost".to_owned(),
        (true, _, 0) => format!("Writes to {} were discarded{example}. {copy}", yours_counted(yours)),
        (true, _, more) => {
            let more = count(usize::try_from(more).unwrap_or(usize::MAX), "unlisted object", "unlisted objects");
            format!("Writes to {} and {more} were discarded. {copy}", yours_counted(yours))
        }
        (false, ..) => format!("Writes since the restart were discarded, and could not all be listed. {copy}"),
    }
}

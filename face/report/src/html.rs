//! The report of a run as one HTML page, without scripts and without anything loaded from elsewhere.

use belay_engine::EndState;
use belay_facts::Author;
use belay_plan::Goal;
use maud::{DOCTYPE, Markup, PreEscaped, html as markup};

use crate::model::{NodeReport, Report};
use crate::quantity::planned_duration;
use crate::{count, date_and_time, duration};

mod add_ons;
mod advisories;
mod changes;
mod facts;
mod gates;
mod journal;
mod nodes;
mod posture;
mod preview;
mod rehearsal;
mod risks;
mod sites;
mod steps;
mod timeline;
mod value;
mod way_back;

/// The style sheet. It is part of the page, so that the report is a single file.
const STYLE: &str = include_str!("html/look.css");

/// The content security policy, with which the browser loads and runs nothing for this page.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'";

/// Writes the page. All texts from the journal, the plan and the facts are escaped.
#[must_use]
pub fn html(report: &Report) -> String {
    let page = markup! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                title { "Belay: " (report.title()) }
                style { (PreEscaped(STYLE)) }
            }
            body {
                main {
                    (head(report))
                    (add_ons::left_open(report))
                    @if let Some(own) = report.single_server() {
                        (rehearsal::rehearsal(report))
                        (course(own, report.rehearsal.as_ref()))
                    } @else {
                        (nodes::table(report))
                        (timeline::lanes(report))
                        (nodes::details(report))
                    }
                    (posture::posture(report))
                    (sites::sites(report))
                    (changes::follow_ups(report))
                    (facts::facts(report))
                    (preview::preview(report))
                    (add_ons::add_ons(report))
                    (advisories::advisories(report))
                    (risks::artifacts(report))
                    (risks::risks(report))
                    @if let Some(own) = report.single_server() { (journal::journal(own)) }
                    (nodes::later_notes(report))
                    footer { "Made by Belay from the plan, the journal and the facts of this run. All times are UTC." }
                }
            }
        }
    };
    page.into_string()
}

/// The sections about what happened on one node.
fn course(report: &NodeReport, rehearsal: Option<&belay_facts::Rehearsal>) -> Markup {
    markup! {
        (timeline::timeline(report))
        (gates::turn(report, rehearsal))
        (steps::steps(report))
        (gates::gates(report))
        (changes::changes(report))
        (way_back::lost(report))
        (way_back::receipt(report))
        (journal::log(report))
    }
}

/// The CSS class for the colour of the page, and the name of the state.
const fn class_and_name(state: Option<EndState>) -> (&'static str, &'static str) {
    match state {
        Some(EndState::Committed) => ("good", "committed"),
        Some(EndState::Restored) => ("back", "restored"),
        Some(EndState::Unchanged) => ("calm", "unchanged"),
        Some(EndState::NeedsHuman) => ("bad", "needs a human"),
        Some(EndState::Abandoned) => ("calm", "abandoned"),
        None => ("back", "not ended"),
    }
}

fn head(report: &Report) -> Markup {
    let (class, word) = nodes::class_and_name_of_all(report);
    markup! {
        header class=(class) {
            p.eyebrow { "Belay · run " (report.run) @if let Some(at) = report.started { " · " (date_and_time(at)) } }
            @if report.goal == Goal::Reboot {
                h1 { "Reboot " span.on { "of " (report.subject()) } }
            } @else {
                h1 { (report.from) " " span.arrow { "→" } " " (report.to) " " span.on { "on " (report.subject()) } }
            }
            p.verdict { span.pill { (word) } " " (report.verdict) }
            dl.figures {
                @if let Some(gap) = &report.client_gap {
                    @let note = if report.has_several_servers() { "for a client that knows all servers" } else { "of the server" };
                    (figure("API gap", &gap.figure(), note))
                } @else if let Some(own) = report.single_server().filter(|_| !report.goal.is_on_clone()) {
                    @let (gaps, remark) = own.api.parts();
                    @let alone = own.way_back.class.is_of_member();
                    (figure(if alone { "API gap of this server alone" } else { "API gap" }, &gaps, &format!("{remark} expected about {}", planned_duration(own.expect.api_gap))))
                }
                @if let Some(dns) = report.dns {
                    @let away = time_away(dns.away, crate::dns_text::unasked_time(report).is_none());
                    (figure("DNS away", &away, &format!("{} of {} questions failed", dns.failed, dns.asked)))
                }
                @if let Some(took) = report.took {
                    @let expected = report.single_server().map(|own| format!("expected about {}", planned_duration(own.expect.duration)));
                    (figure("Took", &duration(took), expected.as_deref().unwrap_or("the whole run")))
                }
                @if let Some(lost) = report.lost() {
                    @if lost.given_up {
                        (figure("Given up", &if lost.present_lost { "not known".to_owned() } else { count(lost.objects.iter().filter(|it| it.can_be_applied()).count(), "object of yours", "objects of yours") }, "written since then"))
                    } @else {
                        (figure("Set aside", &count(lost.by(Author::User).count(), "object of yours", "objects of yours"), "written after the swap"))
                    }
                }
                @if let Some(level) = report.nodes.iter().find_map(|own| own.receipt.as_ref()?.level.as_ref()) {
                    (figure("Backup", crate::proof::level_words(level), "proven before the stop"))
                }
                @if !report.resumes.is_empty() {
                    (figure("Resumed", &count(report.resumes.len(), "time", "times"), "after an interruption"))
                }
                @if let Some(code) = report.exit_code { (figure("Exit code", &code.to_string(), word)) }
            }
            @if !report.next.is_empty() {
                div.next {
                    b { "Next: " }
                    @if let [step] = report.next.as_slice() { (steps::with_code(step)) }
                    @else { ul { @for step in &report.next { li { (steps::with_code(step)) } } } }
                }
            }
            @if let Some(unsound) = report.unsound() {
                p.alarm { b { "The journal is not valid. " } (unsound) }
            }
        }
    }
}

/// Only a watch without a break can say "never".
fn time_away(away: belay_facts::Span, is_complete: bool) -> String {
    match (away.as_millis(), is_complete) {
        (0, true) => "never".to_owned(),
        (0, false) => "not seen".to_owned(),
        (_, true) => duration(away),
        (_, false) => format!("at least {}", duration(away)),
    }
}

fn figure(name: &str, value: &str, note: &str) -> Markup {
    markup! { div { dt { (name) } dd { (value) } dd.note { (note) } } }
}

/// A section with a heading, or nothing if it has no content.
fn section(id: &str, title: &str, lead: &str, content: Option<Markup>) -> Markup {
    markup! {
        @if let Some(content) = content {
            section id=(id) {
                h2 { (title) }
                @if !lead.is_empty() { p.lead { (lead) } }
                (content)
            }
        }
    }
}

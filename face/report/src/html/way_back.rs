use belay_facts::Author;
use belay_plan::WayClass;
use maud::{Markup, html};

use super::{section, value};
use crate::model::{Lost, NodeReport};
use crate::quantity::planned_duration;
use crate::{count, date_and_time, size};

/// The objects that the abandoned version wrote, or that a restore gave up.
pub(super) fn lost(report: &NodeReport) -> Markup {
    let content = report.lost.as_ref().map(|lost| {
        html! {
            @if lost.given_up {
                p { (lost.given_up_sentence().unwrap_or_default()) }
            } @else if !lost.complete {
                p.alarm { "The abandoned datastore could not be read completely, so this list is incomplete." }
            }
            @if lost.objects.is_empty() {
                @if lost.complete { p { "Only heartbeats were written " @if lost.given_up { "since then." } @else { "after the swap." } } }
            } @else {
                @if !lost.given_up { p { (lost.counted()) "." } }
                (objects(lost, Author::User))
                @if lost.by(Author::System).next().is_some() {
                    details.more { summary { "Those of K3s, its controllers and Belay" } (objects(lost, Author::System)) }
                }
                @if lost.unlisted > 0 {
                    p { "And " (lost.unlisted) " more, named in " code { @if lost.given_up { "left.json" } @else { "lost.json" } } " beside the run's journal on the node." }
                }
            }
            (lost_details(lost))
        }
    });
    if report.lost.as_ref().is_some_and(|lost| lost.given_up) {
        return section("lost", "What the earlier state changed", "", content);
    }
    let lead = "The abandoned version wrote these objects after the swap. They are set aside on the node, not deleted.";
    section("lost", "Objects that are no longer in the cluster", lead, content)
}

fn objects(lost: &Lost, author: Author) -> Markup {
    html! {
        @if lost.by(author).next().is_some() {
            div.scroll { table {
                thead { tr { th { "change" } th { "resource" } th { "namespace" } th { "name" } } }
                tbody { @for object in lost.by(author) { tr {
                    td { span.change.(object.change) { (lost.word_for(object).trim_end_matches(':')) } }
                    td { (object.resource) }
                    td { @if object.namespace.is_empty() { span.none { "cluster" } } @else { (object.namespace) } }
                    td { (object.name) @if !object.key.is_empty() { br; code.quiet { (object.key) } } }
                } } }
            } }
        }
    }
}

fn lost_details(lost: &Lost) -> Markup {
    html! {
        dl.pairs {
            @if let Some(saved) = &lost.saved {
                @if saved.objects > 0 { div { dt { "yours come back with" } dd { code { (saved.command) } } } }
                @for why in &saved.left_out { div { dt { "not saved" } dd { (why) } } }
            }
            @if !lost.abandoned.is_empty() { div { dt { "set aside in" } dd { code { (lost.abandoned) } } } }
            @if !lost.uncounted.is_empty() {
                div { dt { "heartbeats, not listed" } dd {
                    @for (index, (resource, n)) in lost.uncounted.iter().enumerate() { @if index > 0 { ", " } (n) " " (resource) }
                } }
            }
            @if !lost.carried.is_empty() {
                div { dt { "carried over" } dd { @for (index, file) in lost.carried.iter().enumerate() { @if index > 0 { ", " } code { (file) } } } }
            }
            div { dt { "revisions" } dd {
                "kept at " (lost.kept_revision) ", abandoned at "
                @match lost.abandoned_revision { Some(revision) => (revision), None => "a revision that could not be read" }
                ", continuing above " (lost.revision) ", so that they never decrease for a client"
            } }
        }
    }
}

/// The planned way back, the receipt of the backup, and the files that stay on the node.
pub(super) fn receipt(report: &NodeReport) -> Markup {
    let way = &report.way_back;
    let class = match way.class {
        WayClass::Keep => "keep: the copy of the stopped server is put back",
        WayClass::Binary => "binary: only the binary is put back, the data stay",
        WayClass::Swap => "swap: the binary is put back, the node has no data of its own",
        WayClass::Member => "member: the binary is put back, the data stay, since all servers have them",
        WayClass::LastMember => "last-member: the binary is put back, until the new version has started",
        WayClass::External => "external: the binary is put back, the data stay where they are",
        WayClass::Untouched => "none needed: the run does not change K3s",
        WayClass::Aside => "none: the earlier state was set aside as files",
    };
    let content = html! {
        dl.pairs {
            div { dt { "class" } dd { (class) } }
            @if let Some(by) = report.went_back_by {
                div { dt { "went back by" } dd { (by) @if report.fall.is_some() { ", because binary failed" } } }
            }
            div { dt { "why" } dd { (way.why) } }
            div { dt { "loses" } dd { (way.loses) } }
            div { dt { "estimate" } dd { "about " (planned_duration(way.estimate)) } }
            div { dt { "point of no return" } dd { @match &way.point_of_no_return { Some(step) => code { (step) }, None => "none before the commit" } } }
        }
        @if let Some(receipt) = &report.receipt {
            h3 { "Receipt of the backup on " (receipt.node) }
            dl.pairs {
                @if let Some(level) = &receipt.level { div { dt { "proven" } dd { b { (crate::proof::level_words(level)) } } } }
                @if let Some(path) = &receipt.path { div { dt { "path" } dd { code { (path) } } } }
                @if let Some(at) = receipt.taken_at_unix.and_then(|at| jiff::Timestamp::from_second(at).ok()) {
                    div { dt { "taken" } dd { (date_and_time(at)) } }
                }
                @if let Some(kind) = &receipt.kind { div { dt { "datastore" } dd { (kind) @if let Some(bytes) = receipt.size { ", " (size(bytes)) } } } }
                @if let Some(result) = &receipt.integrity { div { dt { "integrity" } dd { (result) } } }
                @if let Some(revision) = receipt.revision { div { dt { "revision" } dd { (revision) } } }
                @if let Some(keys) = receipt.keys { div { dt { "live keys" } dd { (keys) } } }
                @if let Some(digest) = &receipt.digest { div { dt { "file" } dd { (value::text(digest)) } } }
                @if let Some(root) = &receipt.root { div { dt { "all keys and values" } dd { (value::text(root)) } } }
            }
            @if !receipt.files.is_empty() {
                details.more {
                    summary { (count(receipt.files.len(), "file", "files")) " beside the datastore" }
                    dl.pairs { @for (path, digest) in &receipt.files { div { dt { (path) } dd { (value::text(digest)) } } } }
                }
            }
        }
        @if !report.stays.is_empty() {
            h3 { "Files for a rollback that stay on the node" }
            ul { @for path in &report.stays { li { code { (path) } } } }
        }
    };
    section("way-back", "Way back and backup", "", Some(content))
}

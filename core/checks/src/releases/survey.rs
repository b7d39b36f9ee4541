use belay_facts::K3sVersion;
use jiff::civil::Date;
use serde::Serialize;

use crate::releases::release::{Hazard, Releases};

/// The releases that a user can upgrade to: the channels of K3s, and the newest release of every minor with its support
/// dates and known problems. Releases come from the tables and from the channel server.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Survey {
    /// The date of the release tables.
    pub as_of: Date,
    pub today: Date,
    pub channels: Vec<Channel>,
    /// Newest minor first.
    pub minors: Vec<MinorLine>,
}

/// A name that points to different releases over time, such as `stable`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Channel {
    pub name: String,
    /// `None` if the channel names no release at the moment.
    pub latest: Option<K3sVersion>,
}

/// One Kubernetes minor.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct MinorLine {
    /// `1.36`
    pub minor: String,
    pub newest: K3sVersion,
    /// The date of `newest`. `None` if the tables do not have it.
    pub newest_on: Option<Date>,
    /// Whether the tables know the problems of `newest`.
    pub known: bool,
    pub support: Support,
    pub end_of_life: Option<Date>,
    pub hazards: Vec<Hazard>,
    /// Whether the mirror has it. `None` if the user named no mirror.
    pub in_mirror: Option<bool>,
}

/// Whether a minor still gets fixes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Support {
    Supported,
    Ended,
    /// The minor is newer than the tables, so they have no end date for it.
    Unknown,
}

impl Survey {
    /// Joins the tables with the response of the channel server. `channels` is empty if the server could not be reached.
    #[must_use]
    pub fn new(releases: &Releases, channels: Vec<Channel>, today: Date) -> Self {
        let mut newest: Vec<K3sVersion> = releases.latest().cloned().collect();
        for tag in channels.iter().filter_map(|channel| channel.latest.as_ref()).filter(|tag| tag.pre.is_none()) {
            match newest.iter_mut().find(|known| (known.major, known.minor) == (tag.major, tag.minor)) {
                Some(known) if *known < *tag => known.clone_from(tag),
                Some(_) => {}
                None => newest.push(tag.clone()),
            }
        }
        newest.sort();
        let first_dated = newest.iter().find(|tag| releases.look_up(tag).end_of_life.is_some()).map(|tag| tag.minor);
        let minors = newest.into_iter().rev().map(|newest| {
            let found = releases.look_up(&newest);
            let support = match found.end_of_life {
                Some(end) if end < today => Support::Ended,
                Some(_) => Support::Supported,
                // The tables have no dates for old minors, whose support ended long ago.
                None if first_dated.is_some_and(|first| newest.minor < first) => Support::Ended,
                None => Support::Unknown,
            };
            MinorLine {
                minor: newest.minor_name(),
                newest_on: if releases.exists(&newest) { found.latest_on } else { None },
                known: found.known,
                support,
                end_of_life: found.end_of_life,
                hazards: found.hazards,
                in_mirror: None,
                newest,
            }
        });
        Self { as_of: releases.as_of, today, minors: minors.collect(), channels }
    }
}

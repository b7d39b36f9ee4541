//! The released format `report/v1`. Times are in UTC, durations in `ms` or `s`.
//!
//! The format was designed for a single server. Its top level therefore has the first node's steps, health checks and rollback, and
//! each entry of `per-node` has that node's report in the form of a single-node cluster.

use serde::ser::{Error as _, SerializeMap as _};
use serde::{Serialize, Serializer};

use super::{JournalReport, NodeReport, Report};

/// Writes these fields of a value. One in brackets is left out if it is empty.
macro_rules! fields {
    ($map:ident, $from:ident: $($field:tt)*) => { $(fields!(@ $map, $from, $field);)* };
    (@ $map:ident, $from:ident, [$field:ident]) => {
        if $from.$field.iter().next().is_some() {
            fields!(@ $map, $from, $field);
        }
    };
    (@ $map:ident, $from:ident, $field:ident) => { $map.serialize_entry(&stringify!($field).replace('_', "-"), &$from.$field)? };
}

impl Serialize for Report {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let first = self.nodes.first().ok_or_else(|| S::Error::custom("the report has no node"))?;
        let mut map = to.serialize_map(None)?;
        map.serialize_entry("belay", "report/v1")?;
        fields!(map, self: run cluster);
        map.serialize_entry("nodes", &Vec::from_iter(self.nodes.iter().map(|it| &it.node)))?;
        fields!(map, self: goal from to);
        fields!(map, first: plan);
        fields!(map, self: verdict end result exit_code);
        map.serialize_entry("code", &self.code())?;
        fields!(map, self: next [left_open] [add_ons] started took);
        fields!(map, first: steps gates turn fall went_back_by api);
        fields!(map, self: [client_gap] [dns]);
        fields!(map, first: way_back restore expect receipt copied lost stays artifacts accepted);
        fields!(map, self: findings [advisories] preview disturbed [vanished] [sites]);
        fields!(map, first: [changes]);
        fields!(map, self: [posture]);
        fields!(map, first: [loads]);
        fields!(map, self: [rehearsal] [rehearsed_start] facts resumes [follow_ups]);
        map.serialize_entry("notes", &Vec::from_iter(first.notes.iter().chain(&self.later_notes)))?;
        map.serialize_entry("journal", &JournalReport { unsound: self.unsound().cloned(), ..first.journal.clone() })?;
        if !self.is_single_server {
            map.serialize_entry("per-node", &self.nodes)?;
        }
        fields!(map, self: [without] [later]);
        map.end()
    }
}

impl Serialize for NodeReport {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(None)?;
        fields!(map, self: node from to);
        map.serialize_entry("result", &self.state())?;
        map.serialize_entry("why", self.why())?;
        fields!(map, self: took);
        map.serialize_entry("turn-took", &self.work_duration())?;
        fields!(map, self: disturbed [dns]);
        map.serialize_entry("report", &Report::sum(vec![self.clone()]))?;
        map.end()
    }
}

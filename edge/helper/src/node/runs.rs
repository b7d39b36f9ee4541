//! Lists the runs that this node has recorded, and determines which are unfinished, even if a journal is damaged.

use std::fs;
use std::path::PathBuf;

use belay_journal::JournalError;

use crate::files::node_paths::NodePaths;
use crate::node::holder::Holder;
use crate::node::record::NodeRecord;
use crate::node::run::NodeRun;

/// The runs that have not ended on this node, sorted by name, which begins with the date.
#[must_use]
pub fn open_runs(places: &NodePaths) -> Vec<NodeRun> {
    all_runs(places).into_iter().filter(NodeRun::is_open).collect()
}

/// Every run that this node remembers, sorted by name.
#[must_use]
pub fn all_runs(places: &NodePaths) -> Vec<NodeRun> {
    let mut names: Vec<String> = fs::read_dir(places.state.join("runs"))
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort_unstable();
    names
        .iter()
        .filter_map(|name| NodeRun::read(places, name).unwrap_or_else(|error| Some(damaged(places, name, &error))))
        .collect()
}

/// One sentence for each damaged journal.
pub(crate) fn damage_sentences(places: &NodePaths) -> Vec<String> {
    let damage_sentence = |run: NodeRun| {
        let ended_note = if run.is_open() { "" } else { "; that run has ended, so the damage blocks nothing" };
        Some(format!("this node's journal of run {}: {}{ended_note}", run.id, run.damage?))
    };
    all_runs(places).into_iter().filter_map(damage_sentence).collect()
}

/// The state of a run up to the damage in its journal. The record that ends the run may come after the damage, so two other signs also show
/// that it has ended. Either the fence names another run, which cannot take over a node from an unfinished one. Or the run's systemd units
/// are gone, which are removed when it ends.
fn damaged(places: &NodePaths, name: &str, error: &JournalError) -> NodeRun {
    let mut run = NodeRun::fold(name, &records_before_damage(error));
    run.records = run.records.max(1);
    run.last = error.to_string();
    run.damage = Some(error.to_string());
    let taken_since = Holder::read(places).is_ok_and(|holder| holder.is_some_and(|holder| holder.run != name));
    if taken_since || !has_units(places, name) {
        run.ended.get_or_insert_with(|| "how is not known: its journal is damaged".to_owned());
    }
    run
}

/// The records before the first damaged one.
fn records_before_damage(error: &JournalError) -> Vec<NodeRecord> {
    let JournalError::Damaged { path, record, .. } = error else { return Vec::new() };
    let bytes = fs::read(path).unwrap_or_default();
    let readable = usize::try_from(record.saturating_sub(1)).unwrap_or(0);
    let length = bytes.split_inclusive(|byte| *byte == b'\n').take(readable).map(<[u8]>::len).sum();
    NodeRecord::read(path, bytes.get(..length).unwrap_or_default()).unwrap_or_default()
}

/// Whether a unit or a drop-in exists that Belay wrote for this run.
fn has_units(places: &NodePaths, run: &str) -> bool {
    let entries = fs::read_dir(&places.units).into_iter().flatten().flatten();
    let interlocks = entries.map(|entry| entry.path().join(belay_wire::INTERLOCK));
    let units: [PathBuf; 3] = [places.boot_unit(), places.guard_timer(), places.lease_unit()];
    let header = super::interlock::unit_header(run);
    interlocks.chain(units).any(|path| fs::read_to_string(path).is_ok_and(|text| text.contains(&header)))
}

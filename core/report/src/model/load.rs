use std::collections::BTreeMap;

use belay_engine::{Event, Record};
use belay_vitals::Load;

/// How busy the node was, for each process that has worked on the run.
pub(super) fn loads(records: &[Record]) -> Vec<Load> {
    // Each record has everything that its process has seen so far.
    let mut processes: BTreeMap<u64, &Load> = BTreeMap::new();
    for record in records {
        if let Event::Measured { load: Some(load), .. } = &record.event {
            processes.insert(record.generation, load);
        }
    }
    processes.into_values().cloned().collect()
}

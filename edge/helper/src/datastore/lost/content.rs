//! Finds out who wrote the objects that a rollback discards, and saves the content of those that users wrote.

use std::collections::BTreeMap;
use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_facts::Author;
use belay_journal::durable;
use belay_objects::{Footprint, Object};
use belay_wire::{Change, LostObject, LostValues};

use super::{LISTED, Lost};
use crate::datastore::{Datastore, DatastoreError};
use crate::files::node_paths::NodePaths;

/// This many bytes fit into one reply, and into the disk space that a run reserves.
pub(crate) const MAX_VALUES: usize = 8 * 1024 * 1024;
/// The file may contain Secrets, so it is stored separately from the journals, and the next rollback replaces it.
const FILE: &str = "lost-values.json";

pub(super) fn add_content(lost: &mut Lost, kept: &Datastore, abandoned: &Datastore) -> Result<(), DatastoreError> {
    let mut objects: BTreeMap<String, &mut LostObject> =
        lost.objects.iter_mut().take(LISTED).map(|it| (it.key.clone(), it)).collect();
    let keys: Vec<String> = objects.keys().cloned().collect();
    let (mut before, mut room) = (BTreeMap::new(), MAX_VALUES);
    let mut footprints = BTreeMap::new();
    kept.values(&keys, &mut |key, value| {
        if let (Some(listed), Ok(object)) = (objects.get_mut(key), Object::decode(value)) {
            listed.by = object.author();
            let footprint = object.footprint();
            if listed.change == Change::Deleted {
                listed.consequence = Footprint::consequence(footprint.as_ref(), None);
            }
            footprints.extend(footprint.map(|it| (key.to_owned(), it)));
            before.extend(object.digest_without_status().map(|digest| (key.to_owned(), digest)));
        }
    })?;
    abandoned.values(&keys, &mut |key, value| {
        let Some(listed) = objects.get_mut(key) else { return };
        if let Ok(object) = Object::decode(value) {
            listed.consequence = Footprint::consequence(footprints.get(key), object.footprint().as_ref());
            let has_only_new_status =
                before.get(key).is_some_and(|digest| Some(*digest) == object.digest_without_status());
            listed.by = if has_only_new_status { Some(Author::System) } else { object.author() };
        }
        if let Some(left) = room.checked_sub(key.len() + value.len()).filter(|_| listed.author() == Author::User) {
            room = left;
            lost.values.0.insert(key.to_owned(), STANDARD.encode(value));
        }
    })
}

/// Ignores errors, because a full disk must not stop a rollback, and the abandoned datastore is kept anyway.
pub(crate) fn save_lost_values(places: &NodePaths, run: &str, lost: &Lost) {
    let path = places.state.join(FILE);
    if path.exists() || !lost.values.0.is_empty() {
        let _ = serde_json::to_vec(&(run, &lost.values)).map(|json| durable::replace(&path, &json, 0o600));
    }
}

/// Empty unless this run was the last one to roll back.
pub(crate) fn read_lost_values(places: &NodePaths, run: &str) -> LostValues {
    let kept =
        fs::read(places.state.join(FILE)).ok().and_then(|json| serde_json::from_slice::<(String, _)>(&json).ok());
    kept.filter(|(of, _)| of == run).map(|(_, values)| values).unwrap_or_default()
}

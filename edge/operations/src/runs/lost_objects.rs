//! Writes the user's objects that a run has lost into a file, for `kubectl apply`. Belay never applies it.

use std::time::Duration;

use belay_engine::EndState;
use belay_facts::{Destination, ErrorCode};
use belay_journal::durable;
use belay_report_model::{LostObject, Report, SavedObjects, Vanished};
use belay_runner::{Api, Compared, RunDir, ServerNode, compare_objects, open_api};
use serde_json::json;
use tokio::time::Instant;

use crate::context::Context;
use crate::error::Error;

/// The report is delayed while the objects are saved.
const TIME_LIMIT: Duration = Duration::from_secs(120);
/// These kinds come first, because other objects depend on them.
const FIRST: [&str; 3] = ["namespaces", "serviceaccounts", "persistentvolumes"];

/// An object as it was stored in a datastore.
struct Stored<'a> {
    name: String,
    resource: &'a str,
    value: Option<&'a String>,
}

/// Saves the objects that a rollback or a restore has discarded. `None` if none of them could be applied.
pub async fn save_lost_objects(context: &Context, node: Option<&Destination>, report: &Report) -> Option<SavedObjects> {
    let objects: Vec<&LostObject> = report.lost()?.objects.iter().filter(|it| it.can_be_applied()).collect();
    if objects.is_empty() {
        return None;
    }
    let saved = async {
        let (mut link, api) = open_api("the server", node).await?;
        let values = link.lost_values(&report.run).await?.0;
        let stored_objects =
            objects.iter().map(|it| Stored { name: it.display(), resource: &it.resource, value: values.get(&it.key) });
        save(context, (node, &api), &report.run, stored_objects.collect()).await
    };
    Some(saved.await.unwrap_or_else(|error| unsaved(objects.iter().map(|it| it.display()), &error)))
}

/// Finds the objects that were deleted with their CRD or Helm release, and saves those that are still missing. `None` if there
/// is nothing to compare with, or if a restore has discarded objects on purpose.
pub async fn save_vanished_objects(context: &Context, dir: &RunDir, report: &Report) -> Option<Vanished> {
    let is_unchanged = report.state() == Some(EndState::Unchanged) && !report.is_halted();
    if is_unchanged || report.end.is_none() || report.lost().is_some_and(|lost| lost.is_from_restore) {
        return None;
    }
    let plan = dir.plan().ok()?;
    let server = context.server_of(&plan);
    let node = server.as_ref();
    let servers: Vec<ServerNode> =
        plan.servers.iter().map(|it| ServerNode { name: it.name.clone(), destination: it.ssh.clone() }).collect();
    let Compared { api, vanished, unlisted, values } = match compare_objects(dir, node, &servers).await {
        Ok(compared) => compared?,
        Err(why) => return Some(Vanished { unknown: Some(why), ..Vanished::default() }),
    };
    let missing = || vanished.iter().filter(|it| !it.recreated);
    let stored_objects =
        missing().map(|it| Stored { name: it.display(), resource: &it.resource, value: values.get(&it.key) });
    let saved = save(context, (node, &api), &format!("{}-vanished", report.run), stored_objects.collect()).await;
    let saved = saved.unwrap_or_else(|error| unsaved(missing().map(|it| it.display()), &error));
    let is_any_missing = missing().next().is_some();
    Some(Vanished { unknown: None, objects: vanished, unlisted, saved: is_any_missing.then_some(saved) })
}

fn unsaved(names: impl Iterator<Item = String>, error: &Error) -> SavedObjects {
    SavedObjects {
        left_out: names.map(|name| format!("{name}: {}", error.message)).collect(),
        ..SavedObjects::default()
    }
}

async fn save(
    context: &Context,
    (node, api): (Option<&Destination>, &Api),
    file_stem: &str,
    mut objects: Vec<Stored<'_>>,
) -> Result<SavedObjects, Error> {
    objects.sort_by_key(|it| FIRST.iter().position(|first| *first == it.resource).unwrap_or(FIRST.len()));
    let mut items = Vec::new();
    let mut left_out = Vec::new();
    let started_at = Instant::now();
    for object in objects {
        let manifest = match object.value {
            Some(_) if started_at.elapsed() >= TIME_LIMIT => {
                Err("the time limit for saving objects was reached".to_owned())
            }
            Some(value) => api.manifest_of(object.resource, value).await,
            None => Err("the node did not save its content separately".to_owned()),
        };
        match manifest {
            Ok(manifest) => items.push(manifest),
            Err(why) => left_out.push(format!("{}: {why}", object.name)),
        }
    }
    if items.is_empty() {
        return Ok(SavedObjects { left_out, ..SavedObjects::default() });
    }
    // The file may contain Secrets, so it is kept outside the run's directory, which users share with others.
    let dir = context.state.path().join("lost");
    let (path, list) =
        (dir.join(format!("{file_stem}.json")), json!({ "apiVersion": "v1", "kind": "List", "items": items }));
    let file = std::path::absolute(&path).unwrap_or_else(|_| path.clone()).display().to_string();
    durable::create_dir(&dir, 0o700)
        .and_then(|()| durable::replace(&path, format!("{list:#}\n").as_bytes(), 0o600))
        .map_err(|error| Error::refused(ErrorCode::of_io(&error), format!("could not write {file}: {error}")))?;
    Ok(SavedObjects { command: apply_command(node, &file), file, objects: items.len(), left_out })
}

/// This machine's `kubectl` may point to another cluster, so the command uses the one on the server.
fn apply_command(node: Option<&Destination>, file: &str) -> String {
    let file = shlex::try_quote(file).unwrap_or_default();
    match node.map(ToString::to_string) {
        None => format!("k3s kubectl apply -f {file}"),
        Some(node) => {
            let sudo = if node.starts_with("root@") { "" } else { "sudo " };
            let scheme = if node.contains(':') { "ssh://" } else { "" };
            format!("ssh {scheme}{node} {sudo}k3s kubectl apply -f - < {file}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_reaches_the_server_of_the_run() {
        assert_eq!(apply_command(None, "/my state/a.json"), "k3s kubectl apply -f '/my state/a.json'");
        assert_eq!(
            apply_command(Some(&"pi@shop:2222".parse().unwrap()), "/a.json"),
            "ssh ssh://pi@shop:2222 sudo k3s kubectl apply -f - < /a.json"
        );
    }
}

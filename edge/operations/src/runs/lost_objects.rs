//! Writes the user's objects that a way back has lost into one file, for `kubectl apply`. Belay never applies it.

use std::time::Duration;

use belay_facts::Destination;
use belay_journal::durable;
use belay_report_model::{LostObject, Report, SavedObjects};
use belay_runner::open_api;
use serde_json::json;
use tokio::time::Instant;

use crate::context::Context;
use crate::error::Error;

/// People wait for the report meanwhile.
const LONGEST: Duration = Duration::from_secs(120);
/// Other objects need these.
const FIRST: [&str; 3] = ["namespaces", "serviceaccounts", "persistentvolumes"];

/// `None` if the run has lost nothing that could be applied.
pub async fn save_lost_objects(context: &Context, node: Option<&Destination>, report: &Report) -> Option<SavedObjects> {
    let mut objects: Vec<&LostObject> = report.lost()?.objects.iter().filter(|it| it.can_be_applied()).collect();
    objects.sort_by_key(|it| FIRST.iter().position(|first| *first == it.resource).unwrap_or(FIRST.len()));
    objects.first()?;
    let unsaved = |error: Error| SavedObjects {
        left_out: objects.iter().map(|it| format!("{}: {}", it.display(), error.message)).collect(),
        ..SavedObjects::default()
    };
    Some(save(context, node, &report.run, &objects).await.unwrap_or_else(unsaved))
}

async fn save(
    context: &Context,
    node: Option<&Destination>,
    run: &str,
    objects: &[&LostObject],
) -> Result<SavedObjects, Error> {
    let (mut link, api) = open_api("the server", node).await?;
    let (values, begun) = (link.lost_values(run).await?.0, Instant::now());
    let (mut items, mut left_out) = (Vec::new(), Vec::new());
    for object in objects {
        let manifest = match values.get(&object.key) {
            Some(_) if begun.elapsed() >= LONGEST => Err("the time limit for saving objects was reached".to_owned()),
            Some(value) => api.manifest_of(&object.resource, value).await,
            None => Err("the node did not save its content separately".to_owned()),
        };
        match manifest {
            Ok(manifest) => items.push(manifest),
            Err(why) => left_out.push(format!("{}: {why}", object.display())),
        }
    }
    if items.is_empty() {
        return Ok(SavedObjects { left_out, ..SavedObjects::default() });
    }
    // It may hold Secrets, and people send the directory of a run to others.
    let dir = context.state.path().join("lost");
    let (path, list) = (dir.join(format!("{run}.json")), json!({ "apiVersion": "v1", "kind": "List", "items": items }));
    let file = std::path::absolute(&path).unwrap_or_else(|_| path.clone()).display().to_string();
    durable::create_dir(&dir, 0o700)
        .and_then(|()| durable::replace(&path, format!("{list:#}\n").as_bytes(), 0o600))
        .map_err(|error| Error::refused(format!("could not write {file}: {error}")))?;
    Ok(SavedObjects { command: apply_command(node, &file), file, objects: items.len(), left_out })
}

/// The `kubectl` of this machine may lead to another cluster, so the command uses that of the server.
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

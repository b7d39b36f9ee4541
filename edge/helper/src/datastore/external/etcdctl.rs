//! Queries an external etcd with `etcdctl`.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use belay_facts::DatastoreKind;
use belay_journal::durable;
use belay_wire::Fault;
use serde_json::Value;

use super::client::{self, Limit, converse};
use super::endpoint::etcd_urls;
use super::system_cas;
use super::{DatabaseReport, QUERY_TIMEOUT};
use crate::datastore::live::endpoint;
use crate::facts::discovery::Installation;
use crate::facts::launch::variables;
use crate::files::fault::{Attempt as _, failed};
use crate::files::node_paths::NodePaths;

pub(super) fn inspect(places: &NodePaths, found: &Installation, report: &mut DatabaseReport) -> Result<(), Fault> {
    let (_, status) = member_that_answers(places, found)?;
    report.version = status.get("version").and_then(Value::as_str).map(str::to_owned);
    report.revision = status.pointer("/header/revision").and_then(Value::as_u64);
    report.size = status.get("dbSize").and_then(Value::as_u64).unwrap_or(0);
    Ok(())
}

pub(super) fn save(places: &NodePaths, found: &Installation, to: &Path, within: Duration) -> Result<(), Fault> {
    let (url, _) = member_that_answers(places, found)?;
    let mut save = command(places, found, &url)?;
    save.arg(format!("--command-timeout={}s", within.as_secs())).args(["snapshot", "save"]).arg(to);
    converse(&mut save, Limit::of(within), |_| Ok(()))
        .map_err(|fault| failed(format!("the etcd at {url} returned no snapshot: {}", fault.message)))?;
    let synced = File::open(to).and_then(|file| file.sync_all()).and_then(|()| durable::sync_parent(to));
    synced.attempt(|| format!("{} could not be synced to disk", to.display()))
}

/// The first member that knows a leader, with its status. Any other may be far behind.
fn member_that_answers(places: &NodePaths, found: &Installation) -> Result<(String, Value), Fault> {
    let mut problems = Vec::new();
    for url in etcd_urls(&endpoint(found).unwrap_or_default()) {
        let mut ask = command(places, found, &url)?;
        let status = converse(ask.args(["endpoint", "status", "--write-out=json"]), Limit::of(QUERY_TIMEOUT), |talk| {
            let answer: Value = serde_json::from_slice(talk.next_line()?.unwrap_or_default()).unwrap_or_default();
            Ok(answer.pointer("/0/Status").cloned().unwrap_or_default())
        });
        match status {
            Ok(status) if status.get("leader").is_some_and(|leader| leader != 0) => return Ok((url, status)),
            Ok(_) => problems.push(format!("{url} has no leader")),
            Err(fault) => problems.push(format!("{url}: {}", fault.message)),
        }
    }
    Err(failed(format!("no member of the external etcd responds: {}", problems.join("; "))))
}

fn command(places: &NodePaths, found: &Installation, url: &str) -> Result<Command, Fault> {
    let etcdctl = client::find(places, DatastoreKind::ExternalEtcd)?;
    let mut command = Command::new(etcdctl);
    command.env_clear().env("ETCDCTL_API", "3").arg(format!("--endpoints={url}"));
    command.envs(
        variables(&found.unit, &mut Vec::new())
            .into_iter()
            .filter(|(name, _)| system_cas::VARIABLES.contains(&name.as_str())),
    );
    for (flag, option) in [("datastore-cafile", "cacert"), ("datastore-certfile", "cert"), ("datastore-keyfile", "key")]
    {
        if let Some(file) = found.config.last(flag).filter(|file| !file.is_empty()) {
            command.arg(format!("--{option}={}", found.data_dir.join("server").join(file).display()));
        }
    }
    Ok(command)
}

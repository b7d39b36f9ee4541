//! The facts about a server's datastore. K3s may write to it concurrently, at any rate (ADR 0045).

use std::fs;
use std::path::Path;
use std::time::Duration;

use belay_facts::{BootstrapFacts, DatastoreFacts, DatastoreKind, TokenFit, Unread};
use belay_wire::Fault;

use crate::datastore::bootstrap::{self, Row};
use crate::datastore::growth::growth;
use crate::datastore::home::{Home, SQLITE, is_old_etcd};
use crate::datastore::live::{datastore_kind, live_home, open_instead, other_file};
use crate::datastore::mark::is_of_datastore;
use crate::datastore::sqlite::{Database, DatabaseError};
use crate::datastore::{etcd, external};
use crate::facts::discovery::Installation;
use crate::facts::history::History;
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::files::tree::{files_below, size_of};

/// Time limits for SQLite's integrity check. The write-ahead log grows while a reader is active, so the short limit applies while K3s is
/// running. `prove-backup` checks the copy, and takes as long as it needs.
const SHORT_CHECK: Duration = Duration::from_secs(1);
const LONG_CHECK: Duration = Duration::from_secs(20);

const DATASTORE: &str = "node.datastore";
const BOOTSTRAP: &str = "node.datastore.bootstrap";

pub(crate) fn datastore_facts(
    places: &NodePaths,
    found: &Installation,
    unread: &mut Vec<Unread>,
) -> Option<DatastoreFacts> {
    let (kind, home) = (datastore_kind(found), live_home(found));
    let mut facts = DatastoreFacts {
        kind: if kind.is_embedded() { kind } else { DatastoreKind::External },
        external: None,
        path: None,
        size: 0,
        other_files: kind.is_embedded().then(|| size_of_other_files(places, found, &home, kind)).flatten(),
        integrity: None,
        revision: None,
        keys: None,
        etcd: None,
        bootstrap: None,
        growth: growth(places, found, kind),
        endpoint_file: other_file(found),
        apart: home.relocated_dir(places, kind).map(|dir| dir.to_string_lossy().into_owned()),
        no_way_back: home.rollback_blocker(places, kind),
        open_instead: open_instead(places, found, &home, kind),
    };
    let rows =
        match kind {
            DatastoreKind::External => None,
            DatastoreKind::Postgres | DatastoreKind::Mysql | DatastoreKind::ExternalEtcd => {
                let (external, report) = external::inspect(places, found, kind);
                if external.missing_client.is_none() && external.problem.is_none() && external.version.is_none() {
                    unread.push(Unread::new(
                        DATASTORE,
                        format!("needs root: the database {} was not queried", external.address),
                        None,
                    ));
                }
                unread.extend(external.problem.iter().map(|why| {
                    Unread::new(BOOTSTRAP, why, Some("Check again when the database responds.".to_owned()))
                }));
                (facts.external, facts.size, facts.revision) = (Some(external), report.size, report.revision);
                report.bootstrap
            }
            DatastoreKind::Etcd => read_etcd(places, found, &mut facts, unread),
            DatastoreKind::Sqlite if !home.at(SQLITE).is_file() => {
                unread.push(Unread::new(
                    DATASTORE,
                    format!("there is no datastore at {}", home.at(SQLITE).display()),
                    see_log(found),
                ));
                return None;
            }
            DatastoreKind::Sqlite => {
                let read = read_sqlite(found, &home, &mut facts);
                if let Some(damage) = read.as_ref().err().filter(|error| error.is_damage()) {
                    facts.integrity = Some(damage.to_string());
                }
                read.map_err(|error| unread.push(Unread::new(DATASTORE, error.to_string(), see_log(found)))).ok()
            }
        };
    match rows.map(|rows| bootstrap::facts(&found.config, &found.data_dir.join("server"), kind, &rows)) {
        Some(Ok(bootstrap)) => facts.bootstrap = Some(bootstrap),
        Some(Err(why)) => unread.push(unknown_token(why, "Make the token file readable again.")),
        None => {}
    }
    Some(facts)
}

/// The size of what `keep` copies besides the datastore. `None` if it cannot be read, as without root.
fn size_of_other_files(places: &NodePaths, found: &Installation, home: &Home, kind: DatastoreKind) -> Option<u64> {
    let (history, mounts) = (History::of(&found.config, home.server()), home.mounted(places));
    let has_datastore = home.relocated_dir(places, kind).is_none();
    let left_out = |name: &Path| {
        history.contains(name)
            || is_old_etcd(name)
            || has_datastore && is_of_datastore(kind, name)
            || mounts.iter().any(|mount| Path::new(mount) == name)
    };
    Some(files_below(home.server(), &left_out).ok()?.values().sum())
}

fn see_log(found: &Installation) -> Option<String> {
    Some(format!("See whether K3s can read it: `journalctl -u {} -n 50`. Then check again.", found.unit.name))
}

fn unknown_token(why: &str, fix: &str) -> Unread {
    Unread::new(
        BOOTSTRAP,
        format!("the token could not be verified against the datastore: {why}"),
        Some(fix.to_owned()),
    )
}

/// Returns the rows with the cluster's keys.
fn read_etcd(
    places: &NodePaths,
    found: &Installation,
    facts: &mut DatastoreFacts,
    unread: &mut Vec<Unread>,
) -> Option<Vec<Row>> {
    let server = found.data_dir.join("server");
    let dir = server.join("db/etcd");
    facts.size = fs::canonicalize(&dir).map_or(0, |dir| size_of(&dir));
    facts.path = Some(dir.to_string_lossy().into_owned());
    match etcd::facts(&server) {
        Ok(etcd) => facts.etcd = Some(etcd),
        Err(error) => unread.push(Unread::new("node.datastore.etcd", error.to_string(), see_log(found))),
    }
    if facts.etcd.as_ref().is_some_and(|etcd| etcd.healthy.is_none()) {
        let fix = "Check again when K3s is running. If `etcd-arg` sets `listen-metrics-urls`, add \
                   http://127.0.0.1:2381 to it.";
        let why = "etcd did not respond at http://127.0.0.1:2381/health";
        unread.push(Unread::new("node.datastore.etcd.healthy", why, Some(fix.to_owned())));
    }
    let query_result =
        if found.unit.is_down() { Err("K3s is down".to_owned()) } else { etcd::ask_content(places, &server) };
    let content = query_result.or_else(|query_error| match etcd::content(&server) {
        Ok(Some(content)) => Ok(content),
        Ok(None) => {
            facts.bootstrap = Some(BootstrapFacts { token: TokenFit::Unread, differing: None });
            let why =
                format!("etcd could not be queried ({query_error}), and its file is too large or too busy to be read");
            Err(unknown_token(&why, "Check again when K3s is running and curl is installed."))
        }
        Err(error) => Err(Unread::new(BOOTSTRAP, error.to_string(), see_log(found))),
    });
    let content = content.map_err(|why| unread.push(why)).ok()?;
    (facts.revision, facts.keys, facts.integrity) = (Some(content.revision), Some(content.keys), content.integrity);
    Some(content.bootstrap)
}

/// Returns the rows with the cluster's keys. Each statement sees a consistent view, even while K3s writes.
fn read_sqlite(found: &Installation, home: &Home, facts: &mut DatastoreFacts) -> Result<Vec<Row>, DatabaseError> {
    let size = |part| fs::metadata(home.at(format!("{SQLITE}{part}"))).map_or(0, |meta| meta.len());
    facts.size = size("") + size("-wal");
    facts.path = Some(home.at(SQLITE).to_string_lossy().into_owned());
    let database = Database::read_only(&home.at(SQLITE))?;
    facts.revision = Some(database.revision()?);
    facts.integrity =
        database.quick_check(if found.unit.active_state == "active" { SHORT_CHECK } else { LONG_CHECK })?;
    facts.keys = Some(database.keys()?);
    database.below(bootstrap::PREFIX)
}

/// Runs the full integrity check, which takes too long for the facts. For etcd, it completes only if the file is small and rarely written.
pub(crate) fn integrity(places: &NodePaths) -> Result<Option<String>, Fault> {
    let found = Installation::find(places)?.ok_or_else(|| refused("no systemd unit on this node runs a K3s server"))?;
    if datastore_kind(&found) == DatastoreKind::Etcd {
        return match etcd::content(&found.data_dir.join("server")) {
            Err(etcd::StoreError::Bolt(damage @ etcd::BoltError::Damaged { .. })) => Ok(Some(damage.to_string())),
            read => Ok(read.attempt(|| "the datastore could not be checked")?.and_then(|content| content.integrity)),
        };
    }
    let database = Database::read_only(&live_home(&found).at(SQLITE));
    database.and_then(|database| database.quick_check(LONG_CHECK)).attempt(|| "the datastore could not be checked")
}

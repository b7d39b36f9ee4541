//! An external datastore: PostgreSQL, MySQL, MariaDB or etcd. The helper has no TLS support, so it queries each database with that
//! database's own client, using the credentials of K3s (ADR 0042).

mod client;
mod endpoint;
mod etcdctl;
mod exchange;
mod mysql;
mod postgres;
mod refusal;
mod rows;
mod sql;
mod system_cas;

use std::path::Path;
use std::time::Duration;

use belay_facts::{DatastoreKind, ExternalFacts};
use belay_wire::Fault;

use crate::datastore::bootstrap::Row;
use crate::datastore::live::endpoint;
use crate::facts::discovery::Installation;
use crate::facts::launch::variables;
use crate::facts::servers::addresses;
use crate::files::fault::refused;
use crate::files::node_paths::NodePaths;

pub(crate) use endpoint::{LEFT_OUT, kind_of, without_passwords};
pub(crate) use exchange::Exchange;
pub(crate) use refusal::refusal;
pub(crate) use sql::Sql;

/// The timeout for reading the facts.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);

/// What the database reports about itself and the cluster's data.
#[derive(Default)]
pub(crate) struct DatabaseReport {
    version: Option<String>,
    lacks: Vec<String>,
    api_servers: Vec<String>,
    ids_left: Option<u64>,
    behind_pooler: bool,
    unsupported: Vec<String>,
    pub revision: Option<u64>,
    pub size: u64,
    /// The rows with the cluster's keys; `None` if they were not read.
    pub bootstrap: Option<Vec<Row>>,
}

/// Reads the facts. Without root it sends no queries, because the credential files may be unreadable.
pub(crate) fn inspect(
    places: &NodePaths,
    found: &Installation,
    kind: DatastoreKind,
) -> (ExternalFacts, DatabaseReport) {
    let missing_client = client::find(places, kind).err().map(|fault| fault.message);
    let mut report = DatabaseReport::default();
    let query_result = match kind {
        _ if missing_client.is_some() || !rustix::process::geteuid().is_root() => Ok(()),
        DatastoreKind::ExternalEtcd => etcdctl::inspect(places, found, &mut report),
        _ => Sql::of(places, found, "check").and_then(|sql| sql.inspect(&mut report)),
    };
    let variables = variables(&found.unit, &mut Vec::new());
    let migration =
        variables.iter().rfind(|(name, _)| name == "KINE_SCHEMA_MIGRATION").filter(|_| kind.is_sql_server());
    let facts = ExternalFacts {
        kind,
        address: endpoint::address(&endpoint(found).unwrap_or_default()),
        version: report.version.take(),
        missing_client,
        problem: query_result.err().map(|fault| fault.message),
        lacks: std::mem::take(&mut report.lacks),
        api_servers: std::mem::take(&mut report.api_servers),
        ids_left: report.ids_left,
        behind_pooler: report.behind_pooler,
        host_addresses: host_addresses(places, &endpoint(found).unwrap_or_default()),
        unsupported: std::mem::take(&mut report.unsupported),
        schema_migration: migration.and_then(|(_, value)| value.parse().ok()).filter(|level| *level > 0),
    };
    (facts, report)
}

fn host_addresses(places: &NodePaths, endpoint: &str) -> Vec<String> {
    let Some(host) = endpoint::only_host(endpoint) else { return Vec::new() };
    if let Ok(address) = host.parse::<std::net::IpAddr>() {
        return vec![address.to_string()];
    }
    addresses(places, &format!("{host}:0")).into_iter().flatten().map(|address| address.ip().to_string()).collect()
}

/// Writes a consistent copy to a new file, in the format of the matching embedded datastore. `progress` gets the number of rows so far.
pub(crate) fn save(
    places: &NodePaths,
    (found, kind): (&Installation, DatastoreKind),
    to: &Path,
    within: Duration,
    progress: &mut dyn FnMut(u64),
) -> Result<(), Fault> {
    match kind {
        DatastoreKind::Postgres | DatastoreKind::Mysql => {
            rows::save(&Sql::of(places, found, "backup")?, sql::KINE, to, within, progress)
        }
        DatastoreKind::ExternalEtcd => etcdctl::save(places, found, to, within),
        _ if found.config.unmasked().is_on("disable-etcd") => {
            Err(refused("this server runs only the control plane: specify an etcd server with --node"))
        }
        _ => Err(refused("Belay does not support this kind of external datastore")),
    }
}

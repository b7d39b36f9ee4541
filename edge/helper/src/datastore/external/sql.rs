//! An SQL database with kine's table, and the credentials that K3s uses for it. `postgres.rs` and `mysql.rs` contain the dialects.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use belay_facts::DatastoreKind;
use belay_wire::Fault;

use super::client::{self, ClientPipes, Limit, converse};
use super::endpoint::{self, Settings};
use super::mysql::Mysql;
use super::postgres::Postgres;
use super::system_cas::system_cas;
use super::{DatabaseReport, QUERY_TIMEOUT};
use crate::datastore::bootstrap::PREFIX;
use crate::datastore::live;
use crate::facts::discovery::Installation;
use crate::facts::launch::variables;
use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::memory_file::MemoryFile;
use crate::files::node_paths::NodePaths;

pub(super) const KINE: &str = "kine";
/// The setting that holds the path of a file with the system's CAs.
pub(super) const SYSTEM_CAS: &str = "system-cas";
/// Each running API server renews a key under this prefix.
const API_LEASES: &str = "/registry/masterleases/";

/// The statements for one kind of database. Each returns lines of tab-separated fields. Table names are passed unquoted.
pub(super) trait Dialect {
    /// Sets the client's arguments and credentials. The client reads the returned files, so that no password appears on a command line.
    fn prepare(&self, client: &mut Command) -> Result<Vec<MemoryFile>, Fault>;
    /// The table name as it must appear in a statement.
    fn table(&self, name: &str) -> String;
    /// SQL expressions that encode a column as hex, and that decode hex to a blob or to text.
    fn hex_of(&self, column: &str) -> String;
    fn blob(&self, hex: &str) -> String;
    fn text(&self, hex: &str) -> String;
    /// A statement that streams the result of a query from a consistent view of the table.
    fn stream(&self, query: &str) -> String;
    /// A query that returns the version, followed by lines for [`Self::lacks`].
    fn privileges_query(&self) -> String;
    fn lacks(&self, lines: &[String]) -> Vec<String>;
    fn size_query(&self) -> String;
    /// Checks for setups that are known to cause problems for kine.
    fn find_known_problems(&self, sql: &Sql, report: &mut DatabaseReport) -> Result<(), Fault>;
    /// A query that returns one line if kine's IDs have 32 bits.
    fn short_ids_query(&self) -> String;
    /// A query that returns one line if the table exists.
    fn table_exists_query(&self, table: &str) -> String;
    /// A query that returns a line for each session that may belong to kine, with its number and origin.
    fn kine_sessions_query(&self) -> String;
    /// The statement that an administrator runs to terminate a session.
    fn end_session(&self, number: &str) -> String;
    /// Terminates the sessions that an earlier attempt of this run has left, because they may hold locks.
    fn end_own_sessions(&self) -> String;
    /// Creates an empty table for rows. `has_kine` says whether kine's table exists.
    fn create(&self, table: &str, has_kine: bool) -> String;
    /// Atomically moves the rows of kine's table to `before`, and the rows of `new` to kine's table. The next ID follows `revision`.
    fn exchange(&self, new: &str, before: &str, revision: u64) -> String;
}

pub(crate) struct Sql {
    pub(super) dialect: Box<dyn Dialect>,
    program: PathBuf,
    /// The working directory of K3s, against which relative paths in the endpoint are resolved.
    server: PathBuf,
    address: String,
    _system_cas: MemoryFile,
}

impl Sql {
    /// The database that K3s is configured to use. `session` is the session name that database administrators see.
    pub(crate) fn of(places: &NodePaths, found: &Installation, session: &str) -> Result<Self, Fault> {
        let named = live::endpoint(found).unwrap_or_default();
        let (kind, mut settings) = (endpoint::kind_of(&named), login(found)?);
        let cas = system_cas(&variables(&found.unit, &mut Vec::new()).into_iter().collect());
        let cas = MemoryFile::with(cas.as_bytes())
            .attempt(|| "the system's CAs could not be passed to the database client")?;
        settings.insert(SYSTEM_CAS.to_owned(), cas.path().to_string_lossy().into_owned());
        let server = Some(found.data_dir.join("server")).filter(|dir| dir.is_dir()).unwrap_or_else(|| "/".into());
        let dialect: Box<dyn Dialect> = match kind {
            DatastoreKind::Postgres => Box::new(Postgres::new(settings, found, &server, session)),
            _ => Box::new(Mysql(settings)),
        };
        Ok(Self {
            dialect,
            program: client::find(places, kind)?,
            server,
            address: endpoint::address(&named),
            _system_cas: cas,
        })
    }

    /// Runs the client. `doing` completes "the database … could not".
    pub(super) fn converse<T>(
        &self,
        doing: &str,
        limit: Limit,
        talk: impl FnOnce(&mut ClientPipes) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut client = Command::new(&self.program);
        client
            .env_clear()
            .envs([("LC_ALL", "C"), ("HOME", "/root"), ("PATH", "/usr/bin:/bin")])
            .current_dir(&self.server);
        let talked = self.dialect.prepare(&mut client).and_then(|_files| converse(&mut client, limit, talk));
        talked.map_err(|fault| Fault {
            message: format!("the database {} could not {doing}: {}", self.address, fault.message),
            ..fault
        })
    }

    /// Runs a few statements and returns the lines of their output.
    pub(super) fn ask(&self, doing: &str, statements: &str, within: Duration) -> Result<Vec<String>, Fault> {
        self.converse(doing, Limit::of(within), |talk| {
            talk.send(statements)?;
            let mut lines = Vec::new();
            while let Some(line) = talk.next_line()? {
                lines.push(String::from_utf8_lossy(line).into_owned());
            }
            Ok(lines)
        })
    }

    pub(super) fn number(&self, query: &str, within: Duration) -> Result<u64, Fault> {
        let lines = self.ask("be read", query, within)?;
        let number = lines.first().and_then(|line| line.parse().ok());
        number.ok_or_else(|| failed(format!("the database {} did not return a number", self.address)))
    }

    pub(super) fn has(&self, table: &str) -> Result<bool, Fault> {
        Ok(!self.ask("be read", &self.dialect.table_exists_query(table), QUERY_TIMEOUT)?.is_empty())
    }

    /// The highest id in a table.
    pub(super) fn revision(&self, table: &str) -> Result<u64, Fault> {
        self.number(&format!("SELECT COALESCE(MAX(id), 0) FROM {};\n", self.dialect.table(table)), QUERY_TIMEOUT)
    }

    /// Fills in `report` with as much as the database reports.
    pub(super) fn inspect(&self, report: &mut DatabaseReport) -> Result<(), Fault> {
        let lines = self.ask("be reached", &self.dialect.privileges_query(), QUERY_TIMEOUT)?;
        report.version = lines.first().cloned();
        report.lacks = self.dialect.lacks(lines.get(1..).unwrap_or_default());
        let revision = *report.revision.insert(self.revision(KINE)?);
        let has_short_ids = !self.ask("be read", &self.dialect.short_ids_query(), QUERY_TIMEOUT)?.is_empty();
        report.ids_left = has_short_ids.then(|| u64::from(i32::MAX.unsigned_abs()).saturating_sub(revision));
        report.size = self.number(&self.dialect.size_query(), QUERY_TIMEOUT)?;
        let (kine, value) = (self.dialect.table(KINE), self.dialect.hex_of("value"));
        let query = format!(
            "SELECT name, {value} FROM {kine} WHERE deleted = 0 AND id IN \
             (SELECT MAX(id) FROM {kine} WHERE name LIKE '{PREFIX}%' OR name LIKE '{API_LEASES}%' GROUP BY name);\n"
        );
        let row = |line: &String| {
            let (name, value) = line.split_once('\t')?;
            Some((name.to_owned(), hex::decode(value).unwrap_or_default()))
        };
        let mut rows: Vec<_> = self.ask("be read", &query, QUERY_TIMEOUT)?.iter().filter_map(row).collect();
        report.api_servers =
            rows.iter().filter_map(|(name, _)| Some(name.strip_prefix(API_LEASES)?.to_owned())).collect();
        rows.retain(|(name, _)| name.starts_with(PREFIX));
        report.bootstrap = Some(rows);
        // These are only warnings, so a server that hides its settings is no reason to refuse.
        let _ = self.dialect.find_known_problems(self, report);
        Ok(())
    }
}

/// The endpoint, with the files that K3s' flags add to it.
pub(super) fn login(found: &Installation) -> Result<Settings, Fault> {
    let named = live::endpoint(found).unwrap_or_default();
    let mut settings =
        endpoint::settings(&named).map_err(|why| refused(format!("`datastore-endpoint` is invalid: {why}")))?;
    let flags =
        [("datastore-cafile", "sslrootcert"), ("datastore-certfile", "sslcert"), ("datastore-keyfile", "sslkey")];
    for (flag, name) in flags {
        if let Some(file) = found.config.last(flag).filter(|file| !file.is_empty() && !settings.contains_key(name)) {
            settings.insert(name.to_owned(), file.to_owned());
            settings.entry("sslmode".to_owned()).or_insert_with(|| "verify-full".to_owned());
        }
    }
    Ok(settings)
}

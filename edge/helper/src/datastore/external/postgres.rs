//! Queries PostgreSQL with `psql`.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use belay_wire::Fault;

use super::endpoint::Settings;
use super::rows::COLUMNS;
use super::sql::{Dialect, SYSTEM_CAS, Sql};
use super::{DatabaseReport, QUERY_TIMEOUT};
use crate::facts::discovery::Installation;
use crate::facts::launch::variables;
use crate::files::fault::Attempt as _;
use crate::files::memory_file::MemoryFile;

/// The parameters that decide where and as whom kine logs in, with libpq's variable for each.
const VARIABLES: [(&str, &str); 16] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("service", "PGSERVICE"),
    ("servicefile", "PGSERVICEFILE"),
    ("options", "PGOPTIONS"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslsni", "PGSSLSNI"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
];

/// The indexes that kine creates at each start. Servers that start at the same time would conflict while creating them.
const INDEXES: [(&str, &str, &str); 6] = [
    ("", "kine_name_index", "name"),
    ("", "kine_name_id_index", "name, id"),
    ("", "kine_id_deleted_index", "id, deleted"),
    ("", "kine_prev_revision_index", "prev_revision"),
    ("UNIQUE", "kine_name_prev_revision_uindex", "name, prev_revision"),
    ("", "kine_list_query_index", "name, id DESC, deleted"),
];

/// Selects kine's sessions. A connection pooler may rename them, so every session of this user counts, except Belay's.
const KINES: &str = "pg_stat_activity WHERE datname = current_database() AND usename = session_user \
    AND backend_type = 'client backend' AND application_name NOT LIKE 'belay %' AND pid <> pg_backend_pid()";

pub(super) struct Postgres {
    /// The environment variables for libpq. The password and the key are passed in files instead.
    variables: BTreeMap<&'static str, String>,
    password: Option<String>,
    key: Option<std::path::PathBuf>,
}

impl Postgres {
    pub(super) fn new(mut settings: Settings, found: &Installation, server: &Path, session: &str) -> Self {
        let of_unit: BTreeMap<String, String> = variables(&found.unit, &mut Vec::new()).into_iter().collect();
        let value = |(name, variable): (&str, &'static str)| {
            Some((variable, settings.remove(name).or_else(|| of_unit.get(variable).cloned())?))
        };
        let mut variables: BTreeMap<&str, String> = VARIABLES.into_iter().filter_map(value).collect();
        // kine's driver sends the parameters that it does not know to the server. These two decide which table it finds.
        for name in ["search_path", "role"] {
            if let Some(value) = settings.get(name) {
                let value = value.replace('\\', "\\\\").replace(' ', "\\ ");
                variables.entry("PGOPTIONS").or_default().push_str(&format!(" -c {name}={value}"));
            }
        }
        if variables.get("PGSSLROOTCERT").is_some_and(|file| file == "system") {
            variables.insert("PGSSLMODE", "verify-full".to_owned());
        }
        let verifies = variables.get("PGSSLMODE").is_some_and(|mode| mode.starts_with("verify"));
        let has_cas = variables.get("PGSSLROOTCERT").is_some_and(|file| file != "system");
        if verifies && !has_cas && !Path::new("/root/.postgresql/root.crt").exists() {
            variables.extend(settings.remove(SYSTEM_CAS).map(|file| ("PGSSLROOTCERT", file)));
        }
        variables.insert("PGCONNECT_TIMEOUT", "5".to_owned());
        variables.insert("PGAPPNAME", format!("belay {session}"));
        let (password, key) =
            (variables.remove("PGPASSWORD"), variables.remove("PGSSLKEY").map(|key| server.join(key)));
        Self { variables, password, key }
    }
}

fn columns(id: &str) -> String {
    format!(
        "(id {id}, name text COLLATE \"C\", created integer, deleted integer, create_revision bigint, prev_revision bigint, \
         lease integer, value bytea, old_value bytea)"
    )
}

impl Dialect for Postgres {
    fn prepare(&self, client: &mut Command) -> Result<Vec<MemoryFile>, Fault> {
        client.args(["--no-psqlrc", "--no-password", "--quiet", "--no-align", "--tuples-only", "--field-separator=\t"]);
        client.arg("--set=ON_ERROR_STOP=1").envs(&self.variables);
        let password =
            self.password.as_ref().map(|it| format!("*:*:*:*:{}\n", it.replace('\\', "\\\\").replace(':', "\\:")));
        // libpq refuses a key that others may read, and kine's driver does not.
        let key = self
            .key
            .as_ref()
            .map(|path| std::fs::read(path).attempt(|| format!("{} could not be read", path.display())));
        let mut files = Vec::new();
        for (variable, content) in [("PGPASSFILE", password.map(String::into_bytes)), ("PGSSLKEY", key.transpose()?)] {
            let Some(content) = content else { continue };
            let file = MemoryFile::with(&content).attempt(|| "its credentials could not be passed to psql")?;
            client.env(variable, file.path());
            files.push(file);
        }
        Ok(files)
    }

    fn table(&self, name: &str) -> String {
        name.to_owned()
    }

    fn hex_of(&self, column: &str) -> String {
        let bytes = if column == "name" { "convert_to(name, 'UTF8')" } else { column };
        format!("encode({bytes}, 'hex')")
    }

    fn blob(&self, hex: &str) -> String {
        format!("decode('{hex}', 'hex')")
    }

    fn text(&self, hex: &str) -> String {
        format!("convert_from({}, 'UTF8')", self.blob(hex))
    }

    fn stream(&self, query: &str) -> String {
        // psql would hold the result of a plain query in memory.
        format!("BEGIN;\nSET LOCAL statement_timeout = 0;\nCOPY ({query}) TO STDOUT WITH (NULL 'NULL');\nCOMMIT;\n")
    }

    fn privileges_query(&self) -> String {
        "SELECT split_part(current_setting('server_version'), ' ', 1);\n\
         SELECT 'a writable database (this is a standby)' WHERE pg_is_in_recovery();\n\
         SELECT 'CREATE on its schema' WHERE NOT COALESCE(has_schema_privilege(current_schema(), 'CREATE'), false);\n\
         SELECT 'ownership of the table kine' FROM pg_class WHERE oid = to_regclass('kine') \
         AND NOT pg_has_role(relowner, 'USAGE');\n"
            .to_owned()
    }

    fn lacks(&self, lines: &[String]) -> Vec<String> {
        lines.to_vec()
    }

    fn size_query(&self) -> String {
        // PostgreSQL compresses long values, so a backup may be larger than the table.
        "SELECT COALESCE(SUM(200 + COALESCE(octet_length(value), 0) + COALESCE(octet_length(old_value), 0)), 0) FROM kine;\n"
            .to_owned()
    }

    /// Detects a connection pooler: without one, each connection starts a new session. A different port or address would not be conclusive,
    /// because a plain proxy also causes that.
    fn find_known_problems(&self, sql: &Sql, report: &mut DatabaseReport) -> Result<(), Fault> {
        let read_only =
            "SELECT name || '=' || setting FROM pg_settings WHERE name = 'transaction_read_only' AND setting = 'on';\n";
        report.unsupported = sql.ask("be read", read_only, QUERY_TIMEOUT)?;
        let time = |column: &str| {
            let query = format!(
                "SELECT (extract(epoch FROM {column}) * 1000000)::bigint FROM pg_stat_activity WHERE pid = pg_backend_pid();\n"
            );
            sql.number(&query, QUERY_TIMEOUT)
        };
        let before_connecting = time("now()")?;
        report.behind_pooler = time("backend_start")? < before_connecting;
        Ok(())
    }

    fn short_ids_query(&self) -> String {
        "SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass('kine') AND attname = 'id' AND attlen = 4;\n"
            .to_owned()
    }

    fn table_exists_query(&self, table: &str) -> String {
        format!("SELECT 1 WHERE to_regclass('{table}') IS NOT NULL;\n")
    }

    fn kine_sessions_query(&self) -> String {
        format!("SELECT pid, COALESCE(host(client_addr), 'localhost') FROM {KINES};\n")
    }

    fn end_session(&self, number: &str) -> String {
        format!("SELECT pg_terminate_backend({number});")
    }

    fn end_own_sessions(&self) -> String {
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND usename = session_user \
         AND application_name = current_setting('application_name') AND pid <> pg_backend_pid();\n"
            .to_owned()
    }

    fn create(&self, table: &str, _: bool) -> String {
        format!("CREATE TABLE {table} {};\n", columns("bigint PRIMARY KEY"))
    }

    /// Keeps the same table, with its owner and grants. Unlike `setval`, `ALTER SEQUENCE` is part of the transaction.
    fn exchange(&self, new: &str, before: &str, revision: u64) -> String {
        let index =
            |(unique, name, columns)| format!("CREATE {unique} INDEX IF NOT EXISTS {name} ON kine ({columns});\n");
        let (kine, indexes) = (columns("bigserial PRIMARY KEY"), INDEXES.map(index).concat());
        let next = revision.saturating_add(1);
        format!(
            "BEGIN;\nSET LOCAL statement_timeout = 0;\nSET LOCAL lock_timeout = '30s';\nSET LOCAL synchronous_commit = on;\n\
             CREATE TABLE IF NOT EXISTS kine {kine};\n\
             LOCK TABLE kine IN ACCESS EXCLUSIVE MODE;\n\
             CREATE TABLE {before} AS TABLE kine;\n\
             TRUNCATE kine;\n\
             INSERT INTO kine ({COLUMNS}) SELECT {COLUMNS} FROM {new} ORDER BY id;\n\
             {indexes}\
             DROP TABLE {new};\n\
             DO $$ BEGIN\n\
             EXECUTE format('ALTER SEQUENCE %s RESTART WITH {next}', pg_get_serial_sequence('kine', 'id'));\n\
             IF EXISTS (SELECT FROM {KINES}) THEN RAISE 'kine has connected in the meantime'; END IF;\n\
             END $$;\n\
             ANALYZE kine;\n\
             COMMIT;\n"
        )
    }
}

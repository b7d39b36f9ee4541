//! Queries MySQL and MariaDB, with the client of either.
//!
//! Belay selects no database in its sessions, and qualifies each table name instead. That distinguishes its sessions from kine's.

use std::process::Command;

use belay_wire::Fault;

use super::endpoint::Settings;
use super::sql::{Dialect, KINE, SYSTEM_CAS, Sql};
use super::{DatabaseReport, QUERY_TIMEOUT};
use crate::files::fault::Attempt as _;
use crate::files::memory_file::MemoryFile;

/// The privileges that a restore needs.
const RIGHTS: [&str; 6] = ["SELECT", "INSERT", "DELETE", "CREATE", "ALTER", "DROP"];

/// The table definition includes the indexes, because kine does not add them to an existing table.
const DEFINITION: &str = "(id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, name VARCHAR(630) CHARACTER SET ascii, \
    created INTEGER, deleted INTEGER, create_revision BIGINT UNSIGNED, prev_revision BIGINT UNSIGNED, lease INTEGER, \
    value MEDIUMBLOB, old_value MEDIUMBLOB, INDEX kine_name_index (name), INDEX kine_name_id_index (name, id), \
    INDEX kine_id_deleted_index (id, deleted), INDEX kine_prev_revision_index (prev_revision), \
    UNIQUE INDEX kine_name_prev_revision_uindex (name, prev_revision))";

pub(super) struct Mysql(pub Settings);

impl Mysql {
    fn database(&self) -> &str {
        self.0.get("dbname").map_or("", String::as_str)
    }

    /// The name of the database as an SQL string expression.
    fn schema(&self) -> String {
        self.text(&hex::encode(self.database()))
    }

    /// A parameter of the endpoint sets the variable of that name for kine's sessions.
    fn unsupported(&self, variables: &[String]) -> Vec<String> {
        let unsupported = |line: &String| {
            let (name, value) = line.split_once('\t')?;
            let value = self.0.get(name).map_or(value, String::as_str);
            let is_bad = match name {
                "auto_increment_increment" => value != "1",
                // MariaDB 12 has several modes of `read_only`.
                _ => {
                    value != "0"
                        && !value.trim_matches('\'').eq_ignore_ascii_case("off")
                        && !value.eq_ignore_ascii_case("false")
                }
            };
            is_bad.then(|| format!("{name}={value}"))
        };
        variables.iter().filter_map(unsupported).collect()
    }

    /// The two clients have different TLS options. Each ignores the other's, because they are prefixed with `loose-`.
    fn options(&self) -> String {
        let get = |name: &str| self.0.get(name).cloned();
        // In kine's current driver, these two values disable the verification that the TLS flags of K3s would enable.
        let is_lax = get("tls").is_some_and(|tls| ["skip-verify", "preferred"].contains(&tls.to_lowercase().as_str()));
        let get = |name: &str| get(name).filter(|_| !is_lax || !["sslmode", "sslrootcert"].contains(&name));
        let (mode, mariadb) = match (get("sslmode").or_else(|| get("tls")).unwrap_or_default().to_lowercase()).as_str()
        {
            "" | "false" | "0" => ("DISABLED", "loose-skip-ssl"),
            "preferred" => ("PREFERRED", "loose-ssl\nloose-skip-ssl-verify-server-cert"),
            "skip-verify" => ("REQUIRED", "loose-ssl\nloose-skip-ssl-verify-server-cert"),
            _ => ("VERIFY_IDENTITY", "loose-ssl\nloose-ssl-verify-server-cert"),
        };
        let cas = get("sslrootcert").or_else(|| get(SYSTEM_CAS).filter(|_| mode == "VERIFY_IDENTITY"));
        let protocol = if self.0.contains_key("socket") { "socket" } else { "tcp" };
        let login = ["user", "password", "host", "port", "socket"].map(|name| (name, get(name)));
        let files = [("ssl-ca", cas), ("ssl-cert", get("sslcert")), ("ssl-key", get("sslkey"))];
        let line = |(name, value): (&str, Option<String>)| {
            let value = value?.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            Some(format!("{name}=\"{value}\"\n"))
        };
        let lines: String = login.into_iter().chain(files).filter_map(line).collect();
        format!(
            "[client]\n{lines}protocol={protocol}\nloose-ssl-mode={mode}\n{mariadb}\nloose-get-server-public-key\n\
             loose-skip-print-query-on-error\n"
        )
    }
}

/// Whether a name matches the pattern of a grant, in which `_` and `%` are wildcards unless escaped with a backslash.
fn fits(pattern: &[u8], name: &[u8]) -> bool {
    match (pattern, name) {
        ([b'%', rest @ ..], _) => (0..=name.len()).any(|skipped| fits(rest, name.get(skipped..).unwrap_or_default())),
        ([b'_', rest @ ..], [_, name @ ..]) => fits(rest, name),
        ([b'\\', wanted, rest @ ..] | [wanted, rest @ ..], [found, name @ ..]) => wanted == found && fits(rest, name),
        _ => pattern.is_empty() && name.is_empty(),
    }
}

impl Dialect for Mysql {
    fn prepare(&self, client: &mut Command) -> Result<Vec<MemoryFile>, Fault> {
        let file = MemoryFile::with(self.options().as_bytes())
            .attempt(|| "its credentials could not be passed to the client")?;
        client.arg(format!("--defaults-file={}", file.path().display()));
        client.args(["--batch", "--raw", "--quick", "--skip-column-names", "--skip-reconnect", "--connect-timeout=5"]);
        client.args(["--max-allowed-packet=1G", "--default-character-set=utf8mb4"]);
        Ok(vec![file])
    }

    fn table(&self, name: &str) -> String {
        format!("`{}`.{name}", self.database().replace('`', "``"))
    }

    fn hex_of(&self, column: &str) -> String {
        format!("HEX({column})")
    }

    fn blob(&self, hex: &str) -> String {
        format!("x'{hex}'")
    }

    fn text(&self, hex: &str) -> String {
        format!("_utf8mb4 x'{hex}'")
    }

    fn stream(&self, query: &str) -> String {
        format!(
            "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;\nSET SESSION sql_select_limit = DEFAULT;\n{query};\n"
        )
    }

    fn privileges_query(&self) -> String {
        "SELECT VERSION();\nSHOW GRANTS;\n".to_owned()
    }

    fn lacks(&self, lines: &[String]) -> Vec<String> {
        let on_database = |line: &'_ String| {
            let (rights, rest) = line.strip_prefix("GRANT ")?.split_once(" ON ")?;
            let pattern = rest.split_once(".* TO ")?.0.trim_matches(['`', '"']);
            (pattern == "*" || fits(pattern.as_bytes(), self.database().as_bytes())).then(|| rights.to_owned())
        };
        let granted = lines.iter().filter_map(on_database).collect::<Vec<_>>().join(", ");
        let has = |right: &str| granted.split(", ").any(|it| it == right || it == "ALL PRIVILEGES");
        RIGHTS.into_iter().filter(|right| !has(right)).map(str::to_owned).collect()
    }

    fn size_query(&self) -> String {
        format!(
            "SELECT COALESCE(SUM(data_length), 0) FROM information_schema.tables WHERE table_schema = {} AND table_name = '{KINE}';\n",
            self.schema()
        )
    }

    fn find_known_problems(&self, sql: &Sql, report: &mut DatabaseReport) -> Result<(), Fault> {
        let query = "SHOW VARIABLES WHERE Variable_name IN \
            ('auto_increment_increment', 'innodb_snapshot_isolation', 'read_only', 'innodb_read_only');\n";
        report.unsupported = self.unsupported(&sql.ask("be read", query, QUERY_TIMEOUT)?);
        Ok(())
    }

    fn short_ids_query(&self) -> String {
        format!(
            "SELECT 1 FROM information_schema.columns WHERE table_schema = {} AND table_name = '{KINE}' \
             AND column_name = 'id' AND data_type = 'int';\n",
            self.schema()
        )
    }

    fn table_exists_query(&self, table: &str) -> String {
        format!(
            "SELECT 1 FROM information_schema.tables WHERE table_schema = {} AND table_name = '{table}';\n",
            self.schema()
        )
    }

    fn kine_sessions_query(&self) -> String {
        format!(
            "SELECT id, SUBSTRING_INDEX(host, ':', 1) FROM information_schema.processlist WHERE db = {} AND command <> 'Killed' \
             AND user = SUBSTRING_INDEX(USER(), '@', 1);\n",
            self.schema()
        )
    }

    fn end_session(&self, number: &str) -> String {
        format!("KILL {number};")
    }

    /// There is nothing to end, because each of Belay's MySQL transactions is a single statement.
    fn end_own_sessions(&self) -> String {
        String::new()
    }

    fn create(&self, table: &str, has_kine: bool) -> String {
        let like = if has_kine { format!("LIKE {}", self.table(KINE)) } else { DEFINITION.to_owned() };
        format!("CREATE TABLE {} {like};\n", self.table(table))
    }

    /// The auto-increment counter of the new table follows its highest ID automatically.
    fn exchange(&self, new: &str, before: &str, _: u64) -> String {
        let (kine, new, before) = (self.table(KINE), self.table(new), self.table(before));
        format!(
            "SET SESSION lock_wait_timeout = 30;\nCREATE TABLE IF NOT EXISTS {kine} LIKE {new};\n\
             RENAME TABLE {kine} TO {before}, {new} TO {kine};\n"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datastore::external::endpoint::settings;

    #[test]
    fn tls_in_the_address_comes_before_the_flags() {
        let options = |parameters: &str| {
            let mut settings = settings(&format!("mysql://k:p@tcp(db)/k{parameters}")).unwrap();
            settings.extend(
                [("sslmode", "verify-full"), ("sslrootcert", "/ca")].map(|(name, it)| (name.into(), it.into())),
            );
            Mysql(settings).options()
        };
        assert!(options("").contains("ssl-ca=\"/ca\"\nprotocol=tcp\nloose-ssl-mode=VERIFY_IDENTITY"));
        assert!(options("?tls=skip-verify").contains("\"\nprotocol=tcp\nloose-ssl-mode=REQUIRED"));
        assert!(!options("?tls=skip-verify").contains("/ca"));
    }

    #[test]
    fn only_grants_on_the_whole_database_count() {
        let mysql = Mysql(settings("mysql://k:p@tcp(db)/k3s_prod").unwrap());
        let lacks =
            |grant: &str| mysql.lacks(&["GRANT USAGE ON *.* TO `k`@`%`".to_owned(), grant.to_owned()]).join(" ");
        assert_eq!(lacks(r"GRANT ALL PRIVILEGES ON `k3s\_prod`.* TO `k`@`%`"), "");
        assert_eq!(lacks("GRANT SELECT, INSERT, DELETE, CREATE, INDEX ON `k3s%`.* TO `k`@`%`"), "ALTER DROP");
        assert_eq!(lacks("GRANT ALL PRIVILEGES ON `k3s`.* TO `k`@`%`"), RIGHTS.join(" "));
        assert_eq!(lacks("GRANT ALL PRIVILEGES ON `k3s_prod`.`kine` TO `k`@`%`"), RIGHTS.join(" "));
    }

    #[test]
    fn galera_and_snapshot_isolation_are_found_unless_the_endpoint_sets_them_off() {
        let found = |query: &str, shown: &[&str]| {
            Mysql(settings(&format!("mysql://k:p@tcp(db)/k3s{query}")).unwrap())
                .unsupported(&shown.iter().map(|it| it.replace('=', "\t")).collect::<Vec<_>>())
        };
        let bad = ["auto_increment_increment=3", "innodb_snapshot_isolation=ON"];
        assert_eq!(found("", &bad), bad);
        assert_eq!(found("", &["read_only=NO_LOCK", "innodb_read_only=OFF"]), ["read_only=NO_LOCK"]);
        assert_eq!(found("?innodb_snapshot_isolation=OFF", &bad), bad[..1]);
        assert!(found("", &["auto_increment_increment=1", "innodb_snapshot_isolation=OFF"]).is_empty());
    }
}

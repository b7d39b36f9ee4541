//! Restores the rows of a database: loads them into a table next to kine's table, and exchanges the two.
//!
//! The two tables of a run show its progress. One atomic step removes the new table and creates the table with the previous rows.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use belay_journal::crash_point;
use belay_wire::Fault;

use super::sql::{KINE, Sql};
use super::{QUERY_TIMEOUT, rows};
use crate::facts::discovery::Installation;
use crate::files::fault::{failed, refused};
use crate::files::node_paths::NodePaths;

/// How long the database may take to notice that a stopped kine has closed its connections.
const CLOSING: Duration = Duration::from_secs(10);

pub(crate) struct Exchange {
    sql: Sql,
    pub new: String,
    pub replaced_table: String,
}

impl Exchange {
    pub(crate) fn of_run(places: &NodePaths, unit: &str, run: &str) -> Result<Self, Fault> {
        let name = run.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let sql = Sql::of(places, &Installation::of_unit(places, unit)?, run)?;
        Ok(Self { sql, new: format!("kine_new_{name}"), replaced_table: format!("kine_before_{name}") })
    }

    /// Fills the new table from a backup file, discarding anything left by an earlier attempt. Returns the number of rows.
    pub(crate) fn load(&self, from: &Path, within: Duration, progress: &mut dyn FnMut(u64, u64)) -> Result<u64, Fault> {
        self.drop_new()?;
        self.sql.ask("create a table", &self.sql.dialect.create(&self.new, self.sql.has(KINE)?), QUERY_TIMEOUT)?;
        crash_point(format_args!("made the table for the rows"));
        rows::load(&self.sql, from, &self.new, within, progress)
    }

    pub(crate) fn drop_new(&self) -> Result<(), Fault> {
        let dialect = &self.sql.dialect;
        let statements = format!("{}DROP TABLE IF EXISTS {};\n", dialect.end_own_sessions(), dialect.table(&self.new));
        self.sql.ask("drop a table", &statements, QUERY_TIMEOUT).map(drop)
    }

    pub(crate) fn is_done(&self) -> Result<bool, Fault> {
        self.sql.has(&self.replaced_table)
    }

    pub(crate) fn ensure_no_kine(&self) -> Result<(), Fault> {
        let begun = Instant::now();
        loop {
            let lines = self.sql.ask("list its sessions", &self.sql.dialect.kine_sessions_query(), QUERY_TIMEOUT)?;
            let sessions: Vec<(&str, &str)> = lines.iter().filter_map(|line| line.split_once('\t')).collect();
            if sessions.is_empty() {
                return Ok(());
            } else if begun.elapsed() < CLOSING {
                std::thread::sleep(Duration::from_millis(500));
                continue;
            }
            let hosts = Vec::from_iter(sessions.iter().map(|(_, host)| *host).collect::<BTreeSet<_>>()).join(", ");
            let ends: Vec<String> = sessions.iter().map(|(number, _)| self.sql.dialect.end_session(number)).collect();
            let hint = format!(
                "stop K3s on {hosts}. If that machine is off, has rebooted since, or is a connection pooler, \
                 terminate its sessions in the database: {}",
                ends.join(" ")
            );
            return Err(Fault {
                hint: Some(hint),
                ..refused(format!("kine is still connected to the database from {hosts}"))
            });
        }
    }

    /// Exchanges the rows, unless that has already happened. The new table must have `rows` rows up to the revision `loaded_revision`.
    /// Returns the revision after which kine continues: at least `min_revision`, and at least `margin` above the current revision.
    pub(crate) fn exchange(
        &self,
        (rows, loaded_revision): (u64, u64),
        (min_revision, margin): (u64, u64),
        within: Duration,
    ) -> Result<u64, Fault> {
        let (sql, new) = (&self.sql, self.sql.dialect.table(&self.new));
        sql.ask("be reached", &sql.dialect.end_own_sessions(), QUERY_TIMEOUT)?;
        if sql.has(&self.replaced_table)? && !sql.has(&self.new)? {
            return sql.revision(KINE);
        }
        self.ensure_no_kine()?;
        if sql.number(&format!("SELECT COUNT(*) FROM {new} WHERE id <= {loaded_revision};\n"), within)? != rows {
            return Err(failed(format!("the table {} has changed since it was loaded", self.new)));
        }
        let current_revision = if sql.has(KINE)? { sql.revision(KINE)? } else { 0 };
        // MySQL's auto-increment counter never drops below the row that an earlier attempt inserted.
        let revision = min_revision.max(current_revision.saturating_add(margin)).max(sql.revision(&self.new)?);
        // kine itself uses such a row to fill a gap. Clients that watch from an earlier revision are told to list again.
        let insert_gap_row = format!(
            "DELETE FROM {new} WHERE id > {loaded_revision};\n\
             INSERT INTO {new} ({}) VALUES ({revision}, 'gap-{revision}', 0, 1, 0, 0, 0, NULL, NULL);\n",
            rows::COLUMNS
        );
        sql.ask("raise the revision", &insert_gap_row, QUERY_TIMEOUT)?;
        crash_point(format_args!("raised the revision of the rows"));
        sql.ask("replace the rows", &sql.dialect.exchange(&self.new, &self.replaced_table, revision), within)?;
        crash_point(format_args!("exchanged the rows"));
        match sql.revision(KINE)? {
            found if found == revision => Ok(revision),
            found => {
                Err(failed(format!("after the rows were replaced, the revision is {found} instead of {revision}")))
            }
        }
    }

    /// Copies the rows from before the exchange to a SQLite file.
    pub(crate) fn save_replaced_rows(&self, to: &Path, within: Duration) -> Result<(), Fault> {
        rows::save(&self.sql, &self.replaced_table, to, within, &mut |_| {})
    }
}

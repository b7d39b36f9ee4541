//! Copies kine's rows between a table of a database and a SQLite file, one by one, so that memory does not grow with them.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use belay_journal::durable;
use belay_wire::Fault;
use rusqlite::types::{ToSqlOutput, ValueRef};
use rusqlite::{Connection, OpenFlags};
use sha2::{Digest as _, Sha256};

use super::client::Limit;
use super::sql::{Dialect, Sql};
use crate::files::fault::{Attempt as _, failed};

pub(super) const COLUMNS: &str = "id, name, created, deleted, create_revision, prev_revision, lease, value, old_value";

/// The file is unused until it is complete and synced, so it needs no journal. On a clone, kine adds the other indexes.
const NEW_FILE: &str = "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -16000; BEGIN;
    CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, created INTEGER, deleted INTEGER,
        create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB, old_value BLOB);
    CREATE INDEX kine_name_index ON kine (name);";

/// A statement ends with the row that brings it to this length. Before 8.0, MySQL rejects packets above 4 MiB by default.
const STATEMENT_BYTES: usize = 256 * 1024;
/// The number of rows between progress reports.
const ROWS_PER_REPORT: u64 = 2000;

#[derive(Debug, PartialEq, Eq)]
struct Row {
    /// The id, and the five columns after the name.
    numbers: [Option<i64>; 6],
    /// The name, the value and the old value.
    bytes: [Option<Vec<u8>>; 3],
}

impl Row {
    /// The query whose output [`Self::parse`] reads. MySQL returns NULL for a value whose hex encoding is too long, so the query also
    /// selects the length of each value.
    fn query(dialect: &dyn Dialect, table: &str) -> String {
        let bytes =
            ["name", "value", "old_value"].map(|it| format!("octet_length({it}), {}", dialect.hex_of(it))).join(", ");
        let table = dialect.table(table);
        format!("SELECT id, created, deleted, create_revision, prev_revision, lease, {bytes} FROM {table} ORDER BY id")
    }

    fn parse(line: &[u8]) -> Option<Self> {
        let mut fields = line.split(|byte| *byte == b'\t');
        let number = |field: &[u8]| match field {
            b"NULL" => Some(None),
            digits => str::from_utf8(digits).ok()?.parse::<i64>().ok().map(Some),
        };
        let mut row = Self { numbers: [None; 6], bytes: [None, None, None] };
        for column in &mut row.numbers {
            *column = number(fields.next()?)?;
        }
        for column in &mut row.bytes {
            let (length, hex) = (number(fields.next()?)?, fields.next()?);
            *column = match length {
                Some(length) => Some(hex::decode(hex).ok().filter(|bytes| usize::try_from(length) == Ok(bytes.len()))?),
                None => None,
            };
        }
        fields.next().is_none().then_some(row)
    }

    /// The row in the brackets of an INSERT, in the order of [`COLUMNS`].
    fn values(&self, dialect: &dyn Dialect) -> String {
        let or_null = |text: Option<String>| text.unwrap_or_else(|| "NULL".to_owned());
        let [id, numbers @ ..] = self.numbers.map(|number| or_null(number.map(|it| it.to_string())));
        let [name, value, old] = self.bytes.each_ref().map(|bytes| bytes.as_deref().map(hex::encode));
        let [value, old] = [value, old].map(|hex| or_null(hex.map(|hex| dialect.blob(&hex))));
        format!("({id}, {}, {}, {value}, {old})", or_null(name.map(|hex| dialect.text(&hex))), numbers.join(", "))
    }

    fn add_to(&self, digest: &mut Sha256) {
        digest.update(format!("{:?}{:?}", self.numbers, self.bytes.each_ref().map(|it| it.as_ref().map(Vec::len))));
        self.bytes.iter().flatten().for_each(|bytes| digest.update(bytes));
    }
}

/// Calls `each` with the rows from a consistent view of a table, and returns their number.
fn read_table(
    sql: &Sql,
    table: &str,
    within: Duration,
    progress: &mut dyn FnMut(u64),
    each: &mut dyn FnMut(&Row) -> Result<(), Fault>,
) -> Result<u64, Fault> {
    sql.converse("be read completely", Limit::of_stream(within), |talk| {
        talk.send(&sql.dialect.stream(&Row::query(sql.dialect.as_ref(), table)))?;
        let mut rows = 0;
        while let Some(line) = talk.next_line()? {
            let cut = || failed(format!("row {} was truncated; in MySQL, raise max_allowed_packet", rows + 1));
            each(&Row::parse(line).ok_or_else(cut)?)?;
            rows += 1;
            if rows % ROWS_PER_REPORT == 0 {
                progress(rows);
            }
        }
        Ok(rows)
    })
}

/// Copies a table to a new SQLite file, and makes that durable.
pub(super) fn save(
    sql: &Sql,
    table: &str,
    to: &Path,
    within: Duration,
    progress: &mut dyn FnMut(u64),
) -> Result<(), Fault> {
    let what = || format!("{} could not be written", to.display());
    let file = Connection::open(to).attempt(what)?;
    file.execute_batch(NEW_FILE).attempt(what)?;
    let mut insert =
        file.prepare(&format!("INSERT INTO kine ({COLUMNS}) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)")).attempt(what)?;
    read_table(sql, table, within, progress, &mut |row| {
        let Row { numbers: [id, created, deleted, first, previous, lease], bytes: [name, value, old] } = row;
        let name = ToSqlOutput::Borrowed(name.as_deref().map_or(ValueRef::Null, ValueRef::Text));
        insert.execute((id, name, created, deleted, first, previous, lease, value, old)).map(drop).attempt(what)
    })?;
    drop(insert);
    file.execute_batch("COMMIT").attempt(what)?;
    file.close().map_err(|(_, error)| error).attempt(what)?;
    File::open(to).and_then(|file| file.sync_all()).and_then(|()| durable::sync_parent(to)).attempt(what)
}

/// Writes the rows of a SQLite file into an empty table, and verifies the result. Returns the number of rows. `progress` counts each row
/// twice.
pub(super) fn load(
    sql: &Sql,
    from: &Path,
    table: &str,
    within: Duration,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<u64, Fault> {
    let what = || format!("{} could not be read", from.display());
    let file = Connection::open_with_flags(from, OpenFlags::SQLITE_OPEN_READ_ONLY).attempt(what)?;
    let count: u32 = file.query_row("SELECT COUNT(*) FROM kine", (), |row| row.get(0)).attempt(what)?;
    let (count, dialect) = (u64::from(count), sql.dialect.as_ref());
    let query = "SELECT id, created, deleted, create_revision, prev_revision, lease, CAST(name AS BLOB), value, old_value FROM kine";
    let mut select = file.prepare(&format!("{query} ORDER BY id")).attempt(what)?;
    let rows = select.query_map((), |row| {
        let numbers = [row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?, row.get(4)?, row.get(5)?];
        Ok(Row { numbers, bytes: [row.get(6)?, row.get(7)?, row.get(8)?] })
    });
    let (mut written, mut read) = (Sha256::new(), Sha256::new());
    sql.converse("load the rows of the backup", Limit::of_stream(within), |talk| {
        let (insert, mut values) = (format!("INSERT INTO {} ({COLUMNS}) VALUES", dialect.table(table)), String::new());
        for (row, done) in rows.attempt(what)?.zip(1..) {
            let row = row.attempt(what)?;
            row.add_to(&mut written);
            values.extend([if values.is_empty() { "" } else { ",\n" }, &row.values(dialect)]);
            if values.len() >= STATEMENT_BYTES || done == count {
                talk.send(&format!("{insert} {};\n", std::mem::take(&mut values)))?;
                progress(done, 2 * count);
            }
        }
        Ok(())
    })?;
    read_table(sql, table, within, &mut |done| progress(count + done, 2 * count), &mut |row| {
        row.add_to(&mut read);
        Ok(())
    })?;
    if written.finalize() != read.finalize() {
        return Err(failed(format!("the table {table} does not contain the rows that Belay wrote")));
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn null_and_empty_differ_and_a_value_that_mysql_drops_is_noticed() {
        let row = Row::parse(b"7\t1\t0\t0\t0\tNULL\t2\t2F61\t0\t\tNULL\tNULL").unwrap();
        assert_eq!(row.numbers, [Some(7), Some(1), Some(0), Some(0), Some(0), None]);
        assert_eq!(row.bytes, [Some(b"/a".to_vec()), Some(Vec::new()), None]);
        assert_eq!(Row::parse(b"7\t1\t0\t0\t0\t0\t2\t2f61\t9000000\tNULL\tNULL\tNULL"), None);
    }

    proptest! {
        #[test]
        fn a_line_that_was_cut_is_no_row(value in prop::collection::vec(any::<u8>(), 1..40), cut in any::<prop::sample::Index>()) {
            let field = format!("{}\t{}", value.len(), hex::encode(&value));
            let line = format!("7\t1\t0\t0\t6\t0\t{field}\t{field}\t{field}");
            prop_assert_eq!(&Row::parse(line.as_bytes()).unwrap().bytes[2], &Some(value));
            prop_assert_eq!(Row::parse(&line.as_bytes()[..cut.index(line.len())]), None);
        }
    }
}

//! Reads kine's table backwards, and compares the result with SQLite's newest row of each key.

use std::path::Path;

use rusqlite::Connection;

use crate::datastore::sqlite::{Database, DatabaseError};

type Rows = Vec<(Vec<u8>, Vec<u8>)>;

/// A table as kine makes it, with rows of many lengths, and with pages that were freed and used again.
fn made(path: &Path, page: u32) {
    let database = Connection::open(path).unwrap();
    database
        .execute_batch(&format!(
            "PRAGMA page_size = {page};
            CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name INTEGER, created INTEGER, deleted INTEGER,
                create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB, old_value BLOB);
            CREATE INDEX kine_name_index ON kine (name);
            CREATE UNIQUE INDEX kine_name_prev_revision_uindex ON kine (name, prev_revision);
            BEGIN"
        ))
        .unwrap();
    let insert = "INSERT INTO kine(name, created, deleted, create_revision, prev_revision, lease, value, old_value)
        VALUES(?1, 1, ?2, ?3, ?3, 0, ?4, ?5)";
    for n in 0..1500_i64 {
        // Some keys are longer than the part of a row that fits into a page.
        let name = format!("/registry/things/{}{}", "n".repeat(if n % 97 == 0 { 700 } else { 3 }), n % 400);
        let length = usize::try_from(n * 7919 % if n % 50 == 0 { 90_000 } else { 1_500 }).unwrap();
        let value = (n % 11 != 0).then(|| vec![u8::try_from(n % 251).unwrap(); length]);
        database.execute(insert, (name, n % 13 == 0, n, value, vec![7_u8; length / 2])).unwrap();
    }
    database.execute_batch("COMMIT; DELETE FROM kine WHERE id % 3 = 0 AND id < 900; BEGIN").unwrap();
    for n in 2000..2300_i64 {
        database
            .execute(insert, (format!("/registry/later/{n}"), false, n, vec![1_u8; 3000], Option::<Vec<u8>>::None))
            .unwrap();
    }
    database.execute_batch("COMMIT").unwrap();
}

fn read(path: &Path) -> Result<Rows, DatabaseError> {
    let mut rows = Rows::new();
    Database::read_only(path)?.each_newest(&mut |name, value| rows.push((name.to_vec(), value.to_vec())))?;
    Ok(rows)
}

#[test]
fn every_row_is_the_newest_of_its_key() {
    let dir = tempfile::tempdir().unwrap();
    for page in [512, 1024, 4096, 65_536] {
        let path = dir.path().join(format!("{page}.db"));
        made(&path, page);
        let (mut newest, mut live) = (read(&path).unwrap(), Rows::new());
        let database = Database::read_only(&path).unwrap();
        database.each_live(|name, value| live.push((name.to_vec(), value.to_vec()))).unwrap();
        assert!(live.len() > 600 && live.iter().any(|(name, _)| name.len() > 700), "{page}: {}", live.len());
        newest.sort_unstable();
        assert!(newest == live, "{page}: {} and {} rows", newest.len(), live.len());
    }
}

#[test]
fn changes_in_the_write_ahead_log_are_read_too() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state.db");
    made(&path, 4096);
    let database = Connection::open(&path).unwrap();
    database.query_row("PRAGMA journal_mode = WAL", (), |_| Ok(())).unwrap();
    database.execute("UPDATE kine SET value = x'00' WHERE id = 1400", ()).unwrap();
    assert!(read(&path).unwrap().iter().any(|(_, value)| value == &[0]));
}

#[test]
fn a_damaged_table_gives_an_error_and_no_panic() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state.db");
    made(&path, 512);
    let whole = std::fs::read(&path).unwrap();
    let mut refused = 0;
    // Change the heads of pages, and bytes everywhere: both step lengths have no common factor with the size of a page.
    let pages = whole.len() / 512;
    for at in
        (512..whole.len()).step_by(whole.len() / 150).chain((1..pages).step_by(pages / 150).map(|page| page * 512))
    {
        let mut bytes = whole.clone();
        bytes[at] ^= 0xff;
        std::fs::write(&path, &bytes).unwrap();
        refused += u32::from(read(&path).is_err());
    }
    assert!(refused > 3, "{refused}");
    std::fs::write(&path, &whole[..whole.len() / 2]).unwrap();
    assert!(read(&path).map(|rows| rows.len()).is_err());
}

#[test]
fn a_tree_with_a_cycle_gives_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state.db");
    made(&path, 512);
    let sql = "SELECT rootpage FROM sqlite_schema WHERE name = 'kine'";
    let root: u32 = Connection::open(&path).unwrap().query_row(sql, (), |row| row.get(0)).unwrap();
    let itself = root.to_be_bytes();
    let root = usize::try_from(root).unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    // Make the root its own child everywhere.
    let page = &mut bytes[(root - 1) * 512..root * 512];
    page[8..12].copy_from_slice(&itself);
    for cell in 0..usize::from(u16::from_be_bytes([page[3], page[4]])) {
        let at = usize::from(u16::from_be_bytes([page[12 + 2 * cell], page[13 + 2 * cell]]));
        page[at..at + 4].copy_from_slice(&itself);
    }
    std::fs::write(&path, &bytes).unwrap();
    let error = read(&path).map(|rows| rows.len()).unwrap_err();
    assert!(matches!(&error, DatabaseError::Query { .. }), "{error}");
}

/// Regression: to verify a backup of 1 GB, SQLite sorted all values in a temporary file, and took 379 MB of memory for that.
#[test]
fn the_digest_of_all_keys_needs_no_temporary_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state.db");
    made(&path, 4096);
    let large = "INSERT INTO kine(name, deleted, prev_revision, value) SELECT name || '-large', 0, id, randomblob(200000) FROM kine LIMIT 50";
    Connection::open(&path).unwrap().execute(large, ()).unwrap();
    let written = || {
        let counts = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        counts.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap().to_owned()
    };
    let before = written();
    Database::read_only(&path).unwrap().root().unwrap();
    assert_eq!(written(), before);
}

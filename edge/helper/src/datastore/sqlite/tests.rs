use super::*;

#[test]
fn sqlite_does_not_sync_a_backup_while_it_reads_the_original() {
    let dir = tempfile::tempdir().unwrap();
    let copy = create_unsynced(&dir.path().join("state.db")).unwrap();
    assert_eq!(copy.pragma_query_value(None, "synchronous", |row| row.get::<_, i64>(0)), Ok(0));
}

#[test]
fn a_scan_lets_kine_compact_and_checkpoint_and_still_finds_every_key() {
    let dir = tempfile::tempdir().unwrap();
    let kine = Connection::open(dir.path().join("state.db")).unwrap();
    kine.execute_batch(
        "PRAGMA journal_mode = WAL; PRAGMA busy_timeout = 0;
        CREATE TABLE kine (id INTEGER PRIMARY KEY, name, deleted, value);
        WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 1200)
        INSERT INTO kine SELECT i, 'key' || i, 0, 'old' FROM n",
    )
    .unwrap();
    let mut values = Vec::new();
    let mut visit = |_: &[u8], value: &[u8]| {
        if values.is_empty() {
            kine.execute_batch("INSERT INTO kine VALUES (1201, 'key1', 0, 'new'); DELETE FROM kine WHERE id = 1")
                .unwrap();
            let is_blocked = kine.query_row("PRAGMA wal_checkpoint(FULL)", (), |row| row.get::<_, bool>(0));
            assert_eq!(is_blocked, Ok(false));
        }
        values.push(value.to_vec());
    };
    Database::read_only(&dir.path().join("state.db")).unwrap().each_newest(&mut visit).unwrap();
    assert_eq!((values.len(), values.pop()), (1200, Some(b"new".to_vec())));
}

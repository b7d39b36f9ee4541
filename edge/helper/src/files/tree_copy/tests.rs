use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::os::unix::net::UnixListener;

use proptest::prelude::*;
use rustix::fs::{XattrFlags, lgetxattr_query, lremovexattr, lsetxattr};

use super::*;

#[test]
fn a_copy_keeps_attributes_and_hard_links_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let (from, to) = (dir.path().join("server"), dir.path().join("copy"));
    fs::create_dir_all(from.join("db/snapshots")).unwrap();
    fs::write(from.join("db/state.db"), "rows").unwrap();
    fs::write(from.join("db/snapshots/s1"), "snapshot").unwrap();
    symlink("/nowhere/token", from.join("node-token")).unwrap();
    let _socket = UnixListener::bind(from.join("kine.sock")).unwrap();
    fs::set_permissions(from.join("db"), fs::Permissions::from_mode(0o700)).unwrap();
    fs::set_permissions(from.join("db/state.db"), fs::Permissions::from_mode(0o640)).unwrap();
    let labelled = lsetxattr(from.join("db/state.db"), "user.label", b"x", XattrFlags::empty()).is_ok();
    let mut reported = 0;
    let linked = |name: &Path| name.starts_with("db/snapshots");
    let mut progress = |bytes| reported += bytes;
    let mut copy = TreeCopy::new(&linked, &mut progress);
    copy.copy(&from, &to).unwrap();
    assert_eq!(copy.copied.bytes, 12);
    assert_eq!(reported, 4, "the linked file costs no time");
    for name in ["db", "db/state.db", "db/snapshots/s1", "node-token"] {
        let (a, b) = (fs::symlink_metadata(from.join(name)).unwrap(), fs::symlink_metadata(to.join(name)).unwrap());
        assert_eq!((a.mode(), a.uid(), a.mtime(), a.mtime_nsec()), (b.mode(), b.uid(), b.mtime(), b.mtime_nsec()));
    }
    let inode = |path: PathBuf| fs::metadata(path).unwrap().ino();
    assert_eq!(inode(from.join("db/snapshots/s1")), inode(to.join("db/snapshots/s1")));
    assert_ne!(inode(from.join("db/state.db")), inode(to.join("db/state.db")));
    assert!(!to.join("kine.sock").exists());
    if labelled {
        assert_eq!(lgetxattr_query(to.join("db/state.db"), "user.label"), Ok(1));
    }
    assert!(
        TreeCopy::new(&linked, &mut |_| {}).copy(&from, &to).is_err(),
        "an existing directory is never copied into"
    );
}

#[test]
fn an_update_never_writes_through_a_link() {
    let dir = tempfile::tempdir().unwrap();
    let [from, to, other] = ["server", "copy", "other"].map(|name| dir.path().join(name));
    for path in [&from.join("dir"), &to] {
        fs::create_dir_all(path).unwrap();
    }
    fs::write(&other, "untouched").unwrap();
    for name in ["hard", "soft", "dir/other"] {
        fs::write(from.join(name), "new").unwrap();
    }
    fs::hard_link(&other, to.join("hard")).unwrap();
    symlink(&other, to.join("soft")).unwrap();
    symlink(dir.path(), to.join("dir")).unwrap();
    TreeCopy::new(&|_| false, &mut |_| {}).update(&from, &to).unwrap();
    assert_eq!(fs::read_to_string(&other).unwrap(), "untouched");
    assert!(state_of(&from) == state_of(&to));
}

#[test]
fn files_that_disappear_fail_only_a_copy_that_must_be_exact() {
    for mode in [Mode::Live, Mode::Hashed] {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("server"), dir.path().join("copy"));
        fs::create_dir_all(from.join("wal")).unwrap();
        fs::write(from.join("wal/0.wal"), "entries").unwrap();
        fs::write(from.join("z"), "stays").unwrap();
        let mut purge = |_| drop(fs::remove_dir_all(from.join("wal")));
        let mut copy = TreeCopy::new(&|_| false, &mut purge);
        copy.mode = mode;
        assert_eq!(copy.update(&from, &to).is_ok(), mode == Mode::Live);
        assert!(mode != Mode::Live || state_of(&from) == state_of(&to));
    }
}

/// Name, mode, time, label and content or target of everything below a directory.
pub(crate) fn state_of(root: &Path) -> Vec<(PathBuf, u32, i64, bool, Vec<u8>)> {
    let mut all = Vec::new();
    let mut todo = vec![root.to_path_buf()];
    while let Some(path) = todo.pop() {
        let meta = fs::symlink_metadata(&path).unwrap();
        let content = if meta.is_dir() {
            todo.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            Vec::new()
        } else if meta.is_symlink() {
            fs::read_link(&path).unwrap().into_os_string().into_encoded_bytes()
        } else {
            fs::read(&path).unwrap()
        };
        let (name, is_labelled) = (path.strip_prefix(root).unwrap(), lgetxattr_query(&path, "user.label").is_ok());
        all.push((name.to_path_buf(), meta.mode(), meta.mtime_nsec(), is_labelled, content));
    }
    all.sort();
    all
}

#[derive(Clone, Debug)]
enum Change {
    /// It keeps the time of modification, so that only the content shows it.
    Write {
        at: u64,
        length: usize,
        byte: u8,
    },
    SetLength(u64),
    Remove,
    BecomeDirectory,
    BecomeLink,
    RenameTo(&'static str),
    Label(bool),
}

const NAMES: [&str; 3] = ["state.db", "state.db-wal", "0.tmp"];

fn changes() -> impl Strategy<Value = Vec<(&'static str, Change)>> {
    // Around the borders of pages, blocks and stripes.
    let border = prop_oneof![4 => Just(4096u64), 4 => Just(128 << 10), 1 => Just(2 << 20)];
    let offset = (border, 0..4u64, 0..40u64).prop_map(|(border, nth, near)| (border * nth + near).saturating_sub(20));
    let length = prop_oneof![1..40usize, 4000..200_000usize];
    let name = proptest::sample::select(&NAMES[..]);
    let change = prop_oneof![
        12 => (offset.clone(), length, 0..3u8).prop_map(|(at, length, byte)| Change::Write { at, length, byte }),
        4 => offset.prop_map(Change::SetLength),
        1 => Just(Change::Remove),
        1 => Just(Change::BecomeDirectory),
        1 => Just(Change::BecomeLink),
        1 => name.clone().prop_map(Change::RenameTo),
        2 => any::<bool>().prop_map(Change::Label),
    ];
    proptest::collection::vec((name, change), 0..10)
}

fn apply(dir: &Path, changes: &[(&str, Change)]) {
    for (name, change) in changes {
        let path = dir.join(name);
        let open = || {
            if !fs::symlink_metadata(&path).is_ok_and(|meta| meta.is_file()) {
                remove(&path).unwrap();
            }
            File::options().write(true).create(true).truncate(false).open(&path).unwrap()
        };
        match change {
            Change::Write { at, length, byte } => {
                let file = open();
                let time = file.metadata().unwrap().modified().unwrap();
                file.write_all_at(&vec![*byte; *length], *at).unwrap();
                file.set_modified(time).unwrap();
            }
            Change::SetLength(length) => open().set_len(*length).unwrap(),
            Change::Remove => remove(&path).unwrap(),
            Change::BecomeDirectory => {
                remove(&path).unwrap();
                fs::create_dir(&path).and_then(|()| fs::write(path.join("inner"), name)).unwrap();
            }
            Change::BecomeLink => remove(&path).and_then(|()| symlink("/nowhere", &path)).unwrap(),
            // These fail if the file is missing or of another kind.
            Change::RenameTo(other) => drop(fs::rename(&path, dir.join(other))),
            Change::Label(true) => drop(lsetxattr(&path, "user.label", b"x", XattrFlags::empty())),
            Change::Label(false) => drop(lremovexattr(&path, "user.label")),
        }
    }
}

/// Between the two copies, files change, grow, shrink and disappear, in the original and also in the first copy.
pub(crate) fn check_that_an_update_equals_the_original() {
    let config = ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() };
    proptest!(config, |(first in changes(), between in changes(), damage in changes())| {
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let (from, to) = (dir.path().join("server"), dir.path().join("copy"));
        fs::create_dir(&from).unwrap();
        let update = |mode| {
            let mut progress = |_| {};
            let mut copy = TreeCopy::new(&|_| false, &mut progress);
            copy.mode = mode;
            copy.update(&from, &to).unwrap();
            copy.copied
        };
        apply(&from, &first);
        update(Mode::Live);
        apply(&from, &between);
        apply(&to, &damage[..damage.len() / 4]);
        let copied = update(Mode::Hashed);
        prop_assert!(state_of(&from) == state_of(&to));
        for (path, digest) in copied.digests {
            prop_assert_eq!(blocks::digest(&path).unwrap(), digest);
        }
        prop_assert_eq!(update(Mode::Hashed).written, 0);
    });
}

#[test]
fn an_update_equals_the_original_whatever_has_changed() {
    check_that_an_update_equals_the_original();
}

use std::fs;
use std::path::Path;

use belay_facts::Digest;

/// Every name below `dir` with its type and content, without the files of SQLite that change by themselves.
pub fn listing(dir: &Path) -> Vec<String> {
    let mut names = Vec::new();
    let mut todo = vec![dir.to_path_buf()];
    while let Some(path) = todo.pop() {
        for entry in fs::read_dir(path).unwrap().map(Result::unwrap) {
            let kind = entry.file_type().unwrap();
            let name = entry.path().strip_prefix(dir).unwrap().to_string_lossy().into_owned();
            if name.ends_with("-shm") || name.ends_with("-wal") {
                continue;
            }
            if kind.is_dir() {
                todo.push(entry.path());
                names.push(format!("{name}/"));
            } else if kind.is_symlink() {
                names.push(format!("{name} -> {}", fs::read_link(entry.path()).unwrap().display()));
            } else if name.ends_with("state.db") {
                names.push(name);
            } else {
                names.push(format!("{name} {}", Digest::of(&fs::read(entry.path()).unwrap()).short(8)));
            }
        }
    }
    names.sort();
    names
}

//! Reads the security advisories that the user supplies, in the OSV (Open Source Vulnerability) JSON format.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use belay_checks::{Advisories, OsvRecord};

const DEFAULT_DIRECTORY: &str = "/etc/belay/advisories.d";
const VARIABLE: &str = "BELAY_ADVISORIES";
/// In bytes, for one file. A record has a few KiB, and all of Go's database about 10 MiB.
const MAX_SIZE: u64 = 16 * 1024 * 1024;
/// Limits the number of files and directories, because every command that evaluates rules reads them all. The limit
/// also ends symlink loops.
const MAX_ENTRIES: usize = 20_000;
/// Keeps a misconfigured directory from flooding the screen with notes.
const MAX_NOTES: usize = 5;

/// The user's own OSV files. An unusable file produces a note, and the others are still read.
#[derive(Debug, Default)]
pub(crate) struct OsvFiles {
    records: Vec<OsvRecord>,
    notes: Vec<String>,
    entries: usize,
}

impl OsvFiles {
    /// Adds the files of this machine to the list, and returns the notes for the user.
    pub(crate) fn add_to(list: &mut Advisories) -> Vec<String> {
        match std::env::var_os(VARIABLE).filter(|named| !named.is_empty()) {
            Some(named) => Self::add_from(Path::new(&named), list),
            None if fs::metadata(DEFAULT_DIRECTORY).is_err_and(|error| error.kind() == ErrorKind::NotFound) => {
                Vec::new()
            }
            None => Self::add_from(Path::new(DEFAULT_DIRECTORY), list),
        }
    }

    /// `location` is a directory, or one file of any name.
    fn add_from(location: &Path, list: &mut Advisories) -> Vec<String> {
        let mut files = Self::default();
        if location.is_dir() {
            files.read_directory(location)
        } else {
            files.read_file(location)
        }
        let Self { records, mut notes, entries } = files;
        list.own_records = list.add_osv(&records);
        if notes.len() > MAX_NOTES {
            let more = notes.split_off(MAX_NOTES).len();
            notes.push(format!("the same applies to {more} more in {}", location.display()));
        }
        if entries > MAX_ENTRIES {
            let location = location.display();
            notes.push(format!("{location} has more than {MAX_ENTRIES} files and folders, and the rest is not used"));
        } else if list.own_records == 0 && !records.is_empty() {
            let location = location.display();
            notes
                .push(format!("no advisory in {location} refers to a Go module in K3s, such as github.com/k3s-io/k3s"));
        }
        notes
    }

    fn read_directory(&mut self, directory: &Path) {
        let listed = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let mut paths: Vec<PathBuf> = match listed {
            Ok(paths) => paths,
            Err(error) => return self.note(directory, &error.to_string()),
        };
        paths.sort();
        for path in paths {
            self.entries += 1;
            if self.entries > MAX_ENTRIES {
                return;
            }
            let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
            // Notepad appends `.txt` to file names.
            match name.trim_end_matches(".txt").rsplit_once('.').map(|(_, extension)| extension) {
                _ if name.starts_with('.') => {}
                _ if path.is_dir() => self.read_directory(&path),
                Some("json" | "jsonl" | "ndjson" | "osv") => self.read_file(&path),
                Some("zip" | "gz" | "tgz" | "tar" | "zst" | "xz") => self.note(&path, "it is an archive; unpack it"),
                Some("yaml" | "yml") => self.note(&path, "it is YAML, and Belay reads OSV as JSON"),
                _ => {}
            }
        }
    }

    fn read_file(&mut self, file: &Path) {
        match read_text(file).and_then(|text| OsvRecord::parse_all(&text)) {
            Ok(records) => self.records.extend(records),
            Err(why) => self.note(file, &why),
        }
    }

    fn note(&mut self, path: &Path, why: &str) {
        self.notes.push(format!("the advisories in {} are not used: {why}", path.display()));
    }
}

fn read_text(file: &Path) -> Result<String, String> {
    // Opening a named pipe would wait for ever.
    if !fs::metadata(file).map_err(|error| error.to_string())?.is_file() {
        return Err("it is not a regular file".to_owned());
    }
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|opened| opened.take(MAX_SIZE + 1).read_to_end(&mut bytes));
    if read.map_err(|error| error.to_string())? as u64 > MAX_SIZE {
        return Err(format!("it is larger than {} MiB; split it", MAX_SIZE / 1024 / 1024));
    }
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\x1f\x8b") {
        return Err("it is an archive; unpack it".to_owned());
    }
    belay_config::decoded(&bytes).ok_or_else(|| "it is neither UTF-8 nor UTF-16; save it as UTF-8".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(id: &str) -> String {
        let affected = r#"[{"package": {"name": "github.com/k3s-io/k3s"}, "versions": ["1.36.3"]}]"#;
        format!("{{\r\n\"id\": \"{id}\", \"summary\": \"Küche\",\r\n\"affected\": {affected}}}\r\n")
    }

    fn read(files: &[(&str, Vec<u8>)]) -> (Vec<String>, String) {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("2026")).unwrap();
        files.iter().for_each(|(name, bytes)| fs::write(dir.path().join(name), bytes).unwrap());
        let mut list = Advisories::empty(jiff::civil::date(2026, 1, 1));
        let notes = OsvFiles::add_from(dir.path(), &mut list);
        (list.entries().iter().map(|advisory| advisory.id.clone()).collect(), notes.join("\n"))
    }

    #[test]
    fn files_are_read_as_editors_save_them() {
        let wide = [0xfeff].into_iter().chain(record("C").encode_utf16()).flat_map(u16::to_le_bytes).collect();
        let (ids, notes) = read(&[
            ("2026/a.json", record("A").into()),
            ("b.JSON", format!("\u{feff}{}", record("B")).into()),
            ("c.json.txt", wide),
            ("README.txt", "ours".into()),
            ("._b.JSON", vec![0, 5, 22]),
            ("b.json.bak", record("OLD").into()),
        ]);
        assert_eq!((ids, notes.as_str()), (vec!["A".to_owned(), "B".into(), "C".into()], ""));
    }

    #[test]
    fn a_file_that_cannot_be_used_is_named_with_the_cause_and_hides_no_other() {
        for (name, bytes, cause) in [
            ("x.json", b"k\xfcche".to_vec(), "neither UTF-8 nor UTF-16"),
            ("x.json", Vec::new(), "it is empty"),
            ("x.json", "{\n\"id\": ".into(), "line 2"),
            ("x.json", vec![b' '; 16 * 1024 * 1024 + 1], "larger than 16 MiB"),
            ("all.ZIP", Vec::new(), "unpack it"),
            ("x.yaml", Vec::new(), "YAML"),
        ] {
            let (ids, notes) = read(&[(name, bytes), ("y.json", record("Y").into())]);
            assert!(ids == ["Y"] && notes.contains(name) && notes.contains(cause), "{cause}: {notes}");
        }
        let (_, notes) = read(&[("y.json", record("Y").replace("k3s-io", "other").into())]);
        assert!(notes.contains("refers to a Go module in K3s"), "{notes}");
    }
}

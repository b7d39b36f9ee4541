//! Reads `config.yaml` and its drop-ins as K3s does.

use std::fs;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use belay_config::{ConfigFile, Merged, decoded};
use belay_facts::unreadable_file;

/// A larger file is not a configuration.
const LIMIT: u64 = 4 * 1024 * 1024;

/// The content of `config.yaml` and its drop-ins on this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConfigFiles {
    /// The files in the order in which K3s reads them.
    pub names: Vec<String>,
    /// The content of all files, one after the other.
    pub bytes: Vec<u8>,
    pub merged: Merged,
    /// The files that keep K3s from starting, each with the reason.
    pub unreadable: Vec<String>,
}

impl ConfigFiles {
    pub(crate) fn read(base: &Path) -> Self {
        let mut files = Self::default();
        // A missing file sets nothing, even if a flag names it.
        if !fs::metadata(base).is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            files.add(base);
        }
        match drop_ins(base) {
            Ok(paths) => paths.iter().for_each(|path| files.add(path)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => files.unreadable.push(unreadable_file::entry(&format!("{}.d", base.display()), error)),
        }
        files
    }

    fn add(&mut self, path: &Path) {
        let name = path.to_string_lossy().into_owned();
        let bytes = match read(path) {
            Ok(bytes) => bytes,
            Err(why) => return self.unreadable.push(unreadable_file::entry(&name, why)),
        };
        let added = match decoded(&bytes) {
            Some(text) => self.merged.add(&ConfigFile { name: name.clone(), text }),
            None => Err("it is neither UTF-8 nor UTF-16 with a byte order mark".to_owned()),
        };
        if let Err(why) = added {
            self.unreadable.push(unreadable_file::entry(&name, why));
        }
        self.bytes.extend(bytes);
        self.names.push(name);
    }
}

/// The drop-ins, sorted by name. Dangling links are included, because they prevent K3s from starting.
fn drop_ins(base: &Path) -> io::Result<Vec<PathBuf>> {
    let mut dir = base.as_os_str().to_owned();
    dir.push(".d");
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        if !entry.file_type()?.is_dir() && (name.ends_with(".yaml") || name.ends_with(".yml")) {
            paths.push(entry.path());
        }
    }
    paths.sort_unstable();
    Ok(paths)
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let length = fs::File::open(path).and_then(|file| file.take(LIMIT + 1).read_to_end(&mut bytes));
    match (length, fs::read_link(path)) {
        (Err(error), Ok(target)) if error.kind() == ErrorKind::NotFound => {
            Err(format!("it is a link to {}, and nothing is there", target.display()))
        }
        (Err(error), _) => Err(error.to_string()),
        (Ok(length), _) if u64::try_from(length).unwrap_or(u64::MAX) > LIMIT => {
            Err(format!("it has more than {LIMIT} bytes"))
        }
        _ => Ok(bytes),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_link_that_leads_nowhere_is_named_with_its_target() {
        let dir = tempfile::tempdir().unwrap();
        let base = dir.path().join("config.yaml");
        fs::write(&base, "debug: true\n").unwrap();
        fs::create_dir(dir.path().join("config.yaml.d")).unwrap();
        symlink("/no/such.yaml", dir.path().join("config.yaml.d/10.yaml")).unwrap();
        let files = ConfigFiles::read(&base);
        let [why] = files.unreadable.as_slice() else { panic!("{:?}", files.unreadable) };
        assert!(why.contains("config.yaml.d/10.yaml: it is a link to /no/such.yaml, and nothing is there"), "{why}");
    }

    #[test]
    fn a_file_that_windows_saved_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let base = dir.path().join("config.yaml");
        let text = [0xfeff].into_iter().chain("node-name: küche\r\n".encode_utf16());
        fs::write(&base, text.flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();
        let files = ConfigFiles::read(&base);
        assert_eq!((files.merged.arguments(), files.unreadable), (vec!["--node-name=küche".to_owned()], Vec::new()));
    }
}

//! Finds the helper binary on the machine that runs Belay, both for that machine and for nodes of other architectures.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use belay_facts::Architecture;
use belay_wire::HELPER_PATH;

use crate::LinkError;

const NAME: &str = "belay-helper";

/// Finds the helper: the one that `BELAY_HELPER` names, else the one next to this binary, else the one from the package. If `machine` is
/// set, looks for a helper for that architecture; packages name them `belay-helper-arm64` and so on. If none matches, returns one for
/// another architecture, so that the upload error can name it.
pub(crate) fn find_helper(machine: Option<Architecture>) -> Result<PathBuf, LinkError> {
    if let Some(path) = std::env::var_os("BELAY_HELPER") {
        return Ok(PathBuf::from(path));
    }
    let next_to_belay = std::env::current_exe().ok().and_then(|belay| Some(belay.parent()?.to_path_buf()));
    let packaged = Path::new(HELPER_PATH).parent().map(Path::to_path_buf);
    find_in(&next_to_belay.into_iter().chain(packaged).collect::<Vec<_>>(), machine)
}

fn find_in(directories: &[PathBuf], machine: Option<Architecture>) -> Result<PathBuf, LinkError> {
    let native = directories.iter().map(|dir| dir.join(NAME));
    let for_machine = directories.iter().filter_map(|dir| Some(dir.join(format!("{NAME}-{}", machine?.debian()))));
    let candidates: Vec<PathBuf> = native.chain(for_machine).collect();
    let existing: Vec<&PathBuf> = candidates.iter().filter(|path| path.is_file()).collect();
    let matching = existing.iter().find(|path| machine.is_none() || architecture_of(path) == machine);
    match matching.or(existing.first()) {
        Some(path) => Ok((*path).clone()),
        None => {
            let candidates = candidates.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ");
            Err(LinkError::NoHelper { looked: candidates })
        }
    }
}

fn architecture_of(path: &Path) -> Option<Architecture> {
    let mut header = [0; 20];
    File::open(path).ok()?.read_exact(&mut header).ok()?;
    Architecture::of_program(&header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_gets_the_helper_for_its_architecture() {
        let dir = tempfile::tempdir().unwrap();
        let program = |name: &str, machine: u8| {
            let header = [b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0".as_slice(), &[machine, 0]].concat();
            std::fs::write(dir.path().join(name), header).unwrap();
        };
        let found = |machine| {
            let path = find_in(&[dir.path().join("none"), dir.path().to_path_buf()], machine)?;
            Ok::<_, LinkError>(path.file_name().unwrap().to_string_lossy().into_owned())
        };
        assert!(matches!(found(None), Err(LinkError::NoHelper { .. })));
        program("belay-helper", 62);
        program("belay-helper-armhf", 40);
        assert_eq!(found(None).unwrap(), "belay-helper");
        assert_eq!(found(Some(Architecture::Amd64)).unwrap(), "belay-helper");
        assert_eq!(found(Some(Architecture::Arm)).unwrap(), "belay-helper-armhf");
        assert_eq!(
            found(Some(Architecture::Arm64)).unwrap(),
            "belay-helper",
            "none fits, so the error can name this one"
        );
    }
}

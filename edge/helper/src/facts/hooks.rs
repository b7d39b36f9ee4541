//! Finds the hooks of this node, and what would keep each from running.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use belay_facts::{Digest, HookFacts, Span};

use crate::files::node_paths::NodePaths;

/// Extensions of files that are not hooks: settings, and leftovers of editors and package managers.
const OTHER_ENDINGS: [&str; 7] = ["conf", "disabled", "bak", "orig", "rpmnew", "rpmsave", "swp"];
const DEADLINE_MARK: &str = "belay-deadline:";
const KIND_MARK: &str = "belay-hook:";
const MAX_DEADLINE: Span = Span::seconds(24 * 60 * 60);

impl NodePaths {
    pub(crate) fn hook(&self, name: &str) -> PathBuf {
        self.root.join(HookFacts::DIRECTORY.trim_start_matches('/')).join(name)
    }

    /// The file with variables for a hook's environment.
    pub(crate) fn hook_settings(&self, name: &str) -> PathBuf {
        self.hook(&format!("{name}.conf"))
    }
}

/// All hooks, sorted by name.
pub(crate) fn hooks(places: &NodePaths) -> Vec<HookFacts> {
    let entries = match fs::read_dir(places.hook("")) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Vec::new(),
        // Without root, an unreadable `/etc/belay` hides whether there are any hooks. The run checks again as root.
        Err(_) if !places.hook("").exists() => return Vec::new(),
        Err(error) => return vec![unreadable("*", &error)],
    };
    let mut names: Vec<String> = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into()).collect();
    names.sort_unstable();
    names.iter().filter_map(|name| hook(places, name)).collect()
}

/// `None` if the file is not meant to be a hook.
fn hook(places: &NodePaths, name: &str) -> Option<HookFacts> {
    let (path, ending) = (places.hook(name), name.rsplit_once('.').map_or("", |(_, ending)| ending));
    let is_other = OTHER_ENDINGS.contains(&ending.to_lowercase().as_str()) || ending.starts_with("dpkg-");
    if is_other || name.starts_with('.') || name.ends_with('~') || path.is_dir() {
        return None;
    }
    let (meta, bytes) = match fs::metadata(&path) {
        Ok(meta) if !meta.is_file() => return None,
        meta => match meta.and_then(|meta| Ok((meta, fs::read(&path)?))) {
            Ok(read) => read,
            Err(error) => return Some(unreadable(name, &error)),
        },
    };
    let head = bytes.get(..8192).unwrap_or(&bytes);
    let text = belay_config::decoded(head).unwrap_or_else(|| String::from_utf8_lossy(head).into_owned());
    let (is_script, is_executable) = (text.starts_with("#!"), meta.mode() & 0o100 != 0);
    if !is_script && !is_executable {
        return None;
    }
    let deadline = deadline_in(&text);
    let kind = comment_value(&text, KIND_MARK);
    let is_plain = name.len() <= 64 && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let is_of_windows =
        is_script && (!head.starts_with(b"#!") || text.split('\n').next().is_some_and(|it| it.contains('\r')));
    let fault = match () {
        () if !is_plain => Some("give it a name of at most 64 letters, digits, dots, `-` and `_`".to_owned()),
        () if !is_executable => Some("it is not executable; run `chmod +x`, or add `.disabled` to its name".to_owned()),
        () if is_of_windows => {
            Some("Linux cannot read its first line; save it as UTF-8 without BOM, with LF line endings".to_owned())
        }
        () if kind.as_ref().is_some_and(|kind| kind != "update") => {
            Some(format!("`{KIND_MARK}` accepts only the value `update`; correct or remove that line"))
        }
        () => deadline.clone().err().or_else(|| open_to_others(places, name)),
    };
    let deadline = deadline.unwrap_or(HookFacts::USUAL_DEADLINE);
    Some(HookFacts {
        name: name.to_owned(),
        sha256: Digest::of(&bytes),
        deadline,
        updates: kind.is_some_and(|kind| kind == "update"),
        fault,
    })
}

fn unreadable(name: &str, error: &std::io::Error) -> HookFacts {
    let fault = Some(format!("it cannot be read: {error}"));
    HookFacts {
        name: name.to_owned(),
        sha256: Digest::of(b""),
        deadline: HookFacts::USUAL_DEADLINE,
        updates: false,
        fault,
    }
}

/// The text after `mark` in one of the first comments, in lower case.
fn comment_value(text: &str, mark: &str) -> Option<String> {
    text.lines().take(20).find_map(|line| {
        let comment = line.trim().strip_prefix('#')?.trim().to_lowercase();
        Some(comment.strip_prefix(mark)?.trim().to_owned())
    })
}

fn deadline_in(text: &str) -> Result<Span, String> {
    let Some(named) = comment_value(text, DEADLINE_MARK) else { return Ok(HookFacts::USUAL_DEADLINE) };
    let deadline = named.parse().ok().filter(|deadline| (Span::seconds(1)..=MAX_DEADLINE).contains(deadline));
    deadline.ok_or_else(|| format!("its `{DEADLINE_MARK}` is not a duration between 1s and 24h, such as 10m"))
}

/// Anyone who can change the hook, its settings, or one of their parent directories can become root.
fn open_to_others(places: &NodePaths, name: &str) -> Option<String> {
    let is_open = |path: &&Path| {
        fs::metadata(path).is_ok_and(|meta| {
            ![0, rustix::process::geteuid().as_raw()].contains(&meta.uid()) || meta.mode() & 0o022 != 0
        })
    };
    let files = [places.hook(name), places.hook_settings(name)];
    let targets: Vec<PathBuf> = files.iter().filter_map(|file| fs::canonicalize(file).ok()).collect();
    let mut ways = files.iter().chain(&targets).flat_map(|file| file.ancestors().take_while(|it| *it != places.root));
    let open = ways.find(is_open)?.display();
    Some(format!("users other than root can modify {open}; run `chown root {open} && chmod go-w {open}`"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    const SCRIPT: &str = "#!/bin/sh\n";

    fn node() -> (tempfile::TempDir, NodePaths) {
        let root = tempfile::tempdir().unwrap();
        let places = NodePaths::under(root.path());
        fs::create_dir_all(places.hook("")).unwrap();
        for directory in places.hook("").ancestors().take(3) {
            set_mode(directory, 0o755);
        }
        (root, places)
    }

    fn set_mode(path: &Path, mode: u32) {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    fn write(path: &Path, bytes: impl AsRef<[u8]>, mode: u32) {
        fs::write(path, bytes).unwrap();
        set_mode(path, mode);
    }

    #[test]
    fn hooks_come_in_the_order_of_their_names_without_other_files() {
        let (_root, places) = node();
        write(&places.hook("20-b.sh"), "#!/bin/sh\n#  Belay-Deadline: 90S \n#Belay-Hook:Update\n", 0o755);
        write(&places.hook("10-a"), SCRIPT, 0o700);
        write(&places.hook("README"), "words", 0o644);
        for name in ["10-a.conf", "10-a~", ".10-a.swp", "10-a.dpkg-old", "30-c.disabled"] {
            write(&places.hook(name), SCRIPT, 0o755);
        }
        let found = hooks(&places);
        let told: Vec<_> =
            found.iter().map(|it| (it.name.as_str(), it.deadline.as_seconds(), it.fault.clone())).collect();
        assert_eq!(told, [("10-a", 300, None), ("20-b.sh", 90, None)]);
        assert_eq!((found[0].updates, found[1].updates), (false, true));
        assert_eq!(found[0].sha256, Digest::of(SCRIPT.as_bytes()));
    }

    #[test]
    fn a_hook_that_cannot_run_says_why() {
        let in_utf16: Vec<u8> = "\u{feff}#!/bin/sh\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (name, bytes, mode, words) in [
            ("a", SCRIPT.as_bytes(), 0o644, "chmod +x"),
            ("a", SCRIPT.as_bytes(), 0o775, "users other than root"),
            ("a b", SCRIPT.as_bytes(), 0o755, "give it a name"),
            ("a", b"#!/bin/sh\r\n", 0o755, "LF line endings"),
            ("a", "\u{feff}#!/bin/sh\n".as_bytes(), 0o755, "without BOM"),
            ("a", &in_utf16, 0o755, "UTF-8"),
            ("a", b"#!/bin/sh\n# belay-hook: upgrade\n", 0o755, "only the value `update`"),
            ("a", b"#!/bin/sh\n# belay-deadline: soon\n", 0o755, "such as 10m"),
        ] {
            let (_root, places) = node();
            write(&places.hook(name), bytes, mode);
            let fault = hooks(&places).remove(0).fault.unwrap();
            assert!(fault.contains(words), "{words}: {fault}");
        }
    }

    #[test]
    fn settings_and_the_directory_behind_a_link_must_be_safe_too() {
        let (root, places) = node();
        let open = root.path().join("open");
        fs::create_dir(&open).unwrap();
        set_mode(&open, 0o777);
        write(&open.join("a"), SCRIPT, 0o755);
        symlink(open.join("a"), places.hook("a")).unwrap();
        write(&places.hook("b"), SCRIPT, 0o755);
        write(&places.hook_settings("b"), "A=b", 0o666);
        let faults: Vec<String> = hooks(&places).into_iter().map(|hook| hook.fault.unwrap()).collect();
        assert!(faults[0].contains("open; run") && faults[1].contains("b.conf; run"), "{faults:?}");
    }
}

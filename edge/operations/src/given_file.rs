//! Reads and writes the files that the user names: a plan, saved facts or a baseline.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use belay_checks::Baseline;
use belay_facts::ErrorCode;
use belay_plan::Plan;
use serde::Serialize;

use crate::error::Error;

/// The size limit in bytes. The facts of a cluster with 100,000 objects need a tenth of it.
const MAX_SIZE: u64 = 64 * 1024 * 1024;

/// Reads the text of a file that the user names. Accepts UTF-16 and a byte order mark, which editors on Windows write.
///
/// For the error, `what` names the content and `hint` says how to make such a file.
pub fn read_given(file: &Path, what: &str, hint: &str) -> Result<String, Error> {
    let fail = |why: &dyn std::fmt::Display| {
        Error::refused(ErrorCode::InvalidInput, format!("could not read {what} from {}: {why}", file.display()))
            .with_hint(hint)
    };
    let mut bytes = Vec::new();
    let opened = File::open(file).map_err(|error| fail(&error))?;
    opened.take(MAX_SIZE + 1).read_to_end(&mut bytes).map_err(|error| fail(&error))?;
    if bytes.len() as u64 > MAX_SIZE {
        return Err(fail(&format!("it is larger than {} MiB", MAX_SIZE / 1024 / 1024)));
    }
    let text = belay_config::decoded(&bytes).ok_or_else(|| fail(&"it is neither UTF-8 nor UTF-16"))?;
    // Old Mac editors end lines with only a carriage return.
    Ok(if text.contains('\n') { text } else { text.replace('\r', "\n") })
}

/// Refuses a file that another user can change. `what` describes what that user could then control.
pub fn ensure_only_owner_writes(file: &Path, what: &str) -> Result<(), Error> {
    ensure_closed(file, 0o022, "go-w", &format!("change {what}"))
}

/// Refuses a file that belongs to another user, or has any of the mode bits in `open`. `chmod` is the mode change that removes them.
pub(crate) fn ensure_closed(file: &Path, open: u32, chmod: &str, others_can: &str) -> Result<(), Error> {
    let Ok(metadata) = std::fs::metadata(file) else { return Ok(()) };
    let current_uid = rustix::process::geteuid().as_raw();
    let fix = if metadata.uid() != 0 && metadata.uid() != current_uid {
        format!("chown {current_uid} {}", file.display())
    } else if metadata.permissions().mode() & open != 0 {
        format!("chmod {chmod} {}", file.display())
    } else {
        return Ok(());
    };
    let message = format!("{}: other users can {others_can}", file.display());
    Err(Error::usage(message).with_hint(fix))
}

/// Reads a plan, and refuses one that was edited.
pub fn read_plan(path: &Path) -> Result<Plan, Error> {
    let text = read_given(path, "the plan", "write one with: belay plan --to TAG -o plan.yaml")?;
    Plan::from_yaml(&text).map_err(|error| Error::from(error).with_file(path))
}

pub fn read_baseline(file: &Path) -> Result<Baseline, Error> {
    const WRITE: &str = "write one with: belay check --write-baseline FILE";
    let text = read_given(file, "the baseline", WRITE)?;
    Baseline::from_json(&text)
        .map_err(|error| Error::refused(ErrorCode::InvalidInput, error).with_file(file).with_hint(WRITE))
}

pub fn write_json<T: Serialize>(file: &Path, what: &str, model: &T) -> Result<(), Error> {
    let text = serde_json::to_string_pretty(model).map_err(Error::internal)?;
    std::fs::write(file, text + "\n")
        .map_err(|error| {
            Error::refused(ErrorCode::of_io(&error), format!("could not write {what} to {}: {error}", file.display()))
        })
        .map_err(|error| error.with_hint("specify a writable file in an existing directory"))
}

pub fn write_plan(file: &Path, plan: &Plan) -> Result<(), Error> {
    std::fs::write(file, plan.to_yaml()?).map_err(|error| unwritable_plan(file, &error))
}

fn unwritable_plan(file: &Path, why: &dyn std::fmt::Display) -> Error {
    Error::refused(ErrorCode::IoError, format!("could not write the plan to {}: {why}", file.display()))
        .with_hint("specify a writable file in an existing directory: -o plan.yaml")
}

/// Fails early if the directory of the plan file is missing. Belay writes the plan only after it has downloaded the
/// release.
pub fn ensure_plan_directory(file: &Path) -> Result<(), Error> {
    match file.parent().filter(|dir| !dir.as_os_str().is_empty() && !dir.is_dir()) {
        Some(dir) => Err(unwritable_plan(file, &format!("there is no directory {}", dir.display()))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_files_that_editors_on_windows_save() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("plan.yaml");
        let text = "belay: plan/v1\r\n";
        let wide: Vec<u8> = [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        for bytes in [text.into(), [b"\xef\xbb\xbf", text.as_bytes()].concat(), wide] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(read_given(&file, "the plan", "").unwrap(), text);
        }
        std::fs::write(&file, b"k\xfcche").unwrap();
        let error = read_given(&file, "the plan", "write one").unwrap_err().message;
        assert!(error.contains("the plan") && error.ends_with("it is neither UTF-8 nor UTF-16"), "{error}");
        File::create(&file).unwrap().set_len(MAX_SIZE + 1).unwrap();
        assert!(read_given(&file, "the plan", "").unwrap_err().message.ends_with("larger than 64 MiB"));
    }
}

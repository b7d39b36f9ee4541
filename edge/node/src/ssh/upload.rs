//! Installs the helper on a node over SSH.

use std::path::Path;
use std::time::Duration;

use belay_facts::{Architecture, Digest};
use belay_wire::{HELPER_PATH, PREFIXES};

use super::error::printable;
use super::{COMMAND_TIMEOUT, Ssh, SshError};
use crate::LinkError;
use crate::own_helper::find_helper;

/// Enough to send the helper, which has 7 MB, at 50 kB/s.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(180);

/// Chooses the first prefix that already has this helper or is writable. `$1` is the digest. Prints the path, followed by `ok` if the
/// helper is there. The file runs as root, so no other user may be able to change it.
const INSPECT_SCRIPT: &str = r#"umask 022; h=$1; shift; for p; do d=$p/lib/belay; f=$d/belay-helper; if [ -f "$f" ] && [ "$(stat -Lc '%u %a' -- "$f") $(sha256sum <"$f")" = "0 755 $h  -" ]; then echo "$f ok"; exit; fi; if { [ "${p##*/}" != belay ] || mkdir -p -m 700 -- "$p"; } && mkdir -p -- "$d" && touch -c -- "$d"; then echo "$f"; exit; fi; done; exit 1"#;

/// Writes the helper to a temporary file, verifies its digest, and renames it, so that the path never holds an incomplete or unverified
/// helper. `sync` without arguments would also wait for all other disks, and would hang on an unresponsive network share.
const INSTALL_SCRIPT: &str = r#"set -eu; umask 022; d=${1%/*}; mkdir -p -- "$d"; find "$d" -maxdepth 1 -name '.belay-helper.*' -mmin +60 -delete || true; t=$(mktemp "$d/.belay-helper.XXXXXX"); trap 'rm -f -- "$t"' EXIT; cat >"$t"; h=$(sha256sum <"$t"); [ "${h%% *}" = "$2" ] || { echo "it arrived as ${h%% *} instead of $2" >&2; exit 65; }; chown 0:0 "$t"; chmod 0755 "$t"; sync "$t"; mv -f -- "$t" "$1"; sync "$d""#;

impl Ssh {
    /// Installs this coordinator's helper on the node, unless exactly the same file is there already. Returns its path.
    pub(super) async fn install_helper(&self) -> Result<String, SshError> {
        let fail = |says: String| SshError::Upload { to: self.to.clone(), path: HELPER_PATH.to_owned(), says };
        let machine = Architecture::of_kernel(&self.machine);
        let path = find_helper(machine).map_err(|error: LinkError| fail(error.to_string()))?;
        let read = tokio::fs::read(&path).await;
        let helper = read.map_err(|error| fail(format!("{} could not be read: {error}", path.display())))?;
        self.ensure_same_architecture(&path, &helper)?;
        // Do not block a worker thread, because concurrent logins to other nodes need it.
        let hashed = tokio::task::spawn_blocking(move || (Digest::of(&helper).to_string(), helper)).await;
        let (digest, helper) = hashed.map_err(|error| fail(error.to_string()))?;
        let digest = digest.strip_prefix("sha256:").unwrap_or(&digest);
        let found =
            self.run_as_root(INSPECT_SCRIPT, &[&[digest][..], &PREFIXES].concat(), None, COMMAND_TIMEOUT).await?;
        let path = match found.stdout.split_whitespace().collect::<Vec<_>>()[..] {
            [path, "ok"] => return Ok(path.to_owned()),
            [path] => path.to_owned(),
            _ => return Err(fail(format!("none of {} is usable: {}", PREFIXES.join(", "), printable(&found.stderr)))),
        };
        let result = self.run_as_root(INSTALL_SCRIPT, &[&path, digest], Some(&helper), UPLOAD_TIMEOUT).await?;
        if result.code == 0 {
            Ok(path)
        } else {
            Err(SshError::Upload { to: self.to.clone(), path, says: printable(&result.stderr) })
        }
    }

    /// Refuses a helper for another architecture. The node would only report `Exec format error`, which does not
    /// explain the cause.
    fn ensure_same_architecture(&self, path: &Path, helper: &[u8]) -> Result<(), SshError> {
        let (ours, theirs) = (Architecture::of_program(helper), Architecture::of_kernel(&self.machine));
        match ours {
            Some(ours) if Some(ours) != theirs => Err(SshError::Arch {
                to: self.to.clone(),
                path: path.display().to_string(),
                ours: ours.name(),
                theirs: theirs.map_or_else(|| printable(&self.machine), |theirs| theirs.name().to_owned()),
            }),
            _ => Ok(()),
        }
    }
}

//! `--encrypt-to`: reads the public keys, and warns about unencrypted copies.

use std::path::Path;

use belay_facts::ErrorCode;
use belay_plan::Plan;
use belay_runner::{encryptor, read_recipients};

use crate::context::Context;
use crate::error::Error;
use crate::given_file::{ensure_only_owner_writes, read_given};
use crate::request::Request;

const FORM: &str = "generate a key with `age-keygen -o key.txt`, keep that file elsewhere, and specify its public key: \
    --encrypt-to age1…";

/// A run that rolls back another run encrypts its copies with the same keys, unless the user names others.
pub fn keys_of_request(context: &Context, request: &Request) -> Result<Vec<String>, Error> {
    let run = match request {
        _ if !request.encrypt_to().is_empty() => return public_keys(request.encrypt_to()),
        Request::Rollback { run, .. } | Request::Restore { run: run @ Some(_), .. } => run.as_deref(),
        _ => return Ok(Vec::new()),
    };
    let plans = context.state.find(run).and_then(|dir| dir.plan()).map(|plan| plan.nodes).unwrap_or_default();
    Ok(plans.into_iter().map(|plan| plan.encrypt_to).find(|keys| !keys.is_empty()).unwrap_or_default())
}

/// Each entry of `named` is a public key, or a file with one key per line.
fn public_keys(named: &[String]) -> Result<Vec<String>, Error> {
    let mut keys = Vec::new();
    for entry in named.iter().map(|entry| entry.trim()) {
        let file = Path::new(entry);
        let is_key = !file.exists()
            && ["age1", "age-secret-key-", "ssh-"].iter().any(|start| entry.to_lowercase().starts_with(start));
        let read = if is_key {
            read_recipients(entry).map_err(|(_, why)| format!("--encrypt-to: {why}"))
        } else {
            ensure_only_owner_writes(file, "who can read the backups")?;
            let text = read_given(file, "the keys for --encrypt-to", FORM)?;
            let read = read_recipients(&text).map_err(|(line, why)| format!("{entry}: line {line}: {why}"));
            read.and_then(|keys| if keys.is_empty() { Err(format!("{entry} has no key")) } else { Ok(keys) })
        };
        keys.extend(read.map_err(|why| Error::usage(why).with_hint(FORM))?);
    }
    keys.sort_unstable();
    keys.dedup();
    if !keys.is_empty() {
        encryptor(&keys).map_err(|why| Error::usage(format!("--encrypt-to: {why}")))?;
    }
    Ok(keys)
}

/// The author of a plan must not be able to choose who can read the backup.
pub fn ensure_encrypted_to(plan: &Plan, keys: &[String]) -> Result<(), Error> {
    if keys.is_empty() || plan.nodes.iter().all(|node| !node.backs_up() || node.encrypt_to == keys) {
        return Ok(());
    }
    Err(Error::refused(ErrorCode::InvalidInput, "the plan does not encrypt the backup to the keys that you specified")
        .with_hint(format!("create a new plan with those keys: belay plan {} --encrypt-to KEY|FILE", plan.to)))
}

/// `is_remote` says whether this machine reaches a node over SSH. It then keeps a copy of that node's backup in `local_directory`.
pub fn warn_of_unencrypted_copies(plan: &Plan, local_directory: &Path, is_remote: impl Fn(&str) -> bool) {
    let unencrypted = || plan.nodes.iter().filter(|node| node.backs_up() && node.encrypt_to.is_empty());
    let local_copy = unencrypted().any(|node| is_remote(node.node())).then(|| local_directory.display().to_string());
    let directories: Vec<String> =
        unencrypted().find_map(|node| node.backup_to.clone()).into_iter().chain(local_copy).collect();
    if !directories.is_empty() {
        log::warn!(
            "the backup will be copied unencrypted to {}. It contains all Secrets, the token and the CA keys; to encrypt \
             it: --encrypt-to AGE_PUBLIC_KEY",
            directories.join(" and ")
        );
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    const KEY: &str = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";

    #[test]
    fn keys_come_from_the_command_line_or_from_a_file_that_only_its_owner_writes() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("recipients");
        let keys = |text: &str, mode| {
            std::fs::write(&file, text).unwrap();
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
            public_keys(&[KEY.to_owned(), file.display().to_string()]).map_err(|error| error.message)
        };
        assert_eq!(keys(&format!("\u{feff}# the office\r\n{KEY}\r\n"), 0o644).unwrap(), [KEY]);
        assert!(keys(KEY, 0o666).unwrap_err().ends_with("other users can change who can read the backups"));
        assert!(keys("# nobody\n", 0o644).unwrap_err().ends_with("has no key"));
        assert!(keys(&KEY[..50], 0o644).unwrap_err().contains("line 1: it is not a valid age public key"));
        let secret = public_keys(&["AGE-SECRET-KEY-1CANARY".to_owned()]).unwrap_err().message;
        assert!(secret.contains("secret key") && !secret.contains("CANARY"), "{secret}");
    }
}

//! Reads `/etc/default/belay`, so that the timer and a user at the terminal have the same mirror and channel server.

use std::path::Path;

use crate::error::Error;
use crate::given_file::{ensure_only_owner_writes, read_given};
use crate::root::is_root;

const FILE: &str = "/etc/default/belay";
const FORM: &str = "write one NAME=VALUE per line, with quotes around a value that has spaces";

/// Sets the file's variables that are not yet set in the environment. No other thread may be running.
pub fn load_defaults() -> Result<(), Error> {
    let text = read_file()?;
    // One invalid line must not disable the others, such as the one that says whom to notify of the error.
    for line in text.lines().filter(|line| first_wrong_line(line).is_none()) {
        dotenvy::from_read(line.as_bytes()).map_err(Error::internal)?;
    }
    valid(text).map(drop)
}

/// The text of the file, if it is valid. It is empty for users other than root, and if the file does not exist.
pub fn read_defaults() -> Result<String, Error> {
    valid(read_file()?)
}

fn valid(text: String) -> Result<String, Error> {
    match first_wrong_line(&text) {
        // The line is not quoted, because it may contain a password.
        Some((line, why)) => Err(Error::usage(format!("{FILE}: line {line}: {why}")).with_hint(FORM)),
        None => Ok(text),
    }
}

fn read_file() -> Result<String, Error> {
    let file = Path::new(FILE);
    if !is_root() || !file.exists() {
        return Ok(String::new());
    }
    ensure_only_owner_writes(file, "where Belay downloads binaries that run as root")?;
    let text = read_given(file, "the settings", FORM).map_err(Error::into_usage)?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn first_wrong_line(text: &str) -> Option<(usize, &'static str)> {
    let fault = |line: &str| match dotenvy::from_read_iter(line.as_bytes()).next()? {
        Err(_) => Some("it is not NAME=VALUE"),
        Ok((_, value)) if value.contains('\0') => Some("it contains a NUL byte"),
        Ok((name, value))
            if name.to_uppercase().starts_with("BELAY_") && (name != name.to_uppercase() || value.is_empty()) =>
        {
            Some("a Belay setting needs an uppercase name and a value")
        }
        Ok(_) => None,
    };
    (1..).zip(text.lines()).find_map(|(number, line)| Some((number, fault(line)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_wrong_line_is_named() {
        let good = "# the shop's mirror\n\nexport BELAY_MIRROR='/srv/k3s releases'\nhttps_proxy=http://proxy:3128\n";
        assert_eq!(first_wrong_line(good), None);
        for wrong in ["BELAY_MIRROR: /srv", "BELAY_MIRROR=", "belay_mirror=/srv", "A='open", "A=b\0"] {
            assert_eq!(first_wrong_line(&format!("{good}{wrong}\n")).unwrap().0, 5, "{wrong}");
        }
    }
}

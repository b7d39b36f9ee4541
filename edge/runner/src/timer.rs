//! `belay.timer`: calls `belay tend` on this machine while there is something to look after.
//!
//! It is there from the beginning of a run, so that a boot does not end it, until `belay tend` finds nothing more to do.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use belay_facts::Span;
use belay_journal::durable;
use belay_wire::TEND_UNIT;

const UNITS: &str = "/etc/systemd/system";
const TIMER: &str = "belay.timer";
/// This directory exists if systemd is process 1.
const SYSTEMD: &str = "/run/systemd/system";
/// How often `belay tend` is called.
pub const PERIOD: Span = Span::seconds(15 * 60);

/// Switches the timer on, as far as that was not done yet. `first` is how soon the first call may be needed. Returns false if
/// this machine has no systemd, or the user is not root.
///
/// # Errors
/// With a sentence, if the units cannot be written or systemd refuses them.
pub fn switch_on(state: &Path, first: Span) -> Result<bool, String> {
    if !is_possible() {
        return Ok(false);
    }
    let program = std::env::current_exe().map_err(|error| format!("the path of `belay` is not known: {error}"))?;
    let helper =
        std::env::var("BELAY_HELPER").map(|path| format!("Environment={}\n", quoted(&format!("BELAY_HELPER={path}"))));
    let service = format!(
        "# Written by Belay; removed when there is nothing more to look after.\n\
         [Unit]\nDescription=Belay looks after the last upgrade of K3s\nWants=network-online.target\n\
         After=network-online.target\n\
         StartLimitIntervalSec=1d\nStartLimitBurst=100\n\n\
         # It fails if nobody could be told, for example because the router is still starting.\n\
         [Service]\nType=oneshot\nRestart=on-failure\nRestartSec=60\n{}ExecStart={} --state {} tend\n",
        helper.unwrap_or_default(),
        // The kernel adds this if a package has replaced the program meanwhile.
        quoted(program.to_string_lossy().trim_end_matches(" (deleted)")),
        quoted(&state.to_string_lossy()),
    );
    let timer = format!(
        "# Written by Belay; removed when there is nothing more to look after.\n\
         [Unit]\nDescription=Belay looks after the last upgrade of K3s\n\n\
         [Timer]\nOnActiveSec={first}\nOnUnitInactiveSec={}\nAccuracySec=1s\n\n\
         [Install]\nWantedBy=timers.target\n",
        PERIOD.min(first)
    );
    let mut changed = false;
    for (name, text) in [(TEND_UNIT, service), (TIMER, timer)] {
        let path = path(name);
        if std::fs::read_to_string(&path).is_ok_and(|old| old == text) {
            continue;
        }
        durable::replace(&path, text.as_bytes(), 0o644)
            .map_err(|error| format!("{} could not be written: {error}", path.display()))?;
        changed = true;
    }
    if changed {
        systemctl(&["daemon-reload"])?;
    }
    systemctl(&["enable", "--now", "--quiet", TIMER])?;
    Ok(true)
}

/// Switches the timer off and removes it.
///
/// # Errors
/// With a sentence, if a file cannot be removed.
pub fn switch_off() -> Result<(), String> {
    if !is_possible() || !path(TIMER).exists() && !path(TEND_UNIT).exists() {
        return Ok(());
    }
    // A timer that is not loaded cannot be stopped, and need not be.
    let _ = systemctl(&["disable", "--now", "--quiet", TIMER]);
    for name in [TIMER, TEND_UNIT] {
        let path = path(name);
        durable::remove(&path).map_err(|error| format!("{} could not be removed: {error}", path.display()))?;
    }
    systemctl(&["daemon-reload"])
}

fn is_possible() -> bool {
    rustix::process::geteuid().is_root() && Path::new(SYSTEMD).is_dir()
}

fn path(name: &str) -> PathBuf {
    Path::new(UNITS).join(name)
}

/// A word of a unit file. systemd would expand a `%` or a `$`.
fn quoted(word: &str) -> String {
    let escaped = word.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%").replace('$', "$$");
    format!("\"{escaped}\"")
}

fn systemctl(args: &[&str]) -> Result<(), String> {
    let what = format!("systemctl {}", args.join(" "));
    let done = Command::new("systemctl").args(args).stdin(Stdio::null()).output();
    match done {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(format!("`{what}` failed: {}", String::from_utf8_lossy(&output.stderr).trim())),
        Err(error) => Err(format!("`{what}` could not be started: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn systemd_reads_a_path_as_it_is() {
        assert_eq!(quoted("/opt/my belay/100%/$x"), "\"/opt/my belay/100%%/$$x\"");
        assert_eq!(quoted(r#"a"b\c"#), r#""a\"b\\c""#);
    }
}

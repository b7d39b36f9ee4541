//! `belay.timer`: runs `belay tend` on this machine while scheduled work remains.
//!
//! The timer is installed when a run starts, so that the work survives a reboot. It stays until `belay tend` finds
//! nothing more to do.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use belay_facts::Span;
use belay_journal::durable;
use belay_wire::TEND_UNIT;

use crate::records::error::RunError;
use crate::records::run_dir::file_error;
use crate::records::state_dir::StateDir;

const UNITS: &str = "/etc/systemd/system";
const TIMER: &str = "belay.timer";
/// This directory exists if systemd is process 1.
const SYSTEMD: &str = "/run/systemd/system";
/// How often `belay tend` is called.
pub const PERIOD: Span = belay_checks::RECONCILIATION_INTERVAL;
const AFTER_BOOT: Span = Span::seconds(10);
const HEAD: &str = "# Written by Belay; removed when no scheduled work remains.\n\
                    [Unit]\nDescription=Belay scheduled runs for K3s upgrades\n";

/// Enables the timer, unless it is already enabled. `first` is the earliest time at which a call may be needed. Returns
/// false if this machine has no systemd, or the user is not root.
///
/// # Errors
/// If the units cannot be written or systemd refuses them.
pub fn switch_on(state: &Path, first: Span) -> Result<bool, RunError> {
    write_units(state, first, PERIOD.min(first))
}

/// Switches the timer on, so that `belay tend` continues a run that reboots this machine.
///
/// # Errors
/// Like [`switch_on`] and [`ensure_survives_reboot`].
pub fn switch_on_for_boot(state: &Path) -> Result<(), RunError> {
    ensure_survives_reboot(state)?;
    write_units(state, AFTER_BOOT, PERIOD).map(drop)
}

/// Checks that this binary, the helper and the state directory survive a reboot.
///
/// # Errors
/// If a reboot would remove this binary or its state.
pub fn ensure_survives_reboot(state: &Path) -> Result<(), RunError> {
    let helper = std::env::var_os("BELAY_HELPER").map(PathBuf::from);
    let paths = [std::env::current_exe().ok(), helper, std::path::absolute(state).ok()];
    let is_lost_at_reboot = |path: &PathBuf| ["/tmp", "/run", "/dev/shm"].iter().any(|top| path.starts_with(top));
    paths.into_iter().flatten().find(is_lost_at_reboot).map_or(Ok(()), |path| Err(RunError::Fleeting(path)))
}

fn write_units(state: &Path, first: Span, period: Span) -> Result<bool, RunError> {
    if !can_manage_units() {
        return Ok(false);
    }
    let has_policy_schedule = StateDir::new(state).auto().are_scheduled_runs_enabled();
    if !has_policy_schedule && serves_policy_elsewhere(state) {
        return Err(RunError::TimerTaken);
    }
    let program = std::env::current_exe().map_err(file_error("could not find", Path::new("belay")))?;
    let helper =
        std::env::var("BELAY_HELPER").map(|path| format!("Environment={}\n", quoted(&format!("BELAY_HELPER={path}"))));
    let service = format!(
        "{HEAD}Wants=network-online.target\nAfter=network-online.target\n\
         # A start limit would also count starts by the timer.\nStartLimitIntervalSec=0\n\n\
         [Service]\nType=oneshot\nUser=root\n\
         # Exit code 1: a notification failed, for example because the router is still starting.\n\
         Restart=on-failure\nRestartSec=60\nRestartPreventExitStatus=2 3 4\n\
         # A run that is stopped needs its helper and time to roll back.\nKillMode=mixed\nTimeoutStopSec=30min\n\
         {}ExecStart={} --state {} tend\n",
        helper.unwrap_or_default(),
        // The kernel appends this suffix if a package has replaced the binary in the meantime.
        quoted(program.to_string_lossy().trim_end_matches(" (deleted)")),
        quoted_state(state),
    );
    let schedule = if has_policy_schedule {
        // Run soon after a boot, to finish an interrupted run, and then at the times when maintenance windows can open.
        format!("OnActiveSec=60s\nOnCalendar=*:0/{}", PERIOD.as_seconds() / 60)
    } else {
        format!("OnActiveSec={first}\nOnUnitInactiveSec={period}")
    };
    // By default, a timer with `OnCalendar` waits for `time-sync.target`, which may never be reached. An unfinished run
    // must be completed regardless, and a scheduled run checks the clock itself.
    let order = "DefaultDependencies=no\nAfter=sysinit.target\nConflicts=shutdown.target\nBefore=shutdown.target\n";
    let timer = format!("{HEAD}{order}\n[Timer]\n{schedule}\nAccuracySec=1s\n\n[Install]\nWantedBy=timers.target\n");
    let mut changed = false;
    for (name, text) in [(TEND_UNIT, service), (TIMER, timer)] {
        let path = path(name);
        if std::fs::read_to_string(&path).is_ok_and(|old| old == text) {
            continue;
        }
        durable::replace(&path, text.as_bytes(), 0o644).map_err(file_error("could not write", &path))?;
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
/// If a file cannot be removed.
pub fn switch_off(state: &Path) -> Result<(), RunError> {
    let is_installed = || path(TIMER).exists() || path(TEND_UNIT).exists();
    if !can_manage_units() || !is_installed() || serves_policy_elsewhere(state) {
        return Ok(());
    }
    // A timer that is not loaded cannot be stopped, and need not be.
    let _ = systemctl(&["disable", "--now", "--quiet", TIMER]);
    for name in [TIMER, TEND_UNIT] {
        let path = path(name);
        durable::remove(&path).map_err(file_error("could not remove", &path))?;
    }
    systemctl(&["daemon-reload"])
}

/// Whether systemd calls `belay tend`.
#[must_use]
pub fn is_on() -> bool {
    systemctl(&["is-active", "--quiet", TIMER]).is_ok()
}

/// A machine has one timer. A run with another `--state` must not take it away from a policy.
fn serves_policy_elsewhere(state: &Path) -> bool {
    let has = |name, words: &str| std::fs::read_to_string(path(name)).is_ok_and(|text| text.contains(words));
    has(TIMER, "OnCalendar=") && !has(TEND_UNIT, &quoted_state(state))
}

fn quoted_state(state: &Path) -> String {
    quoted(&std::path::absolute(state).as_deref().unwrap_or(state).to_string_lossy())
}

fn can_manage_units() -> bool {
    rustix::process::geteuid().is_root() && Path::new(SYSTEMD).is_dir()
}

fn path(name: &str) -> PathBuf {
    Path::new(UNITS).join(name)
}

/// Quotes an argument for a unit file, where systemd would otherwise expand `%` and `$`.
fn quoted(word: &str) -> String {
    let escaped = word.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%").replace('$', "$$");
    format!("\"{escaped}\"")
}

fn systemctl(args: &[&str]) -> Result<(), RunError> {
    let why = match Command::new("systemctl").args(args).stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(RunError::Systemctl { args: args.join(" "), why })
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

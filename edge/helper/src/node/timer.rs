//! The watchdog's timer, which checks the lease. `arm-guard` installs it, and it is removed when the run ends.
//!
//! The timer starts its own unit instead of the boot unit. The boot unit is ordered before K3s: if it started K3s and waited for it, K3s
//! would in turn wait for the boot unit.

use std::fs;
use std::path::PathBuf;

use belay_journal::durable;
use belay_wire::{Fault, GUARD_TIMER, LEASE_UNIT};

use crate::facts::unit::{Unit, command, daemon_reload};
use crate::files::fault::{Attempt as _, failed};
use crate::files::node_paths::NodePaths;
use crate::node::interlock::{mounts_of_data, quoted, starts_legacy_helper, unit_file_matches, unit_header};
use crate::node::lease::Lease;
use crate::node::step::Step;
use crate::node::units::has_no_units;

/// The paths of the watchdog's service and timer, each with its expected content.
fn units(step: &Step<'_>) -> [(PathBuf, String); 2] {
    let run = &step.mutation.run;
    // Never rewrite the units of a working watchdog: the disk may be full when the run rolls back.
    let is_earlier = starts_legacy_helper(step.places, &step.places.lease_unit());
    let helper = if is_earlier { step.places.legacy_helper() } else { step.places.helper.clone() };
    let helper = helper.to_string_lossy();
    let paths = format!("{} {}", quoted(&step.places.state.to_string_lossy()), mounts_of_data(step));
    let header = unit_header(run);
    let service = format!(
        "{header} removed when it ends.\n\
         [Unit]\nDescription=Belay: roll back if the Belay process has stopped responding\nRequiresMountsFor={paths}\n\n\
         [Service]\nType=oneshot\nExecStart={helper} guard\nTimeoutStartSec=3600\n\
         # It looks every few seconds, and only what it does is worth a line.\nSyslogLevel=notice\nLogLevelMax=notice\n"
    );
    let timer = format!(
        "{header} removed when it ends.\n\
         [Unit]\nDescription=Belay: rollback watchdog\n\n\
         [Timer]\nOnActiveSec=5s\nOnUnitInactiveSec=5s\nAccuracySec=1s\nUnit={LEASE_UNIT}\n\n\
         [Install]\nWantedBy=timers.target\n"
    );
    [(step.places.lease_unit(), service), (step.places.guard_timer(), timer)]
}

/// Whether the timer runs now and will run after a boot.
pub(crate) fn is_armed(step: &Step<'_>) -> Result<bool, Fault> {
    let linked = fs::read_link(step.places.timer_wanted()).ok().as_deref() == Some(step.places.guard_timer().as_path());
    let written = units(step).iter().all(|(path, text)| unit_file_matches(path, text));
    Ok(linked && written && Unit::show(step.places, GUARD_TIMER)?.active_state == "active")
}

/// Installs and starts the timer, skipping whatever is already done.
pub(crate) fn arm(step: &Step<'_>) -> Result<(), Fault> {
    let places = step.places;
    for (path, text) in units(step) {
        if !unit_file_matches(&path, &text) {
            durable::replace(&path, text.as_bytes(), 0o644)
                .attempt(|| format!("{} could not be written", path.display()))?;
        }
    }
    let wanted = places.timer_wanted();
    let what = || format!("{} could not be enabled", wanted.display());
    if let Some(dir) = wanted.parent() {
        durable::create_dir(dir, 0o755).attempt(what)?;
    }
    if fs::read_link(&wanted).ok().as_deref() != Some(places.guard_timer().as_path()) {
        durable::replace_link(&wanted, &places.guard_timer()).attempt(what)?;
    }
    // Reload even if nothing was written: an earlier process may have died between the files and the reload.
    daemon_reload(places)?;
    command(places, &["start", "--", GUARD_TIMER], || format!("{GUARD_TIMER} could not be started"))?;
    if is_armed(step)? { Ok(()) } else { Err(failed(format!("{GUARD_TIMER} was started and is not active"))) }
}

/// Stops the timer and removes it together with the lease. The caller makes systemd read its units again.
pub(crate) fn remove(places: &NodePaths) -> Result<(), Fault> {
    // A clone has no watchdog. The timer would belong to a live run on the same machine.
    if places.is_clone() {
        return Ok(());
    }
    if has_no_units(places) {
        return Lease::remove(places);
    }
    // This fails if the timer is not loaded, and then there is nothing to stop. A timer that keeps running is
    // harmless: it only looks at a run that has ended.
    let _ = command(places, &["stop", "--", GUARD_TIMER], || format!("{GUARD_TIMER} could not be stopped"));
    for path in [places.timer_wanted(), places.guard_timer(), places.lease_unit()] {
        durable::remove(&path).attempt(|| format!("{} could not be removed", path.display()))?;
    }
    Lease::remove(places)
}

/// Removes the timer of a run that needs manual intervention, so that nothing else happens automatically.
pub(crate) fn disarm(places: &NodePaths) -> Result<(), Fault> {
    let installed = places.guard_timer().exists() || places.timer_wanted().is_symlink() || places.lease_unit().exists();
    remove(places)?;
    if installed { daemon_reload(places) } else { Ok(()) }
}

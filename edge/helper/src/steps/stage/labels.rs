//! Sets K3s' SELinux labels on a new machine, where there is no installed binary to copy a label from.
//!
//! Errors are ignored: a machine without K3s' policy has no such labels, and a restore must work there too. `belay check` reports a binary
//! with a wrong label.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::fs::{XattrFlags, setxattr};

use crate::files::command::run;
use crate::node::step::Step;

/// The label that K3s' install script sets with `chcon`. `restorecon` would not recognize the staged binary's name.
const BINARY_LABEL: &[u8] = b"system_u:object_r:container_runtime_exec_t:s0\0";
const RESTORECON_TIMEOUT: Duration = Duration::from_secs(30);

fn needs_selinux_labels(step: &Step<'_>) -> bool {
    !step.binary().exists() && step.places.sys.join("fs/selinux/enforce").exists()
}

pub(super) fn label_staged_binary(step: &Step<'_>, slot: &Path) {
    if needs_selinux_labels(step) {
        let _ = setxattr(slot, "security.selinux", BINARY_LABEL, XattrFlags::empty());
    }
}

/// The restored `server/` inherits the label of the data directory. Volumes and images below that keep theirs.
pub(super) fn label_data(step: &Step<'_>) {
    let program = step.places.programs.iter().map(|dir| dir.join("restorecon")).find(|path| path.is_file());
    if let Some(restorecon) = program.filter(|_| needs_selinux_labels(step)) {
        let _ = run(Command::new(&restorecon).arg(step.data_dir()), RESTORECON_TIMEOUT);
        let _ = run(Command::new(&restorecon).arg("-R").arg(step.program_dir().join("data")), RESTORECON_TIMEOUT);
    }
}

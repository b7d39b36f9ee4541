use rustix::fs::{Access, access};
use rustix::io::Errno;

use std::path::{Path, PathBuf};

/// The paths on a node. All absolute paths come from here, so that a test can use a directory of its own.
///
/// The paths of K3s itself (binary, data directory) come from its unit and configuration.
#[derive(Clone, Debug)]
pub struct NodePaths {
    /// `/`.
    pub root: PathBuf,
    /// What Belay remembers on the node: `/var/lib/belay/node`.
    pub state: PathBuf,
    /// The copy of the helper that Belay's units start: `sbin/belay-helper` below one of `PREFIXES`. With SELinux, a service gets the
    /// permissions that it needs only if its binary is in a directory for binaries.
    pub helper: PathBuf,
    /// The executable of this process, which `fence` installs.
    pub own_exe: PathBuf,
    /// The units of the administrator and of Belay: `/etc/systemd/system`.
    pub units: PathBuf,
    /// The directories of all other units, in systemd's order.
    pub vendor_units: Vec<PathBuf>,
    pub etc: PathBuf,
    pub proc: PathBuf,
    pub sys: PathBuf,
    pub run: PathBuf,
    /// The kernel's log: `/dev/kmsg`.
    pub kmsg: PathBuf,
    /// The policy that the package k3s-selinux installs. K3s' installer looks for it.
    pub k3s_policy: PathBuf,
    /// The kubelet's root directory: `/var/lib/kubelet`.
    pub kubelet: PathBuf,
    /// K3s' default data directory. K3s uses binaries that were extracted there even if it has another data directory (`extract` in
    /// `cmd/k3s/main.go` of K3s).
    pub default_data_dir: PathBuf,
    /// The directories that are searched for binaries that K3s may call.
    pub programs: Vec<PathBuf>,
    /// dpkg's list of packages: `/var/lib/dpkg/status`.
    pub dpkg_status: PathBuf,
    /// The modules of the kernels: `/lib/modules`.
    pub modules: PathBuf,
    pub systemctl: PathBuf,
    pub journalctl: PathBuf,
    pub timedatectl: PathBuf,
    /// If this node is a clone: the paths of the machine on which it runs.
    pub machine: Option<Box<Self>>,
}

impl NodePaths {
    /// The real paths of this machine.
    #[must_use]
    pub fn host() -> Self {
        let mut places = Self::under(Path::new("/"));
        places.own_exe = "/proc/self/exe".into();
        places.helper = helper_path(&std::fs::read_to_string(places.boot_unit()).unwrap_or_default(), is_read_only);
        // NixOS keeps its binaries only there.
        places.programs.push("/run/current-system/sw/bin".into());
        places.systemctl = "systemctl".into();
        places.journalctl = "journalctl".into();
        places.timedatectl = "timedatectl".into();
        places
    }

    /// The same paths below `root`, with binaries in `root/bin`.
    #[must_use]
    pub fn under(root: &Path) -> Self {
        let at = |path: &str| root.join(path.trim_start_matches('/'));
        Self {
            root: root.to_owned(),
            state: at(belay_wire::NODE_STATE),
            helper: at("/usr/local/sbin/belay-helper"),
            own_exe: at("/bin/belay-helper"),
            units: at("/etc/systemd/system"),
            vendor_units: ["/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"]
                .map(at)
                .into(),
            etc: at("/etc"),
            proc: at("/proc"),
            sys: at("/sys"),
            kmsg: at("/dev/kmsg"),
            k3s_policy: at("/usr/share/selinux/packages/k3s.pp"),
            run: at("/run"),
            kubelet: at("/var/lib/kubelet"),
            default_data_dir: at("/var/lib/rancher/k3s"),
            systemctl: at("/bin/systemctl"),
            journalctl: at("/bin/journalctl"),
            timedatectl: at("/bin/timedatectl"),
            programs: ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"].map(at).into(),
            dpkg_status: at("/var/lib/dpkg/status"),
            modules: at("/lib/modules"),
            machine: None,
        }
    }

    #[must_use]
    pub const fn is_clone(&self) -> bool {
        self.machine.is_some()
    }

    #[must_use]
    pub fn are_units_read_only(&self) -> bool {
        is_read_only(&self.units)
    }

    #[must_use]
    pub fn run_dir(&self, run: &str) -> PathBuf {
        self.state.join("runs").join(run)
    }

    #[must_use]
    pub fn backup_dir(&self, run: &str) -> PathBuf {
        self.state.join("backups").join(run)
    }

    /// The drop-in that adds the interlock to `unit`.
    #[must_use]
    pub fn interlock(&self, unit: &str) -> PathBuf {
        self.units.join(format!("{unit}.d")).join(belay_wire::INTERLOCK)
    }

    #[must_use]
    pub fn boot_unit(&self) -> PathBuf {
        self.units.join(belay_wire::BOOT_UNIT)
    }

    #[must_use]
    pub fn boot_unit_wanted(&self) -> PathBuf {
        self.units.join("multi-user.target.wants").join(belay_wire::BOOT_UNIT)
    }

    #[must_use]
    pub fn guard_timer(&self) -> PathBuf {
        self.units.join(belay_wire::GUARD_TIMER)
    }

    #[must_use]
    pub fn timer_wanted(&self) -> PathBuf {
        self.units.join("timers.target.wants").join(belay_wire::GUARD_TIMER)
    }

    /// The unit that the watchdog's timer starts.
    #[must_use]
    pub fn lease_unit(&self) -> PathBuf {
        self.units.join(belay_wire::LEASE_UNIT)
    }

    /// The helper that was installed by a package or copied over SSH. The units of earlier versions start it.
    #[must_use]
    pub fn legacy_helper(&self) -> PathBuf {
        self.root.join(belay_wire::HELPER_PATH.trim_start_matches('/'))
    }

    /// The file with the coordinator's last heartbeat. It is in memory, so it does not survive a reboot.
    #[must_use]
    pub fn lease(&self) -> PathBuf {
        self.run.join("belay/lease")
    }
}

/// Decodes a path from mountinfo, where the kernel escapes these four characters.
pub(crate) fn mount_point(text: &str) -> PathBuf {
    text.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\").into()
}

/// An unfinished run keeps the path that its boot unit names, even if a preferred location has become writable since.
fn helper_path(boot_unit: &str, is_read_only: impl Fn(&Path) -> bool) -> PathBuf {
    let all = belay_wire::PREFIXES.map(|prefix| Path::new(prefix).join("sbin/belay-helper"));
    let named = all.iter().find(|path| boot_unit.contains(&format!("ExecStart={} ", path.display())));
    let [usual, ..] = &all;
    named.or_else(|| all.iter().find(|path| !path.parent().is_some_and(&is_read_only))).unwrap_or(usual).clone()
}

/// Whether not even root can create a file in this directory, which need not exist yet. `PERM` means an immutable one.
fn is_read_only(dir: &Path) -> bool {
    dir.ancestors()
        .find(|dir| dir.exists())
        .is_some_and(|dir| matches!(access(dir, Access::WRITE_OK), Err(Errno::ROFS | Errno::PERM)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_helper_goes_to_the_first_place_that_takes_it_and_stays_there_for_its_run() {
        let place = |unit, closed: &[&str]| helper_path(unit, |dir| closed.iter().any(|it| dir.starts_with(it)));
        assert_eq!(place("", &[]), Path::new("/usr/local/sbin/belay-helper"));
        assert_eq!(place("", &["/usr"]), Path::new("/opt/sbin/belay-helper"));
        assert_eq!(place("", &["/usr", "/opt"]), Path::new("/var/lib/belay/sbin/belay-helper"));
        assert_eq!(place("ExecStart=/opt/sbin/belay-helper recover\n", &[]), Path::new("/opt/sbin/belay-helper"));
    }
}

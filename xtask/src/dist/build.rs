use std::path::{Path, PathBuf};
use std::process::Command;

use super::{GLIBC, succeed};

/// A machine that is packaged for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Machine {
    /// As Debian names it, and the helper for other machines.
    pub debian: &'static str,
    /// As the tarball names it.
    pub kernel: &'static str,
    /// As Rust names it.
    pub target: &'static str,
    /// Links the static helper; zig has no static glibc.
    linker: &'static str,
}

pub(super) const MACHINES: [Machine; 3] = [
    Machine { debian: "amd64", kernel: "x86_64", target: "x86_64-unknown-linux-gnu", linker: "x86_64-linux-gnu-gcc" },
    Machine {
        debian: "arm64",
        kernel: "aarch64",
        target: "aarch64-unknown-linux-gnu",
        linker: "aarch64-linux-gnu-gcc",
    },
    Machine {
        debian: "armhf",
        kernel: "armv7",
        target: "armv7-unknown-linux-gnueabihf",
        linker: "arm-linux-gnueabihf-gcc",
    },
];

impl Machine {
    /// The one that this runs on.
    pub(super) fn own() -> Option<Self> {
        let own = std::env::consts::ARCH;
        MACHINES.into_iter().find(|machine| machine.target.split('-').next().is_some_and(|name| name.starts_with(own)))
    }
}

/// Builds the static helper for each machine, and returns their paths in that order.
///
/// One call of cargo builds all of them. The end of a whole-program build uses one processor, and so these ends overlap.
///
/// # Errors
/// When the build fails.
pub(super) fn helpers(machines: &[Machine], root: &Path, target_dir: &Path) -> Result<Vec<PathBuf>, String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--locked", "--profile", "helper", "--bin", "belay-helper"]);
    for machine in machines {
        let name = machine.target.replace('-', "_");
        cargo.args(["--target", machine.target]).env(format!("CC_{name}"), machine.linker);
        cargo.env(format!("CARGO_TARGET_{}_LINKER", name.to_uppercase()), machine.linker);
    }
    succeed(cargo.env("RUSTFLAGS", "-C target-feature=+crt-static").current_dir(root))
        .map_err(|error| format!("{error}\n./dev dist brings the compilers and libraries"))?;
    Ok(machines.iter().map(|machine| target_dir.join(machine.target).join("helper/belay-helper")).collect())
}

/// Builds `belay` in the same way, against the symbols of `GLIBC`.
///
/// # Errors
/// When the build fails, or cargo-zigbuild is not there.
pub(super) fn coordinators(machines: &[Machine], root: &Path, target_dir: &Path) -> Result<Vec<PathBuf>, String> {
    // Not through `cargo zigbuild`: the cargo that runs this need not be the one that has it in its path.
    let mut cargo = Command::new("cargo-zigbuild");
    cargo.args(["zigbuild", "--locked", "--profile", "dist", "--bin", "belay"]);
    for machine in machines {
        cargo.arg("--target").arg(format!("{}.{}.{}", machine.target, GLIBC.0, GLIBC.1));
    }
    succeed(cargo.current_dir(root)).map_err(|error| format!("{error}\n./dev dist brings cargo-zigbuild and zig"))?;
    Ok(machines.iter().map(|machine| target_dir.join(machine.target).join("dist/belay")).collect())
}

use std::path::Path;
use std::process::Command;

use super::build::Machine;
use super::tree::Scratch;
use super::{GLIBC, said};

/// Packs the files of the deb in `out` again, so that both packages have the same.
pub(super) fn write(out: &Path, version: &str, machine: Machine, epoch: u64) -> Result<(), String> {
    let scratch = Scratch::new("rpm")?;
    let (root, spec) = (scratch.0.join("root"), scratch.0.join("belay.spec"));
    let out = std::path::absolute(out).map_err(|error| error.to_string())?;
    said(
        Command::new("dpkg-deb")
            .arg("--extract")
            .arg(out.join(format!("belay_{version}_{}.deb", machine.debian)))
            .arg(&root),
    )?;
    // The package owns its own folders, and none of the system's.
    let own = ["-type", "f", "-printf", r"/%P\n", "-o", "-path", "*/belay*", "-printf", r"%%dir /%P\n"];
    let files = said(Command::new("find").arg(".").args(own).current_dir(&root))?;
    let text = format!(
        "Name: belay\nVersion: {version}\nRelease: 1\nLicense: Apache-2.0\n\
         Summary: Upgrades K3s clusters with health checks and automatic rollback\n\
         AutoReqProv: no\nRequires: glibc >= {}.{}\n\
         %description\nBelay runs preflight checks and verifies a backup before it upgrades K3s.\n\
         It rolls back automatically when a health check fails.\n\
         %files\n%defattr(-,root,root,-)\n{files}",
        GLIBC.0, GLIBC.1
    );
    super::write(&spec, text.as_bytes())?;
    let mut build = Command::new("rpmbuild");
    let folders = [format!("_topdir {}", scratch.0.display()), format!("_rpmdir {}", out.display())];
    let fixed = [
        "_build_name_fmt %%{NAME}-%%{VERSION}-1.%%{ARCH}.rpm",
        "_binary_payload w6.gzdio",
        "_build_id_links none",
        "_buildhost localhost",
        "use_source_date_epoch_as_buildtime 1",
    ];
    for setting in folders.iter().map(String::as_str).chain(fixed) {
        build.args(["--define", setting]);
    }
    let processor = machine.kernel.replace("armv7", "armv7hl");
    build.args(["-bb", "--target", &format!("{processor}-linux"), "--buildroot"]).arg(root).arg(spec);
    said(build.env("SOURCE_DATE_EPOCH", epoch.to_string())).map(drop)
}

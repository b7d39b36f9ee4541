//! Predicts the state of this machine after the next boot. Scripts that run at boot are not considered.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use belay_facts::NextBoot;

use crate::facts::discovery::Installation;
use crate::files::node_paths::{NodePaths, mount_point};
use crate::files::optional::text_or_empty;

/// Each entry has the name, the Linux default, and the value that the kubelet requires (`setupKernelTunables` in its `pkg/kubelet/cm`).
const TUNABLES: [(&str, &str, &str); 6] = [
    ("vm.overcommit_memory", "0", "1"),
    ("vm.panic_on_oom", "0", "0"),
    ("kernel.panic", "0", "10"),
    ("kernel.panic_on_oops", "0", "1"),
    ("kernel.keys.root_maxkeys", "1000000", "1000000"),
    ("kernel.keys.root_maxbytes", "25000000", "25000000"),
];
/// A file in a later directory overrides one of the same name in an earlier one, as in sysctl.d(5). Files in `/run` do not survive a
/// reboot.
const SYSCTL_DIRS: [&str; 4] = ["lib/sysctl.d", "usr/lib/sysctl.d", "usr/local/lib/sysctl.d", "etc/sysctl.d"];
const SHARES: [&str; 7] = ["nfs", "nfs4", "cifs", "smb3", "ceph", "fuse.glusterfs", "fuse.sshfs"];

/// `database` is SQLite's file, if it is not at the default path. `None` if the mounts could not be read.
pub(crate) fn next_boot(places: &NodePaths, found: &Installation, database: Option<String>) -> Option<NextBoot> {
    let data =
        ["server/db/etcd", "server/db", "agent/containerd", "storage", ""].map(|below| found.data_dir.join(below));
    let others = found.unit.program().map(str::to_owned).into_iter().chain(database).map(PathBuf::from);
    read(places, &data.into_iter().chain(others).filter_map(|path| fs::canonicalize(path).ok()).collect::<Vec<_>>())
}

fn read(places: &NodePaths, needed: &[PathBuf]) -> Option<NextBoot> {
    let mounts: BTreeMap<PathBuf, String> =
        text_or_empty(&places.proc.join("self/mountinfo")).ok()?.lines().filter_map(mount).collect();
    let shares = mounts.iter().filter(|(at, kind)| SHARES.contains(&kind.as_str()) && !at.starts_with(&places.kubelet));
    let describe = |(at, kind): (&PathBuf, &String)| format!("{} ({kind})", at.display());
    let network_mounts = shares.map(describe).collect();
    // In a container, the kernel survives a restart, and the host sets up the mounts.
    if places.run.join("systemd/container").exists() {
        let now = TUNABLES.map(|(name, ..)| {
            (name.to_owned(), text(&places.proc.join("sys").join(name.replace('.', "/"))).trim().to_owned())
        });
        return Some(NextBoot {
            wrong_sysctls: wrong_sysctls(&now.into_iter().filter(|(_, value)| !value.is_empty()).collect()),
            network_mounts,
            ..NextBoot::default()
        });
    }
    let fstab = text_or_empty(&places.etc.join("fstab")).ok()?;
    let at_boot: Vec<[&str; 3]> = fstab.lines().filter_map(mounted_at_boot).collect();
    let in_fstab = |at: &Path| {
        at_boot
            .iter()
            .map(|[_, point, _]| mount_point(point))
            .any(|point| fs::canonicalize(&point).unwrap_or(point) == at)
    };
    // The initramfs mounts these two, and ZFS keeps a list of its own.
    let is_mounted_at_boot = |at: &Path, kind: &str| {
        ["/", "/usr"].map(Path::new).contains(&at) || kind == "zfs" || in_fstab(at) || has_mount_unit(places, at)
    };
    let lost = mounts
        .iter()
        .filter(|(at, kind)| needed.iter().any(|path| path.starts_with(at)) && !is_mounted_at_boot(at, kind));
    let has_swap = text(&places.proc.join("swaps")).lines().count() > 1;
    let swap =
        at_boot.iter().filter(|[.., kind]| *kind == "swap" && !has_swap).map(|[source, ..]| (*source).to_owned());
    Some(NextBoot {
        wrong_sysctls: wrong_sysctls(&sysctls_at_boot(places)),
        lost_mounts: lost.map(describe).collect(),
        returning_swap: swap.collect(),
        network_mounts,
    })
}

fn text(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

fn files_in(dir: PathBuf) -> impl Iterator<Item = (OsString, PathBuf)> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| (entry.file_name(), entry.path()))
}

/// The mount point and the type in a line of `mountinfo`.
fn mount(line: &str) -> Option<(PathBuf, String)> {
    Some((mount_point(line.split(' ').nth(4)?), line.split_once(" - ")?.1.split(' ').next()?.to_owned()))
}

/// The source, the mount point and the type in a line of `fstab`.
fn mounted_at_boot(line: &str) -> Option<[&str; 3]> {
    let mut words = line.split_whitespace();
    let entry =
        [words.next().filter(|source| !source.starts_with('#'))?, words.next()?, words.next().unwrap_or_default()];
    let options: Vec<&str> = words.next().unwrap_or_default().split(',').collect();
    (!options.contains(&"noauto") || options.contains(&"x-systemd.automount")).then_some(entry)
}

/// Whether another unit wants a mount unit for this path. A unit that was generated from `fstab` may be older than that file.
fn has_mount_unit(places: &NodePaths, at: &Path) -> bool {
    let generated = ["systemd/generator", "systemd/generator.late"].map(|dir| places.run.join(dir));
    let lasting =
        places.vendor_units.iter().filter(|dir| !dir.starts_with(&places.run)).chain([&places.units]).cloned();
    let wanted = lasting.chain(generated).flat_map(files_in).flat_map(|(_, dir)| files_in(dir));
    wanted.filter(|(name, _)| name.to_string_lossy().ends_with("mount")).map(|(_, path)| text(&path)).any(|unit| {
        let is_here = |line: &str| {
            line.split_once('=').is_some_and(|(key, value)| key.trim() == "Where" && Path::new(value.trim()) == at)
        };
        unit.lines().any(is_here) && !unit.contains("SourcePath=/etc/fstab")
    })
}

/// Applies the kernel's build configuration, then its command line, then the files in name order. systemd reads `/etc/sysctl.conf` only
/// through a link among those files, which Debian 13 no longer has.
fn sysctls_at_boot(places: &NodePaths) -> BTreeMap<String, String> {
    let build =
        text(&places.root.join(format!("boot/config-{}", text(&places.proc.join("sys/kernel/osrelease")).trim())));
    let command_line = text(&places.proc.join("cmdline"));
    let of_kernel =
        build.lines().chain(command_line.split_whitespace()).filter_map(|word| match word.split_once('=')? {
            ("CONFIG_PANIC_ON_OOPS", "y") | ("oops", "panic") => Some(("kernel.panic_on_oops", "1")),
            ("CONFIG_PANIC_TIMEOUT" | "panic", seconds) => Some(("kernel.panic", seconds)),
            (name, value) => Some((name.strip_prefix("sysctl.")?, value)),
        });
    let files: BTreeMap<OsString, PathBuf> =
        SYSCTL_DIRS.iter().flat_map(|dir| files_in(places.root.join(dir))).collect();
    let texts: Vec<String> =
        files.values().filter(|path| path.extension().is_some_and(|it| it == "conf")).map(|path| text(path)).collect();
    let all = of_kernel.chain(texts.iter().flat_map(|text| text.lines()).filter_map(|line| line.split_once('=')));
    let first_word = |value: &str| value.split_whitespace().next().unwrap_or_default().to_owned();
    all.map(|(name, value)| (name.trim().trim_start_matches('-').replace('/', "."), first_word(value))).collect()
}

fn wrong_sysctls(set: &BTreeMap<String, String>) -> Vec<String> {
    let wrong = |(name, usual, wanted): (&str, &str, &str)| {
        let value = set.get(name).map_or(usual, String::as_str);
        (value != wanted).then(|| format!("{name} will be {value}, and must be {wanted}"))
    };
    TUNABLES.into_iter().filter_map(wrong).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn boot_of(files: &[(&str, &str)]) -> NextBoot {
        read_with(files).unwrap()
    }

    #[test]
    fn mounts_that_cannot_be_read_are_unknown() {
        assert_eq!(read_with(&[("proc/self/mountinfo/a directory", "")]), None);
        assert_eq!(read_with(&[("etc/fstab/a directory", "")]), None);
    }

    fn read_with(files: &[(&str, &str)]) -> Option<NextBoot> {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            fs::write(root.path().join(name), text).unwrap();
        }
        read(&NodePaths::under(root.path()), &["/my ssd/k3s/server/db".into()])
    }

    #[test]
    fn the_last_file_that_systemd_reads_sets_a_value() {
        let good = "-vm/overcommit_memory = 1\r\n#kernel.panic=5\r\nkernel.panic=10\r\nkernel.panic_on_oops=1";
        let wrong = |files: &[(&str, &str)]| boot_of(files).wrong_sysctls;
        assert_eq!(
            wrong(&[("etc/sysctl.conf", good), ("run/sysctl.d/a.conf", good), ("etc/sysctl.d/a.bak", good)]).len(),
            3
        );
        assert!(wrong(&[("etc/sysctl.d/90.conf", good), ("usr/lib/sysctl.d/90.conf", "vm.panic_on_oom=1")]).is_empty());
        assert_eq!(
            wrong(&[("etc/sysctl.d/90.conf", good), ("usr/lib/sysctl.d/99.conf", "kernel.panic=1")]),
            ["kernel.panic will be 1, and must be 10"]
        );
        assert!(wrong(&[("proc/cmdline", "ro panic=10 oops=panic sysctl.vm.overcommit_memory=1")]).is_empty());
    }

    #[test]
    fn a_disk_that_was_mounted_by_hand_does_not_return() {
        let mounts = (
            "proc/self/mountinfo",
            "1 1 8:1 / / rw - ext4 a rw\n2 1 8:2 / /my\\040ssd rw - xfs b rw\n3 1 0:9 / /nas rw - nfs4 c rw\n",
        );
        for (file, is_lost) in [
            (("etc/fstab", "#b /my\\040ssd xfs defaults"), true),
            (("etc/fstab", "b /my\\040ssd xfs rw,noauto"), true),
            (("etc/systemd/system/my.mount", "Where=/my ssd"), true),
            (("etc/fstab", "b\t/my\\040ssd/ xfs nofail 0 2"), false),
            (("etc/systemd/system/local-fs.target.wants/my.mount", "Where=/my ssd"), false),
        ] {
            assert_eq!(
                boot_of(&[mounts, file]).lost_mounts,
                Vec::from_iter(is_lost.then_some("/my ssd (xfs)")),
                "{file:?}"
            );
        }
        assert_eq!(boot_of(&[mounts]).network_mounts, ["/nas (nfs4)"]);
    }

    #[test]
    fn swap_returns_only_if_it_is_off_now() {
        let swap = |now| boot_of(&[("etc/fstab", "/swapfile none swap sw 0 0"), ("proc/swaps", now)]).returning_swap;
        assert_eq!([swap("Filename\n"), swap("Filename\n/swapfile\n")], [vec!["/swapfile"], vec![]]);
    }
}

//! Measures the CPU time of a stage.
//!
//! `getrusage` would miss most of it, because nobody waits for the processes of a killed PID namespace. A control group counts them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Where cgroup v2 is mounted: alone, or next to v1.
const MOUNTS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

pub struct CpuMeter {
    group: PathBuf,
    /// Lab nodes have their own control groups. `lab/e2e/cgroup` appends the `cpu.stat` of each to this file.
    of_nodes: PathBuf,
}

impl CpuMeter {
    /// `None` without cgroup v2 or the permission to use it.
    pub fn new(of_nodes: PathBuf) -> Option<Self> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let mount = MOUNTS.iter().map(Path::new).find(|mount| mount.join("cgroup.controllers").exists())?;
        // Below the caller's group, so that its limits still apply.
        let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
        let own = mount.join(groups.lines().find_map(|line| line.strip_prefix("0::/"))?);
        let group = own.join(format!("stage-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed)));
        let meter = Self { group, of_nodes };
        fs::create_dir(&meter.group).and_then(|()| fs::write(&meter.of_nodes, "")).ok().map(|()| meter)
    }

    /// Like [`Command::new`], but measured.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", r#"echo $$ >"$0/cgroup.procs"; exec "$@""#]).arg(&self.group).arg(program);
        command.env("BELAY_CPU_LOG", &self.of_nodes);
        command
    }

    /// `None` if the command could not join the group.
    pub fn read(&self) -> Option<Duration> {
        let own = usage(&fs::read_to_string(self.group.join("cpu.stat")).ok()?);
        (!own.is_zero()).then_some(own + usage(&fs::read_to_string(&self.of_nodes).ok()?))
    }
}

impl Drop for CpuMeter {
    fn drop(&mut self) {
        let _ = (fs::remove_dir(&self.group), fs::remove_file(&self.of_nodes));
    }
}

fn usage(stats: &str) -> Duration {
    stats.lines().filter_map(|line| line.strip_prefix("usage_usec ")?.parse().ok()).map(Duration::from_micros).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_each_node_is_added_and_an_unused_group_is_unknown() {
        let group = std::env::temp_dir().join(format!("belay-cpu-{}", std::process::id()));
        fs::create_dir_all(&group).unwrap();
        let meter = CpuMeter { group: group.clone(), of_nodes: group.join("nodes") };
        let nodes = r#"printf 'usage_usec %s\nuser_usec 9\n' 20 300 >>"$BELAY_CPU_LOG""#;
        assert!(meter.command("sh").args(["-c", nodes]).status().unwrap().success());
        for (own, total) in [(0, None), (1, Some(Duration::from_micros(321)))] {
            fs::write(group.join("cpu.stat"), format!("usage_usec {own}\n")).unwrap();
            assert_eq!(meter.read(), total);
        }
        fs::remove_dir_all(group).unwrap();
    }
}

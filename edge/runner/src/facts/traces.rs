use std::path::{Path, PathBuf};

/// Paths that K3s leaves on each machine that it was started on, even with another data directory or unit name.
const TRACES: [&str; 4] = ["etc/rancher", "var/lib/rancher", "run/k3s", "usr/local/bin/k3s"];

/// A path that proves that this machine has, or had, K3s. `None` on a laptop or in a CI. A path that cannot be examined
/// counts as existing.
#[must_use]
pub fn trace_of_k3s() -> Option<PathBuf> {
    trace_below(Path::new("/"))
}

/// Whether K3s is set up on this machine. Rancher's other programs leave some of the traces on a laptop too, and
/// users copy their kubeconfig to `/etc/rancher/k3s`.
#[must_use]
pub fn has_k3s_service() -> bool {
    let paths = ["/etc/rancher/node", "/etc/rancher/k3s/config.yaml", "/run/k3s", "/etc/systemd/system/k3s.service"];
    paths.iter().any(|path| Path::new(path).try_exists().unwrap_or(true))
}

fn trace_below(root: &Path) -> Option<PathBuf> {
    TRACES.iter().map(|trace| root.join(trace)).find(|path| path.try_exists().unwrap_or(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_path_is_enough() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(trace_below(root.path()), None);
        let run = root.path().join("run/k3s");
        std::fs::create_dir_all(&run).unwrap();
        assert_eq!(trace_below(root.path()), Some(run));
    }
}

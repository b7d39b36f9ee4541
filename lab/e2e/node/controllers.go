package node

import (
	"os"
	"path/filepath"

	"belay.dev/lab/e2e/cgroup"
)

const namesControllers = `[Service]
ExecStart=sh -ec 'echo cpuset cpu io memory pids >/run/lab-controllers; mount --bind /run/lab-controllers /sys/fs/cgroup/cgroup.controllers'
`

// nameControllers is for a node with cgroup v2 on a host that has given its controllers to v1. The node lists them at each
// boot as a machine does, but they limit nothing. That is enough for the lab's releases, and not for a real kubelet.
func (n *Node) nameControllers() error {
	if !n.Unified || cgroup.IsUnified() {
		return nil
	}
	dir := filepath.Join(n.upper(), "etc/systemd/system/lab-prepare.service.d")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "controllers.conf"), []byte(namesControllers), 0o644)
}

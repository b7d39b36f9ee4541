package root

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// EnsureDebian13 is Ensure for Debian 13. It gets the SSH keys of the usual root, so that nodes of both let each other in.
func EnsureDebian13(ctx context.Context, progress func(string)) (string, error) {
	usual, err := Ensure(ctx, progress)
	if err != nil {
		return "", err
	}
	dir := usual + "-trixie"
	return dir, once(dir, func(lock *os.File) error {
		progress("building the Debian 13 root file system for test servers (once, about a minute)")
		return build(ctx, dir, lock, "trixie", func(root string) error {
			const keys = `cp -a "$0"/root/.ssh "$1"/root/; cp -a "$0"/etc/ssh/ssh_host_* "$1"/etc/ssh/`
			if out, err := exec.CommandContext(ctx, "sh", "-ec", keys, usual, root).CombinedOutput(); err != nil {
				return fmt.Errorf("copy the SSH keys: %w\n%s", err, out)
			}
			return nil
		})
	})
}

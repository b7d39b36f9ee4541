package systemd

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// mountAll is what a boot does with fstab: where the mounts of before have gone, with the directories that they were in,
// does not matter any more. systemd makes a place that is missing.
func mountAll() error {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	for _, line := range strings.Split(string(mounts), "\n") {
		if fields := strings.Fields(line); len(fields) > 4 && strings.HasPrefix(fields[4], "/var/lib/rancher/") {
			if err := unix.Unmount(fields[4], unix.MNT_DETACH); err != nil {
				return fmt.Errorf("unmount %s: %w", fields[4], err)
			}
		}
	}
	table, err := os.ReadFile("/etc/fstab")
	if err != nil {
		return nil // a machine with one disk
	}
	for _, line := range strings.Split(string(table), "\n") {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		if err := os.MkdirAll(fields[1], 0o755); err != nil {
			return err
		}
		if err := unix.Mount(fields[0], fields[1], "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount %s: %w", fields[1], err)
		}
	}
	return nil
}

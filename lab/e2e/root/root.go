// Package root makes the Debian root that all nodes share as their lower
// layer: once per content, then found again by its key.
package root

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"belay.dev/lab/e2e/cache"
)

// suite is Debian 12, which a node has unless it asks for another.
const suite = "bookworm"

// packages is what a plain server install has and K3s expects. iptables and
// nftables serve K3s' kube-proxy and the faults; no python, no compiler.
var packages = []string{
	"systemd", "systemd-sysv", "dbus", "openssh-server", "iproute2", "iptables",
	"nftables", "kmod", "ca-certificates", "curl", "procps", "less", "sudo",
}

//go:embed prepare.sh
var prepareScript string

//go:embed setup.sh
var setupScript string

// Key changes with everything that decides what is in the root.
func Key() string {
	h := sha256.New()
	fmt.Fprintln(h, suite, strings.Join(packages, ","))
	fmt.Fprintln(h, prepareScript, setupScript)
	return hex.EncodeToString(h.Sum(nil))[:12]
}

// Path is where the root of the present key lies, made or not.
func Path() string { return filepath.Join(cache.Dir(), "root-"+Key()) }

// Ensure makes the root unless it is there and returns its path. progress gets
// one line when work begins, because a first call takes a minute.
func Ensure(ctx context.Context, progress func(string)) (string, error) {
	dir := Path()
	return dir, once(dir, func(lock *os.File) error {
		progress("building the Debian root file system for test servers (once, about a minute)")
		return build(ctx, dir, lock, suite, nil)
	})
}

// once calls create under a lock, unless the directory is there.
func once(dir string, create func(lock *os.File) error) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	if err := os.MkdirAll(cache.Dir(), 0o755); err != nil {
		return err
	}
	lock, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	if _, err := os.Stat(dir); err == nil {
		return nil // another process made it while we waited
	}
	return create(lock)
}

// build hands the lock to what it starts: if we are killed, the next build
// waits until the orphans have ended. debootstrap mounts /proc and /sys in the
// new root, and leaves them there when it is interrupted; in namespaces of its own, they
// go with it, and so does all that it has started. finish, if there is one, gets the root before it has its name.
func build(ctx context.Context, dir string, lock *os.File, suite string, finish func(root string) error) error {
	if _, err := exec.LookPath("debootstrap"); err != nil {
		return errors.New("debootstrap is missing: apt-get install debootstrap")
	}
	tmp := dir + ".new"
	if err := takeAway(tmp); err != nil {
		return err
	}
	bootstrap := exec.CommandContext(ctx, "unshare", "--mount-proc", "--propagation=private", "--pid", "--fork", "--kill-child",
		"debootstrap", "--variant=minbase", "--include="+strings.Join(packages, ","), suite, tmp)
	bootstrap.ExtraFiles = []*os.File{lock}
	if out, err := bootstrap.CombinedOutput(); err != nil {
		tail, _ := os.ReadFile(filepath.Join(tmp, "debootstrap", "debootstrap.log"))
		return fmt.Errorf("debootstrap: %w\n%s\n%s", err, lastLines(string(out), 15), lastLines(string(tail), 15))
	}
	if err := os.MkdirAll(filepath.Join(tmp, "usr/local/lib/lab"), 0o755); err != nil {
		return err
	}
	script := filepath.Join(tmp, "usr/local/lib/lab/prepare")
	if err := os.WriteFile(script, []byte(prepareScript), 0o755); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "chroot", tmp, "/bin/sh", "-eu")
	cmd.Stdin = strings.NewReader(setupScript)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("set up the root: %w\n%s", err, out)
	}
	if finish != nil {
		if err := finish(tmp); err != nil {
			return err
		}
	}
	return os.Rename(tmp, dir)
}

// takeAway removes a half-made root. What is still mounted there, by a build before
// this one, is another file system: it is unmounted, and never walked into.
func takeAway(dir string) error {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	lines := strings.Split(string(mounts), "\n")
	for _, line := range slices.Backward(lines) { // the last one lies on top
		if fields := strings.Fields(line); len(fields) > 4 && strings.HasPrefix(fields[4], dir+"/") {
			if err := syscall.Unmount(fields[4], syscall.MNT_DETACH); err != nil {
				return fmt.Errorf("unmount %s: %w", fields[4], err)
			}
		}
	}
	return os.RemoveAll(dir)
}

// SSHKey is the private key that every node lets in as root; it was made
// inside the root, so it lives and dies with it.
func SSHKey() string { return filepath.Join(Path(), "root/.ssh/id_ed25519") }

func lastLines(s string, n int) string {
	lines := strings.Split(strings.TrimRight(s, "\n"), "\n")
	if len(lines) > n {
		lines = lines[len(lines)-n:]
	}
	return strings.Join(lines, "\n")
}

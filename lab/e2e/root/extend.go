package root

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// extend runs a script in a copy of a root, unless that copy is there, and returns its path.
func extend(ctx context.Context, base, what, script string, progress func(string)) (string, error) {
	dir := fmt.Sprintf("%s-%s-%.4x", base, what, sha256.Sum256([]byte(script)))
	return dir, once(dir, func(lock *os.File) error {
		progress("adding " + what + " to a copy of the Debian root (once, about a minute)")
		tmp := dir + ".new"
		if err := takeAway(tmp); err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, "unshare", "--mount", "--propagation=private", "--pid", "--fork", "--kill-child",
			"sh", "-ec", `cp -a "$0" "$1"; exec chroot "$1" /bin/sh -ec "$(cat)"`, base, tmp)
		cmd.Stdin, cmd.ExtraFiles = strings.NewReader(script), []*os.File{lock}
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("install the %s: %w\n%s", what, err, lastLines(string(out), 20))
		}
		return os.Rename(tmp, dir)
	})
}

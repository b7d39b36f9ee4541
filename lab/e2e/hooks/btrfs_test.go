package hooks

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestBtrfsOnALoopDisk(t *testing.T) {
	if os.Geteuid() != 0 || !strings.Contains(string(must(os.ReadFile("/proc/filesystems"))), "btrfs") {
		t.Skip("this needs root, and btrfs in the kernel")
	}
	dir := must(os.MkdirTemp("", "btrfs"))
	sh := func(script string) {
		t.Helper()
		command := exec.Command("sh", "-exc", script)
		command.Dir = dir
		if output, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v:\n%s", err, output)
		}
	}
	t.Cleanup(func() {
		sh("if mountpoint -q 'a disk'; then umount -R 'a disk'; fi")
		check(os.RemoveAll(dir))
	})
	// The data is a nested subvolume that the hook covers. It covers neither `volumes` nor the mount.
	sh(`truncate -s 256M image; mkfs.btrfs -q image; mkdir 'a disk'; mount -o loop image 'a disk'; cd 'a disk'
		btrfs subvolume create data; btrfs subvolume create 'data/volumes[1]'; chmod 710 'data/volumes[1]'
		mkdir mounted; mount -t tmpfs none mounted`)
	root := dir + "/a disk"
	m := newMachine(t, "btrfs", root, "belay-")
	m.env = append(m.env, "SNAPSHOT_PATHS=", "SNAPSHOT_MIN_FREE_MIB=16")
	both := func(runs ...string) {
		t.Helper()
		for i, run := range runs {
			runs[i] = m.name(run)
		}
		for _, m.state = range []string{root + "/.belay-snapshots", root + "/data/.belay-snapshots"} {
			m.has(runs...)
		}
	}

	m.call(false, "MiB free", "before", first, "SNAPSHOT_MIN_FREE_MIB=2048")
	m.call(true, "was created", "before", first)
	m.call(true, "was created", "before", second)
	both(first, second)
	sh(`cd 'a disk'; for file in bin/k3s data/server/db/state.db data/added 'data/volumes[1]/file' mounted/file; do printf new >"$file"; done`)
	m.call(true, "was created", "before", second)
	line := m.call(true, "is kept", "after", second, "HOOK_OUTCOME=restored")
	both(second)

	// The command runs as it is printed, without the two ends that would stop this machine.
	_, command, _ := strings.Cut(line, "run: k3s-killall.sh && ")
	command, found := strings.CutSuffix(command, " && reboot")
	if !found || strings.Contains(command, "&&") {
		t.Fatalf("no way back in: %s", line)
	}
	sh(command)
	sh(`cd 'a disk'; test "$(cat bin/k3s data/server/db/state.db)" = oldold; test ! -e data/added
		test "$(cat 'data/volumes[1]/file' mounted/file)" = newnew; test "$(stat -c %a 'data/volumes[1]')" = 710`)
	both(second)

	m.call(true, "was created", "before", third)
	m.call(true, "removed", "after", third, "HOOK_OUTCOME=committed")
	both()
}

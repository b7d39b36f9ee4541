// Package hooks tests the scripts that run on nodes: the hooks that the packages ship, and that of the enrolment.
package hooks

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The later run has the lower name, as it can within a day.
const first, second, third = "2026-12-26-ffa9", "2026-12-26-3fa9", "2026-12-27-0001"

// A machine has one hook, and a directory with an entry for each snapshot.
type machine struct {
	*testing.T
	hook, state string
	env         []string
	name        func(run string) string
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func write(path, text string) {
	check(os.MkdirAll(filepath.Dir(path), 0o755))
	check(os.WriteFile(path, []byte(text), 0o644))
}

func newMachine(t *testing.T, hook, root, prefix string) *machine {
	write(root+"/bin/k3s", "old")
	write(root+"/data/server/db/state.db", "old")
	return &machine{
		T: t, hook: must(filepath.Abs("../../../hooks/snapshot-" + hook)),
		name: func(run string) string { return prefix + run },
		// SNAPSHOT_PATHS keeps the hook away from the root of the machine that runs the test.
		env: []string{"PATH=" + os.Getenv("PATH"), "HOOK_SERVERS=1", "HOOK_DATA_DIR=" + root + "/data",
			"HOOK_BINARY=" + root + "/bin/k3s", "SNAPSHOT_PATHS=" + root},
	}
}

func withStandIns(t *testing.T, hook, prefix string, env ...string) *machine {
	root, bin := t.TempDir(), t.TempDir()
	for _, name := range strings.Fields("findmnt df swapon btrfs rsync zfs vgs lvs lvcreate lvremove") {
		check(os.Symlink(must(filepath.Abs("testdata/stand-in")), bin+"/"+name))
	}
	m := newMachine(t, hook, root, prefix)
	m.state = root + "/.belay-snapshots"
	check(os.Mkdir(m.state, 0o700))
	m.env = append(m.env, "PATH="+bin+":"+os.Getenv("PATH"), "STATE="+m.state, "VOLUME="+root, "FSTYPE="+hook, "FREE_MIB=5000")
	m.env = append(m.env, env...)
	return m
}

// call returns the line that the report would show.
func (m *machine) call(succeeds bool, want, verb, run string, env ...string) string {
	m.Helper()
	command := exec.Command(m.hook, verb)
	command.Env = slices.Concat(m.env, []string{"HOOK_RUN=" + run}, env)
	output, err := command.CombinedOutput()
	lines := strings.Split(strings.TrimSpace(string(output)), "\n")
	last := lines[len(lines)-1]
	if (err == nil) != succeeds || !strings.Contains(last, want) || len(last) > 400 || strings.Contains(string(output), secret) {
		m.Fatalf("%s %s %v ended with %v; want success %v and %q in a short last line:\n%s", verb, run, env, err, succeeds, want, output)
	}
	return last
}

func (m *machine) has(want ...string) {
	m.Helper()
	var got []string
	for _, entry := range must(os.ReadDir(m.state)) {
		got = append(got, entry.Name())
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		m.Fatalf("the snapshots are %v, want %v", got, want)
	}
}

// lives leads a hook through three runs. Another program has made the snapshot `foreign`.
func (m *machine) lives(wayBack, foreign string) {
	tooMuch := []string{"SNAPSHOT_MIN_FREE_MIB=5001", "SNAPSHOT_SIZE_MIB=5001"}
	m.call(false, "MiB free", "before", first, tooMuch...)
	m.call(false, "whole number", "before", first, "SNAPSHOT_MIN_FREE_MIB=2G")
	m.has(foreign)

	m.call(true, wayBack, "before", first)
	// The snapshot itself may have taken the room.
	m.call(true, wayBack, "before", first, tooMuch...)
	m.call(true, wayBack, "after", first, "HOOK_OUTCOME=restored")
	m.has(foreign, m.name(first))

	m.call(false, "MiB free", "before", second, tooMuch...)
	m.call(true, "no complete snapshot", "after", second, "HOOK_OUTCOME=unchanged")
	m.has(foreign, m.name(first))

	m.call(true, "belay restore "+second, "before", second, "HOOK_SERVERS=3")
	m.has(foreign, m.name(first), m.name(second))
	for range 2 {
		line := m.call(true, "belay restore "+second, "after", second, "HOOK_OUTCOME=needs-human", "HOOK_SERVERS=3")
		if strings.Contains(line, "To restore it") {
			m.Fatalf("one of three servers is told to go back alone: %s", line)
		}
		m.has(foreign, m.name(second))
	}

	m.call(true, "was created", "before", third)
	for range 2 {
		m.call(true, "removed", "after", third, "HOOK_OUTCOME=committed")
		m.has(foreign)
	}
}

func TestBtrfs(t *testing.T) {
	m := withStandIns(t, "btrfs", "belay-")
	m.call(false, "not on a mounted btrfs", "before", first, "FSTYPE=ext4")
	swap := filepath.Dir(m.state) + "/swapfile"
	write(swap, "")
	m.call(false, "swapoff "+swap, "before", first, "SWAP="+swap)
	foreign := m.name(first) + "-mine"
	check(os.Mkdir(m.state+"/"+foreign, 0o700))
	m.lives("snapshot-btrfs back "+first, foreign)
}

func TestZFS(t *testing.T) {
	m := withStandIns(t, "zfs", "tank@belay-")
	m.call(false, "not on ZFS", "before", first, "FSTYPE=ext4")
	foreign := m.name("2026-01-01-aaaa")
	write(m.state+"/"+foreign, "\n")
	m.lives("zfs rollback tank@belay-"+first+" && reboot", foreign)
}

func TestLVM(t *testing.T) {
	for kind, pool := range map[string]string{"classic": "", "thin": "pool"} {
		t.Run(kind, func(t *testing.T) {
			m := withStandIns(t, "lvm", "root-belay-", "POOL="+pool)
			m.call(false, "not on a logical volume", "before", first, "DEVICE=/dev/sda1")
			foreign := m.name("2026-01-01-aaaa")
			write(m.state+"/"+foreign, "belay-snapshot-not\n")
			m.lives("lvconvert --merge vg/root-belay-"+first+" && reboot", foreign)
		})
	}
}

func TestAFullLVMSnapshotIsNoWayBack(t *testing.T) {
	m := withStandIns(t, "lvm", "root-belay-")
	m.call(true, "was created", "before", first)
	m.call(true, "was created", "before", second)
	m.call(true, "is no longer usable", "after", second, "HOOK_OUTCOME=restored", "ATTR=swi-I-s---")
	m.has(m.name(first), m.name(second))
}

func TestAThinPoolNeedsRoomForMetadata(t *testing.T) {
	m := withStandIns(t, "lvm", "root-belay-", "POOL=pool", "METADATA=91.50")
	m.call(false, "--poolmetadatasize", "before", first)
	m.has()
}

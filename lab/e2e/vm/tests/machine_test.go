// Package tests tries Belay on a real kernel, with the quick stand-in for K3s.
package tests

import (
	"fmt"
	"regexp"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/stub/k3s"
)

// kill is a crash point inside a step, and how the run ends when it is resumed.
type kill struct {
	step, program, point string
	release              k3s.Kind
	end                  string
}

var kills = []kill{
	{"stage", "belay-helper", "wrote the slot", k3s.Good, "committed"},
	{"backup", "belay-helper", "copied the datastore online", k3s.Good, "committed"},
	{"stop", "belay", "before outcome n1.stop", k3s.Good, "committed"},
	{"keep", "belay-helper", "renamed to " + dataDir + "/server.belay-RUN", k3s.Good, "committed"},
	{"swap", "belay-helper", "exchanged /usr/local/bin/k3s", k3s.Good, "committed"},
	{"start", "belay", "before outcome n1.start", k3s.Good, "committed"},
	{"commit", "belay-helper", "removed /etc/systemd/system/k3s.service.d/50-belay-interlock.conf", k3s.Good, "committed"},
	{"back.stop", "belay", "before outcome n1.back.stop", k3s.Other, "restored"},
	{"back.put-back", "belay-helper", "exchanged " + dataDir + "/server", k3s.Other, "restored"},
	{"back.start", "belay", "before outcome n1.back.start", k3s.Other, "restored"},
}

func TestVirtualMachine(t *testing.T) {
	var releases []k3s.Release
	next := func(kind k3s.Kind) k3s.Release {
		releases = append(releases, k3s.Release{Tag: fmt.Sprintf("v1.36.3+k3s%d", len(releases)+1), Kind: kind})
		return releases[len(releases)-1]
	}
	kills := labtest.Some(1, kills)
	next(k3s.Good)
	for _, k := range kills {
		next(k.release)
	}
	bad := next(k3s.Other)

	s := newServer(t, releases)
	s.expectWords(s.shell("cat /etc/os-release; stat -f -c %T /sys/fs/cgroup"), `VERSION_ID="13"`, "cgroup2fs")
	s.part("kernel", s.bootsANewerKernel)
	for i, k := range kills {
		s.part("kill in "+k.step, func() { s.outlives(k, releases[i+1]) })
	}
	s.part("snapshot", func() { s.returnsToASnapshot(bad) })
}

func upgrade(to k3s.Release) string {
	return typed + "upgrade " + to.Tag + " --soak 0s --yes --rollback-mode restore-datastore"
}

func (s *server) hasHooks(names string) {
	s.shell("cd /usr/share/belay/hooks; install -D -t /etc/belay/hooks.d " + names +
		"; echo SNAPSHOT_SIZE_MIB=512 >/etc/belay/hooks.d/snapshot-lvm.conf")
	s.t.Cleanup(func() { s.shell("rm -r /etc/belay/hooks.d") })
}

// bootsANewerKernel: nobody types anything after the boot. A snapshot lasts from before the update to the commit.
func (s *server) bootsANewerKernel() {
	s.hasHooks("update-apt snapshot-lvm")
	s.order()
	old := s.shell("uname -r")
	must(s.t, s.machine.RebootBy(typed+"reboot --update --soak 0s --yes || [ $? = 130 ]"))
	s.t.Logf("the kernel was %s, and is %s", old, s.shell("uname -r"))
	s.shell(`dpkg --compare-versions "$(uname -r)" gt ` + old)
	s.until("[ -s " + lastRun + "/report.json ] && ! pgrep -x belay")
	s.expectEnd("committed", s.release)
	s.expectWords(s.shell(typed+"report"), "n1 was updated and rebooted", "Packages updated: 2", "It does not cover /boot", "The snapshot was removed")
	if left := s.shell("lvs --noheadings @belay-snapshot"); left != "" {
		s.t.Errorf("a snapshot is left: %s", left)
	}
}

// returnsToASnapshot: the snapshot stays after a bad release, and the report's command takes K3s' data back to it.
func (s *server) returnsToASnapshot(bad k3s.Release) {
	s.hasHooks("snapshot-lvm")
	s.order()
	report := s.exits(3, upgrade(bad)+" --output json")
	s.expectEnd("restored", s.release)
	command := regexp.MustCompile(`lvconvert --merge \S+ && reboot`).FindString(report)
	if command == "" {
		s.t.Fatalf("the report names no way to the snapshot:\n%s", report)
	}
	later := s.order()
	must(s.t, s.machine.RebootBy(command))
	delete(s.orders, later)
	s.expectWhole(s.release)
}

// outlives: K3s comes up by itself after the kill, and `belay resume` ends the run.
func (s *server) outlives(k kill, to k3s.Release) {
	from := s.release
	s.order()
	// The crash point ends Belay and K3s, so that they stay in this step until the machine is killed.
	s.shell(fmt.Sprintf("mkdir /run/crash; echo 'node\t1\t%s\t%s' >/run/crash/kill", k.program, k.point))
	s.exits(belay.Killed, "BELAY_CRASH_POINTS=/run/crash "+upgrade(to))
	s.machine.Kill()
	s.boot()
	if k.release == k3s.Good {
		s.expectWhole(from, to)
	} else {
		s.expectWhole(from)
	}
	s.t.Logf("on the way from %s to %s, it came up with %s", from.Tag, to.Tag, s.release.Tag)
	if journal := s.journal(); journal.Count("intent", "n1."+k.step) != 1 || journal.Count("outcome", "n1."+k.step) != 0 {
		s.t.Fatalf("it was killed in another step:\n%s", journal)
	}
	if k.end == "committed" {
		s.exits(0, typed+"resume")
		s.expectEnd(k.end, to)
	} else {
		s.exits(3, typed+"resume")
		s.expectEnd(k.end, from)
	}
}

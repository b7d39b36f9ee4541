package tests

import (
	"slices"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
)

// newBoxLikeFlatcar has its programs in /opt/bin. /usr/local has none, and is read-only, also after a boot.
func newBoxLikeFlatcar(t *testing.T, link string) *box {
	t.Helper()
	x := newBoxOver(t, lab.Options{}, link)
	x.needCrash()
	const readOnly, atBoot = "mount -o remount,bind,ro /usr/local", "/etc/systemd/system/lab-prepare.service.d"
	x.types("systemctl stop k3s", "mkdir -p /opt/bin "+atBoot, "shopt -s nullglob",
		"mv /usr/local/bin/* /usr/local/lib/belay/* /opt/bin", "rm -rf /usr/local/lib/belay",
		"sed -i s,/usr/local/bin,/opt/bin, "+k3s.UnitOf(x.n),
		`printf '[Service]\nExecStart=`+readOnly+`\n' >`+atBoot+"/read-only.conf", readOnly, "systemctl daemon-reload")
	x.b.Dir = "/opt/bin"
	if err := k3s.Start(t.Context(), x.n); err != nil {
		t.Fatal(err)
	}
	x.settle()
	return x
}

// TestReadOnlyUsrLocal: the power fails after `start`. The boot brings the new version up, nobody asks its gates, and the guard goes
// back when the lease that the boot began is over. The next upgrade commits.
func TestReadOnlyUsrLocal(t *testing.T) {
	t.Parallel()
	x := newBoxLikeFlatcar(t, local)
	x.witness()
	script, _ := x.scripts()
	upgrade := []string{"upgrade", "--to", labtest.To, "--soak", "1s", "--yes"}
	x.diesAfter(script.at(t, "outcome n1.start"), "outcome n1.start", upgrade...)
	run := x.journal()[0].Run
	if err := x.n.PowerCut(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.boot()
	x.types("test ! -w /usr/local")
	x.soonServes(labtest.To)
	x.guarded(run)
	x.soonServes(labtest.From)
	r := x.run(3, "resume")
	x.tellsOfTheGuard(r)
	x.tidy()
	x.judge(oracle.Cut{}, r.Report, false)

	x.run(0, upgrade...)
	x.serves(labtest.To)
	x.tidy()
}

// TestReadOnlyUsrLocalOverSSH: Belay finds a place for its helper, and finds it again in a resume.
func TestReadOnlyUsrLocalOverSSH(t *testing.T) {
	t.Parallel()
	x := newBoxLikeFlatcar(t, overSSH)
	x.lives()
	script, _ := x.scripts()
	x.diesAfter(script.at(t, "outcome n1.start"), "outcome n1.start", "upgrade", "--to", labtest.To, "--soak", "1s", "--yes")
	x.types("test -x /opt/lib/belay/belay-helper")
	x.run(0, "resume")
	x.serves(labtest.To)
	x.tidy()
	x.lostNoWrite()
}

// hasReadOnlyUnits: as on NixOS. What needs no unit works, and the rest is refused before a run opens.
func (x *box) hasReadOnlyUnits() {
	t := x.t
	const units = "/etc/systemd/system"
	x.types("mount --bind -o ro " + units + " " + units)
	defer x.types("umount " + units)
	life := x.life()
	x.lives()
	x.run(0, "check", "--to", labtest.To)
	backup := x.run(0, "backup").Report.Run
	x.types("test -s " + belay.NodeState + "/backups/" + backup + "/datastore/state.db")
	x.saysNo(units, "upgrade", "--to", labtest.To, "--yes")
	x.saysNo(units, "reboot", "--all", "--yes")
	if runs := x.runs(); !slices.Equal(runs, []string{backup}) {
		t.Errorf("only the backup should have a run: %v", runs)
	}
	x.keeps(life)
	x.tidy()
	x.lostNoWrite()
}

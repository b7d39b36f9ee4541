package tests

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

const cloneUnit = "belay-clone.service"

// cloneDisk is the disk of a node with a clone, in MB. Belay refuses a clone that
// would leave less than 5 % free, and that must not depend on how full the host is.
const cloneDisk = 4096

// reach tries what a clone must not reach: the live kubelet,
// systemd, and the live datastore.
const reach = `#!/bin/bash
try() { if timeout 3 bash -c "$2" 2>/dev/null; then echo "reached $1"; else echo "no $1"; fi; }
try kubelet ': </dev/tcp/127.0.0.1/10250'
try systemd 'test -S /run/systemd/private'
try datastore 'head -c 1 /proc/1/root/var/lib/rancher/k3s/server/db/state.db | grep -q S'
try disk 'touch /root/written'
`

// TestBootsABackup: the K3s in a backup starts beside the live one, isolated
// from it. Nothing is left of it, whoever is killed.
func TestBootsABackup(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{DiskMB: cloneDisk})
	x.bootsItsBackup()

	dropIn := "/etc/systemd/system/" + cloneUnit + ".d"
	labtest.Must(t, x.n, "mkdir", dropIn)
	put := func(path, text string) {
		t.Helper()
		if err := x.n.PutString(t.Context(), path, 0o755, text); err != nil {
			t.Fatal(err)
		}
	}
	// What runs beside K3s in its unit is as isolated as K3s.
	put("/usr/local/bin/reach", reach)
	if out := labtest.Must(t, x.n, "reach"); strings.Count(out, "reached ") != 4 {
		t.Fatalf("outside of a clone everything can be reached:\n%s", out)
	}
	put(dropIn+"/own.conf", "[Service]\nExecStartPost=/usr/local/bin/reach\n")
	x.run(0, "backup", "--boot")
	labtest.Must(t, x.n, "journalctl", "--sync")
	tried := labtest.Must(t, x.n, "journalctl", "-u", cloneUnit, "-o", "cat", "-t", "reach")
	if strings.Count(tried, "no ") != 4 || strings.Contains(tried, "reached") {
		t.Errorf("out of the clone:\n%s", tried)
	}
	put(dropIn+"/own.conf", "[Service]\nPrivateNetwork=no\n")
	if r := x.run(3, "backup", "--boot"); !strings.Contains(r.String(), "systemd did not isolate the clone") {
		t.Errorf("it does not say that the clone was not isolated: %s", r)
	}
	x.noClone()
	labtest.Must(t, x.n, "rm", "-r", dropIn)

	// Killed while the clone starts. The next command only reads.
	x.killedWithItsClone(func() { labtest.Must(t, x.n, "pkill", "-KILL", "-f", "belay-helper serve") })
	x.run(1, "check")
	x.noClone()
	x.run(0, "resume")
	x.noClone()

	x.killedWithItsClone(func() {
		if err := x.n.PowerCut(t.Context()); err != nil {
			t.Fatal(err)
		}
		x.boot()
	})
	x.run(0, "resume")
	x.noClone()
	x.tidy()
}

func (x *box) bootsItsBackup() {
	x.t.Helper()
	life := x.life()
	r := x.run(0, "backup", "--boot")
	var report struct{ Receipt struct{ Level string } }
	if err := json.Unmarshal(r.Report.JSON, &report); err != nil || r.Report.State() != "committed" || report.Receipt.Level != "boots" {
		x.t.Errorf("the backup was not booted: its level is %q (%v): %s", report.Receipt.Level, err, r.Report.Verdict)
	}
	if x.life() != life {
		x.t.Error("the clone restarted the live K3s")
	}
	x.noClone()
	x.tidy()
}

// killedWithItsClone kills belay, and then what else is to be killed, while a
// clone starts.
func (x *box) killedWithItsClone(also func()) {
	x.t.Helper()
	p, err := x.b.Start(x.t.Context(), "backup", "--boot")
	if err != nil {
		x.t.Fatal(err)
	}
	labtest.Until(x.t, 60*time.Second, "the clone to start", func() bool {
		out, err := x.n.Exec(x.t.Context(), "systemctl", "show", "-p", "ActiveState", "--value", cloneUnit)
		return err == nil && strings.TrimSpace(out.Stdout) == "activating"
	})
	if err := p.Kill(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	also()
	_, _ = p.Wait() // it was killed
}

// noClone demands that no process, unit, mount or file of a clone is left.
func (x *box) noClone() {
	x.t.Helper()
	left := labtest.Must(x.t, x.n, "sh", "-c", "ls -d "+belay.NodeState+"/clone /run/systemd/system/"+cloneUnit+` 2>/dev/null
		pgrep -fl "[k]3s-clone"; grep node/clone /proc/mounts; true`)
	if left != "" {
		x.t.Errorf("left of the clone:\n%s", left)
	}
}

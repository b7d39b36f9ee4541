package tests

import (
	"testing"
	"time"

	"belay.dev/lab/bench/bad"
	"belay.dev/lab/bench/k3s"
	"belay.dev/lab/bench/lab"
	"belay.dev/lab/bench/labtest"
	"belay.dev/lab/bench/oracle"
	"belay.dev/lab/bench/release"
)

// slowImport is a node that imports archives at every start. Its kubelet waits
// for all but the last, at READY and with a green API.
func slowImport(archives int, each time.Duration) lab.Options {
	return lab.Options{K3s: k3s.Options{Images: k3s.Images{Archives: archives, KB: 800, Each: each}}}
}

// TestSlowImageImport: eight archives, more than a minute. A good upgrade went
// back after 30 seconds, and the old version failed the same gate.
func TestSlowImageImport(t *testing.T) {
	t.Parallel()
	x := newBox(t, slowImport(8, 9*time.Second))
	x.witness()
	r := x.run(0, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	if r.Report.State() != "committed" {
		t.Fatalf("it ended %s", r.Report.State())
	}
	x.kubeletWaited(60 * time.Second)
	x.serves(labtest.To)
	x.tidy()
	x.judge(oracle.Cut{}, r.Report, true)
}

// kubeletWaited demands that the run has seen how long the import took.
func (x *box) kubeletWaited(least time.Duration) {
	x.t.Helper()
	ready, _ := x.journal().Find("outcome", "n1.start")
	gated, there := x.journal().Find("outcome", "n1.gate")
	if took := gated.At.Sub(ready.At); !there || took < least {
		x.t.Errorf("the gate took %s, and the import takes %s: it was no slow start", took, least)
	}
}

// TestSlowImageImportOnTheWayBack: the new version dies while it imports; the
// old one imports as long, and is waited for.
func TestSlowImageImportOnTheWayBack(t *testing.T) {
	t.Parallel()
	x := newBox(t, slowImport(8, 9*time.Second))
	x.offer(badReleaseOf(t, bad.Spec{Kind: bad.DiesAfter, After: 20 * time.Second, Tag: labtest.To}))
	x.witness()
	r := x.run(3, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	if r.Report.State() != "restored" {
		t.Fatalf("it ended %s", r.Report.State())
	}
	x.servesFrom(release.Default(), labtest.From)
	x.tidy()
	x.judge(cutOf(x.journal()), r.Report, false)
}

// TestOwnLogOfK3s: READY means nothing, in both directions.
func TestOwnLogOfK3s(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{K3s: k3s.Options{Log: "/var/log/k3s.log"}})
	x.witness()
	p := x.soaking()
	if err := p.Interrupt(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := x.end(180 * time.Second)
	x.check(r, 3, "upgrade", "(halted)")
	if r.Report.State() != "restored" {
		t.Fatalf("it ended %s", r.Report.State())
	}
	x.judge(cutOf(x.journal()), r.Report, false)
	x.witness()
	r = x.run(0, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	x.serves(labtest.To)
	x.tidy()
	if r.Report.State() != "committed" {
		t.Errorf("it ended %s", r.Report.State())
	}
}

package tests

import (
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// slowImport is a node that imports archives at every start. Its kubelet waits
// for all but the last, at READY and with a green API.
func slowImport(archives int, each time.Duration) lab.Options {
	return lab.Options{K3s: k3s.Options{Images: k3s.Images{Archives: archives, KB: 800, Each: each}}}
}

// importsOnTheWayForward: eight archives, more than a minute. A good upgrade went
// back after 30 seconds, and the old version failed the same gate.
func (x *box) importsOnTheWayForward() {
	t := x.t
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

// importsOnTheWayBack: the new version dies while it imports; the
// old one imports as long, and is waited for.
func (x *box) importsOnTheWayBack() {
	t := x.t
	x.offerBad(bad.Spec{Kind: bad.DiesAfter, After: 20 * time.Second, Tag: labtest.To})
	x.witness()
	r := x.run(3, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	if r.Report.State() != "restored" {
		t.Fatalf("it ended %s", r.Report.State())
	}
	x.servesFrom(release.Default(), labtest.From)
	x.tidy()
	x.judge(cutOf(x.journal()), r.Report, false)
}

// TestSlowImageImport: gates wait as long as K3s makes progress.
func TestSlowImageImport(t *testing.T) {
	t.Parallel()
	newBox(t, slowImport(8, 9*time.Second)).inTurn((*box).importsOnTheWayBack, (*box).importsOnTheWayForward)
}

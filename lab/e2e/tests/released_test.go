package tests

import (
	"path/filepath"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestBegunByAReleaseInACluster: a released commit begins the upgrade of a server and an
// agent, and is killed while the agent is down. This build reads that run,
// finishes it and takes it back. It also turns such a run around.
func TestBegunByAReleaseInACluster(t *testing.T) {
	t.Parallel()
	for _, r := range labtest.Some(1, []struct{ commit, folder string }{{"6013cfd3", "for-clusters"}, {"eb1d5733", "encrypting"}}) {
		t.Run(r.commit, func(t *testing.T) { newBoxOver(t, lab.Options{Agents: 1}, local).goesOnAfter(r.folder) })
	}
}

func (x *box) goesOnAfter(folder string) {
	x.meets()

	run := x.leftByTheRelease(folder)
	x.run(0, "resume")
	x.allRun(labtest.To, labtest.To)
	x.run(0, "journal", "verify", run)
	x.run(0, "rollback", run, "--soak", "1s", "--discard-writes-since", x.since("rollback", run))
	x.allRun(labtest.From, labtest.From)

	x.leftByTheRelease(folder)
	x.run(3, "rollback")
	x.allRun(labtest.To, labtest.From)
}

// leftByTheRelease returns the run, and leaves this build installed.
func (x *box) leftByTheRelease(folder string) string {
	t := x.t
	t.Helper()
	program, helper, err := belay.Built()
	if err != nil {
		t.Fatal(err)
	}
	released := filepath.Join(filepath.Dir(program), "released", folder)
	if err := x.n.InstallBelay(t.Context(), released+"/belay", released+"/belay-helper"); err != nil {
		t.Fatal(err)
	}
	if err := k3s.ResetIptablesLinks(t.Context(), x.nodes()); err != nil {
		t.Fatal(err)
	}
	before, _ := x.b.LastRun(t.Context()) // fails as long as there is none
	p, err := x.b.Start(t.Context(), "upgrade", "--to", labtest.To, "--soak", "1s", "--yes")
	if err != nil {
		t.Fatal(err)
	}
	run := x.waitFor(before, "outcome", "a1.stop", 5*time.Minute)
	if err := p.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, _ = p.Wait()
	if err := x.n.InstallBelay(t.Context(), program, helper); err != nil {
		t.Fatal(err)
	}
	expectWords(t, x.types("belay status"), "Next: belay resume "+run)
	x.run(0, "report", run)
	return run
}

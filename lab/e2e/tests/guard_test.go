package tests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/oracle"
)

// The lease of a plan is never shorter than its longest deadline and a margin:
// 3.5 minutes on a box like these. Only TestCoordinatorGoneForGood waits that long.
const leaseIsOver = 330 * time.Second

// TestCoordinatorPausedForLongerThanItsLease: SIGSTOP after `start`, before the
// gates have said yes. The node goes back by itself; the coordinator goes on
// and is refused; `resume` reads what was done and ends the run.
func TestCoordinatorPausedForLongerThanItsLease(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	x.witness()
	p, err := x.b.Start(t.Context(), "upgrade", "--to", labtest.To, "--soak", "1s", "--yes")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan belay.Result, 1)
	go func() {
		r, _ := p.Wait()
		done <- r
	}()
	x.ended = done
	run := x.waitFor("", "outcome", "n1.start", 240*time.Second)
	if err := p.Pause(t.Context()); err != nil {
		t.Fatal(err)
	}
	if j := x.journal(); j.Count("outcome", "n1.gate") > 0 {
		t.Fatalf("the gates had answered before it was paused:\n%s", j)
	}
	x.soonServes(labtest.To)
	x.followed()
	x.guarded(run)
	x.soonServes(labtest.From)

	if err := p.Continue(t.Context()); err != nil {
		t.Fatal(err)
	}
	late := x.end(120 * time.Second)
	if late.Code != 4 || !late.Says("made no further changes") || !late.Says("belay resume "+run) {
		t.Errorf("the coordinator that was late: %s", late)
	}
	life := x.life()
	x.serves(labtest.From)
	r := x.run(3, "resume")
	if state := r.Report.State(); state != "restored" {
		t.Errorf("resume ended %s", state)
	}
	if x.life() != life {
		t.Error("resume stopped or started K3s once more")
	}
	x.tellsOfTheGuard(r)
	x.tidy()
	x.judge(oracle.Cut{}, r.Report, false)
}

// TestCoordinatorGoneForGood: kill -9 after `swap`, and nobody resumes. K3s is
// back on the old version, people are told, and nothing is lost: the new one
// never ran.
func TestCoordinatorGoneForGood(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	x.needCrash()
	script, _ := x.scripts()
	x.witness()
	people := x.tells()
	x.diesAfter(script.at(t, "outcome n1.swap"), "outcome n1.swap", "upgrade", "--to", labtest.To, "--soak", "1s", "--yes")
	run, err := x.b.LastRun(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	x.waitForWatchdog(run)
	x.soonServes(labtest.From)
	if said := people.waitForEvent(t, "alone", 60*time.Second); said.Run != run {
		t.Errorf("people were told %+v", said)
	}
	if j := x.journal(); j.Last().Event == "end" || j.Count("resumed", "") > 0 {
		t.Errorf("somebody went on with the run:\n%s", j)
	}
	x.judge(oracle.Cut{}, nil, false)
}

// tellsOfTheGuard demands that the report says who went back, when and why.
func (x *box) tellsOfTheGuard(r belay.Result) {
	x.t.Helper()
	report := x.run(0, "report")
	for _, words := range []string{"watchdog on n1 took over at 20", "had not contacted the node for", "the limit is"} {
		if !strings.Contains(report.Stdout, words) {
			x.t.Errorf("the report does not say %q:\n%s", words, clip(report.Stdout, 3000))
		}
	}
}

func isGuardDone(n *node.Node) bool {
	return strings.Contains(textOf(n, belay.NodeState+"/runs/*/journal"), `"guard-done"`)
}

// textOf joins the node's files that match a pattern. It starts no process, because tests ask it for minutes.
func textOf(n *node.Node, pattern string) (all string) {
	pattern, _ = n.HostPath(pattern)
	files, _ := filepath.Glob(pattern)
	for _, file := range files {
		text, _ := os.ReadFile(file)
		all += string(text)
	}
	return all
}

// shortenLease makes the rollback watchdogs act three minutes earlier, until restore is called. Call it only while no coordinator runs.
func shortenLease(t *testing.T, nodes ...*node.Node) (restore func()) {
	t.Helper()
	skip := func(seconds string) {
		for _, n := range nodes {
			labtest.Must(t, n, "systemctl", "set-environment", "BELAY_SKIP_LEASE_SECONDS="+seconds)
		}
	}
	skip("180")
	return func() { skip("0") }
}

// guarded is waitForWatchdog with a short lease.
func (x *box) guarded(run string) {
	x.t.Helper()
	defer shortenLease(x.t, x.n)()
	x.waitForWatchdog(run)
}

// waitForWatchdog waits until the guard of the node says that it is done, and demands that it has started K3s.
func (x *box) waitForWatchdog(run string) {
	x.t.Helper()
	var text string
	labtest.Until(x.t, leaseIsOver, "the guard", func() bool {
		text = textOf(x.n, belay.NodeState+"/runs/"+run+"/journal")
		return strings.Contains(text, `"guard-done"`)
	})
	if !strings.Contains(text, `"step":"guard","op":{"op":"start"`) {
		x.t.Errorf("the guard started nothing:\n%s", clip(text, 6000))
	}
}

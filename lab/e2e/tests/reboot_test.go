package tests

import (
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// left is the exit code of a program that a shutdown has made leave.
const left = 130

// reboot is an orderly one in the middle of an upgrade: at a record of the
// journal, with `resume` typed so long after the machine is back.
type reboot struct {
	event, step string
	// after is when somebody types `resume`; nobody waits for K3s.
	after time.Duration
	// alone: nobody does, until the node has decided by itself.
	alone bool
}

var reboots = []reboot{
	{event: "intent", step: "n1.soak"},
	{event: "intent", step: "n1.start"},
	{event: "outcome", step: "n1.stop"},
	{event: "intent", step: "n1.soak", after: time.Minute},
	{event: "intent", step: "n1.backup"},
	{event: "intent", step: "n1.stop"},
	{event: "outcome", step: "n1.keep"},
	{event: "outcome", step: "n1.swap"},
	{event: "outcome", step: "n1.swap", after: time.Minute},
	{event: "intent", step: "n1.gate"},
	{event: "intent", step: "n1.soak", alone: true},
	{event: "outcome", step: "n1.start", alone: true},
}

func (r reboot) name() string {
	switch {
	case r.alone:
		return r.event + " of " + r.step + ", and nobody resumes"
	case r.after > 0:
		return r.event + " of " + r.step + ", resumed after " + r.after.String()
	}
	return r.event + " of " + r.step + ", resumed at once"
}

// TestRebootInAnUpgrade: `systemctl reboot` counted as a wish to go back, held
// up the shutdown, and a `resume` typed in the first minute waited for another
// start of a K3s that was just starting.
func TestRebootInAnUpgrade(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	x.before = take(t, x.c)
	rows := labtest.Some(1, reboots)
	fresh := x.eachFromHere(len(rows))
	for _, row := range rows {
		t.Run(row.name(), func(t *testing.T) {
			y := fresh(t)
			y.rebooted(row)
		})
	}
}

func (x *box) rebooted(row reboot) {
	x.witness()
	p, err := x.b.StartInSession(x.t.Context(), "upgrade", "--to", labtest.To, "--soak", "30s", "--yes")
	if err != nil {
		x.t.Fatal(err)
	}
	done := make(chan belay.Result, 1)
	go func() {
		r, _ := p.Wait()
		done <- r
	}()
	x.ended = done
	run := x.waitFor("", row.event, row.step, 4*time.Minute)
	begun := time.Now()
	if err := x.n.Stop(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	x.t.Logf("it shut down in %s", time.Since(begun).Round(100*time.Millisecond))
	if r := x.end(waitForADeath); r.Code != left || !r.Says("continues after the next boot") {
		x.t.Errorf("belay in a shutdown: %s", clip(r.String(), 3000))
	}
	if err := x.n.Boot(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	x.offer(release.Default())
	if row.alone {
		x.decidedAlone(row, run)
		return
	}
	time.Sleep(row.after) // not a condition: the moment is the test
	r := x.run(0, "resume")
	if r.Report.State() != "committed" {
		x.t.Fatalf("nothing was wrong with the new version, and it ended %s\n%s", r.Report.State(), x.story0())
	}
	if err := k3s.Wait(x.t.Context(), x.n); err != nil {
		x.t.Fatal(err)
	}
	x.serves(labtest.To)
	x.tidy()
	x.judge(oracle.Cut{}, r.Report, true)
}

// decidedAlone: a version that the gates had vouched for stays, another one is
// taken back when the lease is over. K3s is up either way, and `resume` tells.
func (x *box) decidedAlone(row reboot, run string) {
	x.t.Helper()
	if row.step == "n1.soak" {
		if err := k3s.Wait(x.t.Context(), x.n); err != nil {
			x.t.Fatal(err)
		}
		x.soonServes(labtest.To)
		if r := x.run(0, "resume"); r.Report.State() != "committed" {
			x.t.Errorf("it ended %s", r.Report.State())
		}
		x.judge(oracle.Cut{}, nil, true)
		return
	}
	x.guarded(run)
	x.soonServes(labtest.From)
	r := x.run(3, "resume")
	x.tellsOfTheGuard(r)
	x.judge(oracle.Cut{}, r.Report, false)
}

// TestCommandsInTheFirstMinuteAfterABoot: each gives the answer that it would
// give a minute later.
func TestCommandsInTheFirstMinuteAfterABoot(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	for _, row := range labtest.Some(1, []struct {
		code int
		args []string
	}{
		{0, []string{"check", "--to", labtest.To}},
		{0, []string{"plan", "--to", labtest.To}},
		{0, []string{"backup"}},
		{0, []string{"upgrade", "--to", labtest.To, "--soak", "1s", "--yes"}},
	}) {
		if err := x.n.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := x.n.Boot(t.Context()); err != nil {
			t.Fatal(err)
		}
		x.offer(release.Default())
		r := x.run(row.code, row.args...)
		if strings.Contains(r.Stdout+r.Stderr, "cannot be ruled out") || r.Refusal != "" {
			t.Errorf("belay %s just after a boot: %s", strings.Join(row.args, " "), clip(r.String(), 3000))
		}
		if row.args[0] == "upgrade" {
			x.soonServes(labtest.To)
		}
	}
}

// TestRebootOfTheNodeOverSSH: the coordinator sits elsewhere, waits for the
// node to boot, and goes on by itself.
func TestRebootOfTheNodeOverSSH(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, overSSH)
	x.witness()
	p, err := x.b.Start(t.Context(), "upgrade", "--to", labtest.To, "--soak", "20s", "--yes")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan belay.Result, 1)
	go func() {
		r, _ := p.Wait()
		done <- r
	}()
	x.ended = done
	x.waitFor("", "intent", "n1.soak", 4*time.Minute)
	if err := x.n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := x.n.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := x.end(300 * time.Second)
	x.check(r, 0, "upgrade", "(rebooted)")
	if r.Report.State() != "committed" {
		t.Errorf("it ended %s", r.Report.State())
	}
	x.serves(labtest.To)
	x.tidy()
	x.judge(oracle.Cut{}, r.Report, true)
}

package tests

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// badReleaseOf makes one.
func badReleaseOf(t *testing.T, spec bad.Spec) release.Dir {
	t.Helper()
	return badReleaseIn(t, t.TempDir(), spec)
}

func badReleaseIn(t *testing.T, folder string, spec bad.Spec) release.Dir {
	t.Helper()
	good, err := release.Default().Binary(spec.Tag)
	if err != nil {
		t.Fatal(err)
	}
	dir := release.Dir(folder)
	if err := bad.Make(spec, good, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// badRelease is a row of the matrix: a release that Belay has to catch and to
// undo without anybody's help.
type badRelease struct {
	spec   bad.Spec      // of the target, but for its tag
	before bad.Kind      // what it comes from; empty: a good release
	over   layout.Layout // where the datastore lies

	step  string // where it turns
	gate  string // the gate that says no; empty: the step itself fails
	words string // what names the cause to a person
	// green: at the verdict everything that people look at is green.
	green bool
	// leaves is a command in the node that shows that the fault was there.
	leaves string
	// discards: the rollback copy is restored.
	discards bool
}

// lost shows, after the way back, what the bad release had put below its
// server directory: it is in the abandoned one, and only there.
func lost(name string) string {
	return "ls -d " + k3s.DataDir + "/server.*/" + name + "; test ! -e " + k3s.DataDir + "/server/" + name
}

// whenKilled is longer than any test. A time that ends in the soak on a quiet machine ends before it on a busy one, so the test
// kills such a release itself.
const whenKilled = time.Hour

// crashed is what the gate says of a killed K3s, before or after systemd has started it again.
const crashed = "K3s crashed|K3s restarted unexpectedly"

var badReleases = []badRelease{
	// It takes as long as Belay gives a start.
	{spec: bad.Spec{Kind: bad.NeverReady}, step: "n1.start", words: "did not become ready in time"},
	// Killed in the soak.
	{spec: bad.Spec{Kind: bad.DiesAfter, After: whenKilled}, step: "n1.soak", gate: "invocation", words: crashed},
	{spec: bad.Spec{Kind: bad.KubeletNever}, step: "n1.gate", gate: "kubelet", words: "lease", green: true},
	// It ends at once, again and again.
	{spec: bad.Spec{Kind: bad.NoStart}, step: "n1.start", words: "this release does not start"},
	// The box's own config.yaml has a key that the target knows no longer.
	{spec: bad.Spec{Kind: bad.RefusesKey, Key: "disable-helm-controller"}, step: "n1.start", words: "-disable-helm-controller"},
	// Green in everything; only who the cluster is gives it away.
	{spec: bad.Spec{Kind: bad.EmptyDatastore}, step: "n1.gate", gate: "identity", words: "UID of kube-system", leaves: lost("db.lost"), discards: true},
	// The old release cannot read what the new one wrote, so the rollback falls back to the copy.
	{spec: bad.Spec{Kind: bad.DiesAfter, After: whenKilled, Newer: true}, before: bad.RefusesNewer,
		step: "n1.soak", gate: "invocation", words: crashed, leaves: lost("db/lab-newer"), discards: true},
	// The datastore lies on another disk, and comes back there.
	{spec: bad.Spec{Kind: bad.DiesAfter, After: whenKilled}, over: layout.Linked, step: "n1.soak", gate: "invocation", words: crashed, discards: true},
	{spec: bad.Spec{Kind: bad.DiesAfter, After: whenKilled}, over: layout.Mounted, step: "n1.soak", gate: "invocation", words: crashed, discards: true},
}

func (row badRelease) name() string {
	if row.over != layout.Plain {
		return fmt.Sprintf("%s, db %s", row.spec.Kind, row.over)
	}
	if row.before != "" {
		return fmt.Sprintf("%s, from %s", row.spec.Kind, row.before)
	}
	return string(row.spec.Kind)
}

func (row badRelease) cause() string {
	switch {
	case row.gate != "":
		return "health-check-failed"
	case row.spec.Kind == bad.NeverReady:
		return "timed-out"
	default:
		return "step-failed"
	}
}

func (row badRelease) goesBackByItself(t *testing.T, p place) {
	row.goesBackTo(t, p, labtest.From, labtest.To)
}

// goesBackTo is goesBackByItself between two releases.
func (row badRelease) goesBackTo(t *testing.T, p place, from, to string) {
	x := newBoxOf(t, from, lab.Options{Datastore: p.datastore, K3s: k3s.Options{Layout: row.over}}, p.link)
	old := release.Default()
	if row.before != "" {
		old = badReleaseOf(t, bad.Spec{Kind: row.before, Tag: from})
		swap(t.Context(), t, x.n, old, from)
		if err := k3s.Wait(t.Context(), x.n); err != nil {
			t.Fatal(err)
		}
		x.settle()
	}
	if row.spec.Kind == bad.NeverReady {
		x.hasShortDeadlines()
	}
	row.spec.Tag = to
	x.offerBad(row.spec)
	cluster := clusterUID(t, x.n)
	x.witness()
	if row.gate == "identity" {
		x.follower.MeetsAnotherCluster()
	}
	var look *lights
	if row.green {
		look = watchLights(t.Context(), x.n)
	}
	before := x.sight()
	r, written := row.failsOn(x, to)
	if r.Report.State() != "restored" || r.Report.Turn == nil || r.Report.Turn.Asked {
		t.Fatalf("the report of a way back by itself: %s", clip(r.Stdout, 4000))
	}
	t.Logf("turned at: %s", r.Report.Turn.Why)
	t.Logf("verdict: %s API gap %s", r.Report.Verdict, r.Report.API.Sentence())
	row.named(t, r.Report, cluster)
	expectCause(t, r, row.cause())
	if row.green {
		x.wereGreen(look.stop(), noByGate(t, r.Report, row.gate, row.words).At)
	}
	if restored := r.Report.Lost != nil; restored != row.discards {
		t.Errorf("the rollback copy was restored: %v, wanted %v", restored, row.discards)
	}
	x.servesFrom(old, from)
	x.tidy()
	x.judge(cutOf(x.journal()), r.Report, false)
	x.judgeReport(r.Report, oracle.Truth{Before: before, Written: written})
	if lost := r.Report.Lost; lost != nil && lost.AbandonedRevision != nil && *lost.AbandonedRevision > lost.KeptRevision {
		x.gone(lost.KeptRevision + 1)
	}
	if row.leaves != "" {
		labtest.Must(t, x.n, "sh", "-ec", row.leaves)
	}
	if written != nil && row.discards && p.link == local {
		x.getsLateWorkBack(r.Report)
	}
}

// failsOn upgrades to the bad release, and demands the exit code of a way back. If the release gets to its soak, a user writes
// objects there.
func (row badRelease) failsOn(x *box, to string) (r belay.Result, written []string) {
	x.t.Helper()
	if row.spec.After != whenKilled {
		return x.run(3, "upgrade", "--to", to, "--soak", "5s", "--yes"), nil
	}
	if row.over == layout.Plain {
		x.soakingTo(to)
	} else {
		x.soakingTo(to, restoresDatastore)
	}
	written = x.writesLateWork()
	x.followed()
	labtest.Must(x.t, x.n, "systemctl", "kill", "--signal=KILL", "--kill-whom=main", "k3s")
	r = x.end(5 * time.Minute)
	x.check(r, 3, "upgrade", "(K3s is killed in the soak)")
	return r, written
}

// named demands that the report names the cause, and no other.
func (row badRelease) named(t *testing.T, r *belay.Report, cluster string) {
	t.Helper()
	if step := r.Turn.Step; step == nil || *step != row.step {
		t.Errorf("it should turn at %s: %+v", row.step, r.Turn)
	}
	if row.gate != "" {
		// Who the cluster was is what the gate knows it by.
		if g := noByGate(t, r, row.gate, row.words); row.gate == "identity" && !strings.Contains(g.Says, "from "+cluster) {
			t.Errorf("it does not name the cluster %s: %s", cluster, g.Says)
		}
		return
	}
	if !strings.Contains(r.Turn.Why, "k3s.service") || !strings.Contains(r.Turn.Why, row.words) {
		t.Errorf("the cause %q is not named: %s", row.words, r.Turn.Why)
	}
}

// wereGreen demands that systemd, /readyz and the Node were green to people
// when the verdict was given.
func (x *box) wereGreen(seen []light, verdict time.Time) {
	x.t.Helper()
	green, last := 0, light{}
	ready, _ := x.journal().Find("outcome", "n1.start")
	for _, l := range seen {
		if l.at.After(ready.At) && l.at.Before(verdict) {
			if last = l; l.green() {
				green++
			}
		}
	}
	x.t.Logf("%d of %d looks between READY and the verdict were green; the last, %s before it: %+v",
		green, len(seen), verdict.Sub(last.at).Round(10*time.Millisecond), last)
	if !last.green() || verdict.Sub(last.at) > 5*time.Second {
		x.t.Errorf("at the verdict systemd, /readyz and the Node's Ready condition should be green; last seen: %+v", last)
	}
}

// noByGate demands that exactly this gate said no on the way forward, with
// words that tell a person what it is. A "|" separates alternative words.
func noByGate(t *testing.T, r *belay.Report, gate, words string) belay.GateReport {
	t.Helper()
	for _, g := range r.Gates {
		if g.Back || g.Verdict == "yes" {
			continue
		}
		if g.Name != gate || g.Verdict != "no" {
			t.Errorf("gate %s said %s: %s; wanted a no of %s", g.Name, g.Verdict, g.Says, gate)
		}
		isSaid := func(words string) bool { return strings.Contains(g.Says, words) }
		if !slices.ContainsFunc(strings.Split(words, "|"), isSaid) || !strings.Contains(r.Turn.Why, gate) {
			t.Errorf("the cause is not named: %q, %q", g.Says, r.Turn.Why)
		}
		return g
	}
	t.Fatalf("no gate said no: %+v", r.Gates)
	return belay.GateReport{}
}

// light is what people look at, at one moment.
type light struct {
	at                    time.Time
	unit                  string
	readyz, ready, looked bool
}

func (l light) green() bool { return l.unit == "active" && l.readyz && l.ready }

func (l light) String() string {
	return fmt.Sprintf("unit %s, /readyz ok %v, Node Ready %v", l.unit, l.readyz, l.ready)
}

// lights looks again and again, from outside of Belay.
type lights struct {
	cancel context.CancelFunc
	done   sync.WaitGroup
	seen   []light
}

func watchLights(ctx context.Context, n *node.Node) *lights {
	ctx, cancel := context.WithCancel(ctx)
	w := &lights{cancel: cancel}
	w.done.Go(func() {
		for ctx.Err() == nil {
			l := light{}
			if s, err := k3s.Show(ctx, n); err == nil {
				l.unit = s.ActiveState
			}
			_, err := k3s.Readyz(ctx, n)
			l.readyz = err == nil
			l.ready = k3s.Ready(ctx, n)
			l.at = time.Now() // when all of it was seen
			w.seen = append(w.seen, l)
			select {
			case <-ctx.Done():
			case <-time.After(500 * time.Millisecond):
			}
		}
	})
	return w
}

func (w *lights) stop() []light {
	w.cancel()
	w.done.Wait()
	return w.seen
}

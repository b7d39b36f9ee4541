package tests

import (
	"os"
	"strings"
	"testing"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

// noise is the kind of error that the release `noisy` logs every second.
const noise = `noisy.go "Failed to be quiet"`

// TestErrorsThatTheOldVersionNeverLogged: the new version works, and the report
// names what it complains about. In ten upgrades within one Kubernetes, nothing else counts as new.
func TestErrorsThatTheOldVersionNeverLogged(t *testing.T) {
	t.Parallel()
	// Both have the same Kubernetes, so that only the noise is new.
	from, to := labtest.To, "v1.36.3+k3s2"
	if release.Real() {
		from, to = labtest.From, labtest.To
	}
	x := newBoxOf(t, from, lab.Options{}, os.Getenv("BELAY_LAB_LINK"))
	rounds := len(labtest.Some(1, make([]struct{}, 10)))
	fresh := x.eachFromHere(rounds)
	for range rounds {
		t.Run("upgrade", func(t *testing.T) { fresh(t).namesOnlyTheNoise(to) })
	}
}

func (x *box) namesOnlyTheNoise(to string) {
	t := x.t
	x.offerBad(bad.Spec{Kind: bad.Noisy, Tag: to})
	r := x.run(0, "upgrade", "--to", to, "--soak", "20s", "--yes")
	if r.Report.Changes == nil {
		t.Fatal("the report does not say what changed")
	}
	var coming []string
	for _, e := range r.Report.Changes.NewErrors {
		t.Logf("%s: %d ×, still coming: %v", e.Kind, e.Count, e.StillComing)
		if e.StillComing {
			coming = append(coming, e.Kind)
		}
	}
	if len(coming) != 1 || coming[0] != noise {
		t.Errorf("still coming: %q, wanted %q", coming, noise)
	}
	lines := strings.Split(strings.TrimSpace(x.run(0, "logs", "--new").Stdout), "\n")
	if len(lines) < 10 {
		t.Errorf("belay logs --new prints %d lines", len(lines))
	}
	for _, c := range r.Report.Changes.Compared {
		t.Logf("%s: %v, now %v", c.What, c.Before, c.Now)
	}
}

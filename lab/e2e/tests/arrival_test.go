package tests

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

// newChartBox is one server with Traefik. The next release has this fault, if any.
func newChartBox(t *testing.T, fault k3s.Fault) *addOnBox {
	t.Helper()
	has := k3s.AddOns{Chart: true, Faults: map[string]k3s.Fault{labtest.To: fault}}
	return newAddOnBox(t, has, lab.Options{}, local, labtest.From, labtest.To)
}

// TestChartThatWaitsForItsDefinitions: Traefik's job fails four times while that of traefik-crd works. The release is good.
func TestChartThatWaitsForItsDefinitions(t *testing.T) {
	t.Parallel()
	x := newChartBox(t, k3s.SlowDefinitions)
	x.upgradesTruly(0, labtest.To)
	x.hasAddOns(labtest.To)
	expectWords(t, x.kubectl("get", "events", "-n", "kube-system", "--field-selector=reason=BackOff", "-o", "name"), "helm-install-traefik-")
}

// TestAddOnThatStays: no job applies the new chart. That is a no, until the user accepts it by name. Then it is left open.
func TestAddOnThatStays(t *testing.T) {
	t.Parallel()
	const name = "belay-add-on-stays-traefik"
	x := newChartBox(t, k3s.NeverApplied)
	r := x.upgradesTruly(3, labtest.To)
	expectWords(t, causeOf(r), "traefik")
	expectWords(t, strings.Join(r.Report.Next, "\n"), name)
	if n := jobsRunAgain(r.Report); n != 2 {
		t.Errorf("the job was run again %d times, not twice", n)
	}

	r = x.upgradesTruly(0, labtest.To, name)
	if err := k3s.RolledOut(t.Context(), x.n, "traefik", release.Image(release.Traefik, labtest.From)); err != nil {
		t.Error(err)
	}
	expectWords(t, x.ofRun(r.Report.Run, "report.html"), "Left open")
	var status struct {
		LeftOpen []belay.LeftOpen `json:"left-open"`
	}
	text := x.run(0, "status").Stdout
	if err := json.Unmarshal([]byte(text), &status); err != nil || len(status.LeftOpen) == 0 || !slices.Equal(status.LeftOpen, r.Report.LeftOpen) {
		t.Errorf("the report leaves %+v open, and the status is: %s (%v)", r.Report.LeftOpen, text, err)
	}
}

// TestPinnedAddOn: the plan names a Traefik whose image the user has chosen, and nothing waits for another one.
func TestPinnedAddOn(t *testing.T) {
	t.Parallel()
	const pinned = release.Traefik + ":3.6.7"
	x := newChartBox(t, "")
	x.setsValues(`{image: {tag: "3.6.7"}}`)
	x.kubectl("rollout", "status", "-n", "kube-system", "deployment/traefik", "--timeout=2m")
	x.pullsFrom(k3s.Registry{Refuses: map[string]string{"traefik": "404 Not Found"}})
	expectWords(t, x.run(0, "plan", "--to", labtest.To).Stdout, `"kept"`, pinned)

	// A wait for the image could only end with a no, or with an add-on that is left open.
	r := x.upgradesTruly(0, labtest.To).Report
	expectResult(t, r, "committed", "n1")
	if len(r.LeftOpen) > 0 {
		t.Errorf("left open: %+v", r.LeftOpen)
	}
	if err := k3s.RolledOut(t.Context(), x.n, "traefik", pinned); err != nil {
		t.Error(err)
	}
}

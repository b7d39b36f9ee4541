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

// TestChartUpgrades upgrades one server with Traefik. imageIsPinned must follow a commit, or its image would be pulled already.
func TestChartUpgrades(t *testing.T) {
	t.Parallel()
	x := newAddOnBox(t, k3s.AddOns{Chart: true}, lab.Options{}, local, successiveTags...)
	x.fromTagToTag((*addOnBox).chartIsBroken, (*addOnBox).waitsForDefinitions, (*addOnBox).imageIsPinned, (*addOnBox).addOnStays)
}

// setFault gives the chart of one release a fault, and removes all others. K3s reads that when it starts.
func (x *addOnBox) setFault(tag string, fault k3s.Fault) {
	x.t.Helper()
	x.has.Faults = map[string]k3s.Fault{tag: fault}
	for _, n := range x.nodes() {
		if err := x.has.PutSettings(x.t.Context(), n); err != nil {
			x.t.Fatal(err)
		}
	}
}

// chartIsBroken: the old pod of an add-on stays ready, so everything looks healthy. But the new one never comes.
func (x *addOnBox) chartIsBroken(from, to string) {
	for _, fault := range labtest.Some(1, []k3s.Fault{k3s.RecordFails, k3s.JobFails, k3s.PodFails}) {
		x.t.Logf("fault: %s", fault)
		x.rollsBackBecauseOf(fault, to)
		x.runsVersion(from)
		x.soonHasAddOns(from)
	}
}

// waitsForDefinitions: Traefik's job fails four times while that of traefik-crd works. The release is good.
func (x *addOnBox) waitsForDefinitions(_, to string) {
	t := x.t
	x.setFault(to, k3s.SlowDefinitions)
	x.kubectl("delete", "events", "-n", "kube-system", "--field-selector=reason=BackOff")
	x.upgradesTruly(0, to)
	x.hasAddOns(to)
	expectWords(t, x.kubectl("get", "events", "-n", "kube-system", "--field-selector=reason=BackOff", "-o", "name"), "helm-install-traefik-")
}

// addOnStays: no job applies the new chart. That is a no, until the user accepts it by name. Then it is left open.
func (x *addOnBox) addOnStays(from, to string) {
	t := x.t
	const name = "belay-add-on-stays-traefik"
	x.setFault(to, k3s.NeverApplied)
	r := x.upgradesTruly(3, to)
	expectWords(t, causeOf(r), "traefik")
	expectWords(t, strings.Join(r.Report.Next, "\n"), name)
	if n := jobsRunAgain(r.Report); n != 2 {
		t.Errorf("the job was run again %d times, not twice", n)
	}

	r = x.upgradesTruly(0, to, name)
	if err := k3s.RolledOut(t.Context(), x.n, "traefik", release.Image(release.Traefik, from)); err != nil {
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

// imageIsPinned: the plan names a Traefik whose image the user has chosen, and nothing waits for another one.
func (x *addOnBox) imageIsPinned(_, to string) {
	t := x.t
	const pinned = release.Traefik + ":3.6.7"
	x.setFault(to, "")
	x.setsValues(`{image: {tag: "3.6.7"}}`)
	x.kubectl("rollout", "status", "-n", "kube-system", "deployment/traefik", "--timeout=2m")
	x.pullsFrom(k3s.Registry{Refuses: map[string]string{"traefik": "404 Not Found"}})
	expectWords(t, x.run(0, "plan", "--to", to).Stdout, `"kept"`, pinned)

	// A wait for the image could only end with a no, or with an add-on that is left open.
	r := x.upgradesTruly(0, to).Report
	expectResult(t, r, "committed", "n1")
	if len(r.LeftOpen) > 0 {
		t.Errorf("left open: %+v", r.LeftOpen)
	}
	if err := k3s.RolledOut(t.Context(), x.n, "traefik", pinned); err != nil {
		t.Error(err)
	}
	x.pullsFrom(k3s.Registry{})
	x.setsValues("{}")
	x.soonHasAddOns(to)
}

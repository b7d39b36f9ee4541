package tests

import (
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// postureHoles are releases in which everything works, and which only the gate
// posture takes back.
var postureHoles = []struct {
	kind   bad.Kind
	words  string
	accept string
}{
	{bad.OpensPort, "port 10255/tcp is open", "belay-posture-port-10255"},
	{bad.Anonymous, "the API server accepts anonymous requests", "belay-posture-api-anonymous"},
}

// takesAHoleBack: each hole is named with the option that accepts
// it, and the old version is back.
func (x *box) takesAHoleBack() {
	for _, hole := range labtest.Some(1, postureHoles) {
		x.t.Run(string(hole.kind), func(t *testing.T) {
			x := x.on(t)
			x.offerBad(bad.Spec{Kind: hole.kind, Tag: labtest.To})
			r := x.run(3, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes").Report
			if r.State() != "restored" || r.Turn == nil {
				t.Fatalf("it ended as %q", r.State())
			}
			noByGate(t, r, "posture", hole.words)
			if next := strings.Join(r.Next, "\n"); !strings.Contains(next, "--accept '"+hole.accept+"=") {
				t.Errorf("the report does not say how to accept it: %s", next)
			}
			if x.hasReadOnlyPort() {
				t.Error("port 10255 is open after the way back")
			}
			x.tidy()
		})
	}
}

// acceptsAHole: a hole that the user accepts by name stays, and the
// report shows it.
func (x *box) acceptsAHole() {
	t := x.t
	x.offerBad(bad.Spec{Kind: bad.OpensPort, Tag: labtest.To})
	accept := "belay-posture-port-10255=a firewall is in front@" + time.Now().AddDate(0, 0, 7).Format(time.DateOnly)
	r := x.run(0, "upgrade", "--to", labtest.To, "--soak", "5s", "--accept", accept, "--yes").Report
	worse := onlyPosture(t, r).Worse
	if !slices.Contains(worse, belay.PostureChange{Control: "port-10255", Effect: "accepted"}) {
		t.Errorf("the report does not show the accepted port: %+v", worse)
	}
	if !x.hasReadOnlyPort() {
		t.Error("the release has not opened port 10255")
	}
}

func (x *box) configuresAPort() {
	x.shell(`mkdir -p /etc/rancher/k3s/config.yaml.d
echo 'kubelet-arg+: [read-only-port=10255]' > /etc/rancher/k3s/config.yaml.d/90-port.yaml`)
}

// blamesNoGoodRelease is for the port that the user's new configuration opens. The API's flags are read at both times.
func blamesNoGoodRelease(t *testing.T, r *belay.Report) {
	posture := onlyPosture(t, r)
	if !slices.Contains(posture.Worse, belay.PostureChange{Control: "port-10255", Effect: "configured"}) {
		t.Errorf("the report does not show the configured port: %+v", posture.Worse)
	}
	for _, change := range posture.Worse {
		if change.Effect != "configured" {
			t.Errorf("a good release made this worse: %+v", change)
		}
	}
	for _, control := range []string{"api-anonymous", "api-profiling", "node-restriction", "ports", "cluster-admins"} {
		if slices.Contains(posture.Unknown, control) {
			t.Errorf("%s could not be read", control)
		}
	}
}

// rehearsesAHole: a clone shows the anonymous API beforehand.
func (x *box) rehearsesAHole() {
	t := x.t
	x.offerBad(bad.Spec{Kind: bad.Anonymous, Tag: labtest.To})
	r := x.run(1, "rehearse", "--to", labtest.To, "--soak", "1s").Report
	if len(r.Posture) != 1 || !slices.ContainsFunc(r.Posture[0].Worse, func(c belay.PostureChange) bool { return c.Control == "api-anonymous" }) {
		t.Errorf("the posture: %+v", r.Posture)
	}
	if next := strings.Join(r.Next, "\n"); !strings.Contains(next, "belay-posture-api-anonymous") {
		t.Errorf("the report does not say how to accept it: %s", next)
	}
}

func onlyPosture(t *testing.T, r *belay.Report) belay.Posture {
	t.Helper()
	if len(r.Posture) != 1 {
		t.Fatalf("the posture in the report: %+v", r.Posture)
	}
	return r.Posture[0]
}

// hasReadOnlyPort asks the node's kernel for a listener on 10255.
func (x *box) hasReadOnlyPort() bool {
	x.t.Helper()
	found := labtest.Must(x.t, x.n, "sh", "-c", `cat /proc/net/tcp* | grep -E ':280F [0-9A-F]+:0000 0A '; true`)
	return strings.TrimSpace(found) != ""
}

// TestPosture: releases that work, and leave the cluster more open.
func TestPosture(t *testing.T) {
	t.Parallel()
	newBox(t, lab.Options{DiskMB: cloneDisk}).inTurn((*box).takesAHoleBack, (*box).rehearsesAHole, (*box).acceptsAHole)
}

package tests

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

// listener is a pod that answers on a port.
const listener = `apiVersion: v1
kind: Pod
metadata: {name: listener, namespace: shop}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: web, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never, ports: [{containerPort: 8088}]}]
`

// stillAway is how long the network stays away from the old version: longer than three attempts without a pause.
const stillAway = 25 * time.Second

// TestNodeThatLosesItsPods: the new version is well by itself, and its node does
// not reach a pod any more.
func TestNodeThatLosesItsPods(t *testing.T) {
	t.Parallel()
	if release.Real() {
		t.Skip("a real pause image does not answer on a port")
	}
	x := newBox(t, lab.Options{})
	if err := x.n.PutString(t.Context(), "/root/listener.yaml", 0o600, listener); err != nil {
		t.Fatal(err)
	}
	x.kubectl("apply", "--validate=false", "-f", "/root/listener.yaml")
	x.kubectl("wait", "--for=condition=Ready", "pod/listener", "-n", "shop", "--timeout=60s")
	address := x.kubectl("get", "pod", "listener", "-n", "shop", "-o", "jsonpath={.status.podIP}")

	x.hasShortDeadlines()
	x.soaking()
	labtest.Must(t, x.n, "sh", "-ec", `nft add table ip cut
		nft add chain ip cut out '{ type filter hook output priority 0; }'
		nft add rule ip cut out ip daddr `+address+` drop`)
	var run string
	labtest.Until(t, 5*time.Minute, "the run to go back", func() bool {
		turn := slices.IndexFunc(x.journal(), func(r belay.Record) bool { return r.Event == "turn" })
		if turn >= 0 {
			run = x.journal()[turn].Run
		}
		return turn >= 0
	})
	// A pod of the old version may need a while to come back, so the way back has to wait for the network too.
	labtest.Until(t, 120*time.Second, "the old version to be up", func() bool {
		version, err := x.n.Must(t.Context(), k3s.Binary, "--version")
		if err != nil || !strings.Contains(version, labtest.From) {
			return false
		}
		unit, err := k3s.Show(t.Context(), x.n)
		return err == nil && unit.ActiveState == "active"
	})
	time.Sleep(stillAway)
	labtest.Must(t, x.n, "nft", "delete", "table", "ip", "cut")
	r := x.end(120 * time.Second)
	if r.Report.Run != run {
		t.Errorf("the report is of %s, and the run was %s", r.Report.Run, run)
	}
	x.check(r, 3, "upgrade", "(a node loses its pods)")
	if why := r.Report.Turn; why == nil || !strings.Contains(why.Why, "network") || !strings.Contains(why.Why, address) {
		t.Errorf("it went back because of %+v", why)
	}
	var before struct{ Reached []string }
	for _, g := range r.Report.Gates {
		if g.Name == "network" && g.Step == "n1.baseline" {
			if err := json.Unmarshal(g.Evidence, &before); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(before.Reached) != 1 {
		t.Errorf("before the stop it reached %v", before.Reached)
	}
}

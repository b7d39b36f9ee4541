package tests

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
)

// expectAbsence demands that each of so many nodes went away once, and never
// more than atOnce together.
func (x *box) expectAbsence(found k3s.Absence, nodes, atOnce int) {
	x.t.Helper()
	if found.Most != atOnce || len(found.Times) != nodes {
		x.t.Errorf("%d nodes were away at once, and these went away: %v", found.Most, found.Times)
	}
	for name, times := range found.Times {
		if times != 1 {
			x.t.Errorf("%s went away %d times", name, times)
		}
	}
}

// pinPods places a pod on each node, which stays there.
func (x *box) pinPods() {
	x.t.Helper()
	var pods strings.Builder
	for _, n := range x.nodes() {
		pods.WriteString(strings.NewReplacer("name: guest}", "name: guest-"+n.Name+"}", "hostname: a1", "hostname: "+n.Name).
			Replace(onAgent) + "---\n")
	}
	if err := x.n.PutString(x.t.Context(), "/root/guests.yaml", 0o600, pods.String()); err != nil {
		x.t.Fatal(err)
	}
	labtest.Until(x.t, 30*time.Second, "the pods to be taken", func() bool {
		_, err := k3s.Kubectl(x.t.Context(), x.n, "apply", "--validate=false", "-f", "/root/guests.yaml")
		return err == nil
	})
	for _, n := range x.nodes() {
		x.kubectl("wait", "pod/guest-"+n.Name, "--for=condition=Ready", "--timeout=60s")
	}
}

// nodes are all of the cluster.
func (x *box) nodes() []*node.Node { return slices.Concat(x.servers, x.agents) }

// podsByNode names the containers that run, so that another life of one shows.
func (x *box) podsByNode() string {
	x.t.Helper()
	field := func(path string) string { return fmt.Sprintf("{.status.containerStatuses[0].%s} ", path) }
	return x.kubectl("get", "pods", "-A", "--sort-by=.metadata.name", "-o", "jsonpath={range .items[*]}{.metadata.name} {.spec.nodeName} "+
		field("restartCount")+field("containerID")+`{"\n"}{end}`)
}

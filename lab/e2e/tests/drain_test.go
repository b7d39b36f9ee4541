package tests

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

const onEachNode = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]
      affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [
        {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}]}}
`

const spreadOverOpenNodes = `      topologySpreadConstraints: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}},
        maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor}]
`

func (x *box) webAllows(unavailable int) {
	x.t.Helper()
	x.applies(fmt.Sprintf(`{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web},
  spec: {maxUnavailable: %d, selector: {matchLabels: {app: web}}}}`, unavailable))
	x.kubectl("wait", "pdb/web", fmt.Sprintf("--for=jsonpath={.status.desiredHealthy}=%d", 3-unavailable), "--timeout=60s")
}

// cordoned names the nodes, or the error while the API is away.
func (x *box) cordoned() string {
	nodes, err := x.names("/api/v1/nodes?fieldSelector=spec.unschedulable=true")
	if err != nil {
		return err.Error()
	}
	return nodes
}

// names lists the objects at a path of the API, with blanks between them.
func (x *box) names(path string) (string, error) {
	var list struct {
		Items []struct{ Metadata struct{ Name string } }
	}
	err := k3s.Get(x.t.Context(), x.n, path, &list)
	var names []string
	for _, item := range list.Items {
		names = append(names, item.Metadata.Name)
	}
	return strings.Join(names, " "), err
}

func (x *box) expectCordoned(nodes string) {
	x.t.Helper()
	if now := x.cordoned(); now != nodes {
		x.t.Fatalf("cordoned are %q, and not %q", now, nodes)
	}
}

func (x *box) killWhen(what string, isTime func() bool, args ...string) {
	x.t.Helper()
	p, err := x.b.Start(x.t.Context(), args...)
	if err != nil {
		x.t.Fatal(err)
	}
	labtest.Until(x.t, 4*time.Minute, what, isTime)
	if err := p.Kill(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	x.check(x.waited(p), belay.Killed, args[0], "(killed)")
}

// TestDrain: the pods of web move as their budget allows. Those of till have no other node, and keep running.
func TestDrain(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 2}, local)
	x.meets()
	movable, _, _ := strings.Cut(onEachNode, "      affinity:")
	x.applies(strings.ReplaceAll(onEachNode, "web", "till") + "---\n" + movable + spreadOverOpenNodes)
	x.kubectl("rollout", "status", "deployment/web", "deployment/till", "--timeout=120s")
	tills := x.kubectl("get", "pods", "-l", "app=till", "-o", "name")
	x.webAllows(0)
	life, pods := x.life(), x.kubectl("get", "pods", "-l", "app=web", "-o", "name")

	r := x.run(3, append(shortUpgrade, "--drain=5s")...)
	expectNotReached(t, r.Report, "n1.stop")
	expectWords(t, r.Report.Step("n1.drain").Says, "default/web-", "PodDisruptionBudget web", "maxUnavailable 0")
	x.expectCordoned("")
	if now := x.life(); now != life {
		t.Fatalf("K3s was touched: %s, and now %s", life, now)
	}

	x.killWhen("the cordon", func() bool { return x.cordoned() == "n1" }, append(shortUpgrade, "--drain")...)
	_, _ = x.b.Run(t.Context(), "tend") // it also tells of the open run
	x.expectCordoned("")
	x.killWhen("the cordon", func() bool { return x.cordoned() == "n1" }, "resume")
	// The annotations stay, but this cordon is a person's.
	x.kubectl("uncordon", "n1")
	x.kubectl("cordon", "n1")
	_, _ = x.b.Run(t.Context(), "tend")
	x.expectCordoned("n1")
	x.kubectl("uncordon", "n1")
	x.webAllows(1)
	x.killWhen("the cordon of a1", func() bool { return x.cordoned() == "a1" }, "resume")
	x.kubectl("cordon", "a2")
	x.run(0, "resume")
	x.allRun(labtest.To, labtest.To)
	x.expectCordoned("a2")
	now := x.kubectl("get", "pods", "-l", "app=web", "-o", "name")
	for pod := range strings.FieldsSeq(pods) {
		if strings.Contains(now, pod) {
			t.Errorf("%s was not evicted", pod)
		}
	}

	if now := x.kubectl("get", "pods", "-l", "app=till", "-o", "name"); now != tills {
		t.Errorf("till had the pods %s, and has %s", tills, now)
	}

	// The stopped copy of n1 has its cordon.
	x.kubectl("uncordon", "a2")
	run := x.journal()[0].Run
	x.run(0, "rollback", run, "--soak", "2s", "--discard-writes-since", x.since("rollback", run))
	x.expectCordoned("")
}

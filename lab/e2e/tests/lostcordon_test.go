package tests

import (
	"testing"
	"time"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// A cordon does not keep a pod away that names its node.
const keptOnTheAgent = `{apiVersion: v1, kind: Pod, metadata: {name: kept, labels: {app: kept}},
  spec: {nodeName: a1, containers: [{name: kept, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: kept}, spec: {minAvailable: 1, selector: {matchLabels: {app: kept}}}}`

var rebootOfTheAgent = []string{"reboot", "--all", "--drain", "--without", "n1", "--soak", "2s", "--yes"}

func (x *box) resumesAnUncordonedReboot() { x.resumesUncordoned(rebootOfTheAgent) }

func (x *box) resumesAnUncordonedUpgrade() { x.resumesUncordoned(append(shortUpgrade, "--drain")) }

// resumesUncordoned: a pod comes to the node between the kill and the resume. Only a new run, with its drain, continues.
func (x *box) resumesUncordoned(command []string) {
	t := x.t
	bootsAgain(t, x.agents...)
	before := x.startOfTheAgent()
	x.killedAfter("outcome", "a1.drain", command...)
	x.expectCordoned("a1")
	x.kubectl("uncordon", "a1")
	x.kubectl("cordon", "n1")
	x.kubectl("create", "deployment", "late", "--image=docker.io/rancher/mirrored-pause:3.6")
	x.kubectl("rollout", "status", "deployment/late", "--timeout=120s")
	x.kubectl("uncordon", "n1")

	expectWords(t, x.run(3, "resume").Stdout, "a1 was uncordoned after it was drained")
	if x.startOfTheAgent() != before {
		t.Fatal("K3s on a1 was stopped")
	}
	x.run(0, command...)
	if nodes := x.kubectl("get", "pods", "-l", "app=late", "-o", "jsonpath={.items[*].spec.nodeName}"); nodes != "n1" {
		t.Errorf("the pod is on %q", nodes)
	}
	x.expectCordoned("")
	x.kubectl("delete", "deployment/late", "--cascade=foreground")
}

// losesTheCordonAtTheStop: a taint of Kubernetes, as on a node under pressure, is no cordon.
func (x *box) losesTheCordonAtTheStop() {
	t := x.t
	before := x.startOfTheAgent()
	x.killedAfter("outcome", "a1.arm-guard", append(shortUpgrade, "--drain")...)
	x.kubectl("taint", "node", "a1", "node.kubernetes.io/lab:PreferNoSchedule")
	x.kubectl("uncordon", "a1")
	r := x.run(3, "resume")
	expectWords(t, r.Stdout, "a1 was uncordoned after it was drained")
	expectResult(t, r.Report, "restored", "a1")
	if turn := r.Report.Of("a1").Turn; turn == nil || turn.Step == nil || *turn.Step != "a1.stop" {
		t.Errorf("a1 should have gone back at a1.stop: %s", r.Report.Verdict)
	}
	if x.startOfTheAgent() != before {
		t.Error("K3s on a1 was stopped")
	}
	x.kubectl("taint", "node", "a1", "node.kubernetes.io/lab-")
}

func (x *box) startOfTheAgent() string {
	return labtest.Must(x.t, x.agents[0], "systemctl", "show", "k3s-agent", "-p", "InvocationID")
}

// rebootsNoNodeAfterAnEnd: the node loses its power while a budget holds its reboot up. The end of the run lifts the cordon.
func (x *box) rebootsNoNodeAfterAnEnd() {
	t := x.t
	x.hasShortDeadlines()
	x.killedAfter("outcome", "a1.drain", rebootOfTheAgent...)
	x.applies(keptOnTheAgent)
	x.kubectl("wait", "pdb/kept", "--for=jsonpath={.status.currentHealthy}=1", "--timeout=60s")
	p, err := x.b.Start(t.Context(), "resume")
	if err != nil {
		t.Fatal(err)
	}
	x.waitFor("", "intent", "a1.reboot", 2*time.Minute)
	if err := x.agents[0].PowerCut(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.kubectl("delete", "pdb/kept")
	x.check(x.waited(p), 4, "resume")
	x.expectCordoned("")
	if err := x.agents[0].Boot(t.Context()); err != nil {
		t.Fatal(err)
	}

	wentDown := bootsAgain(t, x.agents...)
	r := x.run(3, "resume").Report
	expectSystemChange(t, r, "a1", "unchanged", systemChange{})
	expectWords(t, r.Of("a1").End.Why, "the run ended before the node received the reboot request")
	if down := wentDown(); down != "" {
		t.Errorf("down went: %s", down)
	}
	x.kubectl("delete", "pod/kept", "--ignore-not-found", "--force")
	waitForAll(t, x.agents)
}

// TestAgentIsNotStopped: each time something speaks against it.
func TestAgentIsNotStopped(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 1}, overSSH)
	x.meets()
	x.inTurn((*box).refusesAnAgentThatCouldNotStart, (*box).rebootsNoNodeAfterAnEnd, (*box).resumesAnUncordonedReboot,
		(*box).losesTheCordonAtTheStop, (*box).resumesAnUncordonedUpgrade)
}

package tests

import (
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// onAgent is a pod that the scheduler can put on a1 only.
const onAgent = `apiVersion: v1
kind: Pod
metadata: {name: guest}
spec:
  nodeSelector: {kubernetes.io/hostname: a1}
  containers: [{name: guest, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]
`

// TestAgentsJoin: agents come up, come back, and wait for a server that is away.
func TestAgentsJoin(t *testing.T) {
	t.Parallel()
	server, agents := labtest.Cluster(t, labtest.From, lab.Options{Agents: 2})
	a1, a2 := agents[0], agents[1]
	if names := labtest.Must(t, server, "k3s", "kubectl", "get", "nodes", "-o", "name"); names != "node/a1\nnode/a2\nnode/n1" {
		t.Errorf("the cluster has %s", names)
	}
	placePod(t, server)

	// One agent restarts, the other one loses its power.
	labtest.Must(t, a1, "systemctl", "restart", k3s.Service(a1))
	if err := a2.PowerCut(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := a2.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	waitForAll(t, agents)
	if restarts := podOf(t, server, "{.status.containerStatuses[0].restartCount}"); restarts != "0" {
		t.Errorf("the restart of K3s restarted the pod %s times", restarts)
	}

	// Without a server an agent waits, and is not ready.
	if err := k3s.Stop(t.Context(), server); err != nil {
		t.Fatal(err)
	}
	labtest.Must(t, a1, "systemctl", "restart", "--no-block", k3s.Service(a1))
	labtest.Until(t, 30*time.Second, "the agent to miss its server twice", func() bool {
		return strings.Count(k3s.Log(t.Context(), a1, 5), "Failed to validate connection to cluster") > 1
	})
	if s, err := k3s.Show(t.Context(), a1); err != nil || s.ActiveState != "activating" || s.NRestarts > 0 {
		t.Errorf("the agent should wait: %+v, %v", s, err)
	}
	back := time.Now()
	if err := k3s.Start(t.Context(), server); err != nil {
		t.Fatal(err)
	}
	waitForAll(t, agents)
	labtest.Until(t, 60*time.Second, "the agent that went on to report again", func() bool {
		renewed, err := k3s.LeaseRenewed(t.Context(), a2)
		return err == nil && renewed.After(back)
	})
	showsFaults(t, a2)
}

func waitForAll(t *testing.T, agents []*node.Node) {
	t.Helper()
	for _, n := range agents {
		if err := k3s.Wait(t.Context(), n); err != nil {
			t.Fatalf("%s: %v\n%s", n.Name, err, k3s.Log(t.Context(), n, 30))
		}
	}
}

func placePod(t *testing.T, server *node.Node) {
	t.Helper()
	if err := server.PutString(t.Context(), "/root/guest.yaml", 0o600, onAgent); err != nil {
		t.Fatal(err)
	}
	// The default ServiceAccount comes a moment after the first Node.
	labtest.Until(t, 30*time.Second, "the pod to be taken", func() bool {
		_, err := k3s.Kubectl(t.Context(), server, "apply", "--validate=false", "-f", "/root/guest.yaml")
		return err == nil
	})
	labtest.Must(t, server, "k3s", "kubectl", "wait", "pod/guest", "--for=condition=Ready", "--timeout=60s")
	if on := podOf(t, server, "{.spec.nodeName}"); on != "a1" {
		t.Errorf("the pod is on %s", on)
	}
	if log := labtest.Must(t, server, "k3s", "kubectl", "logs", "guest"); log == "" && !release.Real() {
		t.Error("the server does not reach the agent's kubelet: no log")
	}
}

func podOf(t *testing.T, server *node.Node, field string) string {
	t.Helper()
	return labtest.Must(t, server, "k3s", "kubectl", "get", "pod", "guest", "-o", "jsonpath="+field)
}

// showsFaults shows each fault that an agent can have, while the
// server is well.
func showsFaults(t *testing.T, agent *node.Node) {
	good, err := release.Default().Binary(labtest.From)
	if err != nil {
		t.Fatal(err)
	}
	for kind, see := range labtest.SomeByName(1, map[bad.Kind]func(*testing.T, *node.Node){
		bad.DiesAfter: diesAfter, bad.KubeletNever: kubeletNever, bad.NoStart: noStart, bad.RefusesKey: noStart,
	}) {
		t.Run(string(kind), func(t *testing.T) {
			releases := release.Dir(t.TempDir())
			spec := bad.Spec{Kind: kind, Tag: labtest.From, After: 3 * time.Second, Key: "node-ip", Only: bad.Agent}
			if err := bad.Make(spec, good, releases); err != nil {
				t.Fatal(err)
			}
			swap(t.Context(), t, agent, releases, labtest.From)
			see(t, agent)
			swap(t.Context(), t, agent, release.Default(), labtest.From)
			if err := k3s.Wait(t.Context(), agent); err != nil {
				t.Fatalf("the good release again: %v\n%s", err, k3s.Log(t.Context(), agent, 30))
			}
		})
	}
}

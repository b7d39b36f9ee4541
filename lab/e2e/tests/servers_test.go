package tests

import (
	"context"
	"sync"
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
)

// TestServersJoin: three servers are one cluster, which outlives each of them, and
// a power cut of all at once.
func TestServersJoin(t *testing.T) {
	t.Parallel()
	servers, _ := labtest.Servers(t, labtest.From, lab.Options{Datastore: k3s.Etcd, Servers: 3, Agents: 1})
	for _, n := range servers {
		if names := labtest.Must(t, n, "k3s", "kubectl", "get", "nodes", "-o", "name"); names != "node/a1\nnode/n1\nnode/n2\nnode/n3" {
			t.Errorf("the cluster of %s has %s", n.Name, names)
		}
	}
	if err := k3s.Stop(t.Context(), servers[0]); err != nil {
		t.Fatal(err)
	}
	// The agent was told of n1, and finds another one.
	labtest.Must(t, servers[1], "k3s", "kubectl", "create", "configmap", "without-n1")
	if err := k3s.Start(t.Context(), servers[0]); err != nil {
		t.Fatal(err)
	}
	together(t, servers, (*node.Node).PowerCut)
	together(t, servers, (*node.Node).Boot)
	for _, n := range servers {
		if err := k3s.Wait(t.Context(), n); err != nil {
			t.Fatalf("%s: %v\n%s", n.Name, err, k3s.Log(t.Context(), n, 30))
		}
		labtest.Must(t, n, "k3s", "kubectl", "get", "configmap", "without-n1")
	}
}

// together does the same to all of these nodes at once.
func together(t *testing.T, nodes []*node.Node, do func(*node.Node, context.Context) error) {
	t.Helper()
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() {
			if err := do(n, t.Context()); err != nil {
				t.Errorf("%s: %v", n.Name, err)
			}
		})
	}
	all.Wait()
}

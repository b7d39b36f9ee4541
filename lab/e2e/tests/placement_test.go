package tests

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
)

// onlyAPI leaves made-up nodes and pods as they were written: no kubelet and no controller judges them.
const onlyAPI = `disable-agent: true
disable-controller-manager: true
disable-cloud-controller: true
kube-apiserver-arg: ["disable-admission-plugins=ServiceAccount,TaintNodesByCondition"]
`

var replicasOfWeb = metav1.ListOptions{LabelSelector: "pod-template-hash"}

// TestDrainAgreesWithTheScheduler: in 200 generated clusters, what the plan calls movable is what the real scheduler places.
// BELAY_SEED chooses the clusters.
func TestDrainAgreesWithTheScheduler(t *testing.T) {
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("BELAY_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	s := &placementServer{t: t, n: labtest.K3s(t, labtest.From, lab.Options{})}
	labels := []string{"label", "node", "n1", zoneLabel + "=a", "disk=ssd", "generation=9"}
	for number := range 200 {
		c := newPlacementCase(seed, number)
		s.cases = append(s.cases, c)
		if !c.toleratesCordon {
			labels = append(labels, c.name+"=yes")
		}
	}
	s.kubectl(labels...)
	s.restart(onlyAPI + "disable-scheduler: true\n")
	s.inEachCase(func(c *placementCase) error { return s.create(c.beforeDrain(labtest.From)) })

	moves, stays := s.plannedDrain()
	s.drain()
	// A scheduler that starts now has seen all of that before its first decision.
	s.restart(onlyAPI)

	var all, none int
	for _, c := range s.cases {
		workload := "Deployment " + c.name + "/web"
		reasons := slices.DeleteFunc(slices.Clone(stays), func(it string) bool { return !strings.HasPrefix(it, workload+" (") })
		isMoved := slices.Contains(moves, workload)
		nodes, why := s.decision(c)
		if isMoved != (len(nodes) > 0) || (len(reasons) > 0) != (why != "") {
			objects, _ := json.Marshal(c.beforeDrain(labtest.From))
			t.Errorf("%s %q: the plan has moves=%t and stays=%q, but the scheduler placed %d of %d on %v. %s\n%s",
				c.name, c.traits, isMoved, reasons, len(nodes), c.replicas, nodes, why, objects)
		}
		switch len(nodes) {
		case c.replicas:
			all++
		case 0:
			none++
		}
	}
	t.Logf("BELAY_SEED=%d: all replicas found a node in %d clusters, none in %d, some in %d", seed, all, none, len(s.cases)-all-none)
	if min(all, none) < len(s.cases)/5 {
		t.Error("one outcome is too rare to prove anything")
	}
}

// placementServer holds the objects of all cases.
type placementServer struct {
	t     *testing.T
	n     *node.Node
	api   *dynamic.DynamicClient
	cases []*placementCase
}

func (s *placementServer) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *placementServer) kubectl(args ...string) {
	s.t.Helper()
	labtest.Must(s.t, s.n, append([]string{"k3s", "kubectl"}, args...)...)
}

func (s *placementServer) restart(config string) {
	const dir = "/etc/rancher/k3s/config.yaml.d"
	ctx := s.t.Context()
	s.must(k3s.Stop(ctx, s.n))
	labtest.Must(s.t, s.n, "mkdir", "-p", dir)
	s.must(s.n.PutString(ctx, dir+"/parts.yaml", 0o600, config))
	labtest.Must(s.t, s.n, "systemctl", "start", "--no-block", "k3s")
	s.must(k3s.WaitServing(ctx, s.n))
	kubeconfig, err := k3s.AdminConfig(ctx, s.n)
	s.must(err)
	client, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	s.must(err)
	client.QPS, client.WarningHandler = -1, rest.NoWarnings{}
	s.api, err = dynamic.NewForConfig(client)
	s.must(err)
}

func (s *placementServer) inEachCase(do func(*placementCase) error) {
	var group sync.WaitGroup
	for part := range slices.Chunk(s.cases, len(s.cases)/4) {
		group.Go(func() {
			for _, c := range part {
				if err := do(c); err != nil {
					s.t.Errorf("%s: %v", c.name, err)
					return
				}
			}
		})
	}
	group.Wait()
	if s.t.Failed() {
		s.t.FailNow()
	}
}

func (s *placementServer) resource(kind, namespace string) dynamic.ResourceInterface {
	return s.api.Resource(schema.GroupVersionResource{Version: "v1", Resource: strings.ToLower(kind) + "s"}).Namespace(namespace)
}

func (s *placementServer) create(objects []fields) error {
	for _, wanted := range objects {
		object := &unstructured.Unstructured{Object: maps.Clone(wanted)}
		object.SetAPIVersion("v1")
		resource := s.resource(object.GetKind(), object.GetNamespace())
		made, err := resource.Create(s.t.Context(), object, metav1.CreateOptions{FieldValidation: "Strict"})
		// Only a Node keeps the status with which it is created.
		if err == nil && wanted["status"] != nil && object.GetKind() != "Node" {
			made.Object["status"] = wanted["status"]
			_, err = resource.UpdateStatus(s.t.Context(), made, metav1.UpdateOptions{})
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", object.GetKind(), object.GetName(), err)
		}
	}
	return nil
}

func (s *placementServer) plannedDrain() (moves, stays []string) {
	b, err := belay.Install(s.t.Context(), s.n)
	s.must(err)
	args := []string{"reboot", "--all", "--drain", "--dry-run"}
	for _, c := range s.cases {
		for _, n := range c.nodes {
			args = append(args, "--without", n.name)
		}
	}
	r, err := b.Run(s.t.Context(), args...)
	s.must(err)
	s.t.Logf("the plan took %s", r.Took.Round(100*time.Millisecond))
	var plan struct {
		Host struct {
			Drain *struct{ Moves, Stays []string }
		}
	}
	if err := json.Unmarshal([]byte(r.Stdout), &plan); err != nil || r.Code != 0 || plan.Host.Drain == nil {
		s.t.Fatalf("no plan for n1 (%v): %s", err, clip(r.String(), 6000))
	}
	return plan.Host.Drain.Moves, plan.Host.Drain.Stays
}

// drain takes every web off n1, and does the work of the controllers: the taint of the cordon, and the successors.
func (s *placementServer) drain() {
	s.kubectl("cordon", "n1")
	s.kubectl("taint", "node", "n1", cordonTaint+":NoSchedule")
	s.inEachCase(func(c *placementCase) error {
		if err := s.resource("Pod", c.name).DeleteCollection(s.t.Context(), *metav1.NewDeleteOptions(0), replicasOfWeb); err != nil {
			return err
		}
		return s.create(c.web(""))
	})
}

// decision returns the nodes of the successors, and why one has none. The replicas are equal, so after the first refusal no other
// is placed, and the refusal is final.
func (s *placementServer) decision(c *placementCase) (nodes []string, refusal string) {
	labtest.Until(s.t, 5*time.Minute, "the scheduler to decide about "+c.name, func() bool {
		pods, err := s.resource("Pod", c.name).List(s.t.Context(), replicasOfWeb)
		s.must(err)
		nodes, refusal = nil, ""
		refused := 0
		for _, pod := range pods.Items {
			if on, _, _ := unstructured.NestedString(pod.Object, "spec", "nodeName"); on != "" {
				nodes = append(nodes, on)
			}
			conditions, _, _ := unstructured.NestedSlice(pod.Object, "status", "conditions")
			for _, it := range conditions {
				if condition, _ := it.(fields); condition["reason"] == "Unschedulable" {
					refused, refusal = refused+1, fmt.Sprint(condition["message"])
				}
			}
		}
		return len(nodes)+refused == c.replicas
	})
	return nodes, refusal
}

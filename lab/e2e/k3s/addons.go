package k3s

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"belay.dev/lab/e2e/dns"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// AddOns are those that a cluster gets. Each of the lab's releases changes them.
type AddOns struct {
	// DNS is CoreDNS.
	DNS bool
	// Chart is Traefik, by the Helm controller.
	Chart bool
	// Stock leaves a real K3s as its script installs it: with all add-ons, flannel and network policies.
	Stock bool `json:"-"`
	// Faults has a fault of the chart for each tag that is to have one.
	Faults map[string]Fault
}

// Fault is what is wrong with the chart of one of the lab's releases.
type Fault string

const (
	// JobFails for ever.
	JobFails Fault = "job-fails"
	// RecordFails has a job that completes, and a record of Helm that says `failed`.
	RecordFails Fault = "record-fails"
	// PodFails installs a Deployment whose new pod cannot start. The old one stays ready.
	PodFails Fault = "pod-fails"
	// NeverApplied has only jobs that complete without applying the chart. In other releases only the first one does.
	NeverApplied Fault = "never-applied"
	// SlowDefinitions has a job of traefik-crd that runs until that of traefik has failed four times.
	SlowDefinitions Fault = "slow-definitions"
)

// config is what a server's config.yaml says of add-ons.
func (a AddOns) config() []string {
	disabled := "coredns, servicelb, traefik, local-storage, metrics-server"
	if a.DNS {
		disabled = strings.Replace(disabled, "coredns, ", "", 1)
	}
	if a.Chart {
		return []string{"disable: [" + strings.Replace(disabled, "traefik, ", "", 1) + "]"}
	}
	return []string{"disable: [" + disabled + "]", "disable-helm-controller: true"}
}

// PutSettings takes effect at the next start of K3s.
func (a AddOns) PutSettings(ctx context.Context, n *node.Node) error {
	return putJSON(ctx, n, "/etc/lab/add-ons.json", a)
}

func (a AddOns) put(ctx context.Context, n *node.Node) error {
	if release.Real() || !a.DNS && !a.Chart {
		return nil
	}
	if err := a.PutSettings(ctx, n); err != nil {
		return err
	}
	if err := (Registry{}).Put(ctx, n); err != nil || !a.DNS {
		return err
	}
	return dns.Install(ctx, n)
}

// Registry says how the pulls of the lab's K3s go. The zero value gives every image at once.
type Registry struct {
	// Takes is the time of one pull.
	Takes time.Duration
	// Slow limits that to the images whose name contains it.
	Slow string
	// Refuses is the answer for each image whose name contains the key.
	Refuses map[string]string
	// WantsLogin answers crictl with 401. The kubelet has the login.
	WantsLogin bool
}

// Put makes it the registry of a node, from the next pull on.
func (r Registry) Put(ctx context.Context, n *node.Node) error {
	return putJSON(ctx, n, "/etc/lab/registry.json", r)
}

func putJSON(ctx context.Context, n *node.Node, path string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return n.PutString(ctx, path, 0o644, string(text))
}

// RolledOut returns nil if a Deployment of kube-system has one pod, which is
// ready and has this image.
func RolledOut(ctx context.Context, n *node.Node, deployment, image string) error {
	out, err := Kubectl(ctx, n, "get", "deployment", deployment, "-n", "kube-system", "-o",
		"jsonpath={.metadata.generation} {.status.observedGeneration} {.spec.template.spec.containers[0].image}"+
			" pods={.status.replicas} new={.status.updatedReplicas} ready={.status.readyReplicas}")
	if err != nil {
		return err
	}
	generation, _, _ := strings.Cut(out, " ")
	want := fmt.Sprintf("%[1]s %[1]s %s pods=1 new=1 ready=1", generation, strings.TrimPrefix(image, "docker.io/"))
	if strings.TrimSpace(out) != want {
		return fmt.Errorf("deployment %s is at %q, not at %q", deployment, out, want)
	}
	return nil
}

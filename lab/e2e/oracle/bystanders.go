package oracle

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Bystanders are what a plain restart of K3s leaves running.
type Bystanders struct {
	// Pods has the users' pods, by namespace and name.
	Pods map[string]SeenPod
	// Machines has the nodes that AddMachine was called for.
	Machines map[string]SeenMachine
}

// SeenPod is a pod outside the namespaces of Kubernetes that is not meant to end.
type SeenPod struct {
	UID, Node, BootID string
	Ready             bool
	Containers        []SeenContainer
}

// SeenContainer is the part of a container's status that changes when it is started again.
type SeenContainer struct {
	Name, ImageID string
	RestartCount  int
	State         struct{ Running struct{ StartedAt string } }
}

// SeenMachine has the running services of a node.
type SeenMachine struct {
	BootID string
	// Booted is in the format of the API, so that it can be compared as text.
	Booted string
	Units  []string
}

// Shell runs a command on a node, and returns its output.
type Shell func(ctx context.Context, args ...string) (string, error)

// shortLived matches the services that end by themselves, and those of Belay.
var shortLived = regexp.MustCompile(`^(belay|systemd-|run-)|@`)

// LookAtPods reads the users' pods.
func LookAtPods(ctx context.Context, c *Cluster) (Bystanders, error) {
	var pods, nodes struct {
		Items []struct {
			Metadata metav1.ObjectMeta
			Spec     struct{ NodeName, RestartPolicy string }
			Status   struct {
				NodeInfo          struct{ BootID string }
				Conditions        []struct{ Type, Status string }
				ContainerStatuses []SeenContainer
			}
		}
	}
	b := Bystanders{Pods: map[string]SeenPod{}, Machines: map[string]SeenMachine{}}
	err := c.get(ctx, map[string]any{"/api/v1/pods": &pods, "/api/v1/nodes": &nodes})
	boots := map[string]string{}
	for _, n := range nodes.Items {
		boots[n.Metadata.Name] = n.Status.NodeInfo.BootID
	}
	for _, p := range pods.Items {
		meta := p.Metadata
		if !strings.HasPrefix(meta.Namespace, "kube-") && meta.DeletionTimestamp == nil && p.Spec.RestartPolicy == "Always" {
			b.Pods[meta.Namespace+"/"+meta.Name] = SeenPod{
				UID: string(meta.UID), Node: p.Spec.NodeName, BootID: boots[p.Spec.NodeName], Containers: p.Status.ContainerStatuses,
				Ready: slices.Contains(p.Status.Conditions, struct{ Type, Status string }{"Ready", "True"}),
			}
		}
	}
	return b, err
}

// AddMachine reads the running services of a node.
func (b Bystanders) AddMachine(ctx context.Context, name string, run Shell) error {
	out, err := run(ctx, "sh", "-ec",
		`
		echo $(cat /proc/sys/kernel/random/boot_id) $(date -u -d "$(systemctl show -p UserspaceTimestamp --value)" +%FT%TZ)
		systemctl list-units --type=service --state=running --plain --no-legend`)
	if err != nil {
		return err
	}
	boot, units, _ := strings.Cut(out, "\n")
	var machine SeenMachine
	machine.BootID, machine.Booted, _ = strings.Cut(boot, " ")
	for line := range strings.Lines(units) {
		if unit, _, _ := strings.Cut(strings.TrimSpace(line), " "); unit != "" && !shortLived.MatchString(unit) {
			machine.Units = append(machine.Units, unit)
		}
	}
	b.Machines[name] = machine
	return nil
}

// Harm returns what a run has done to the users' pods, objects and services without announcing it. It needs only the
// Bystanders and Objects of the two sights.
func Harm(text []byte, truth Truth) ([]string, error) {
	h := hearing{Truth: truth}
	if err := json.Unmarshal(text, &h.said); err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	h.harm()
	slices.Sort(h.untrue)
	return h.untrue, nil
}

func (h *hearing) harm() {
	if h.Before == nil {
		return
	}
	if h.said.Result != "committed" {
		// A failed upgrade may have lost objects, but must admit it.
		if h.said.Goal == "upgrade" && h.said.Lost == nil && (h.said.Vanished == nil || len(h.said.Vanished.Objects) == 0) {
			h.harmToObjects()
		}
		return
	}
	for name, was := range h.Before.Machines {
		is := h.After.Machines[name]
		for _, unit := range was.Units {
			if is.BootID == was.BootID && !slices.Contains(is.Units, unit) {
				h.refute("harm: %s no longer runs on %s", unit, name)
			}
		}
	}
	// A restore announces that it replaces the objects.
	if h.said.Goal != "restore" {
		h.harmToPods()
		h.harmToObjects()
	}
}

func (h *hearing) harmToPods() {
	for name, was := range h.Before.Pods {
		isAskedFor := slices.ContainsFunc(h.Replaced, func(workload string) bool { return strings.HasPrefix(name, workload+"-") })
		if !was.Ready || isAskedFor || h.said.movesPodsOf(was.Node) {
			continue
		}
		// Just after a boot, the status still describes the containers from before it.
		isStale := slices.ContainsFunc(was.Containers, func(c SeenContainer) bool { return c.State.Running.StartedAt < h.Before.Machines[was.Node].Booted })
		switch is := h.After.Pods[name]; {
		case is.UID != was.UID:
			h.refute("harm: the pod %s was deleted", name)
		case is.BootID == was.BootID && !isStale && !slices.Equal(is.Containers, was.Containers):
			h.refute("harm: the pod %s had the containers %+v, and has %+v", name, was.Containers, is.Containers)
		}
	}
}

// movesPodsOf is true if the plan drains or reboots the node, or leaves it out because it is down.
func (r report) movesPodsOf(node string) bool {
	steps := slices.Clone(r.Steps)
	for _, n := range r.PerNode {
		steps = append(steps, n.Report.Steps...)
	}
	return slices.Contains(r.Without, node) || slices.Contains(steps, plannedStep{node + ".drain"}) ||
		slices.Contains(steps, plannedStep{node + ".reboot"})
}

// harmToObjects leaves out what has an owner or belongs to the oracle's writer. Judge compares the fields of objects.
func (h *hearing) harmToObjects() {
	for key, object := range others(h.Before.Objects) {
		was := metadataOf(object)
		isOfUser := was.Namespace != "" && !strings.HasPrefix(was.Namespace, "kube-") && len(was.OwnerReferences) == 0
		if isOfUser && was.DeletionTimestamp == nil && !strings.HasPrefix(key, "pods") && metadataOf(h.After.Objects[key]).UID != was.UID {
			h.refute("harm: %s was deleted", key)
		}
	}
}

// metadataOf is empty for an object that is missing.
func metadataOf(object json.RawMessage) metav1.ObjectMeta {
	var o struct{ Metadata metav1.ObjectMeta }
	_ = json.Unmarshal(object, &o)
	return o.Metadata
}

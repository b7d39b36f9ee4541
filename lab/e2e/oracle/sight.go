package oracle

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Sight is what a cluster is at one moment, as far as a report speaks of it.
type Sight struct {
	// Cluster is the UID of kube-system.
	Cluster string
	// API is the version of the server that was asked.
	API   string
	Nodes map[string]SeenNode
	// AddOns has the workloads of K3s' add-ons, under names such as "Deployment kube-system/traefik".
	AddOns map[string]SeenAddOn
	// Charts has the charts that K3s itself serves.
	Charts  map[string]SeenChart
	Objects Inventory
	Bystanders
}

// SeenNode is what a kubelet says of its node.
type SeenNode struct{ KubeletVersion, ContainerRuntimeVersion string }

// SeenAddOn has images as NAME:TAG, because a cluster may pull them from any registry.
type SeenAddOn struct {
	// Name is the add-on's in K3s' option `disable`.
	Name string
	// Wants are the images of the template, and Runs those of the pods that run.
	Wants, Runs []string
}

type podSpec struct{ Containers []struct{ Image string } }

// Look takes a sight.
func Look(ctx context.Context, c *Cluster) (*Sight, error) {
	s := &Sight{Nodes: map[string]SeenNode{}, AddOns: map[string]SeenAddOn{}}
	var server struct{ GitVersion string }
	var system struct{ Metadata metav1.ObjectMeta }
	var nodes struct {
		Items []struct {
			Metadata metav1.ObjectMeta
			Status   struct{ NodeInfo SeenNode }
		}
	}
	err := c.get(ctx, map[string]any{"/version": &server, "/api/v1/namespaces/kube-system": &system, "/api/v1/nodes": &nodes})
	if err != nil {
		return nil, err
	}
	s.API, s.Cluster = server.GitVersion, string(system.Metadata.UID)
	for _, n := range nodes.Items {
		s.Nodes[n.Metadata.Name] = n.Status.NodeInfo
	}
	for _, kind := range []string{"Deployment", "DaemonSet"} {
		if err := s.lookAtAddOns(ctx, c, kind); err != nil {
			return nil, err
		}
	}
	if s.Bystanders, err = LookAtPods(ctx, c); err != nil {
		return nil, err
	}
	if s.Objects, err = Take(ctx, c); err != nil {
		return nil, err
	}
	s.Charts, err = chartsIn(s.Objects)
	return s, err
}

func (s *Sight) lookAtAddOns(ctx context.Context, c *Cluster, kind string) error {
	var workloads struct {
		Items []struct {
			Metadata metav1.ObjectMeta
			Spec     struct {
				Selector struct{ MatchLabels labels.Set }
				Template struct{ Spec podSpec }
			}
		}
	}
	var pods struct {
		Items []struct {
			Metadata metav1.ObjectMeta
			Spec     podSpec
		}
	}
	err := c.get(ctx, map[string]any{
		"/apis/apps/v1/namespaces/kube-system/" + strings.ToLower(kind) + "s":      &workloads,
		"/api/v1/namespaces/kube-system/pods?fieldSelector=status.phase%3DRunning": &pods,
	})
	for _, w := range workloads.Items {
		name := addOnOf(w.Metadata.Name)
		if name == "" {
			continue
		}
		var runs []string
		for _, pod := range pods.Items {
			if pod.Metadata.DeletionTimestamp == nil && w.Spec.Selector.MatchLabels.AsSelector().Matches(labels.Set(pod.Metadata.Labels)) {
				runs = append(runs, pod.Spec.images()...)
			}
		}
		s.AddOns[kind+" kube-system/"+w.Metadata.Name] = SeenAddOn{name, shortImages(w.Spec.Template.Spec.images()), shortImages(runs)}
	}
	return err
}

// addOnOf is empty for a workload that K3s does not bring.
func addOnOf(workload string) string {
	switch {
	case workload == "coredns", workload == "traefik", workload == "metrics-server":
		return workload
	case workload == "local-path-provisioner":
		return "local-storage"
	case strings.HasPrefix(workload, "svclb-"):
		return "servicelb"
	}
	return ""
}

func (p podSpec) images() (images []string) {
	for _, c := range p.Containers {
		images = append(images, c.Image)
	}
	return images
}

// shortImages is the sorted set of NAME:TAG.
func shortImages(images []string) (short []string) {
	for _, image := range images {
		image, _, _ = strings.Cut(image, "@")
		short = append(short, image[strings.LastIndex(image, "/")+1:])
	}
	slices.Sort(short)
	return slices.Compact(short)
}

// get reads each path into its value.
func (c *Cluster) get(ctx context.Context, paths map[string]any) error {
	client, err := c.direct(30 * time.Second)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	for path, value := range paths {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.config.Host+path, nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		err = json.NewDecoder(response.Body).Decode(value)
		response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK {
			return fmt.Errorf("GET %s: %s, %v", path, response.Status, err)
		}
	}
	return nil
}

// Package rollout gives a whole cluster a new version in several ways, and
// measures how long that takes and what the cluster notices.
package rollout

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// Way is how the nodes get their new version.
type Way string

const (
	// Script copies the binary to all nodes. Then it restarts K3s on one after the other, and waits until that is Ready.
	Script Way = "script"
	Belay  Way = "belay"
)

// Ways are those that are compared, in the order of the table.
var Ways = []Way{Script, Belay}

// Run is what one rollout cost.
type Run struct {
	Way Way
	// Seconds until every node was Ready with the new version.
	Seconds float64
	// Preparation is the part of them before the first stop.
	Preparation float64
	// Pods there were, and how many of them were not Ready for a time or got
	// another container.
	Pods, Disturbed int
	// AtOnce is how many nodes were away at the same time.
	AtOnce int
}

// Bench is a cluster that changes its version again and again.
type Bench struct {
	Servers  []*node.Node
	Agents   []*node.Node
	Belay    *belay.Belay
	Releases release.Dir
	From, To string
	Progress func(string)
}

const (
	// before is the saved disk that every run begins from.
	before = "before"
	// soak is as short as a plan may have it.
	soak  = "1s"
	limit = 10 * time.Minute
)

// pods are four on each node, as far as the scheduler spreads them.
const pods = `apiVersion: apps/v1
kind: Deployment
metadata: {name: till, namespace: default}
spec:
  replicas: %d
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      containers: [{name: till, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]
`

// Prepare makes the cluster with the old version and some pods, and saves all disks.
func Prepare(ctx context.Context, l *lab.Lab, dir, from, to string, agents int) (*Bench, error) {
	b := &Bench{Releases: release.Default(), From: from, To: to, Progress: l.Progress}
	opt := lab.Options{Servers: 1, Agents: agents}
	first, err := l.Up(ctx, "n1", opt)
	if err != nil {
		return nil, err
	}
	if b.Servers, b.Agents, err = l.StartCluster(ctx, first, b.Releases, from, opt); err != nil {
		return nil, err
	}
	if b.Belay, err = belay.OverSSH(ctx, first, dir); err != nil {
		return nil, err
	}
	if err := b.Belay.Meet(ctx, b.nodes()[1:]...); err != nil {
		return nil, err
	}
	if err := b.Belay.Offer(ctx, b.Releases); err != nil {
		return nil, err
	}
	count := 4 * len(b.nodes())
	if err := b.Servers[0].PutString(ctx, "/root/till.yaml", 0o600, fmt.Sprintf(pods, count)); err != nil {
		return nil, err
	}
	for _, args := range [][]string{{"apply", "-f", "/root/till.yaml"}, {"rollout", "status", "deployment/till", "--timeout=120s"}} {
		if _, err := k3s.Kubectl(ctx, b.Servers[0], args...); err != nil {
			return nil, err
		}
	}
	for _, n := range b.nodes() {
		if _, err := n.Must(ctx, "systemctl", "stop", k3s.Service(n)); err != nil {
			return nil, err
		}
		if err := n.Save(ctx, before); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (b *Bench) nodes() []*node.Node { return slices.Concat(b.Servers, b.Agents) }

// Measure makes one run from the saved disks.
func (b *Bench) Measure(ctx context.Context, way Way) (Run, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	run := Run{Way: way}
	if err := b.reset(ctx); err != nil {
		return run, err
	}
	was, err := b.podLives(ctx)
	if err != nil {
		return run, err
	}
	stop := k3s.WatchAbsence(b.nodes())
	begin := time.Now()
	firstStop, err := b.change(ctx, way)
	run.Preparation = firstStop.Sub(begin).Seconds()
	if err == nil {
		err = b.untilAllRun(ctx)
	}
	run.Seconds = time.Since(begin).Seconds()
	run.AtOnce = stop().Most
	if err != nil {
		return run, fmt.Errorf("%s: %w", way, err)
	}
	is, err := b.podLives(ctx)
	run.Pods = len(was)
	for pod := range was {
		if !is[pod] {
			run.Disturbed++
		}
	}
	return run, err
}

// reset gives all nodes their first disks, and waits until their K3s and all pods are well.
func (b *Bench) reset(ctx context.Context) error {
	if err := os.RemoveAll(b.Belay.Coordinator.State()); err != nil {
		return err
	}
	for _, n := range b.nodes() {
		if err := n.Reset(ctx, before); err != nil {
			return err
		}
		if err := n.Boot(ctx); err != nil {
			return err
		}
	}
	for _, n := range b.nodes() {
		if err := k3s.Wait(ctx, n); err != nil {
			return fmt.Errorf("K3s on %s after the boot: %w\n%s", n.Name, err, k3s.Log(ctx, n, 20))
		}
	}
	_, err := k3s.Kubectl(ctx, b.Servers[0], "wait", "pods", "--all", "--for=condition=Ready", "--timeout=120s")
	return err
}

func (b *Bench) untilAllRun(ctx context.Context) error {
	version := b.To
	const told = `jsonpath={range .items[*]}{.status.nodeInfo.kubeletVersion} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}`
	return poll(ctx, "all nodes to be Ready with "+version, func() bool {
		out, err := k3s.Kubectl(ctx, b.Servers[0], "get", "nodes", "-o", told)
		return err == nil && strings.Count(out, version+" True") == len(b.nodes())
	})
}

// podLives names each pod with its container and the moment since which it is
// Ready, so that a pod that was disturbed has another name.
func (b *Bench) podLives(ctx context.Context) (map[string]bool, error) {
	const life = `jsonpath={range .items[*]}{.metadata.name} {.status.containerStatuses[0].containerID} ` +
		`{.status.conditions[?(@.type=="Ready")].lastTransitionTime}{"\n"}{end}`
	out, err := k3s.Kubectl(ctx, b.Servers[0], "get", "pods", "-o", life)
	lives := map[string]bool{}
	for line := range strings.Lines(out) {
		lives[strings.TrimSpace(line)] = true
	}
	return lives, err
}

func poll(ctx context.Context, what string, ok func() bool) error {
	for !ok() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited for %s: %w", what, ctx.Err())
		case <-time.After(200 * time.Millisecond):
		}
	}
	return nil
}

// Package compare runs Belay beside the system-upgrade-controller and a plain restart, on a real K3s with all its add-ons:
// `./dev bench compare`.
package compare

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/image"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

const (
	// before is the saved disk from which every upgrade starts.
	before = "before"
	// crashesAfter is the time from READY to the death of the bad release, at each start.
	crashesAfter = 10 * time.Second
	appImage     = "belay.dev/answer:1"
)

// app is lab/e2e/cmd/answer, with a pod on each server, behind Traefik.
const app = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: answer}, spec: {selector: {matchLabels: {app: answer}},
  template: {metadata: {labels: {app: answer}}, spec: {containers: [{name: answer, image: "` + appImage + `"}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: answer}, spec: {selector: {app: answer}, ports: [{port: 8099}]}}
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: answer}, spec: {rules: [{http: {paths: [
  {path: /, pathType: Prefix, backend: {service: {name: answer, port: {number: 8099}}}}]}}]}}
`

// Bench is a cluster that changes its version again and again.
type Bench struct {
	setting    Setting
	controller Controller
	servers    []*node.Node
	belay      *belay.Belay
	// offered has the target release, good or bad.
	offered release.Dir
	// isFresh is true while the cluster is healthy on the old version, without a trace of an upgrade.
	isFresh bool
	log     strings.Builder
}

// Prepare makes the cluster with the old version and an application, and saves all disks. Its files on the host go into dir.
func Prepare(ctx context.Context, l *lab.Lab, dir string, s Setting, c Controller) (*Bench, error) {
	b := &Bench{setting: s, controller: c, offered: release.Default()}
	opt := lab.Options{Servers: s.Servers, K3s: k3s.Options{AddOns: k3s.AddOns{Stock: true}}}
	if s.Servers > 1 {
		opt.Datastore = k3s.Etcd
	}
	first, err := l.Up(ctx, "n1", opt)
	if err != nil {
		return nil, err
	}
	if b.servers, _, err = l.StartCluster(ctx, first, release.Default(), s.From, opt); err != nil {
		return nil, err
	}
	if s.Servers == 1 {
		b.belay, err = belay.Install(ctx, first)
	} else if b.belay, err = belay.OverSSH(ctx, first, dir); err == nil {
		err = b.belay.Meet(ctx, b.servers[1:]...)
	}
	if err == nil && s.Crashes {
		b.offered = release.Dir(filepath.Join(dir, "crashing"))
		err = b.makeCrashingRelease()
	}
	if err != nil {
		return nil, err
	}
	if err := b.importImages(ctx); err != nil {
		return nil, err
	}
	if err := errors.Join(b.apply(ctx, app), b.waitForAddOns(ctx, s.From)); err != nil {
		return nil, err
	}
	// After a boot, reset waits until every pod has restarted. One that had never started would hold it up for ever.
	if _, err := k3s.Kubectl(ctx, first, "rollout", "status", "daemonset/answer", "--timeout=120s"); err != nil {
		return nil, err
	}
	for _, n := range b.servers {
		// Its images are imported. A K3s that has a registry imports nothing when it starts.
		if _, err := n.Must(ctx, "sh", "-ec", "systemctl stop k3s; rm -f "+k3s.DataDir+"/agent/images/*; sync"); err != nil {
			return nil, err
		}
		if err := n.Save(ctx, before); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (b *Bench) makeCrashingRelease() error {
	good, tag := release.Default(), b.setting.To
	binary, err := good.Binary(tag)
	if err == nil {
		err = bad.Make(bad.Spec{Kind: bad.DiesAfter, Tag: tag, After: crashesAfter}, binary, b.offered)
	}
	if err != nil {
		return err
	}
	list, err := os.ReadFile(filepath.Join(good.Folder(tag), release.ImageList))
	return errors.Join(err, os.WriteFile(filepath.Join(b.offered.Folder(tag), release.ImageList), list, 0o644))
}

// importImages gives every node all images that any method needs, so that no time goes into pulls.
func (b *Bench) importImages(ctx context.Context) error {
	program, err := os.ReadFile(filepath.Join(cache.Dir(), "bin", "answer"))
	if err != nil {
		return err
	}
	ofApp, err := image.Archive(appImage, "answer", program)
	if err != nil {
		return err
	}
	ofRelease, err := os.ReadFile(release.Default().Images(b.setting.To))
	if err != nil {
		return fmt.Errorf("the air-gap archive of %s: %w", b.setting.To, err)
	}
	ofController, err := b.controller.images(b.setting, b.offered)
	if err != nil {
		return err
	}
	for _, n := range b.servers {
		for _, archive := range append(ofController, ofApp, ofRelease) {
			if err := n.Put(ctx, "/var/lib/images", 0o600, bytes.NewReader(archive)); err != nil {
				return err
			}
			if _, err := n.Must(ctx, "sh", "-ec", k3s.Binary+" ctr -n k8s.io images import --local=false /var/lib/images; rm /var/lib/images"); err != nil {
				return err
			}
		}
	}
	return nil
}

// reset boots all servers from their saved disks, unless nothing has changed since.
func (b *Bench) reset(ctx context.Context) error {
	if b.isFresh {
		return nil
	}
	if b.belay.Coordinator != nil {
		if err := os.RemoveAll(b.belay.Coordinator.State()); err != nil {
			return err
		}
	}
	for _, n := range b.servers {
		if err := n.Reset(ctx, before); err != nil {
			return err
		}
	}
	for _, n := range b.servers {
		if err := n.Boot(ctx); err != nil {
			return err
		}
	}
	for _, n := range b.servers {
		if err := k3s.Wait(ctx, n); err != nil {
			return fmt.Errorf("K3s on %s after the boot: %w\n%s", n.Name, err, k3s.Log(ctx, n, 20))
		}
	}
	// Until a kubelet has restarted its pods, the API shows them as they were before the boot.
	err := poll(ctx, "the pods to run again", func() bool {
		restarts, err := k3s.Kubectl(ctx, b.servers[0], "get", "pods", "-A", "--field-selector=status.phase=Running", "-o",
			"jsonpath={.items[*].status.containerStatuses[0].restartCount}")
		return err == nil && !strings.Contains(" "+strings.TrimSpace(restarts)+" ", " 0 ")
	})
	return errors.Join(err, b.waitForAddOns(ctx, b.setting.From), b.belay.Offer(ctx, b.offered))
}

// waitForAddOns waits until the Deployments of a release's add-ons have rolled out.
func (b *Bench) waitForAddOns(ctx context.Context, tag string) error {
	for name, repository := range map[string]string{
		"coredns": release.CoreDNS, "traefik": release.Traefik, "metrics-server": "docker.io/rancher/mirrored-metrics-server",
	} {
		var last error
		err := poll(ctx, name+" of "+tag, func() bool {
			last = k3s.RolledOut(ctx, b.servers[0], name, release.Default().Listed(tag, repository))
			return last == nil
		})
		if err != nil {
			return errors.Join(err, last)
		}
	}
	return nil
}

func (b *Bench) apply(ctx context.Context, manifest string) error {
	if err := b.servers[0].PutString(ctx, "/root/bench.yaml", 0o600, manifest); err != nil {
		return err
	}
	_, err := k3s.Kubectl(ctx, b.servers[0], "apply", "--server-side", "-f", "/root/bench.yaml")
	return err
}

// poll asks rarely, because each question starts a kubectl on the CPUs that are measured.
func poll(ctx context.Context, what string, ok func() bool) error {
	for !ok() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited for %s: %w", what, ctx.Err())
		case <-time.After(2 * time.Second):
		}
	}
	return nil
}

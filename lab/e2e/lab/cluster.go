package lab

import (
	"context"
	"fmt"
	"slices"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// databaseMB has room for the rows of a bench.
const databaseMB = 6000

var onlyEtcd = []string{"disable-apiserver: true", "disable-controller-manager: true", "disable-scheduler: true"}

// StartCluster starts K3s on a first server, and gives it the other servers (n2 and so on) and the agents (a1 and so on) of
// opt. It installs the release where there is no K3s, and returns when all nodes are Ready. The first server is among servers.
// Those with only the control plane (c1 and so on) stand before it.
func (l *Lab) StartCluster(ctx context.Context, first *node.Node, releases release.Dir, tag string, opt Options) (servers, agents []*node.Node, err error) {
	ofFirst, serves := opt.Install(), k3s.WaitServing
	if ofFirst.Datastore.IsExternal() {
		database, err := l.Up(ctx, k3s.DatabaseNode, Options{Datastore: ofFirst.Datastore, DiskMB: databaseMB})
		if err == nil {
			err = ofFirst.Datastore.StartDatabase(ctx, database)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if opt.ControlPlanes > 0 {
		ofFirst.Config = slices.Concat(ofFirst.Config, onlyEtcd)
		serves = k3s.WaitActive
	}
	if err := begin(ctx, first, releases, tag, ofFirst); err != nil {
		return nil, nil, err
	}
	servers = []*node.Node{first}
	// A node joins when the server before it serves, because etcd takes one learner at a time. None waits for a kubelet.
	join := func(name string, with peer, setup k3s.Options) (*node.Node, error) {
		n, err := l.up(ctx, name, with, Options{DiskMB: opt.DiskMB, K3s: setup, Debian13: opt.Debian13})
		if err != nil {
			return nil, err
		}
		if (peer{server: n.Server, joined: n.Joined}) != with {
			return nil, fmt.Errorf("%s is in lab %s already, in another role", n.Name, l.Name)
		}
		if err := waitFor(ctx, servers[len(servers)-1], serves); err != nil {
			return nil, err
		}
		return n, begin(ctx, n, releases, tag, setup)
	}
	// The datastore is the first server's, and an agent refuses a server's configuration.
	ofAgent := k3s.Options{Log: opt.K3s.Log, Images: opt.K3s.Images, AddOns: opt.K3s.AddOns}
	ofServer := ofAgent
	ofServer.Config = ofFirst.Config
	if ofFirst.Datastore.IsExternal() {
		ofServer.Datastore = ofFirst.Datastore
	}
	for i := 2; i <= opt.Servers; i++ {
		n, err := join(fmt.Sprintf("n%d", i), peer{joined: first.Name}, ofServer)
		if err != nil {
			return nil, nil, err
		}
		servers = append(servers, n)
	}
	ofServer.Config = slices.Concat(opt.K3s.Config, []string{"disable-etcd: true"})
	for i := 1; i <= opt.ControlPlanes; i++ {
		n, err := join(fmt.Sprintf("c%d", i), peer{joined: first.Name}, ofServer)
		if err != nil {
			return nil, nil, err
		}
		servers = slices.Insert(servers, i-1, n)
	}
	for i := 1; i <= opt.Agents; i++ {
		n, err := join(fmt.Sprintf("a%d", i), peer{server: first.Name}, ofAgent)
		if err != nil {
			return nil, nil, err
		}
		agents = append(agents, n)
	}
	for _, n := range slices.Concat(servers, agents) {
		if err := waitFor(ctx, n, k3s.Wait); err != nil {
			return nil, nil, err
		}
	}
	return servers, agents, nil
}

// begin installs K3s unless it is there, and starts it without waiting.
func begin(ctx context.Context, n *node.Node, releases release.Dir, tag string, setup k3s.Options) error {
	there, err := k3s.Installed(ctx, n)
	if err == nil && !there {
		err = k3s.Install(ctx, n, releases, tag, setup)
	}
	if err == nil {
		_, err = n.Must(ctx, "systemctl", "start", "--no-block", k3s.Service(n))
	}
	return err
}

func waitFor(ctx context.Context, n *node.Node, wait func(context.Context, *node.Node) error) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if err := wait(ctx, n); err != nil {
		return fmt.Errorf("start K3s on %s: %w\n%s", n.Name, err, k3s.Log(context.WithoutCancel(ctx), n, 30))
	}
	return nil
}

package lab

import (
	"context"
	"fmt"

	"belay.dev/lab/bench/k3s"
	"belay.dev/lab/bench/node"
	"belay.dev/lab/bench/release"
)

// JoinServers gives a first server others, n2 and so on, until the cluster has
// opt.Servers. It returns them when each is a voter of etcd and Ready.
func (l *Lab) JoinServers(ctx context.Context, first *node.Node, releases release.Dir, tag string, opt Options) ([]*node.Node, error) {
	setup := k3s.Options{Log: opt.K3s.Log, Images: opt.K3s.Images, AddOns: opt.K3s.AddOns, Config: opt.K3s.Config}
	var servers []*node.Node
	for i := 2; i <= opt.Servers; i++ {
		n, err := l.up(ctx, fmt.Sprintf("n%d", i), peer{joined: first.Name}, Options{DiskMB: opt.DiskMB, K3s: setup})
		if err != nil {
			return nil, err
		}
		if n.Joined != first.Name {
			return nil, fmt.Errorf("%s is in lab %s already, and did not join %s", n.Name, l.Name, first.Name)
		}
		there, err := k3s.Installed(ctx, n)
		if err != nil {
			return nil, err
		}
		if !there {
			if err := k3s.Install(ctx, n, releases, tag, setup); err != nil {
				return nil, err
			}
		}
		// etcd takes one learner at a time, so the next one waits until this one serves.
		if _, err := n.Must(ctx, "systemctl", "start", "--no-block", k3s.Service(n)); err != nil {
			return nil, err
		}
		if err := k3s.WaitServing(ctx, n); err != nil {
			return nil, fmt.Errorf("server %s: %w\n%s", n.Name, err, k3s.Log(ctx, n, 30))
		}
		servers = append(servers, n)
	}
	for _, n := range servers {
		if err := k3s.Wait(ctx, n); err != nil {
			return nil, fmt.Errorf("server %s: %w\n%s", n.Name, err, k3s.Log(ctx, n, 30))
		}
	}
	return servers, nil
}

// Join gives a server that runs opt.Agents agents, a1 and so on, with the same
// release. It returns them when the server's API says that all are Ready.
func (l *Lab) Join(ctx context.Context, server *node.Node, releases release.Dir, tag string, opt Options) ([]*node.Node, error) {
	// The datastore and what config.yaml says of it are the server's.
	setup := k3s.Options{Log: opt.K3s.Log, Images: opt.K3s.Images, AddOns: opt.K3s.AddOns}
	var agents []*node.Node
	for i := range opt.Agents {
		n, err := l.up(ctx, fmt.Sprintf("a%d", i+1), peer{server: server.Name}, Options{DiskMB: opt.DiskMB, K3s: setup})
		if err != nil {
			return nil, err
		}
		if n.Server != server.Name {
			return nil, fmt.Errorf("%s is in lab %s already, and no agent of %s", n.Name, l.Name, server.Name)
		}
		agents = append(agents, n)
		there, err := k3s.Installed(ctx, n)
		if err != nil {
			return nil, err
		}
		if !there {
			if err := k3s.Install(ctx, n, releases, tag, setup); err != nil {
				return nil, err
			}
		}
		// All start at once; only then each is waited for.
		if _, err := n.Must(ctx, "systemctl", "start", "--no-block", k3s.Service(n)); err != nil {
			return nil, err
		}
	}
	for _, n := range agents {
		if err := k3s.Wait(ctx, n); err != nil {
			return nil, fmt.Errorf("agent %s: %w\n%s", n.Name, err, k3s.Log(ctx, n, 30))
		}
	}
	return agents, nil
}

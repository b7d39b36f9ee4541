// Package k3s puts K3s into a node exactly as its installer leaves it, and
// waits for it with the words that systemd and Kubernetes have for "ready".
package k3s

import (
	"context"
	_ "embed"
	"fmt"
	"strings"

	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// Paths that the installer uses.
const (
	Binary     = "/usr/local/bin/k3s"
	DataDir    = "/var/lib/rancher/k3s"
	Config     = "/etc/rancher/k3s/config.yaml"
	Kubeconfig = "/etc/rancher/k3s/k3s.yaml"
)

// unit is what install.sh writes, verbatim.
//
//go:embed k3s.service
var unit string

// oomDropIn: a sandbox often lacks CAP_SYS_RESOURCE, and then
// containerd may not lower an OOM score below its own.
const oomDropIn = `version = 3
[plugins."io.containerd.cri.v1.runtime"]
  restrict_oom_score_adj = true
`

// config is one server, without add-ons in the shape of the captures: cgroup v1
// is allowed, and a nearly full host disk does not evict the test's pods. An
// agent refuses the keys that are a server's.
func config(n *node.Node, addOns AddOns, extra []string) string {
	lines := []string{
		"node-ip: " + n.Address,
		`kubelet-arg: ["fail-cgroupv1=false","eviction-hard=nodefs.available<1%,imagefs.available<1%"]`,
	}
	if n.Server == "" && !addOns.Stock { // the same on all servers, or K3s refuses to join them
		lines = append(lines, addOns.config()...)
		lines = append(lines,
			"disable-network-policy: true",
			"flannel-backend: none")
	}
	return strings.Join(append(lines, extra...), "\n") + "\n"
}

// Options of an installation.
type Options struct {
	// Datastore is made at the first start; later ones go on with what is there.
	Datastore Datastore
	// Layout is where the datastore lies; all but Plain want a second disk.
	Layout layout.Layout
	// Log is a file for K3s' log (`log:`): systemd then hears READY at once.
	Log string
	// Images are imported at each start.
	Images Images
	// AddOns are none, unless they are asked for.
	AddOns AddOns
	// Config is appended to config.yaml, one line each.
	Config []string
}

func (o Options) config() []string {
	lines := append(o.Datastore.config(), o.Layout.Config()...)
	if o.Log != "" {
		lines = append(lines, "log: "+o.Log)
	}
	return append(lines, o.Config...)
}

// Install places a release in a running node and enables the unit. It does
// not start it. On an agent it asks the server, which must run, for the token.
func Install(ctx context.Context, n *node.Node, releases release.Dir, tag string, opt Options) error {
	if err := Place(ctx, n, releases, tag, Binary); err != nil {
		return err
	}
	if _, err := n.Must(ctx, "sh", "-c",
		`for l in kubectl crictl ctr; do ln -sf k3s "/usr/local/bin/$l"; done`); err != nil {
		return err
	}
	if err := prepare(ctx, n, opt.Layout); err != nil {
		return err
	}
	if err := opt.Images.put(ctx, n); err != nil {
		return err
	}
	if err := opt.AddOns.put(ctx, n); err != nil {
		return err
	}
	service, env, settings := unit, "", opt.config()
	switch {
	case n.Server != "":
		var err error
		if env, err = joinEnv(ctx, n); err != nil {
			return err
		}
		service = agentUnit()
	case n.Joined != "":
		joins, err := joinConfig(ctx, n)
		if err != nil {
			return err
		}
		if opt.Datastore.IsExternal() {
			joins = joins[1:] // the token is enough
		}
		settings = append(settings, joins...)
	}
	if opt.Datastore.IsExternal() {
		database, err := n.Sibling(DatabaseNode)
		if err != nil {
			return err
		}
		settings = append(settings, "datastore-endpoint: '"+opt.Datastore.Endpoint(database)+"'")
	}
	files := []struct {
		path, text string
		mode       uint32
	}{
		{UnitOf(n), service, 0o644},
		{UnitOf(n) + ".env", env, 0o600},
		{Config, config(n, opt.AddOns, settings), 0o644},
		{DataDir + "/agent/etc/containerd/config-v3.toml.d/oom.toml", oomDropIn, 0o644},
	}
	for _, f := range files {
		if err := n.PutString(ctx, f.path, nodeMode(f.mode), f.text); err != nil {
			return err
		}
	}
	// A link to another disk would lead the host's copy out of the node.
	if opt.Layout == layout.Plain {
		if err := copyExtracted(ctx, n, releases, tag); err != nil {
			return err
		}
	}
	if images := releases.Images(tag); images != "" {
		name := images[strings.LastIndex(images, "/")+1:]
		if err := n.PutFile(ctx, images, DataDir+"/agent/images/"+name, 0o644); err != nil {
			return err
		}
	}
	if release.Real() && !opt.AddOns.Stock {
		if err := plainPodNetwork(ctx, n); err != nil {
			return err
		}
	}
	_, err := n.Must(ctx, "sh", "-c", "systemctl daemon-reload && systemctl enable --quiet "+Service(n))
	return err
}

// Place puts the binary of a release at a path of the node, 0755.
func Place(ctx context.Context, n *node.Node, releases release.Dir, tag, path string) error {
	bin, err := releases.Binary(tag)
	if err != nil {
		return err
	}
	return n.PutFile(ctx, bin, path, 0o755)
}

// plainPodNetwork stands in for flannel, which the captures' configuration
// turns off: without any network a real kubelet never says Ready. One bridge
// in the node, with the plugins that the release carries.
func plainPodNetwork(ctx context.Context, n *node.Node) error {
	conf := fmt.Sprintf(`{"cniVersion":"1.0.0","name":"lab","plugins":[
 {"type":"bridge","bridge":"cni0","isGateway":true,"ipMasq":true,
  "ipam":{"type":"host-local","subnet":"10.42.%d.0/24","routes":[{"dst":"0.0.0.0/0"}]}},
 {"type":"portmap","capabilities":{"portMappings":true}}]}
`, n.Index-1)
	if err := n.PutString(ctx, "/etc/cni/net.d/10-lab.conflist", 0o644, conf); err != nil {
		return err
	}
	_, err := n.Must(ctx, "sh", "-c",
		`mkdir -p /opt/cni/bin; for p in bridge host-local loopback portmap; do
			ln -sf `+DataDir+`/data/current/bin/$p /opt/cni/bin/$p; done`)
	return err
}

// Up is Install, start and wait.
func Up(ctx context.Context, n *node.Node, releases release.Dir, tag string, opt Options) error {
	if err := Install(ctx, n, releases, tag, opt); err != nil {
		return err
	}
	if err := Start(ctx, n); err != nil {
		return fmt.Errorf("start K3s on %s: %w\n%s", n.Name, err, Log(ctx, n, 30))
	}
	return nil
}

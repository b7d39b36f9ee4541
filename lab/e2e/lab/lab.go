// Package lab is a named group of nodes on one bridge. Labs with different
// names run side by side. Everything a lab makes carries a name that follows
// from the lab's, and the folder that says so is written first: so `down` can
// clean after any crash.
package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"sort"
	"strings"
	"syscall"

	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/root"
)

// Default is the lab that `./dev lab` uses when none is named.
const Default = "dev"

// Lab is a handle; like a node it can be opened by any process.
type Lab struct {
	Name string
	// Progress gets a line when something slow begins.
	Progress func(string)
	dir      string
	net      network
}

var nameForm = regexp.MustCompile(`^[a-z][a-z0-9]{0,23}$`)

// Open makes or finds a lab. Names are short and plain, because they become
// part of the names of groups, namespaces and hosts.
func Open(ctx context.Context, name string) (*Lab, error) {
	if !nameForm.MatchString(name) {
		return nil, fmt.Errorf("%q cannot name a lab: a letter, then letters and digits, 24 at most", name)
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("a lab needs root: it makes namespaces and mounts")
	}
	l := &Lab{Name: name, dir: filepath.Join(cache.Labs(), name), Progress: func(string) {}}
	unlock, err := lockLabs()
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := os.MkdirAll(l.dir, 0o755); err != nil {
		return nil, err
	}
	if err := l.connect(ctx); err != nil {
		return nil, fmt.Errorf("network of lab %s: %w", name, err)
	}
	return l, nil
}

// Gateway is the host's address on the lab's bridge: where nodes find a
// mirror, and where the oracle calls from.
func (l *Lab) Gateway() string { return l.net.gateway() }

// Options of a node.
type Options struct {
	// DiskMB limits the file system of /var/lib and /usr/local.
	DiskMB int
	// Datastore is for who installs K3s on the node; the lab makes the node alike.
	Datastore k3s.Datastore
	// K3s is all else that an installation can be told. A layout with another disk
	// gets one.
	K3s k3s.Options
	// Servers is how many servers the cluster gets. More than one need etcd or an external datastore.
	Servers int
	// ControlPlanes is how many servers with only the control plane come to these, which then have only etcd.
	ControlPlanes int
	// Agents is how many agents the cluster of this server gets.
	Agents int
	// Debian13 gives all nodes Debian 13 instead of 12, and with it cgroup v2.
	Debian13 bool
}

// secondMB is the size of the second disk. An empty etcd uses 140 MiB, and belay-disk-space requires 650 more.
const secondMB = 1024

// Install is what K3s is installed with on a node of these options.
func (o Options) Install() k3s.Options {
	install := o.K3s
	if o.Datastore != k3s.SQLite {
		install.Datastore = o.Datastore
	}
	return install
}

// Up makes the node unless it exists, and boots it.
func (l *Lab) Up(ctx context.Context, name string, opt Options) (*node.Node, error) {
	return l.up(ctx, name, peer{}, opt)
}

// peer is the node that another one begins at: the server of an agent, or the first server of a cluster.
type peer struct{ server, joined string }

func (l *Lab) up(ctx context.Context, name string, with peer, opt Options) (*node.Node, error) {
	if !nameForm.MatchString(name) {
		return nil, fmt.Errorf("%q cannot name a node", name)
	}
	n, err := l.Node(name)
	if err != nil {
		if n, err = l.create(ctx, name, with, opt); err != nil {
			return nil, err
		}
	}
	return n, n.Boot(ctx)
}

func (l *Lab) create(ctx context.Context, name string, with peer, opt Options) (*node.Node, error) {
	ensure := root.Ensure
	switch external := opt.Install().Datastore.IsExternal(); {
	case external && opt.Debian13:
		return nil, errors.New("only nodes with Debian 12 have the programs for an external datastore")
	case external:
		ensure = root.EnsureWithDatabases
	case opt.Debian13:
		ensure = root.EnsureDebian13
	}
	base, err := ensure(ctx, l.Progress)
	if err != nil {
		return nil, err
	}
	unlock, err := lockLabs()
	if err != nil {
		return nil, err
	}
	defer unlock()
	taken := map[int]bool{}
	nodes, err := l.Nodes()
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		taken[n.Index] = true
	}
	idx := 1
	for taken[idx] {
		idx++
	}
	second := 0
	if opt.K3s.Layout != layout.Plain {
		second = secondMB
	}
	return node.Create(ctx, filepath.Join(l.dir, name), node.Spec{
		Lab: l.Name, Name: name, Index: idx, Address: l.net.forNode(idx), Gateway: l.net.gateway(),
		Bridge: l.net.bridge(), DiskMB: opt.DiskMB, SecondMB: second, Server: with.server, Joined: with.joined, Root: base,
		Unified: opt.Debian13,
	})
}

// Node opens a node of the lab.
func (l *Lab) Node(name string) (*node.Node, error) {
	return node.Open(filepath.Join(l.dir, name))
}

// Nodes lists the lab's nodes by name.
func (l *Lab) Nodes() ([]*node.Node, error) { return nodesIn(l.dir) }

// Find opens LAB/NAME, or a NAME of the default lab.
func Find(arg string) (*node.Node, error) {
	labName, name, two := strings.Cut(arg, "/")
	if !two {
		labName, name = Default, arg
	}
	n, err := node.Open(filepath.Join(cache.Labs(), labName, name))
	if err != nil {
		return nil, fmt.Errorf("no node %s in lab %s", name, labName)
	}
	return n, nil
}

func nodesIn(dir string) ([]*node.Node, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*", "node.json"))
	if err != nil {
		return nil, err
	}
	sort.Strings(files)
	var nodes []*node.Node
	for _, f := range files {
		n, err := node.Open(filepath.Dir(f))
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// lockLabs serialises what hands out numbers and what takes them away.
func lockLabs() (unlock func(), err error) {
	if err := os.MkdirAll(cache.Labs(), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(cache.Labs(), ".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		f.Close()
		return nil, err
	}
	return func() { f.Close() }, nil
}

func run(ctx context.Context, name string, args ...string) error {
	runtime.LockOSThread() // the signal comes when the thread that forked ends
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // no orphan goes on after us
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Package balancer is how an agent reaches its servers: a port on loopback that
// passes each connection on to the first server that takes it
// (pkg/agent/loadbalancer). So the kubelet's configuration names no server, and
// an agent that starts again still knows them all.
package balancer

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
)

// File is the list of servers, below agent/etc.
const File = "k3s-agent-load-balancer.json"

// state is what the file holds, key by key K3s'.
type state struct {
	ServerURL       string
	ServerAddresses []string
}

// Balancer listens until the process ends.
type Balancer struct {
	file     string
	first    string // the configured server, which is tried when the listed ones fail
	listener net.Listener

	mu      sync.Mutex
	servers []string
}

// Start listens on a port of loopback; 0 is any. A list that was kept for another server is forgotten.
func Start(dir string, server *url.URL, port string) (*Balancer, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		return nil, err
	}
	b := &Balancer{file: filepath.Join(dir, File), first: withPort(server), listener: listener, servers: []string{}}
	var kept state
	if raw, err := os.ReadFile(b.file); err == nil && json.Unmarshal(raw, &kept) == nil && kept.ServerURL == "https://"+b.first {
		b.servers = kept.ServerAddresses
	} else if err := b.save(); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	logrus.Infof("Running load balancer k3s-agent-load-balancer %s -> %v [default: %s]", listener.Addr(), b.servers, b.first)
	go b.serve()
	return b, nil
}

func withPort(server *url.URL) string {
	if server.Port() == "" {
		return net.JoinHostPort(server.Hostname(), "443")
	}
	return server.Host
}

// URL is where clients find the servers.
func (b *Balancer) URL() string { return "https://" + b.listener.Addr().String() }

// Update keeps the servers that the cluster has now.
func (b *Balancer) Update(servers []string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if slices.Equal(servers, b.servers) {
		return nil
	}
	b.servers = servers
	logrus.Infof("Updated load balancer k3s-agent-load-balancer server addresses -> %v [default: %s]", servers, b.first)
	return b.save()
}

func (b *Balancer) save() error {
	raw, err := json.MarshalIndent(state{"https://" + b.first, b.servers}, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(b.file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(b.file, raw, 0o644)
}

func (b *Balancer) serve() {
	for {
		client, err := b.listener.Accept()
		if err != nil {
			logrus.Errorf("load balancer: %v", err)
			return
		}
		go b.pass(client)
	}
}

// pass ends both connections with the first that ends.
func (b *Balancer) pass(client net.Conn) {
	defer client.Close()
	server, err := b.dial()
	if err != nil {
		logrus.Debugf("Incoming conn %s, error dialing load balancer servers: %v", client.RemoteAddr(), err)
		return
	}
	defer server.Close()
	ended := make(chan struct{}, 2)
	for _, way := range [][2]net.Conn{{client, server}, {server, client}} {
		go func() {
			_, _ = io.Copy(way[0], way[1]) // whichever side it was, the other learns it by the close
			ended <- struct{}{}
		}()
	}
	<-ended
}

func (b *Balancer) dial() (net.Conn, error) {
	b.mu.Lock()
	all := slices.Clone(b.servers)
	b.mu.Unlock()
	if !slices.Contains(all, b.first) {
		all = append(all, b.first)
	}
	errs := []error{errors.New("all servers failed")}
	for _, address := range all {
		conn, err := net.DialTimeout("tcp", address, 10*time.Second)
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// Package podnet gives each pod its address on the node, and answers on its TCP ports. The nodes share one network, so the one that
// has an address answers when another node looks for it.
package podnet

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"sync"
)

// Network knows pods by their sandbox, not by their address. A kubelet stops a sandbox again when it collects it, and by then
// another pod may have that address.
type Network struct {
	mu   sync.Mutex
	pods map[string]pod
	ip   func(args ...string) error
}

type pod struct {
	address   string
	listeners []net.Listener
}

// New returns the network of this node.
func New() *Network { return &Network{pods: map[string]pod{}, ip: runIP} }

// Raise makes the address of a sandbox answer. The failure of a port is the pod's own: two containers may name the same one.
func (n *Network) Raise(sandbox, address string, ports []int32) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, err := netip.ParseAddr(address)
	if _, known := n.pods[sandbox]; err != nil || len(ports) == 0 || known {
		return nil
	}
	if err := n.ip("addr", "replace", address+"/32", "dev", "lo"); err != nil {
		return err
	}
	all, err := addr.Prefix(16) // the pods of all nodes
	if err != nil {
		return err
	}
	if err := n.ip("route", "replace", all.String(), "dev", "eth0"); err != nil {
		return err
	}
	raised := pod{address: address}
	for _, port := range ports {
		if l, err := net.Listen("tcp", net.JoinHostPort(address, strconv.Itoa(int(port)))); err == nil {
			raised.listeners = append(raised.listeners, l)
			go answer(l)
		}
	}
	n.pods[sandbox] = raised
	return nil
}

// Drop takes the address of a sandbox away. It is safe to repeat.
func (n *Network) Drop(sandbox string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	dropped, known := n.pods[sandbox]
	if !known {
		return
	}
	for _, l := range dropped.listeners {
		_ = l.Close()
	}
	delete(n.pods, sandbox)
	_ = n.ip("addr", "del", dropped.address+"/32", "dev", "lo")
}

func answer(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		_ = c.Close()
	}
}

func runIP(args ...string) error {
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

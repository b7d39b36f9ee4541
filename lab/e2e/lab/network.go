package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/node"
)

// network is the lab's own /24: 10.77.NUMBER.0, or of a later block where
// something else on the host has that. The number also names the bridge.
type network struct {
	Number int `json:"number"`
	Block  int `json:"block,omitempty"`
}

func (w network) bridge() string         { return fmt.Sprintf("%s%d", linkPrefix, w.Number) }
func (w network) address(i int) string   { return fmt.Sprintf("10.%d.%d.%d", 77+w.Block, w.Number, i) }
func (w network) gateway() string        { return w.address(1) }
func (w network) forNode(idx int) string { return w.address(10 + idx) }

// linkPrefix marks every interface of the bench on the host.
const linkPrefix = "blab"

const (
	numbers = 250
	blocks  = 10
)

// connect finds the lab's network, or takes the first free one. A lab without
// nodes may move: something else may have come to its addresses since.
func (l *Lab) connect(ctx context.Context) error {
	file := filepath.Join(l.dir, "network.json")
	foreign, err := foreignNetworks()
	if err != nil {
		return err
	}
	if b, err := os.ReadFile(file); err == nil {
		if err := json.Unmarshal(b, &l.net); err != nil {
			return err
		}
		nodes, err := l.Nodes()
		if err != nil {
			return err
		}
		if len(nodes) > 0 || !l.net.meets(foreign) {
			return l.raiseBridge(ctx)
		}
		if _, err := net.InterfaceByName(l.net.bridge()); err == nil {
			if err := run(ctx, "ip", "link", "del", l.net.bridge()); err != nil {
				return err
			}
		}
	}
	used, err := usedNumbers(l.dir)
	if err != nil {
		return err
	}
	if l.net, err = free(used, foreign); err != nil {
		return err
	}
	b, err := json.Marshal(l.net)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, b, 0o644); err != nil {
		return err
	}
	return l.raiseBridge(ctx)
}

// free is the first network whose number no lab has and whose addresses nothing else on
// the host has.
func free(used map[int]bool, foreign []*net.IPNet) (network, error) {
	for block := range blocks {
		for number := range numbers {
			if w := (network{number, block}); !used[number] && !w.meets(foreign) {
				return w, nil
			}
		}
	}
	return network{}, errors.New("no free network for a lab: run `down --all`, or look at `ip address`")
}

// meets: one of the networks has addresses of ours. A network as wide as a
// provider's or a VPN's 10.0.0.0/8 does no harm, since ours is the closer one,
// unless the host's own address there is in ours.
func (w network) meets(others []*net.IPNet) bool {
	_, own, _ := net.ParseCIDR(w.address(0) + "/24")
	for _, other := range others {
		wide, _ := other.Mask.Size()
		if own.Contains(other.IP) || wide >= 16 && other.Contains(own.IP) {
			return true
		}
	}
	return false
}

// foreignNetworks are those of all interfaces of the host that are not the
// bench's, with the host's address in each.
func foreignNetworks() ([]*net.IPNet, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var found []*net.IPNet
	for _, i := range interfaces {
		addresses, err := i.Addrs()
		if err != nil || strings.HasPrefix(i.Name, linkPrefix) {
			continue // gone meanwhile, or ours
		}
		for _, address := range addresses {
			if n, ok := address.(*net.IPNet); ok && n.IP.To4() != nil {
				found = append(found, n)
			}
		}
	}
	return found, nil
}

// usedNumbers are those of the other labs, and of bridges that are there
// without one: a number names a bridge whatever its block is.
func usedNumbers(self string) (map[int]bool, error) {
	used := map[int]bool{}
	files, err := filepath.Glob(filepath.Join(cache.Labs(), "*", "network.json"))
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		var w network
		if b, err := os.ReadFile(f); err == nil && json.Unmarshal(b, &w) == nil && filepath.Dir(f) != self {
			used[w.Number] = true
		}
	}
	for number := range numbers {
		if i, err := net.InterfaceByName(network{Number: number}.bridge()); err == nil && owner(i.Name) != self {
			used[number] = true
		}
	}
	return used, nil
}

// raiseBridge repeats what a killed `up` may have left out.
func (l *Lab) raiseBridge(ctx context.Context) error {
	br := l.net.bridge()
	lines := []string{
		"link set " + br + " alias " + l.dir,
		"addr replace " + l.net.gateway() + "/24 dev " + br,
		"link set " + br + " up",
	}
	if _, err := net.InterfaceByName(br); err != nil {
		// Without an address of its own, a bridge takes that of a port, and changes it when that node goes.
		add := "link add " + br + " address " + node.HardwareAddress(l.net.gateway()) + " type bridge stp_state 0 forward_delay 0"
		lines = append([]string{add}, lines...)
	}
	for _, line := range lines {
		if err := run(ctx, "ip", strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

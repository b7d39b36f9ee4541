package podnet

import (
	"net"
	"testing"
)

// Regression: the new CoreDNS lost its address a minute after its start, and the gate `network` took a good release back.
func TestASecondStopLeavesTheAddressToItsNextPod(t *testing.T) {
	n, removals := New(), 0
	n.ip = func(args ...string) error {
		if args[1] == "del" {
			removals++
		}
		return nil
	}
	raise := func(sandbox string) string {
		if err := n.Raise(sandbox, "127.0.0.1", []int32{0}); err != nil {
			t.Fatal(err)
		}
		return n.pods[sandbox].listeners[0].Addr().String()
	}
	raise("old")
	n.Drop("old")
	address := raise("new")
	defer n.Drop("new")
	n.Drop("old")
	c, err := net.Dial("tcp", address)
	if err != nil || removals != 1 {
		t.Fatalf("the address was removed %d times; the new pod: %v", removals, err)
	}
	_ = c.Close()
}

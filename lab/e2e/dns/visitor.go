package dns

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"belay.dev/lab/e2e/node"
)

const (
	// Every is how often a visitor asks.
	Every = 200 * time.Millisecond
	// patience is for one answer. Questions overlap, so silence costs none of them.
	patience = 2 * time.Second
	// question asks for the address of kubernetes.default.svc.cluster.local.
	question = "\x4c\x41\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00" +
		"\x0akubernetes\x07default\x03svc\x07cluster\x05local\x00\x00\x01\x00\x01"
)

// Answers asks once from inside the node's network, and does not try again.
func Answers(n *node.Node) bool {
	c, err := n.DialUDP(Address + ":53")
	if err != nil {
		return false
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return false
	}
	if _, err := c.Write([]byte(question)); err != nil {
		return false
	}
	reply := make([]byte, 512)
	size, err := c.Read(reply)
	return err == nil && size > len(question) && reply[3]&0x0f == 0 && reply[7] > 0 // no error, and a record
}

// Visit is what became of a visitor's questions.
type Visit struct {
	Asked  int `json:"asked"`
	Failed int `json:"failed"`
}

// Away is the time that the failed questions stand for.
func (v Visit) Away() time.Duration { return time.Duration(v.Failed) * Every }

func (v Visit) String() string {
	return fmt.Sprintf("%d of %d DNS queries failed (%s)", v.Failed, v.Asked, v.Away())
}

// Visitor asks from a node until stop is called or the context ends.
func Visitor(ctx context.Context, n *node.Node) (stop func() Visit) {
	ctx, cancel := context.WithCancel(ctx)
	var asked, failed atomic.Int64
	var flying sync.WaitGroup
	flying.Go(func() {
		tick := time.NewTicker(Every)
		defer tick.Stop()
		for ctx.Err() == nil {
			asked.Add(1)
			flying.Go(func() {
				if !Answers(n) {
					failed.Add(1)
				}
			})
			<-tick.C
		}
	})
	return func() Visit {
		cancel()
		flying.Wait()
		return Visit{int(asked.Load()), int(failed.Load())}
	}
}

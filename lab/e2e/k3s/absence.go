package k3s

import (
	"net"
	"sync"
	"time"

	"belay.dev/lab/e2e/node"
)

// Absence is which nodes of a cluster went away, and how many at once.
type Absence struct {
	Most  int
	Times map[string]int
}

// WatchAbsence asks the kubelets of these nodes ten times a second whether they
// are there, until it is told to stop.
func WatchAbsence(nodes []*node.Node) (stop func() Absence) { return watchPort(nodes, "10250") }

// WatchMembers does the same with the members of etcd on these servers.
func WatchMembers(nodes []*node.Node) (stop func() Absence) { return watchPort(nodes, "2380") }

func watchPort(nodes []*node.Node, port string) (stop func() Absence) {
	var done sync.WaitGroup
	found := Absence{Times: map[string]int{}}
	ended := make(chan struct{})
	done.Add(1)
	go func() {
		defer done.Done()
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		away := map[string]bool{}
		for {
			now := 0
			for _, n := range nodes {
				gone := !answers(n, port)
				if gone && !away[n.Name] {
					found.Times[n.Name]++
				}
				if away[n.Name] = gone; gone {
					now++
				}
			}
			found.Most = max(found.Most, now)
			select {
			case <-ended:
				return
			case <-tick.C:
			}
		}
	}()
	return func() Absence {
		close(ended)
		done.Wait()
		return found
	}
}

func answers(n *node.Node, port string) bool {
	c, err := net.DialTimeout("tcp", n.Address+":"+port, time.Second)
	if err != nil {
		return false
	}
	c.Close()
	return true
}

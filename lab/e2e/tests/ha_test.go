package tests

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// TestServersUpgrade: three servers and two agents get a new version by one
// command, and a client that knows all servers does not notice.
func TestServersUpgrade(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: 3, Agents: 2}, overSSH)
	x.meets()
	labtest.OnePart(func() {
		x.upgradesUnnoticed(labtest.To)
		x.goesBackUnnoticed()
	}, func() {
		x.upgradesUnnoticed(labtest.To)
		if !release.Real() {
			x.upgradesUnnoticed(newestTag()) // with another minor version of etcd
		}
	})
}

// upgradesUnnoticed upgrades all nodes, while a client asks 20 times a second and
// a sampler counts the nodes that are away.
func (x *box) upgradesUnnoticed(tag string, more ...string) {
	x.t.Helper()
	client := x.steadyClient()
	stop := k3s.WatchAbsence(x.nodes())
	x.run(0, append([]string{"upgrade", "--to", tag, "--soak", "5s", "--yes"}, more...)...)
	x.expectAbsence(stop(), len(x.nodes()), 1)
	x.expectServed(client)
	x.allHave(tag)
}

// goesBackUnnoticed takes all nodes back after the commit: nothing is lost by it.
func (x *box) goesBackUnnoticed() {
	x.t.Helper()
	client := x.steadyClient()
	stop := k3s.WatchAbsence(x.nodes())
	x.run(0, "rollback", "--soak", "5s")
	x.expectAbsence(stop(), len(x.nodes()), 1)
	x.expectServed(client)
	x.allHave(labtest.From)
}

func (x *box) steadyClient() *oracle.Failover {
	x.t.Helper()
	return x.steadyClientOf(func(name string) bool { return !x.isSplit() || name[0] == 'c' })
}

func (x *box) expectServed(client *oracle.Failover) {
	x.t.Helper()
	served, err := client.Stop()
	if err != nil {
		x.t.Fatal(err)
	}
	x.t.Logf("the client: %s", served)
	if served.Failed > 0 || served.Lost > 0 || served.Reads < 100 || served.Writes < 100 {
		x.t.Errorf("the client was not served: %s%s", served, x.doneAt(served.Troubles))
	}
}

// doneAt says what Belay was doing at these times.
func (x *box) doneAt(times []time.Time) string {
	x.t.Helper()
	steps, records := map[string]int{}, x.journal()
	for _, at := range times {
		last := "before the run"
		for _, record := range records {
			if record.At.Before(at) {
				last = record.Event + " " + record.Step
			}
		}
		steps[last]++
	}
	return fmt.Sprint("; failed after: ", steps)
}

// allHave demands that every kubelet tells this version, and that the servers are
// one cluster still.
func (x *box) allHave(tag string) {
	x.t.Helper()
	var names []string
	for _, n := range x.nodes() {
		names = append(names, "node/"+n.Name)
		if got := kubeletOf(x, n.Name); got != tag {
			x.t.Errorf("%s runs %s, not %s", n.Name, got, tag)
		}
	}
	slices.Sort(names)
	for _, n := range x.servers {
		if got := labtest.Must(x.t, n, "k3s", "kubectl", "get", "nodes", "-o", "name"); got != strings.Join(names, "\n") {
			x.t.Errorf("the cluster of %s has %s", n.Name, got)
		}
	}
}

// TestServersFromOneOfThem: Belay runs on one of three servers.
func TestServersFromOneOfThem(t *testing.T) {
	x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: 3, DiskMB: cloneDisk}, local)
	x.meets()
	x.inTurn((*box).rehearsesAsOneOfThree, (*box).rebootsAllServers, (*box).upgradesAllByPolicy)
}

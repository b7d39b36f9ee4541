package tests

import (
	"fmt"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// TestServersTroubles: whatever happens to other servers or to the coordinator at
// the wrong moment, Belay never makes it two that are down.
func TestServersTroubles(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: 3}, overSSH)
	x.meets()
	labtest.OnePart(func() {
		t.Run("a person stops another server", func(t *testing.T) { x.on(t).personStopsAnother() })
		t.Run("the coordinator is killed", func(t *testing.T) { x.on(t).killedBetweenServers() })
	}, func() {
		t.Run("a partition and a power cut", func(t *testing.T) { x.on(t).partitionAndPowerCut() })
		t.Run("a server is left out", func(t *testing.T) { x.on(t).leavesOneOut() })
	})
}

// during begins a command, waits for a record, and does something then. It demands
// an exit code, and that no two servers were away at any time.
func (x *box) during(code int, event, step string, do func(run string), args ...string) {
	x.t.Helper()
	stop := k3s.WatchMembers(x.nodes())
	before, _ := x.b.LastRun(x.t.Context()) // fails as long as there is none
	p, err := x.b.Start(x.t.Context(), args...)
	if err != nil {
		x.t.Fatal(err)
	}
	do(x.waitFor(before, event, step, 4*time.Minute))
	r, err := p.Wait()
	if err != nil {
		x.t.Fatal(err)
	}
	x.check(r, code, args...)
	if away := stop(); away.Most > 1 {
		x.t.Errorf("%d servers were away at once: %v", away.Most, away.Times)
	}
}

func (x *box) server(name string) *node.Node {
	x.t.Helper()
	n, err := x.n.Sibling(name)
	if err != nil {
		x.t.Fatal(err)
	}
	return n
}

func (x *box) personStopsAnother() {
	order := x.serversInOrder()
	other := x.server(order[1])
	second := x.secondCoordinator()
	x.during(0, "intent", order[0]+".baseline", func(run string) {
		if err := k3s.Stop(x.t.Context(), other); err != nil {
			x.t.Fatal(err)
		}
		x.waitFor("", "intent", order[0]+".quorum", time.Minute)
		r, err := second.Run(x.t.Context(), "upgrade", "--to", labtest.To, "--yes")
		if err != nil || r.Code != 1 || !r.Says(run) {
			x.t.Errorf("a second coordinator should hear of run %s: %v, %v", run, r, err)
		}
		if err := k3s.Start(x.t.Context(), other); err != nil {
			x.t.Fatal(err)
		}
	}, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	x.allHave(labtest.To)
}

func (x *box) secondCoordinator() *belay.Belay {
	x.t.Helper()
	b, err := belay.OverSSH(x.t.Context(), x.n, x.t.TempDir())
	if err == nil {
		err = b.Meet(x.t.Context(), x.servers[1:]...)
	}
	if err == nil {
		err = b.Offer(x.t.Context(), release.Default())
	}
	if err != nil {
		x.t.Fatal(err)
	}
	return b
}

// killedAfter kills belay with kill -9 after this record of the command.
func (x *box) killedAfter(event, step string, args ...string) {
	x.t.Helper()
	r, err := x.b.RunUntil(x.t.Context(), event+" "+step, args...)
	if err != nil {
		x.t.Fatal(err)
	}
	x.check(r, belay.Killed, args...)
}

// killedBetweenServers takes all servers back, and belay dies while the second one is down.
func (x *box) killedBetweenServers() {
	second := x.serversInOrder()[1]
	stop := k3s.WatchMembers(x.nodes())
	x.killedAfter("outcome", second+".stop", "rollback", "--soak", "5s")
	x.run(0, "resume")
	if away := stop(); away.Most > 1 {
		x.t.Errorf("%d servers were away at once: %v", away.Most, away.Times)
	}
	x.allHave(labtest.From)
}

// TestServersWithoutCoordinator: belay is gone for good while one server is down. It
// comes back by itself, also where the other one has no majority without it.
func TestServersWithoutCoordinator(t *testing.T) {
	t.Parallel()
	for _, servers := range labtest.Some(1, []int{2, 3}) {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: servers}, overSSH)
			x.meets()
			first := x.serversInOrder()[0]
			x.killedAfter("outcome", first+".swap", "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
			restoreLease := shortenLease(t, x.servers...)
			labtest.Until(t, 8*time.Minute, first+" to come back by itself", func() bool {
				if !isGuardDone(x.server(first)) {
					return false
				}
				s, err := k3s.Show(t.Context(), x.server(first))
				return err == nil && s.ActiveState == "active"
			})
			restoreLease()
			if got := x.versionOf(first); got != labtest.From {
				t.Errorf("%s runs %s", first, got)
			}
			x.run(3, "resume") // it takes over what the server did alone
			x.run(0, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
			x.allHave(labtest.To)
		})
	}
}

// partitionAndPowerCut cuts the leader of etcd off before the first stop, and cuts
// the power of the last server in the middle of its own.
func (x *box) partitionAndPowerCut() {
	order := x.serversInOrder()
	leader := x.server(order[2])
	x.during(0, "intent", order[0]+".baseline", func(run string) {
		if err := leader.Isolate(x.t.Context(), true); err != nil {
			x.t.Fatal(err)
		}
		x.waitFor("", "intent", order[0]+".quorum", 2*time.Minute)
		time.Sleep(20 * time.Second) // nothing is to happen, so there is nothing to wait for
		j, err := x.b.Journal(x.t.Context(), run)
		if err != nil || j.Count("intent", order[0]+".stop") > 0 {
			x.t.Errorf("%s was stopped while %s was cut off: %v", order[0], leader.Name, err)
		}
		if err := leader.Isolate(x.t.Context(), false); err != nil {
			x.t.Fatal(err)
		}
		x.waitFor("", "intent", leader.Name+".stop", 4*time.Minute)
		if err := leader.PowerCut(x.t.Context()); err != nil {
			x.t.Fatal(err)
		}
		if err := leader.Boot(x.t.Context()); err != nil {
			x.t.Fatal(err)
		}
	}, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	x.allHave(labtest.To)
}

// leavesOneOut takes all servers back but one. That one still has to say whether the
// others may be stopped. An upgrade without it brings the others forward again.
func (x *box) leavesOneOut() {
	one := x.serversInOrder()[0]
	x.run(0, "rollback", "--without", one, "--soak", "5s")
	for _, server := range x.servers {
		want := labtest.From
		if server.Name == one {
			want = labtest.To
		}
		if got := x.versionOf(server.Name); got != want {
			x.t.Errorf("%s runs %s", server.Name, got)
		}
	}
	x.run(0, "upgrade", "--to", labtest.To, "--without", one, "--soak", "5s", "--yes")
	x.allHave(labtest.To)
}

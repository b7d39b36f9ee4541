package tests

import (
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// badServer is a release that is bad on one of three servers.
type badServer struct {
	name string
	kind bad.Kind
	// place is when that server has its turn: 0 is first.
	place int
	// newEtcd: the release has another minor version of etcd.
	newEtcd bool
	code    int
}

// TestBadReleaseOnAServer: the servers before the bad one keep the new version, and
// it gets its old binary back. The last one cannot have it back once etcd has moved
// on. In each case the others serve all the time.
func TestBadReleaseOnAServer(t *testing.T) {
	t.Parallel()
	for _, c := range labtest.Some(1, []badServer{
		{"first", bad.NoStart, 0, false, 3},
		{"middle", bad.KubeletNever, 1, false, 3},
		{"last", bad.DiesAfter, 2, false, 3},
		{"last-new-etcd", bad.KubeletNever, 2, true, 4},
		{name: "alone", kind: bad.EmptyDatastore},
	}) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.kind == bad.EmptyDatastore {
				comesUpAlone(t)
			} else {
				c.goesBack(t)
			}
		})
	}
}

func (c badServer) goesBack(t *testing.T) {
	from, to := labtest.From, labtest.To
	if c.newEtcd {
		from, to = labtest.To, newestTag()
	}
	x := newBoxOf(t, from, lab.Options{Datastore: k3s.Etcd, Servers: 3}, overSSH)
	x.meets()
	if c.kind == bad.KubeletNever {
		x.hasShortDeadlines()
	}
	order := x.serversInOrder()
	host := order[c.place]
	x.offerBad(bad.Spec{Kind: c.kind, Tag: to, After: 3 * time.Second, Host: host})
	client := x.steadyClient()
	stop := k3s.WatchAbsence(x.nodes())
	r := x.run(c.code, "upgrade", "--to", to, "--soak", "10s", "--yes")
	t.Logf("verdict: %s", r.Report.Verdict)
	if away := stop(); away.Most != 1 {
		t.Errorf("%d nodes were away at once: %v", away.Most, away.Times)
	}
	x.expectServed(client)
	for place, name := range order {
		want := from
		if place < c.place {
			want = to
		}
		if got := x.versionOf(name); place != c.place && got != want || place == c.place && c.code != 4 && got != from {
			t.Errorf("%s runs %s", name, got)
		}
	}
	if c.code == 4 {
		return
	}
	x.offer(release.Default())
	x.run(0, "upgrade", "--to", to, "--soak", "5s", "--yes")
	x.allHave(to)
}

// comesUpAlone: the new version loses its datastore on one server and
// is ready and healthy, in a cluster of its own. Nobody else is touched.
func comesUpAlone(t *testing.T) {
	x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: 3}, overSSH)
	x.meets()
	// n1 has no `server:` in its configuration, so it asks nobody. It is not to be the last one.
	if x.serversInOrder()[2] == "n1" {
		labtest.Must(t, x.n, "systemctl", "restart", "k3s")
		if err := k3s.Wait(t.Context(), x.n); err != nil {
			t.Fatal(err)
		}
	}
	order := x.serversInOrder()
	x.offerBad(bad.Spec{Kind: bad.EmptyDatastore, Tag: labtest.To, Host: "n1"})
	client := x.steadyClientOf(func(name string) bool { return name != "n1" })
	r := x.run(4, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	t.Logf("verdict: %s", r.Report.Verdict)
	x.expectServed(client)
	for _, name := range order[slices.Index(order, "n1")+1:] {
		if got := x.versionOf(name); got != labtest.From {
			t.Errorf("%s runs %s after n1 came up alone", name, got)
		}
	}
}

// serversInOrder are the servers as an upgrade takes them: the leader of etcd last.
func (x *box) serversInOrder() []string {
	x.t.Helper()
	var followers, leaders []string
	for _, n := range x.servers {
		told := labtest.Must(x.t, n, "sh", "-c", "curl -s http://127.0.0.1:2381/metrics | grep '^etcd_server_is_leader'")
		if strings.HasSuffix(told, " 1") {
			leaders = append(leaders, n.Name)
		} else {
			followers = append(followers, n.Name)
		}
	}
	if len(leaders) != 1 {
		x.t.Fatalf("the leaders of etcd are %v", leaders)
	}
	return append(followers, leaders...)
}

// versionOf is what runs on a server, by its process: a kubelet may be dead.
func (x *box) versionOf(name string) string {
	x.t.Helper()
	for _, n := range x.servers {
		if n.Name == name {
			return strings.Fields(labtest.Must(x.t, n, "k3s", "--version"))[2]
		}
	}
	x.t.Fatalf("there is no server %s", name)
	return ""
}

func (x *box) steadyClientOf(which func(name string) bool) *oracle.Failover {
	x.t.Helper()
	var all []*oracle.Cluster
	for _, n := range x.servers {
		if which(n.Name) {
			all = append(all, connect(x.t, n))
		}
	}
	_, all[0].SharesProcessors = labtest.SampleSeed()
	client, err := oracle.StartFailover(x.t.Context(), all)
	if err != nil {
		x.t.Fatal(err)
	}
	return client
}

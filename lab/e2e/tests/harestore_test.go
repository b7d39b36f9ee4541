package tests

import (
	"encoding/json"
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/oracle"
)

// TestRestoreOfServers: three servers go back to a backup at the same time: all of
// them, then with one dead and an agent switched off, and at last one that is alone.
func TestRestoreOfServers(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: 3, Agents: 2}, overSSH)
	x.meets()
	labtest.OnePart(x.restoresAllServers, x.restoresAfterAKill, func() {
		x.restoresWithoutTheDead()
		x.restoresTheLastServer()
	})
}

// restoresAllServers demands what the backup has, and nothing that was written since.
func (x *box) restoresAllServers() {
	x.t.Helper()
	x.witness()
	backup := x.run(0, "backup").Report.Run
	taken := x.journal()
	x.followed()
	r := x.restores(backup)
	x.judge(cutOfRestore(taken, x.journal()), r.Report, false)
	x.allHave(labtest.From)
}

// restoresAfterAKill: belay dies while all servers are down, and one of them loses its
// power. The next command finishes the restore.
func (x *box) restoresAfterAKill() {
	x.t.Helper()
	backup := x.run(0, "backup").Report.Run
	x.kubectl("create", "configmap", "since-the-second")
	since := sinceOf(x.run(1, "restore", backup))
	x.killedAfter("outcome", "n1.stop", "restore", backup, "--soak", "2s", "--discard-writes-since", since)
	if err := x.servers[1].PowerCut(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	if err := x.servers[1].Boot(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	x.run(0, "resume")
	if found := x.kubectl("get", "configmap", "since-the-second", "--ignore-not-found"); found != "" {
		x.t.Errorf("what was written after the backup is still there: %s", found)
	}
	x.allHave(labtest.From)
}

// restores types the command twice: the first answer says what would be lost.
func (x *box) restores(args ...string) belay.Result {
	x.t.Helper()
	args = append([]string{"restore", "--soak", "2s"}, args...)
	since := sinceOf(x.run(1, args...))
	if since == "" {
		x.t.Fatal("the refusal names no time to type")
	}
	return x.run(0, append(args, "--discard-writes-since", since)...)
}

// cutOfRestore says when the backup was taken, and when the restored server took
// writes again.
func cutOfRestore(backup, restore belay.Journal) oracle.Cut {
	begun, _ := backup.Find("intent", "n1.backup")
	ended, _ := backup.Find("outcome", "n1.backup")
	restored, _ := restore.Find("intent", "n1.start")
	return oracle.Cut{Stop: begun.At, Stopped: ended.At, Back: restored.At}
}

// restoresWithoutTheDead takes an upgrade back after a server and an agent were lost.
func (x *box) restoresWithoutTheDead() {
	x.t.Helper()
	run := x.run(0, "upgrade", "--to", labtest.To, "--soak", "2s", "--yes").Report.Run
	x.kubectl("create", "configmap", "since")
	dead, off := x.servers[2], x.agents[0]
	together(x.t, []*node.Node{dead, off}, (*node.Node).PowerCut)
	refused := x.run(1, "restore", run)
	if !strings.Contains(refused.String(), "--without "+off.Name+" --without "+dead.Name) {
		x.t.Errorf("the refusal does not say how to go on without the dead:\n%s", refused)
	}
	x.restores(run, "--without", dead.Name, "--without", off.Name)
	for _, n := range []*node.Node{x.servers[0], x.servers[1], x.agents[1]} {
		if got := kubeletOf(x, n.Name); got != labtest.From {
			x.t.Errorf("%s runs %s", n.Name, got)
		}
	}
	if found := x.kubectl("get", "configmap", "since", "--ignore-not-found"); found != "" {
		x.t.Errorf("what was written after the backup is still there: %s", found)
	}
	// With its old data the dead server is no danger when it comes back.
	if err := dead.Boot(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	x.kubectl("create", "configmap", "still-serves")
	if members := x.membersOfEtcd(); members != 2 {
		x.t.Errorf("etcd has %d members, not 2", members)
	}
}

// restoresTheLastServer needs no majority: K3s is down on the only server that is left.
func (x *box) restoresTheLastServer() {
	x.t.Helper()
	backup := x.run(0, "backup").Report.Run
	if err := x.servers[1].PowerCut(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	x.restores(backup, "--without", "n2", "--without", "n3", "--without", x.agents[0].Name)
	x.kubectl("get", "configmap", "still-serves")
	if members := x.membersOfEtcd(); members != 1 {
		x.t.Errorf("etcd has %d members, not 1", members)
	}
}

func (x *box) membersOfEtcd() int {
	x.t.Helper()
	var checked struct {
		Facts struct {
			Nodes []struct {
				Datastore struct{ Etcd struct{ Members []any } }
			}
		}
	}
	r := x.run(0, "check", "--fail-on", "never")
	if err := json.Unmarshal([]byte(r.Stdout), &checked); err != nil || len(checked.Facts.Nodes) == 0 {
		x.t.Fatalf("the check has no facts of a node: %v", err)
	}
	return len(checked.Facts.Nodes[0].Datastore.Etcd.Members)
}

package tests

import (
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
)

// newSplitBox has three servers with only etcd, and two with only the control plane. Belay begins at c1.
func newSplitBox(t *testing.T) *box {
	t.Helper()
	x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: 3, ControlPlanes: 2}, overSSH)
	if err := x.b.Meet(t.Context(), x.servers...); err != nil {
		t.Fatal(err)
	}
	return x
}

func (x *box) isSplit() bool { return x.n.Name == "c1" }

func (x *box) beginsAt(n *node.Node) { x.b.Coordinator.To = "root@" + n.Address }

func crossesAMinor() bool { return labtest.From[:len("v1.36")] != labtest.To[:len("v1.36")] }

// TestServersSplit: a bad release on the first of each kind goes back, and a good one reaches all. A client notices none.
func TestServersSplit(t *testing.T) {
	t.Parallel()
	parts := map[string]func(*testing.T){
		"bad on etcd":              splitByHand((*box).refusesOnEtcd),
		"bad on the control plane": splitByHand((*box).refusesOnTheControlPlane),
		"good":                     splitByHand(func(x *box, accept ...string) { x.upgradesUnnoticed(labtest.To, accept...) }),
	}
	// Within a minor, the servers with only etcd keep the new version.
	if crossesAMinor() {
		parts["killed"], parts["by a policy"] = splitByHand((*box).resumesTheRollbackOfEtcd), splitByPolicy
	}
	for name, part := range labtest.SomeByName(1, parts) {
		t.Run(name, part)
	}
}

// splitByPolicy pauses the policy while a bad release fails. The servers with only etcd go back when the pause has ended.
func splitByPolicy(t *testing.T) {
	x := newBoxOver(t, lab.Options{Datastore: k3s.Etcd, Servers: 3, ControlPlanes: 1}, local)
	x.meets()
	x.offerBad(bad.Spec{Kind: bad.NoStart, Tag: labtest.To, Host: "c1"})
	u := x.withoutPeople()
	u.follows("version: "+labtest.To, `accept: ["belay-split-not-rehearsed=a test@`+u.at(9, 0).Format(time.DateOnly)+`"]`)
	pass := u.passesUntil("outcome", "c1.stop")
	u.run(0, "auto", "pause", "36h")
	u.ends(pass, 3)
	expectWords(t, u.run(0, "tend").Stderr, "waiting to roll back the etcd-only servers: the policy is paused")
	if got := u.versionOf("n1"); got != labtest.To {
		t.Fatalf("n1 runs %s during the pause", got)
	}
	expectWords(t, u.run(0, "status").Stdout, "has yet to roll back")
	u.setClock(u.at(3, 0))
	u.run(3, "tend")
	u.allHave(labtest.From)
}

func splitByHand(part func(*box, ...string)) func(*testing.T) {
	return func(t *testing.T) {
		x := newSplitBox(t)
		var accept []string
		if crossesAMinor() {
			x.says(1, "belay-split-not-rehearsed", "--accept", "upgrade", "--to", labtest.To, "--yes")
			accept = []string{"--accept", "belay-split-not-rehearsed=a test@" + time.Now().AddDate(0, 0, 2).Format(time.DateOnly)}
		}
		part(x, accept...)
	}
}

func (x *box) refusesOnEtcd(accept ...string) {
	x.refusesOn(x.firstWithEtcd(), bad.NoStart, accept...)
	x.allHave(labtest.From)
}

func (x *box) refusesOnTheControlPlane(accept ...string) {
	x.refusesOn("c1", bad.NoStart, accept...)
	if !crossesAMinor() {
		x.goesBackByHand()
	}
	x.allHave(labtest.From)
}

// resumesTheRollbackOfEtcd kills Belay between the upgrade and that rollback, and again in the rollback.
func (x *box) resumesTheRollbackOfEtcd(accept ...string) {
	x.t.Helper()
	x.offerBad(bad.Spec{Kind: bad.NoStart, Tag: labtest.To, Host: "c1"})
	upgrade := append([]string{"upgrade", "--to", labtest.To, "--soak", "2s", "--yes"}, accept...)
	r, err := x.b.RunUntilNth(x.t.Context(), len(x.servers), "end", upgrade...)
	if err != nil {
		x.t.Fatal(err)
	}
	x.check(r, belay.Killed, upgrade...)
	if got := x.versionOf("n1"); got != labtest.To {
		x.t.Fatalf("n1 runs %s after the kill", got)
	}
	run := x.run(0, "report").Report.Run
	expectWords(x.t, x.run(0, "status").Stdout, "has yet to roll back", "belay resume "+run)
	x.killedAfter("outcome", "n1.swap", "resume")
	x.run(3, "resume", run)
	x.allHave(labtest.From)
	x.says(1, "has ended", "belay report", "resume", run)
}

func (x *box) goesBackByHand() {
	x.t.Helper()
	if got := x.versionOf("n1"); got != labtest.To {
		x.t.Errorf("n1 runs %s", got)
	}
	client := x.steadyClient()
	x.run(0, "rollback", "--soak", "2s")
	x.expectServed(client)
}

// firstWithEtcd is the server that an upgrade takes first.
func (x *box) firstWithEtcd() string {
	x.t.Helper()
	if strings.Contains(labtest.Must(x.t, x.server("n1"), "curl", "-s", "127.0.0.1:2381/metrics"), "etcd_server_is_leader 1") {
		return "n2"
	}
	return "n1"
}

// TestServersSplitRestore: a server with etcd rehearses the API server, upgrades all, and restores all.
func TestServersSplitRestore(t *testing.T) {
	t.Parallel()
	x := newSplitBox(t)
	x.says(1, "only the control plane", "--node root@"+x.server("n1").Address, "backup")
	x.beginsAt(x.server("n1"))
	x.run(0, "rehearse", "--to", labtest.To, "--soak", "2s")
	run := x.run(0, "upgrade", "--to", labtest.To, "--soak", "2s", "--yes").Report.Run
	x.kubectl("create", "configmap", "since")
	x.restoredBy(run, func(restore []string) { x.run(0, restore...) })
}

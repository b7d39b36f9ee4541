package tests

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestServersWithChangedCharts: the job of the new chart fails until the last server has the chart. That is no reason
// to go back. Then it completes without applying the chart, and must run again.
func TestServersWithChangedCharts(t *testing.T) {
	t.Parallel()
	tags := []string{labtest.From, labtest.To, labtest.Next, labtest.Unknown}
	opt := lab.Options{Datastore: k3s.Etcd, Servers: 3, Agents: 1}
	x := newAddOnBox(t, k3s.AddOns{DNS: true, Chart: true}, opt, overSSH, tags...)
	x.lives()
	x.checkSavesAllNodes()
	x.lostNoWrite() // each upgrade has a client that writes to all servers
	for i, tag := range labtest.Some(1, tags[1:]) {
		if !t.Run(fmt.Sprintf("upgrade %d", i+1), func(t *testing.T) {
			y := &addOnBox{x.on(t), x.has, x.mirror}
			client := y.steadyClient()
			y.commitsUnnoticed(tag)
			y.expectServed(client)
		}) {
			return
		}
	}
}

// TestServersWithABrokenChart: the chart still fails when all servers have it. The last server goes back.
func TestServersWithABrokenChart(t *testing.T) {
	for _, fault := range labtest.Some(1, []k3s.Fault{k3s.JobFails, k3s.RecordFails}) {
		t.Run(string(fault), func(t *testing.T) {
			x := newAddOnBox(t, k3s.AddOns{Chart: true}, lab.Options{Datastore: k3s.Etcd, Servers: 3}, overSSH, labtest.From, labtest.To)
			x.rollsBackBecauseOf(fault, labtest.To)
			versions := map[string]int{}
			for _, n := range x.servers {
				versions[strings.Fields(labtest.Must(t, n, k3s.Binary, "--version"))[2]]++
			}
			if versions[labtest.To] != 2 || versions[labtest.From] != 1 {
				t.Errorf("only the last server should have gone back: %v", versions)
			}
		})
	}
}

// rollsBackBecauseOf upgrades to a release with this fault, which shows only when the chart's job runs again. Belay must roll
// back, and name the add-on and the cause.
func (x *addOnBox) rollsBackBecauseOf(fault k3s.Fault, to string) {
	t := x.t
	t.Helper()
	x.setFault(to, fault)
	if fault == k3s.PodFails {
		x.hasShortDeadlines()
	}
	r := x.upgradesTruly(3, to)
	expectWords(t, causeOf(r), "traefik", map[k3s.Fault]string{
		k3s.JobFails:    "Error: UPGRADE FAILED: this chart refuses its own image",
		k3s.RecordFails: "the API refused an object of this chart",
		k3s.PodFails:    "pod",
	}[fault])
	if jobsRunAgain(r.Report) == 0 {
		t.Errorf("the report does not say that the job ran again: %s", r.Report.Notes)
	}
}

// TestPolicyBeyondTheTables: a policy on etcd follows its channel over three releases that Belay does not know. For the
// minor version that it does not know, it waits for an approval.
func TestPolicyBeyondTheTables(t *testing.T) {
	t.Parallel()
	const patch, minor = "v1.37.40+k3s1", "v1.38.0+k3s1"
	need(t, labtest.Unknown, patch, minor)
	u := newUnattended(t, labtest.To, lab.Options{Datastore: k3s.Etcd})
	u.stable.Store(labtest.Unknown)
	u.follows("channel: stable", atNight)
	day := 0
	ripens := func(tag string) {
		u.stable.Store(tag)
		u.setClock(u.at(day+1, 12))
		u.run(0, "tend") // sees the release for the first time
		day += 9
		u.setClock(u.at(day, 2))
	}
	for _, tag := range []string{labtest.Unknown, patch} {
		ripens(tag)
		u.passes(0, "up-to-date")
		u.runsVersion(tag)
	}
	life := u.life()
	ripens(minor)
	plan := u.passes(0, "needs-approval").Run
	u.keeps(life)
	u.run(0, "approve", plan)
	u.passes(0, "up-to-date")
	u.runsVersion(minor)
	u.tidy()
}

func (x *box) checkSavesAllNodes() {
	x.t.Helper()
	file := filepath.Join(x.t.TempDir(), "facts.json")
	x.run(0, "check", "--fail-on", "never", "--save-facts", file)
	var facts struct{ Nodes []struct{ Name string } }
	saved, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(saved, &facts)
	}
	if err != nil || len(facts.Nodes) != len(x.nodes()) {
		x.t.Errorf("the facts of %d nodes have %v: %v", len(x.nodes()), facts.Nodes, err)
	}
}

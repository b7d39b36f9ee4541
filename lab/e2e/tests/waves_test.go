package tests

import (
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// heldStart lets a start of K3s last while /root/hold is there.
const heldStart = "[Service]\nExecStartPre=/bin/sh -c 'while [ -e /root/hold ]; do sleep 0.2; done'\n"

// TestServerWithWaves: a1 fails late in its soak, while a4 and a5 are away. It goes back when one of them has returned, and a6 never
// begins.
func TestServerWithWaves(t *testing.T) {
	x := newBoxOver(t, lab.Options{Agents: 6}, overSSH)
	x.meets()
	failing, held := x.agents[0], x.agents[3:5]
	for _, agent := range held {
		if err := agent.PutString(t.Context(), k3s.UnitOf(agent)+".d/hold.conf", 0o644, heldStart); err != nil {
			t.Fatal(err)
		}
		labtest.Must(t, agent, "sh", "-ec", "systemctl daemon-reload; systemctl restart k3s-agent; touch /root/hold")
	}
	waitForAll(t, held)
	x.saysNo("is not an agent in this upgrade", "upgrade", "--to", labtest.To, "--canary", "site=office", "--dry-run")
	x.kubectl("label", "node", "a3", "site=office")
	upgrade := []string{"upgrade", "--to", labtest.To, "--soak", "40s", "--canary", "site=office", "--at-once", "34%"}
	x.run(0, append(upgrade, "--dry-run")...)
	p, err := x.b.Start(t.Context(), append(upgrade, "--yes")...)
	if err != nil {
		t.Fatal(err)
	}
	x.waitFor("", "intent", "a4.start", 8*time.Minute)
	x.waitFor("", "intent", "a5.start", time.Minute)
	labtest.Must(t, failing, "sh", "-ec", "systemctl kill --signal=KILL --kill-whom=main k3s-agent; systemctl restart k3s-agent")
	labtest.Until(t, time.Minute, "a1 to fail its soak", func() bool {
		return slices.ContainsFunc(x.journal(), func(r belay.Record) bool { return r.Event == "turn" })
	})
	for _, agent := range held {
		labtest.Must(t, agent, "rm", "/root/hold")
	}
	r, err := p.Wait()
	if err != nil {
		t.Fatal(err)
	}
	x.check(r, 3, "upgrade")
	expectResult(t, r.Report, "restored", "a1")
	t.Log(r.Report.Verdict)

	var stopped []string
	away := map[string]bool{}
	for _, record := range x.journal() {
		node, step, _ := strings.Cut(record.Step, ".")
		switch step = strings.TrimPrefix(step, "back."); {
		case record.Event == "intent" && step == "stop":
			away[node], stopped = true, append(stopped, node)
		case record.Event == "outcome" && (step == "gate" || record.Step == node+".back.start"):
			delete(away, node)
		}
		if len(away) > 2 {
			t.Fatalf("away at once: %v\n%s", away, x.story0())
		}
	}
	if len(stopped) != 7 || stopped[1] != "a3" || stopped[6] != "a1" {
		t.Errorf("stopped were %v", stopped)
	}
	for name, events := range map[string]string{"a1": "Began WentBack", "a2": "Began Committed", "a5": "Began Committed", "a6": ""} {
		version := labtest.From
		if strings.HasSuffix(events, "Committed") {
			version = labtest.To
		}
		told := x.kubectl("get", "events", "--field-selector", "source=belay,involvedObject.name="+name, "--sort-by=.firstTimestamp",
			"-o", "jsonpath={.items[*].reason}")
		if got := kubeletOf(x, name); got != version || strings.ReplaceAll(told, "Upgrade", "") != events {
			t.Errorf("%s runs %s, and has the events %q", name, got, told)
		}
	}
}

package tests

import (
	"os"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestClusterTroubles: an agent that cannot take part is named together with
// what to type, and nothing is touched. What a person wants, the run respects.
func TestClusterTroubles(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 2}, overSSH)
	_, others := labtest.Cluster(t, labtest.From, lab.Options{Agents: 1})
	if err := x.b.Meet(t.Context(), append(others, x.agents...)...); err != nil {
		t.Fatal(err)
	}
	life := x.life()

	c := x.b.Coordinator
	known, err := os.ReadFile(c.KnownHosts())
	if err != nil {
		t.Fatal(err)
	}
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ4mQkFvRWJvLFk5fuLr3mIrJ7pGmO3F2m7gVnAQkzWf other\n"
	var changed strings.Builder
	for line := range strings.Lines(string(known)) {
		if strings.HasPrefix(line, x.agents[0].Address+" ") {
			line = x.agents[0].Address + " " + key
		}
		changed.WriteString(line)
	}
	if err := c.Know(changed.String()); err != nil {
		t.Fatal(err)
	}
	x.refusesAgent("a1", "has changed", "ssh-keygen -R")
	if err := c.Know(string(known)); err != nil {
		t.Fatal(err)
	}
	x.refusesAgent("a1", "another cluster", "--host a1=", "--host", "a1=root@"+others[0].Address)
	if err := x.agents[1].PowerCut(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.refusesAgent("a2", "a2", "--without a2")
	if now := x.life(); now != life {
		t.Errorf("K3s of the server was touched: %s, then %s", life, now)
	}

	x.kubectl("cordon", "a1")
	p, err := x.b.Start(t.Context(), "upgrade", "--to", labtest.To, "--soak", "20s", "--without", "a2", "--yes")
	if err != nil {
		t.Fatal(err)
	}
	x.waitFor("", "intent", "a1.soak", 4*time.Minute)
	if err := p.Interrupt(t.Context()); err != nil {
		t.Fatal(err)
	}
	r, err := p.Wait()
	if err != nil {
		t.Fatal(err)
	}
	x.check(r, 3, "upgrade", "(Ctrl-C)")
	x.serves(labtest.To)
	if got := kubeletOf(x, "a1"); got != labtest.From {
		t.Errorf("a1 runs %s after Ctrl-C", got)
	}

	if err := x.agents[1].Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.kubectl("wait", "node/a2", "--for=condition=Ready", "--timeout=120s")
	x.run(0, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	x.allRun(labtest.To, labtest.To)
	if cordoned := x.kubectl("get", "node", "a1", "-o", "jsonpath={.spec.unschedulable}"); cordoned != "true" {
		t.Error("the cordon of a person is gone")
	}
}

// refusesAgent demands that an upgrade is refused before anything is touched.
func (x *box) refusesAgent(agent, says, hint string, options ...string) {
	x.t.Helper()
	r := x.run(1, append([]string{"upgrade", "--to", labtest.To, "--yes"}, options...)...)
	if !strings.Contains(r.Refusal, agent+": ") || !strings.Contains(r.Refusal, says) || !r.Says(hint) {
		x.t.Errorf("refused with %q\n%s", r.Refusal, r)
	}
}

package tests

import (
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/dns"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestSpareDNSIsNotLeftBehind interrupts upgrades while the second DNS pod runs.
func TestSpareDNSIsNotLeftBehind(t *testing.T) {
	t.Parallel()
	x := newAddOnBox(t, k3s.AddOns{DNS: true}, lab.Options{}, local, successiveTags...)
	x.fromTagToTag((*addOnBox).resumesAfterPowerLoss, (*addOnBox).resumesAfterKill, (*addOnBox).tendRemovesSparePods)
}

func (x *addOnBox) resumesAfterPowerLoss(from, to string) {
	t := x.t
	// After the start both the datastore and its stopped copy have the pod.
	p := x.runsWithSpareDNS(to, "outcome", "n1.start")
	if err := x.n.PowerCut(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, _ = p.Wait() // it died with the node
	x.boot()
	x.offer(x.mirror)
	x.resumesWithoutSpareDNS(from, to)
}

func (x *addOnBox) resumesAfterKill(from, to string) {
	t := x.t
	p := x.runsWithSpareDNS(to, "intent", "n1.soak")
	if err := p.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.check(x.waited(p), belay.Killed, "upgrade", "(killed)")
	x.resumesWithoutSpareDNS(from, to)
}

// TestDNSKeepsAnswering has the parts in which a client must not lose one query.
func TestDNSKeepsAnswering(t *testing.T) {
	t.Parallel()
	x := newAddOnBox(t, k3s.AddOns{DNS: true}, lab.Options{}, local, successiveTags...)
	x.fromTagToTag((*addOnBox).isKilledInTheExchange, (*addOnBox).imagesAreUnavailable)
}

// isKilledInTheExchange: Belay dies while CoreDNS' former pod is outside its ReplicaSet.
func (x *addOnBox) isKilledInTheExchange(from, to string) {
	t := x.t
	stop := dns.Visitor(t.Context(), x.n)
	p, err := x.b.Start(t.Context(), "upgrade", "--to", to, "--soak", "5s", "--yes")
	if err != nil {
		t.Fatal(err)
	}
	labtest.Until(t, 3*time.Minute, "the exchange to begin", func() bool {
		pods, _ := x.names("/api/v1/namespaces/kube-system/pods?labelSelector=upgrade.belay/former-hash")
		return pods != ""
	})
	if err := p.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.check(x.waited(p), belay.Killed, "upgrade", "(killed)")
	x.resumesWithoutSpareDNS(from, to)
	if visit := stop(); visit.Failed > 0 {
		t.Errorf("the visitor was not served: %s", visit)
	}
}

// tendRemovesSparePods: nobody resumes, so the watchdog rolls back. It has no API, so it starts `belay tend` for the pods.
func (x *addOnBox) tendRemovesSparePods(from, to string) {
	t := x.t
	p := x.runsWithSpareDNS(to, "outcome", "n1.start")
	if err := p.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.check(x.waited(p), belay.Killed, "upgrade", "(killed)")
	run := x.journal()[0].Run
	x.guarded(run)
	x.soonHasAddOns(from)
	labtest.Until(t, 2*time.Minute, "`belay tend` to remove the pod", func() bool {
		return strings.Contains(labtest.Must(t, x.n, "journalctl", "-u", "belay.service"), "removed Pod kube-system/belay-dns-"+run)
	})
	x.noSpareDNS()
}

// runsWithSpareDNS begins an upgrade, and returns when it has this record and the second DNS pod runs.
func (x *addOnBox) runsWithSpareDNS(tag, event, step string) *belay.Process {
	x.t.Helper()
	before, _ := x.b.LastRun(x.t.Context()) // fails as long as there is none
	p, err := x.b.Start(x.t.Context(), "upgrade", "--to", tag, "--soak", "8s", "--yes")
	if err != nil {
		x.t.Fatal(err)
	}
	x.waitFor(before, event, step, 4*time.Minute)
	if pods, err := x.spareDNS("--field-selector=status.phase=Running", "-l", "k8s-app=kube-dns"); pods == "" {
		x.t.Fatalf("no second DNS pod runs at the %s of %s: %v", event, step, err)
	}
	return p
}

func (x *box) waited(p *belay.Process) belay.Result {
	x.t.Helper()
	r, err := p.Wait()
	if err != nil {
		x.t.Fatal(err)
	}
	return r
}

// resumesWithoutSpareDNS takes either end of the run.
func (x *addOnBox) resumesWithoutSpareDNS(from, to string) {
	x.t.Helper()
	r, err := x.b.Run(x.t.Context(), "resume")
	if err != nil {
		x.t.Fatal(err)
	}
	now, code := from, 3
	if r.Report.State() == "committed" {
		now, code = to, 0
	}
	x.check(r, code, "resume")
	x.noSpareDNS()
	x.soonHasAddOns(now)
	x.runsVersion(now)
	x.tidy()
}

// TestSpareDNSWithACordonedAgent: the agent counts in CoreDNS' spread constraint, and takes no pod. So a second pod
// with CoreDNS' label on the server keeps the new one from being scheduled.
func TestSpareDNSWithACordonedAgent(t *testing.T) {
	t.Parallel()
	x := newAddOnBox(t, k3s.AddOns{DNS: true}, lab.Options{Agents: 1}, local, labtest.From, labtest.To)
	agent := x.agents[0].Name
	x.kubectl("cordon", agent)
	x.kubectl("delete", "pods", "-n", "kube-system", "-l", "k8s-app=kube-dns", "--field-selector=spec.nodeName="+agent)
	x.soonHasAddOns(labtest.From)

	x.run(0, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	if err := x.addOnsOf(labtest.To); err != nil {
		t.Errorf("the run has committed, but: %v", err)
	}
	x.noSpareDNS()
	x.allHave(labtest.To)
}

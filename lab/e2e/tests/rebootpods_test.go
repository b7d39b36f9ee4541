package tests

import (
	"testing"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestRebootMindsPods: a budget holds a reboot also without a drain, until somebody accepts the loss. CoreDNS leaves first.
func TestRebootMindsPods(t *testing.T) {
	t.Parallel()
	x := newAddOnBox(t, k3s.AddOns{DNS: true}, lab.Options{Agents: 1}, local, labtest.From)
	x.meets()
	x.applies(onEachNode)
	x.kubectl("wait", "deployment/web", "--for=jsonpath={.status.readyReplicas}=2", "--timeout=120s")
	x.webAllows(1) // the third pod has no node
	dns := func(verb string, more ...string) string {
		return x.kubectl(append([]string{verb, "pods", "-n", "kube-system", "-l", "k8s-app=kube-dns"}, more...)...)
	}
	x.kubectl("cordon", "n1")
	dns("delete")
	x.kubectl("rollout", "status", "-n", "kube-system", "deployment/coredns", "--timeout=120s")
	x.kubectl("uncordon", "n1")
	wentDown := bootsAgain(t, x.agents...)
	reboot := []string{"reboot", "--all", "--without", "n1", "--soak", "2s", "--yes"}

	x.hasShortDeadlines()
	held := x.run(3, reboot...).Report
	expectSystemChange(t, held, "a1", "unchanged", systemChange{})
	expectWords(t, held.End.Why, "PodDisruptionBudget web")
	x.expectCordoned("")

	x.b.Env = nil
	r := x.run(0, append(reboot, "--accept", "belay-budget-holds-node=closed at night@"+time.Now().AddDate(0, 0, 7).Format(time.DateOnly))...)
	expectWords(t, r.Stdout, "removed Pod kube-system/belay-moved-dns-")
	if down := wentDown(); down != "a1" {
		t.Errorf("down went: %s", down)
	}
	x.expectCordoned("")
	x.kubectl("rollout", "status", "-n", "kube-system", "deployment/coredns", "--timeout=10s")
}

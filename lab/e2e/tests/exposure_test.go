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
)

// TestChartThatDropsSourceRanges: the next chart reads the ranges under another name, and would open a private site to all.
func TestChartThatDropsSourceRanges(t *testing.T) {
	t.Parallel()
	const rule, office = "belay-chart-drops-access-limit", "192.0.2.0/24"
	const ranges = "loadBalancerSourceRanges: [" + office + "]"
	x := newAddOnBox(t, k3s.AddOns{Chart: true}, lab.Options{}, local, labtest.From, labtest.To)
	service := func() string {
		return x.kubectl("get", "service", "traefik", "-n", "kube-system", "-o", "jsonpath={.metadata.resourceVersion} {.spec.loadBalancerSourceRanges}")
	}
	x.setsValues("{service: {sessionAffinity: ClientIP, " + ranges + "}}")
	life := x.life()
	x.saysNo(rule, "plan", "--to", labtest.To)
	// Belay's tables do not know of sessionAffinity, so only the release's own chart can have told.
	expectWords(t, x.types("! belay plan --details --to "+labtest.To+" --mirror "+x.b.Mirror),
		"service.loadBalancerSourceRanges", "service.sessionAffinity")
	x.keeps(life)

	r := x.upgradesTruly(3, labtest.To, rule).Report
	noByGate(t, r, "posture", "traefik")
	expectWords(t, strings.Join(r.Next, "\n"), "belay-posture-service-traefik")
	expectWords(t, service(), office)

	// The lab's Services carry no traffic. But one that nobody has written to was never open, not even for a moment.
	x.setsValues("{service: {" + ranges + ", spec: {" + ranges + "}}}")
	private := service()
	x.upgradesTruly(0, labtest.To)
	x.hasAddOns(labtest.To)
	if now := service(); now != private || !strings.Contains(now, office) {
		t.Errorf("the Service's revision and ranges were %s, and are %s", private, now)
	}

	// On a busy machine the follow-up has other findings, so its exit code says nothing here.
	calm, err := x.b.Run(t.Context(), "check", "--since")
	if err != nil || calm.Refusal != "" || slices.Contains(rulesOf(t, calm.Stdout), "belay-since-wider-service") {
		t.Errorf("the Service is private, and a follow-up says: %v %s", err, clip(calm.Stdout, 1000))
	}
	x.setsValues("{service: {" + ranges + "}}")
	if rules := rulesOf(t, x.run(1, "check", "--since").Stdout); !slices.Contains(rules, "belay-since-wider-service") {
		t.Errorf("the Service is open to all now, and a follow-up finds only %v", rules)
	}
}

// setsValues returns when Helm has applied Traefik's chart with these values of the user.
func (x *addOnBox) setsValues(values string) {
	x.t.Helper()
	job := func() string { // empty while it is replaced
		out, _ := k3s.Kubectl(x.t.Context(), x.n, "get", "job", "helm-install-traefik", "-n", "kube-system", "-o",
			`jsonpath={.metadata.uid} {.status.conditions[?(@.type=="Complete")].status}`)
		return out
	}
	old, _, _ := strings.Cut(job(), " ")
	x.applies(fmt.Sprintf(`apiVersion: helm.cattle.io/v1
kind: HelmChartConfig
metadata: {name: traefik, namespace: kube-system}
spec: {valuesContent: %q}
`, values))
	labtest.Until(x.t, 2*time.Minute, "a job to apply the values", func() bool {
		now := job()
		return !strings.HasPrefix(now, old) && strings.Contains(now, "True")
	})
}

package tests

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// fragile is a Deployment whose only pod goes before the next one comes.
const fragile = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: web, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]
`

// TestWorseSinceTheUpgrade: after a good upgrade K3s dies once, and an
// application breaks. Belay names both, by itself and when it is asked, and then
// leaves nothing on the node that runs.
func TestWorseSinceTheUpgrade(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, "node")
	if err := x.n.PutString(t.Context(), "/root/web.yaml", 0o600, fragile); err != nil {
		t.Fatal(err)
	}
	x.kubectl("apply", "--validate=false", "-f", "/root/web.yaml")
	x.kubectl("rollout", "status", "-n", "shop", "deployment/web", "--timeout=60s")
	x.run(0, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes", "--follow-up", "45s,50s")
	calm, err := x.b.Run(t.Context(), "check", "--since")
	if err != nil {
		t.Fatal(err)
	}
	code := 0
	for _, rule := range rulesOf(t, calm.Stdout) {
		switch {
		case rule == "belay-since-shortage" && calm.Says("stalled on CPU"):
			code = 1 // A node sees the pressure of its host, where other tests run.
		case rule != "belay-since-new-errors":
			t.Errorf("nothing has happened yet, and belay check --since finds %s", rule)
		}
	}
	x.check(calm, code, "check", "--since")

	labtest.Must(t, x.n, "systemctl", "kill", "--signal=KILL", "--kill-whom=main", "k3s")
	labtest.Until(t, 60*time.Second, "K3s to be up again", func() bool {
		again, err := x.n.Must(t.Context(), "systemctl", "show", "-p", "NRestarts", "--value", "k3s")
		return err == nil && strings.TrimSpace(again) == "1" && k3s.Ready(t.Context(), x.n)
	})
	// Under K3s' own name, because a change by its owner would not count against the release.
	x.kubectl("patch", "-n", "shop", "deployment", "web", "--field-manager=k3s", "--type=json", "-p",
		`[{"op": "add", "path": "/spec/template/spec/containers/0/command", "value": ["exit", "1"]}]`)
	labtest.Until(t, 30*time.Second, "the application to break", func() bool {
		ready, err := k3s.Kubectl(t.Context(), x.n, "get", "-n", "shop", "deployment", "web", "-o", "jsonpath={.status.readyReplicas}")
		return err == nil && (ready == "" || ready == "0")
	})
	worse := x.run(1, "check", "--since")
	rules := rulesOf(t, worse.Stdout)
	for _, rule := range []string{"belay-since-k3s-restarts", "belay-since-lost-workloads"} {
		if !slices.Contains(rules, rule) {
			t.Errorf("belay check --since does not find %s, only %v", rule, rules)
		}
	}
	if !strings.Contains(worse.Stdout, "Deployment shop/web has 0 of 1 ready") {
		t.Errorf("it does not name the application: %s", clip(worse.Stdout, 2000))
	}

	labtest.Until(t, 90*time.Second, "the last follow-up", func() bool {
		left, err := x.n.Must(t.Context(), "sh", "-c", `systemctl list-units --all --no-legend 'belay*'; ls /etc/systemd/system | grep belay
			ls /etc/systemd/system/*.wants | grep belay; pgrep -x belay; true`)
		return err == nil && strings.TrimSpace(left) == ""
	})
	var report struct {
		FollowUps []struct {
			Worse []string `json:"worse"`
		} `json:"follow-ups"`
	}
	if err := json.Unmarshal([]byte(x.run(0, "report").Stdout), &report); err != nil {
		t.Fatal(err)
	}
	if len(report.FollowUps) == 0 || !strings.Contains(strings.Join(report.FollowUps[len(report.FollowUps)-1].Worse, " "), "shop/web") {
		t.Errorf("the follow-ups found %v", report.FollowUps)
	}
	x.tidy()
}

// rulesOf names the findings in the output of belay check.
func rulesOf(t *testing.T, output string) (rules []string) {
	t.Helper()
	var said struct {
		Findings []struct {
			Rule     string   `json:"rule"`
			Evidence []string `json:"evidence"`
		} `json:"findings"`
	}
	if err := json.Unmarshal([]byte(output), &said); err != nil {
		t.Fatalf("%v: %s", err, clip(output, 500))
	}
	for _, finding := range said.Findings {
		t.Logf("%s: %q", finding.Rule, finding.Evidence)
		rules = append(rules, finding.Rule)
	}
	return rules
}

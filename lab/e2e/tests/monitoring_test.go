package tests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

const monitoringDocs = "../../../docs/monitoring"

// monitoring finds a program of Debian's packages, which ./dev test unpacks.
func monitoring(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(cache.Dir(), "monitoring/usr/bin", name)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: ./dev test unpacks it", err)
	}
	return path
}

// TestAlertRules: promtool tries the alerts.
func TestAlertRules(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), monitoring(t, "promtool"), "test", "rules", filepath.Join(monitoringDocs, "alerts_test.yaml")).CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestPrometheus: Debian's Prometheus reads a node on which a bad release has
// failed. The alert fires, and every query of the dashboard has an answer.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, "node")
	if err := x.n.PutFile(t.Context(), monitoring(t, "prometheus-node-exporter"), "/usr/local/bin/node-exporter", 0o755); err != nil {
		t.Fatal(err)
	}
	textfiles := "/var/lib/prometheus/node-exporter"
	labtest.Must(t, x.n, "mkdir", "-p", textfiles)
	exporter, err := x.n.Start(t.Context(), "/usr/local/bin/node-exporter", "--collector.textfile.directory="+textfiles)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = exporter.Wait() }()

	good, err := release.Default().Binary(labtest.To)
	if err != nil {
		t.Fatal(err)
	}
	dir := release.Dir(t.TempDir())
	if err := bad.Make(bad.Spec{Kind: bad.NoStart, Tag: labtest.To}, good, dir); err != nil {
		t.Fatal(err)
	}
	x.offer(dir)
	x.run(3, "upgrade", "--to", labtest.To, "--soak", "1s", "--yes")
	if err := x.n.PutString(t.Context(), "/etc/belay/policy.yaml", 0o600, policyWith("version: "+labtest.To)); err != nil {
		t.Fatal(err)
	}
	x.run(0, "auto", "enable")
	x.run(0, "tend")

	ask := x.prometheus(t)
	labtest.Until(t, 60*time.Second, "the row of the cluster", func() bool {
		return strings.Contains(ask(`belay_cluster{policy="went-back", result="restored", version="`+labtest.From+`"}`), x.n.Name)
	})
	labtest.Until(t, 60*time.Second, "the alert", func() bool {
		return strings.Contains(ask(`ALERTS{alertname="K3sUpgradeWentBack", alertstate="firing"}`), x.n.Name)
	})
	for _, query := range dashboardQueries(t) {
		labtest.Until(t, 60*time.Second, "data for "+query, func() bool { return strings.Contains(ask(query), `"value"`) })
	}
}

// prometheus starts Prometheus on the host for this node, and returns how to ask it.
func (x *box) prometheus(t *testing.T) func(query string) string {
	t.Helper()
	dir := t.TempDir()
	rules, err := filepath.Abs(filepath.Join(monitoringDocs, "alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(`global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs:
  - job_name: node
    static_configs: [{targets: ["%s:9100"], labels: {instance: %s}}]
`, rules, x.n.Address, x.n.Name)
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	const address = "127.0.0.1:19090"
	log := &strings.Builder{}
	server := exec.CommandContext(t.Context(), monitoring(t, "prometheus"), "--config.file="+filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+address)
	server.Stderr = log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
		if t.Failed() {
			t.Logf("Prometheus: %s", clip(log.String(), 4000))
		}
	})
	return func(query string) string {
		answer, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(query))
		if err != nil {
			return ""
		}
		defer answer.Body.Close()
		var said json.RawMessage
		if json.NewDecoder(answer.Body).Decode(&said) != nil {
			return ""
		}
		return string(said)
	}
}

// dashboardQueries are those of all panels, and of the marks for upgrades.
func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(monitoringDocs, "dashboard.json"))
	if err != nil {
		t.Fatal(err)
	}
	type query struct {
		Expr string `json:"expr"`
	}
	var board struct {
		Panels []struct {
			Targets []query `json:"targets"`
		} `json:"panels"`
		Annotations struct {
			List []query `json:"list"`
		} `json:"annotations"`
	}
	if err := json.Unmarshal(text, &board); err != nil {
		t.Fatal(err)
	}
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	for _, mark := range board.Annotations.List {
		queries = append(queries, mark.Expr)
	}
	for i, query := range queries {
		queries[i] = strings.ReplaceAll(query, "$__rate_interval", "10s") // Grafana fills it in.
	}
	return queries
}

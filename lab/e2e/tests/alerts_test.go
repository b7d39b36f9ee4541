package tests

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

func (x *box) getsJq() {
	for _, file := range strings.Fields(onHost(x.t, "/", `echo /usr/bin/jq; ldd /usr/bin/jq | grep -o '/[^ ]*lib\(jq\|onig\)[^ ]*'`)) {
		x.copies(file, file)
	}
}

func (u *unattended) startsPrometheusAndAlertmanager() {
	t := u.t
	u.getsJq()
	root := filepath.Join(monitoring(t, "prometheus"), "../../..")
	for _, file := range strings.Fields(onHost(t, root, "ls usr/bin/prometheus{,-alertmanager} usr/share/prometheus/alertmanager/*.tmpl")) {
		u.copies(filepath.Join(root, file), "/"+file)
	}
	u.put("/root/alertmanager.yml", "{route: {receiver: nobody}, receivers: [{name: nobody}]}")
	u.put("/root/prometheus.yml", `{global: {evaluation_interval: 1s}, rule_files: [rules.yml],
  alerting: {alertmanagers: [{static_configs: [{targets: ["127.0.0.1:9093"]}]}]}}`)
	u.types("systemd-run -d -u alertmanager prometheus-alertmanager --config.file=alertmanager.yml --cluster.listen-address=",
		"systemd-run -d -u prometheus prometheus --config.file=prometheus.yml --rules.alert.resend-delay=1s")
}

func rulesWithCeph(expression string) string {
	return fmt.Sprintf(`groups: [{name: shop, rules: [
  {alert: CephHealthError, expr: %q}, {alert: KubePersistentVolumeFillingUp, expr: "vector(0) > 1"},
  {alert: KubeNodeNotReady, expr: vector(1), labels: {node: n1}}, {alert: KubeNodeNotReady, expr: vector(1), labels: {node: n10}},
  {alert: KubeNodeUnreachable, expr: vector(1), labels: {instance: "n1:9100"}}, {alert: DiskDies, expr: vector(1), labels: {node: n1}}]}]`, expression)
}

// TestAlertsInARun: an alert of Debian's Prometheus holds the upgrade. In the node's turn, Debian's Alertmanager silences its expected
// alerts, and no others.
func TestAlertsInARun(t *testing.T) {
	t.Parallel()
	const page, check, hook = "docs/manual/alerts.md", "/usr/share/belay/extras/check-alerts", "/usr/share/belay/hooks/silence-alerts"
	u := newUnattended(t, labtest.From, lab.Options{})
	u.copies(inRepository(t, "extras/check-alerts"), check)
	u.copies(inRepository(t, "hooks/silence-alerts"), hook)
	u.put("/root/rules.yml", rulesWithCeph("vector(1)"))
	u.startsPrometheusAndAlertmanager()
	here := strings.NewReplacer("monitoring.example.org", "127.0.0.1", "within: 3m", "within: 10s")
	u.put("/etc/belay/checks.yaml", here.Replace(blockOf(t, page, "## Hold")))
	u.types(here.Replace(blockOf(t, page, "## Silence")))
	soonPrints := func(command, words string) {
		t.Helper()
		labtest.Until(t, 2*time.Minute, words, func() bool { return strings.Contains(u.types(command+" || echo exit $?"), words) })
	}
	ask := check + " http://127.0.0.1:9090/ "
	soonPrints(ask+"cephhealtherror Typo", "CephHealthError is firing; Prometheus has no alert Typo\nexit 1")
	life := u.life()
	u.saysNo("CephHealthError is firing", "upgrade", labtest.To, "--yes")
	u.keeps(life)

	u.put("/root/rules.yml", rulesWithCeph("vector(0) > 1"))
	u.types("systemctl kill -s HUP prometheus")
	soonPrints(ask+"CephHealthError KubePersistentVolumeFillingUp", "none of these alerts is firing")
	const loud = `curl -s '127.0.0.1:9093/api/v2/alerts?silenced=false' | jq -r '[.[].labels | select(.node // .instance) | join(" ")] | sort | join(", ")'`
	const all = "DiskDies n1, KubeNodeNotReady n1, KubeNodeNotReady n10, KubeNodeUnreachable n1:9100"
	soonPrints(loud, all)
	u.put("/etc/belay/hooks.d/witness", "#!/bin/sh\n"+loud+" >/root/loud-$1\n")
	u.types("chmod +x /etc/belay/hooks.d/witness")
	u.run(0, "upgrade", labtest.To, "--soak", "1s", "--yes")
	const unexpected = "DiskDies n1, KubeNodeNotReady n10\n"
	if heard := u.types("cat loud-before loud-after", loud); heard != unexpected+unexpected+all {
		t.Errorf("before the stop, after the soak and after the run, people hear:\n%s", heard)
	}

	u.types("systemctl stop prometheus alertmanager")
	expectWords(t, u.types(ask+"CephHealthError || echo exit $?"), "Prometheus request failed", "exit 2")
	expectWords(t, u.types("HOOK_RUN=r HOOK_NODE=n1 ALERTMANAGER_URL=http://127.0.0.1:9093 "+hook+" before"), "may not be silenced")
}

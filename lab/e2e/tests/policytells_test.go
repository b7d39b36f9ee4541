package tests

import (
	"testing"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestPolicyIsNeverSilent: whoever watches from outside hears of each pass, of an alarm until its cause is gone, and of a wrong
// notify.yaml, which holds up no upgrade.
func TestPolicyIsNeverSilent(t *testing.T) {
	t.Parallel()
	u := newUnattended(t, labtest.From, lab.Options{})
	in := u.tells()
	u.types("sed -i /silent/d /etc/belay/notify.yaml", "mkdir -p /var/lib/prometheus/node-exporter")
	pings := func(good, bad int) {
		t.Helper()
		if g, b := len(in.of("/alive")), len(in.of("/alive/fail")); g != good || b != bad {
			t.Fatalf("%d good and %d bad pings, wanted %d and %d", g, b, good, bad)
		}
	}
	u.follows("version: " + labtest.From)
	expectWords(t, u.types("https_proxy=http://127.0.0.1:1 belay auto enable"), "https_proxy is set in this shell, but not for belay.timer")
	u.types("! systemctl show -p After belay.timer belay.service | grep time-sync || exit 1")
	u.passes(0, "up-to-date")
	u.passes(0, "up-to-date")
	pings(2, 0)

	u.put("/etc/belay/policy.yaml", policyWith("version: "+labtest.To, "window:"))
	expectWords(t, u.types("umask 077; belay tend || true", "cd /var/lib/prometheus/node-exporter", "stat -c %a belay-policy.prom", "cat belay-policy.prom"),
		"`window` needs a value", "\n644\n", `belay_policy{state="invalid",release=""} 1`)
	u.run(0, "backup")
	pings(2, 2)

	u.follows("version: " + labtest.To)
	u.types("echo '  - nfty: https://ntfy.sh/typo' >>/etc/belay/notify.yaml")
	u.passes(0, "up-to-date")
	u.runsVersion(labtest.To)
	expectWords(t, u.types("belay auto status"), "some recipients are not notified", "line 4")
	events := ""
	for _, one := range in.of("/hook/" + token) {
		events += one.Event + " " + one.State + "\n"
	}
	expectWords(t, events, "ended committed", "misconfigured")
	if len(in.of("/alive")) < 3 {
		t.Error("the upgrade has not ended the alarm")
	}
}

package tests

import (
	"os/exec"
	"slices"
	"testing"
	"time"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestWithoutPortForwards: a cluster with `AllowTcpForwarding no` is upgraded over SSH. The connection is cut in the
// server's soak, first for a moment and then for long, and neither takes the upgrade back.
func TestWithoutPortForwards(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 1}, overSSH)
	x.meets()
	for _, n := range x.nodes() {
		labtest.Must(t, n, "sh", "-ec", "echo AllowTcpForwarding no >/etc/ssh/sshd_config.d/forwards.conf; systemctl restart ssh")
	}
	forward := slices.Insert(x.n.SSH(), 1, "-v", "-W", "127.0.0.1:6443")
	said, _ := exec.CommandContext(t.Context(), forward[0], forward[1:]...).CombinedOutput()
	expectWords(t, string(said), "administratively prohibited")

	x.lives()
	x.run(0, "check", "--to", labtest.To)
	p, err := x.b.Start(t.Context(), "upgrade", "--to", labtest.To, "--soak", "30s", "--yes")
	if err != nil {
		t.Fatal(err)
	}
	x.waitFor("", "intent", "n1.soak", 4*time.Minute)
	const sessions = `$(ss -Htnp state established sport = :22 | grep -oP 'pid=\K\d+')`
	const logins = "journalctl -t sshd | grep -c 'Accepted publickey'"
	before := x.types(logins, "kill -KILL "+sessions)
	labtest.Until(t, time.Minute, "Belay to log in again", func() bool { return x.types(logins) != before })
	x.types("systemctl stop ssh", "kill -KILL "+sessions+" || true")
	r, err := p.Wait()
	if err != nil {
		t.Fatal(err)
	}
	x.check(r, 4, "upgrade", "(cut off)")
	expectWords(t, r.String(), "belay resume")

	x.types("systemctl start ssh")
	x.run(0, "resume")
	if j := x.journal(); j.Count("intent", "n1.stop") != 1 {
		t.Errorf("the run should only have gone forward:\n%s", j)
	}
	x.allRun(labtest.To, labtest.To)
	x.tidy()
	x.lostNoWrite()
	x.disconnected()
}

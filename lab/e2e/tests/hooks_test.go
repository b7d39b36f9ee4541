package tests

import (
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

const hooksDir = "/etc/belay/hooks.d/"

var shortUpgrade = []string{"upgrade", "--to", labtest.To, "--soak", "2s", "--yes"}

func (x *box) hasHook(name, script string) {
	x.t.Helper()
	x.shell("mkdir -p " + hooksDir)
	if err := x.n.PutString(x.t.Context(), hooksDir+name, 0o755, script); err != nil {
		x.t.Fatal(err)
	}
}

func (x *box) shell(script string) string {
	x.t.Helper()
	return labtest.Must(x.t, x.n, "sh", "-ec", script)
}

// hasFaultyHooks: a hook that is unsafe, fails or hangs leaves K3s its process. One
// that outlives Belay is waited for, and runs once.
func (x *box) hasFaultyHooks() {
	t := x.t
	life := x.life()
	x.hasHook("10-log", "#!/bin/sh\necho \"$1 $HOOK_OUTCOME $WORD\" >> /root/calls; cat > /root/input; echo logged $1\n")
	x.shell("echo WORD=set > " + hooksDir + "10-log.conf")

	x.hasHook("20-app", "#!/bin/sh\necho first; echo the till is open >&2; exit 7\n")
	x.shell("chmod o+w " + hooksDir + "20-app")
	expectWords(t, x.run(1, shortUpgrade...).Refusal, "20-app on n1", "users other than root")
	x.shell("chmod o-w " + hooksDir + "20-app")
	expectWords(t, x.run(3, shortUpgrade...).Report.End.Why, "20-app", "exited with code 7: the till is open")

	x.hasHook("20-app", "#!/bin/sh\n# belay-deadline: 2s\n[ $1 = after ] || exec sleep infinity\n")
	expectWords(t, x.run(3, shortUpgrade...).Report.End.Why, "20-app", "did not finish within 2s")
	if now := x.life(); now != life {
		t.Fatalf("K3s was touched: %s, and now %s", life, now)
	}

	x.shell("mkfifo /root/go; rm /root/calls")
	x.hasHook("20-app", "#!/bin/sh\n[ $1 = after ] || { echo app >> /root/calls; cat /root/go; }\n")
	p, err := x.b.Start(t.Context(), shortUpgrade...)
	if err != nil {
		t.Fatal(err)
	}
	labtest.Until(t, 3*time.Minute, "the hook to wait", func() bool { return strings.Contains(textOf(x.n, "/root/calls"), "app") })
	if err := p.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.check(x.waited(p), belay.Killed, "upgrade", "(killed)")
	x.shell("timeout 60 sh -c 'echo the till is closed > /root/go'")
	r := x.run(0, "resume")
	if calls := x.shell("cat /root/calls"); calls != "before  set\napp\nafter committed set" {
		t.Errorf("the calls were:\n%s", calls)
	}
	expectWords(t, x.shell("cat /root/input"), `"node":"n1"`, `"to":"`+labtest.To, `"outcome":"committed"`, `"servers":1`)
	expectWords(t, r.Stdout, "20-app on n1, before K3s stops: the till is closed", "10-log on n1, after the run: logged after")
}

// losesPowerInAHook: a node that returns to a snapshot meets the same state, so
// the upgrade must not go on.
func (x *box) losesPowerInAHook() {
	t := x.t
	defer x.shell("rm -f /root/calls " + hooksDir + "app")
	x.hasHook("app", "#!/bin/sh\necho $1 $HOOK_OUTCOME >> /root/calls; [ $1 = after ] || exec sleep infinity\n")
	p, err := x.b.Start(t.Context(), shortUpgrade...)
	if err != nil {
		t.Fatal(err)
	}
	labtest.Until(t, 3*time.Minute, "the hook to run", func() bool { return textOf(x.n, "/root/calls") != "" })
	if err := x.n.PowerCut(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, _ = p.Wait() // it died with the node
	x.boot()
	x.offer(release.Default())
	expectWords(t, x.run(3, "resume").Report.End.Why, "left no result")
	x.serves(labtest.From)
	if calls := x.shell("cat /root/calls"); calls != "before\nafter unchanged" {
		t.Errorf("the calls were:\n%s", calls)
	}
}

// TestHooks: whatever happens to a hook, K3s stays well.
func TestHooks(t *testing.T) {
	t.Parallel()
	newBoxOver(t, lab.Options{}, local).inTurn((*box).losesPowerInAHook, (*box).hasFaultyHooks)
}

package tests

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
)

// aptRepository installs version 1 of a package, and offers version 2 in a directory. Only the package `kernel` asks for a reboot.
const aptRepository = `mkdir -p /srv/repo; cd /srv/repo
for version in 1 2; do
	mkdir -p $0$version/DEBIAN; chmod 755 $0$version/DEBIAN
	printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: lab\nDescription: test\n' $0 $version > $0$version/DEBIAN/control
	[ $0$version != kernel2 ] || { printf '#!/bin/sh\ntouch /run/reboot-required\n' > $0$version/DEBIAN/postinst; chmod 755 $0$version/DEBIAN/postinst; }
	dpkg-deb -b $0$version $0$version.deb
done
dpkg -i ${0}1.deb
{ cat ${0}2/DEBIAN/control; echo "Filename: ./${0}2.deb"; echo "Size: $(stat -c %s ${0}2.deb)"; echo "SHA256: $(sha256sum ${0}2.deb | cut -c-64)"; } > Packages
rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/repo ./' > /etc/apt/sources.list`

// idleKured has the name of kured, and no pod.
const idleKured = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: kured, namespace: kube-system}, spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {nodeSelector: {none: such}, containers: [{name: kured, image: kured}]}}}}`

const kuredLock = "weave.works/kured-node-lock"

func hasUpdate(t *testing.T, n *node.Node, name string) {
	t.Helper()
	labtest.Must(t, n, "sh", "-ec", aptRepository, name)
	labtest.Must(t, n, "mkdir", "-p", hooksDir)
	if err := n.PutFile(t.Context(), "../../../hooks/update-apt", hooksDir+"update-apt", 0o755); err != nil {
		t.Fatal(err)
	}
}

func bootOf(t *testing.T, n *node.Node) string {
	t.Helper()
	return labtest.Must(t, n, "cat", "/proc/sys/kernel/random/boot_id")
}

// bootsAgain is the firmware of these nodes: a container that reboots only ends. The function returns who went down, in order.
func bootsAgain(t *testing.T, nodes ...*node.Node) func() string {
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	var down []string
	watching.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			for _, n := range nodes {
				if !n.Running() {
					down = append(down, n.Name)
					if err := n.Boot(t.Context()); err != nil {
						t.Error(err)
					}
				}
			}
		}
	})
	stop := func() string { cancel(); watching.Wait(); return strings.Join(down, " ") }
	t.Cleanup(func() { stop() })
	return stop
}

// rebootsItself types a command that ends with this machine, and waits until the timer has ended the run.
func (x *box) rebootsItself(args ...string) belay.Result {
	x.t.Helper()
	p, err := x.b.StartInSession(x.t.Context(), args...)
	if err != nil {
		x.t.Fatal(err)
	}
	r := x.waited(p)
	x.check(r, left, args...)
	expectWords(x.t, r.Stdout+r.Stderr, "n1 is rebooting", "belay watch")
	labtest.Until(x.t, 8*time.Minute, "the run to end by itself", func() bool {
		run, err := x.b.LastRun(x.t.Context())
		return err == nil && textOf(x.n, belay.RunDir(run)+"/report.json") != ""
	})
	return x.run(0, "report")
}

func (x *box) lockOfKured() string {
	return x.kubectl("-n", "kube-system", "get", "ds", "kured", "-o", "jsonpath={.metadata.annotations}")
}

// TestRebootOfOneServer: Belay runs on the only node. An update that fails reboots nothing, and kured's turn comes first.
func TestRebootOfOneServer(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, local)
	boot, update := bootOf(t, x.n), []string{"reboot", "--update", "--soak", "2s", "--yes"}
	x.shell(`mkdir -p /etc/belay; umask 77; echo 'notify: [{command: "tee -a /root/told"}]' > /etc/belay/notify.yaml`)
	expectWords(t, x.run(0, "reboot", "--yes").Stdout, "no node requires a reboot")
	expectWords(t, x.run(1, update...).Refusal, "no hook", "updates the system on n1")

	hasUpdate(t, x.n, "kernel")
	x.applies(idleKured)
	x.kubectl("-n", "kube-system", "annotate", "ds", "kured", kuredLock+`={"nodeID":"n1"}`)
	p, err := x.b.Start(t.Context(), update...)
	if err != nil {
		t.Fatal(err)
	}
	x.waitFor("", "intent", "n1.kured", 3*time.Minute)
	if err := p.Interrupt(t.Context()); err != nil {
		t.Fatal(err)
	}
	expectWords(t, x.waited(p).Stdout, "kured is rebooting n1")
	x.kubectl("-n", "kube-system", "annotate", "ds", "kured", kuredLock+"-")

	x.hasHook("lock", "#!/bin/sh\nk3s kubectl -n kube-system get ds kured -o jsonpath={.metadata.annotations} > /root/lock-$1\n")
	x.shell("mv /srv/repo /srv/away; echo UPDATE_RETRY_SECONDS=0 > " + hooksDir + "update-apt.conf")
	failed := x.run(3, update...).Report
	expectSystemChange(t, failed, "n1", "unchanged", systemChange{})
	expectWords(t, failed.Step("n1.update").Says, "apt could not update its package lists")
	x.shell("mv /srv/away /srv/repo; rm /root/told")
	if now := bootOf(t, x.n); now != boot {
		t.Fatal("it has rebooted after a failed update")
	}

	wentDown := bootsAgain(t, x.n)
	r := x.rebootsItself(update...).Report
	expectSystemChange(t, r, "n1", "committed", systemChange{updated: true, rebooted: true})
	expectWords(t, string(r.JSON), "Packages updated: 1 (kernel)") // from the hook
	if down := wentDown(); down != "n1" {
		t.Errorf("down went: %s", down)
	}
	expectWords(t, x.shell("cat /root/lock-before /root/lock-after"), "belay:")
	if lock := x.lockOfKured(); strings.Contains(lock, kuredLock) {
		t.Errorf("kured's lock is left: %s", lock)
	}
	if told := x.shell("sed -n 's/^Belay: //p' /root/told"); told != "run succeeded" {
		t.Errorf("people were told: %s", x.shell("cat /root/told"))
	}
	x.serves(labtest.From)
	x.tidy()
}

// rebootsAllServers: the command is typed on one of three, and a client that knows all does not notice.
func (x *box) rebootsAllServers() {
	t := x.t
	client, wentDown := x.steadyClient(), bootsAgain(t, x.servers...)
	expectResult(t, x.rebootsItself("reboot", "--all", "--soak", "5s", "--yes").Report, "committed", "n1", "n2", "n3")
	x.expectServed(client)
	if down := wentDown(); down != "n2 n3 n1" && down != "n3 n2 n1" {
		t.Errorf("down went: %s", down)
	}
	x.allHave(labtest.From)
}

// TestNodeStaysDown: no other node begins. Afterwards a node whose update needs no reboot is neither drained nor rebooted.
func TestNodeStaysDown(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 2}, local)
	x.meets()
	x.hasShortDeadlines()
	x.shell(`mkdir -p /etc/belay; umask 77; echo 'notify: [{command: "tee -a /root/told"}]' > /etc/belay/notify.yaml`)
	for _, n := range x.agents {
		labtest.Must(t, n, "touch", "/run/reboot-required")
	}
	r := x.run(4, "reboot", "--drain", "--soak", "2s", "--yes")
	expectSystemChange(t, r.Report, "a1", "needs-human", systemChange{})
	expectNotReached(t, r.Report, "a2.drain")
	expectWords(t, x.shell("cat /root/told"), "a1 needs manual intervention. It did not come up")
	if x.agents[0].Running() || !x.agents[1].Running() {
		t.Fatal("only a1 should be down")
	}
	x.run(0, "abandon", "--dry-run") // the node may be gone for good
	if err := x.agents[0].Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	r = x.run(3, "resume")
	expectResult(t, r.Report, "committed", "a1")
	expectResult(t, r.Report, "unchanged", "a2")
	x.expectCordoned("")

	x.b.Env = nil
	hasUpdate(t, x.agents[0], "editor")
	hasUpdate(t, x.agents[1], "editor")
	wentDown := bootsAgain(t, x.agents...)
	r = x.run(0, "reboot", "--update", "--drain", "--without", "n1", "--soak", "2s", "--yes")
	expectSystemChange(t, r.Report, "a1", "committed", systemChange{updated: true})
	expectSystemChange(t, r.Report, "a2", "committed", systemChange{updated: true, rebooted: true})
	if drain := r.Report.Step("a1.drain"); !drain.Proof().Needless {
		t.Errorf("a1 was drained: %+v", drain)
	}
	if down := wentDown(); down != "a2" {
		t.Errorf("down went: %s", down)
	}
	x.expectCordoned("")
}

// TestPolicyReboots: only in the window, once in it, and with the policy's drain.
func TestPolicyReboots(t *testing.T) {
	t.Parallel()
	u := newUnattended(t, labtest.From, lab.Options{Agents: 1})
	u.meets()
	agent := u.agents[0]
	wentDown := bootsAgain(t, agent)
	labtest.Must(t, agent, "touch", "/run/reboot-required")
	u.follows("version: "+labtest.From, atNight, "reboot: true", "update: true", "drain: 2m", "without: [n1]")
	u.setClock(u.at(1, 1))
	u.passes(0, "up-to-date")
	u.setClock(u.at(1, 2))
	u.passes(0, "blocked", "no hook")
	u.setClock(u.at(1, 9))
	u.passes(0, "blocked", "no hook")
	hasUpdate(t, agent, "editor")
	u.setClock(u.at(2, 2))
	u.passes(0, "up-to-date")
	r := u.run(0, "report").Report
	expectSystemChange(t, r, "a1", "committed", systemChange{updated: true, rebooted: true})
	if drain := r.Step("a1.drain"); drain.State != "done" || drain.Proof().Needless {
		t.Errorf("a1 was not drained: %+v", drain)
	}
	u.setClock(u.at(2, 4))
	u.passes(0, "up-to-date")
	if down := wentDown(); down != "a1" || len(u.runs()) != 1 {
		t.Errorf("down went %s, in the runs %v", down, u.runs())
	}
}

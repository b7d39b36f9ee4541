package tests

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
	"belay.dev/lab/e2e/root"
)

// TestSeparateRights: one key plans, one approves, one applies, and journald on the nodes knows of it.
func TestSeparateRights(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 1}, overSSH)
	x.meets()
	dir, nodes := t.TempDir(), []*node.Node{x.n, x.agents[0]}
	at := func(name string) string { return filepath.Join(dir, name) }
	onHost(t, dir, "for key in planner anna other; do ssh-keygen -q -t ed25519 -N '' -f $key; done")
	for _, n := range nodes {
		if _, err := belay.Install(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		labtest.Must(t, n, "sh", "-ec", `echo "restrict,command=\"$1 plan\" $2" >> /root/.ssh/authorized_keys
			mkdir -p /etc/belay; echo "anna@example $3" > /etc/belay/approvers`,
			"keys", belay.Helper, onHost(t, dir, "cat planner.pub"), onHost(t, dir, "cat anna.pub"))
	}
	logsInWith := func(key string) {
		onHost(t, x.b.Coordinator.Dir, `sed -i "s|IdentityFile .*|IdentityFile $1|" ssh_config`, key)
	}

	logsInWith(at("planner"))
	life, markers := x.life(), x.plantMarkers()
	x.run(0, "status")
	x.run(0, "check", labtest.To, "--save-facts", at("facts.json"))
	x.run(0, "plan", labtest.To, "--soak", "2s", "-o", at("plan.yaml"))
	for _, command := range [][]string{{"apply", at("plan.yaml")}, {"backup"}} {
		x.saysNo("may only check, plan and show the status", command...)
	}
	x.saysNo("may only check, plan and show the status", "prune", "--yes")
	if n := hits(t, markers, dir); n != 0 || x.life() != life {
		t.Fatalf("the planner has got %d secrets, or has restarted K3s", n)
	}

	logsInWith(root.SSHKey())
	x.saysNo("has not been approved", "apply", at("plan.yaml"))
	x.run(0, "approve", at("plan.yaml"), "--key", at("other"))
	x.saysNo("no key in /etc/belay/approvers has signed", "apply", at("plan.yaml"))
	x.run(0, "approve", at("plan.yaml"), "--key", at("anna"))
	run := x.run(0, "apply", at("plan.yaml")).Report.Run
	x.allRun(labtest.To, labtest.To)
	x.auditFindsARewrite(run, nodes)

	back := []string{"rollback", run, "--soak", "2s"}
	x.run(0, append(back, "--discard-writes-since", sinceOf(x.run(1, back...)))...)
	x.allRun(labtest.From, labtest.From)
	x.saysNo("run "+run+" has already used the approval", "upgrade", labtest.To, "--yes", "--approval", at("plan.yaml.approval"))
}

// auditFindsARewrite changes the times in the agent's journal and makes its chain anew, as root could.
func (x *box) auditFindsARewrite(run string, nodes []*node.Node) {
	x.t.Helper()
	t, export := x.t, ""
	for _, n := range nodes {
		export += labtest.Must(t, n, "journalctl", "-t", "belay-audit", "-o", "json") + "\n"
	}
	for _, field := range []string{"event=intent step=a1.swap user=root@", " approver=anna@example plan=sha256:"} {
		if !strings.Contains(export, field) {
			t.Fatalf("the audit trail lacks %q:\n%s", field, clip(export, 3000))
		}
	}
	file := filepath.Join(t.TempDir(), "export.json")
	if err := os.WriteFile(file, []byte(export), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, r := range []belay.Result{x.run(0, "journal", "verify", run), x.run(0, "journal", "verify", run, "--audit", file)} {
		if strings.Count(r.Stdout, `"confirmed"`) < len(nodes) {
			t.Fatalf("the audit trail does not confirm the journals:\n%s", r)
		}
	}
	agent, path := nodes[1], belay.NodeState+"/runs/"+run+"/journal"
	journal := labtest.Must(t, agent, "cat", path)
	if err := agent.PutString(t.Context(), path, 0o600, chained(strings.ReplaceAll(journal, `"wall":1`, `"wall":2`))); err != nil {
		t.Fatal(err)
	}
	x.saysNo(`"rewritten"`, "journal", "verify", run)
	labtest.Must(t, agent, "sh", "-c", "journalctl --rotate; journalctl --vacuum-files=1; rm -f /var/log/journal/*/*@* /run/log/journal/*/*@*")
	x.run(0, "journal", "verify", run)
	x.saysNo(`"rewritten"`, "journal", "verify", run, "--audit", file)
	labtest.Must(t, agent, "rm", path)
	x.saysNo("The journal on a1 is missing", "journal", "verify", run, "--audit", file)
	if err := agent.PutString(t.Context(), path, 0o600, chained(journal)); err != nil {
		t.Fatal(err)
	}
}

// chained gives the records of a journal new lengths, checksums and hashes.
func chained(journal string) string {
	whole, previous := "", strings.Repeat("0", 64)
	for i, line := range strings.Split(strings.TrimSpace(journal), "\n") {
		rest := fmt.Sprintf("%d %s %s", i+1, previous, strings.SplitN(line, " ", 5)[4])
		line = fmt.Sprintf("%06d %08x %s", len(rest), crc32.Checksum([]byte(rest), crc32.MakeTable(crc32.Castagnoli)), rest)
		whole, previous = whole+line+"\n", fmt.Sprintf("%x", sha256.Sum256([]byte(line)))
	}
	return whole
}

// asksASecondWitness: a mirror has replaced the binary together with its sum.
func (x *box) asksASecondWitness() {
	t := x.t
	dir, honest := t.TempDir(), string(release.Default())
	at := func(name string) string { return filepath.Join(dir, name) }
	digest := onHost(t, dir, `mkdir -p "mirror/$2"; cd "mirror/$2"; cp "$1/$2/k3s" .; echo >> k3s
		sha256sum k3s | tee sha256sum-amd64.txt | cut -c-64`, honest, labtest.To)
	x.b.Mirror = at("mirror")
	plan := []string{"plan", labtest.To, "--witness", honest, "-o", at("plan.yaml")}
	x.saysNo("contradicts", plan...)
	if cached := onHost(t, dir, `find "$1" -name backups -prune -o -name 'k3s*' -print 2>/dev/null; true`, x.b.Coordinator.Dir); cached != "" {
		t.Errorf("downloaded all the same: %s", cached)
	}
	x.run(0, append(plan, "--sha256", digest)...)

	onHost(t, dir, "minisign -G -W -p own.pub -s own.key; minisign -G -W -p other.pub -s other.key")
	withKey := append(plan[:len(plan):len(plan)], "--release-key", at("own.pub"))
	x.saysNo("there is no such file", withKey...)
	onHost(t, dir, "minisign -S -s other.key -m mirror/*/sha256sum-amd64.txt")
	x.saysNo("made with another key", withKey...)
	onHost(t, dir, "minisign -S -s own.key -m mirror/*/sha256sum-amd64.txt")
	x.run(0, withKey...)

	// A planner who has asked no witness does not get the binary past those who do.
	x.run(0, "plan", labtest.To, "-o", at("plan.yaml"))
	onHost(t, dir, "ssh-keygen -q -t ed25519 -N '' -f anna")
	x.saysNo("contradicts", "approve", at("plan.yaml"), "--key", at("anna"), "--witness", honest)
	x.saysNo("contradicts", "apply", at("plan.yaml"), "--dry-run", "--witness", honest)
	x.saysNo("does not encrypt the backup to the keys", "apply", at("plan.yaml"), "--dry-run", "--encrypt-to", onHost(t, dir, "age-keygen | age-keygen -y"))
	x.saysNo("made with another key", "apply", at("plan.yaml"), "--dry-run", "--release-key", at("other.pub"))
}

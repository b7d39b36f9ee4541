package tests

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// cloneTime is how long a test waits for a step on a clone, which gives way to everything else.
const cloneTime = 10 * time.Minute

// webhooks has one that the new version's roles would meet, one that may fail,
// and one for something else. None of them answers.
const webhooks = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: policy}
webhooks:
- &hook
  name: policy.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  namespaceSelector: {matchLabels: {policed: always}}
  clientConfig: {service: {namespace: shop, name: policy}}
  rules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: ["*"], scope: Cluster}]
- {<<: *hook, name: lenient.example.com, failurePolicy: Ignore}
- {<<: *hook, name: other.example.com, rules: [{apiGroups: [apps], apiVersions: ["*"], resources: [statefulsets], operations: ["*"]}]}
`

// withoutPods are two APIs that need a pod: one like that of metrics-server, and
// a kind whose preferred version needs a webhook.
const withoutPods = `apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.metrics.example.com}
spec: {group: metrics.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 100, service: {namespace: shop, name: metrics}}
---
` + widgets + `  - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object}}}
  conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: shop, name: convert}}}}
`

const widgets = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {plural: widgets, kind: Widget}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
`

func (x *box) applies(manifest string) {
	x.t.Helper()
	if err := x.n.PutString(x.t.Context(), "/root/more.yaml", 0o600, manifest); err != nil {
		x.t.Fatal(err)
	}
	x.kubectl("apply", "--validate=false", "-f", "/root/more.yaml")
}

func (x *box) hasAWidget() {
	x.t.Helper()
	x.applies(widgets)
	labtest.Until(x.t, time.Minute, "widgets to be served", func() bool {
		_, err := k3s.Kubectl(x.t.Context(), x.n, "get", "widgets")
		return err == nil
	})
	x.applies("apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: first}\n")
}

// rehearsalHolds runs a rehearsal or a drill that must hold and leave nothing.
func (x *box) rehearsalHolds(args ...string) *belay.Report {
	x.t.Helper()
	r := x.run(0, args...).Report
	found := r.Rehearsal
	if found.Outcome != "held" || found.Objects.Stored < 100 || args[0] == "rehearse" && found.Objects.Served != found.Objects.Stored {
		x.t.Errorf("it should hold, with all objects: %+v", found)
	}
	for _, f := range r.Findings {
		if f.Severity == "block" {
			x.t.Errorf("%s blocks: %v", f.Rule, f.Evidence)
		}
	}
	if !slices.ContainsFunc(r.Gates, func(g belay.GateReport) bool { return g.Back && g.Name == "objects" && g.Verdict == "yes" }) {
		x.t.Errorf("the objects were not compared after the way back: %+v", r.Gates)
	}
	x.noClone()
	return r
}

// TestRehearsal: the live cluster notices nothing of a rehearsal, not even of a
// release that reaches out for it. The next upgrade knows the result. The server has
// Debian 13, where an enabled timer must not be taken for an edited unit of K3s.
func TestRehearsal(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{DiskMB: cloneDisk, Debian13: canHaveDebian13()}, local)
	x.applies(webhooks)
	places, arrived := x.baits()
	x.offerBad(bad.Spec{Kind: bad.ReachesOut, Tag: labtest.To, Key: strings.Join(places, ",")})
	checks := x.asks(
		`{name: till, object: {apiVersion: apps/v1, kind: Deployment, namespace: shop, name: till}, expr: "spec.replicas == 2"}`,
		`{name: writes, clone: true, command: [k3s, kubectl, label, namespace, shop, rehearsed=yes, --overwrite]}`,
		`{name: never, clone: true, within: 1s, command: ["false"]}`,
		`{name: live only, command: [touch, /root/asked]}`)
	life := x.life()
	x.witness()
	x.enablesATimer()
	x.run(0, "check", "--to", labtest.To)
	r := x.rehearsalHolds("rehearse", "--to", labtest.To, "--soak", "1s", "--checks", checks)
	x.judgeReport(r, oracle.Truth{})
	x.judge(oracle.Cut{}, nil, false)
	if n := oracle.Tally(x.story); n[oracle.Refused] > 0 || x.life() != life {
		t.Errorf("the live K3s was disturbed: writes %v, %s and now %s", n, life, x.life())
	}
	x.dismiss()
	x.tidy()
	if labels := x.kubectl("get", "namespace", "shop", "--show-labels"); strings.Contains(labels, "rehearsed") {
		t.Errorf("a check wrote to the live cluster: %s", labels)
	}
	labtest.Must(t, x.n, "test", "!", "-e", "/root/asked")
	if notes := r.Rehearsal.Notes; len(notes) != 1 || !strings.Contains(notes[0], "check never") {
		t.Errorf("only the check that always fails is a note: %q", notes)
	}

	log := x.run(0, "logs", r.Run).Stdout
	if missed := strings.Count(log, "lab-fault: missed"); missed != len(places) || arrived.Load() != 0 {
		t.Errorf("the release missed %d of %q, and %d attempts arrived", missed, places, arrived.Load())
	}
	if out := labtest.Must(t, x.n, x.b.Mirror+"/"+labtest.To+"/k3s", "reach"); strings.Count(out, "reached") != len(places) {
		t.Errorf("outside of a clone it reaches everything:\n%s", out)
	}

	if labtest.From[:5] != labtest.To[:5] { // only another minor has other roles
		var asked []string
		for _, f := range r.Findings {
			if f.Rule == "belay-rehearsal-webhook" {
				asked = f.Evidence
			}
		}
		if len(asked) != 1 || !strings.HasPrefix(asked[0], "policy.example.com: ") || len(r.Rehearsal.Objects.Rights) == 0 {
			t.Errorf("one webhook meets the new roles: %q, %+v", asked, r.Rehearsal.Objects)
		}
	}
	x.kubectl("delete", "validatingwebhookconfiguration", "policy") // the live one is still there

	x.lives()
	x.enablesATimer()
	if up := x.run(0, "upgrade", "--to", labtest.To, "--soak", "1s", "--yes"); up.Report.RehearsedStart == "" {
		t.Errorf("the report of the upgrade lacks the rehearsed start: %s", clip(up.Stdout, 500))
	}
	x.enablesATimer()
	x.editedUnitBlocks()
	x.lostNoWrite()
}

// baits returns places of the live server and of the lab for a release that
// reaches out, and the count of connections at those where the test listens.
func (x *box) baits() ([]string, *atomic.Int32) {
	x.t.Helper()
	leader, err := x.n.Leader()
	if err != nil {
		x.t.Fatal(err)
	}
	var arrived atomic.Int32
	listen := func(network, address string) string {
		l, err := net.Listen(network, address)
		if err != nil {
			x.t.Fatal(err)
		}
		x.t.Cleanup(func() { _ = l.Close() })
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				arrived.Add(1)
				_ = conn.Close()
			}
		}()
		return l.Addr().String()
	}
	listen("unix", fmt.Sprintf("/proc/%d/root/run/bait.sock", leader))
	const db = k3s.DataDir + "/server/db/"
	labtest.Must(x.t, x.n, "touch", db+"live") // no backup has it
	return []string{
		"tcp=127.0.0.1:6443", fmt.Sprintf("tcp=%s:6443", x.n.Address), "tcp=" + listen("tcp", fmt.Sprintf("%s:0", x.n.Gateway)),
		"unix=/run/bait.sock", "file=" + db + "live", "file=/proc/1/root" + db + "state.db",
	}, &arrived
}

// TestRehearsalOfEtcd: over SSH, to the next build of a release. The
// server is also drilled, and boots a backup.
func TestRehearsalOfEtcd(t *testing.T) {
	t.Parallel()
	from, to := labtest.To, "v1.36.3+k3s2"
	if release.Real() {
		from, to = labtest.From, labtest.To
	}
	x := newBoxOf(t, from, lab.Options{Datastore: k3s.Etcd, DiskMB: cloneDisk}, overSSH)
	x.bootsItsBackup()
	x.hasCopy(x.journal()[0].Run) // with the receipt that says so
	x.hasAWidget()
	x.applies(withoutPods)
	life := x.life()
	if notes := x.rehearsalHolds("rehearse", "--to", to, "--soak", "1s").Rehearsal.Notes; len(notes) > 0 {
		t.Errorf("every kind can be compared: %q", notes)
	}
	x.rehearsalHolds("drill")
	if x.life() != life {
		t.Error("the clone restarted the live K3s")
	}
	x.tidy()
}

// rehearsesAsOneOfThree: one of three members goes on alone in the clone.
func (x *box) rehearsesAsOneOfThree() {
	x.rehearsalHolds("rehearse", "--to", labtest.To, "--soak", "1s")
}

// TestRehearsalNamesTheCause: each bad release fails on the clone, and then
// blocks the upgrade until the configuration changes.
func TestRehearsalNamesTheCause(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{DiskMB: cloneDisk}, local)
	x.hasAWidget()
	life := x.life()
	onlyOld := `{name: stock, clone: true, within: 15s, command: [sh, -c, "k3s kubectl get --raw /version | grep -F ` + labtest.From + `"]}`
	for _, row := range labtest.Some(1, []struct {
		spec         bad.Spec
		words, check string
	}{
		{spec: bad.Spec{Kind: bad.RefusesFlag, Key: "gone-flag"}, words: "unknown flag: --gone-flag"},
		{spec: bad.Spec{Kind: bad.CannotDecode, Key: "widgets.example.com"}, words: "widgets.example.com (1 stored)"},
		{spec: bad.Spec{Kind: bad.Works}, check: onlyOld, words: "health check checks: Application check failed: stock: exit code 1"},
		{spec: bad.Spec{Kind: bad.NoStart}, words: "this release does not start"},
		{spec: bad.Spec{Kind: bad.RefusesKey, Key: "disable-helm-controller"}, words: "-disable-helm-controller"},
		{spec: bad.Spec{Kind: bad.EmptyDatastore}, words: "the UID of kube-system changed"},
		{spec: bad.Spec{Kind: bad.DiesAfter, After: 12 * time.Second}, words: "killed by a signal"},
		{spec: bad.Spec{Kind: bad.NeverReady}, words: "did not become ready in time"},
	}) {
		t.Run(string(row.spec.Kind), func(t *testing.T) {
			y := x.on(t)
			row.spec.Tag = labtest.To
			y.offerBad(row.spec)
			args := []string{"rehearse", "--to", labtest.To}
			if row.check != "" {
				args = append(args, "--checks", y.asks(row.check))
			}
			r := y.run(1, args...)
			if r.Report.State() != "restored" || r.Report.Rehearsal.Outcome != "failed" || !strings.Contains(r.Report.Verdict, row.words) {
				t.Fatalf("it should fail with %q and go back: %s", row.words, clip(r.String(), 3000))
			}
			t.Log(r.Report.Verdict)
			y.noClone()
		})
	}
	// The last bad release is still on offer: a rehearsal speaks only of the binary that it has tried.
	if r := x.run(1, "upgrade", "--to", labtest.To, "--yes"); !r.Says("belay-rehearsal-failed") {
		t.Errorf("the rehearsal should block the upgrade: %s", r)
	}
	labtest.Must(t, x.n, "sh", "-c", "echo 'debug: false' >>/etc/rancher/k3s/config.yaml")
	if r := x.run(0, "check", "--to", labtest.To, "--fail-on", "never"); r.Says("belay-rehearsal-failed") {
		t.Error("a rehearsal with another configuration still blocks")
	}
	if x.life() != life {
		t.Error("the live K3s was restarted")
	}
}

// TestRehearsalStays: the clone is a staging API until it is halted. A machine has one clone at a time.
func TestRehearsalStays(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{DiskMB: cloneDisk}, local)
	// The live data directory has the programs of the target already, as after an upgrade that went back.
	labtest.Must(t, x.n, "sh", "-ec", `K3S_DATA_DIR=/root/unpacked "$0" kubectl version --client
		mv "$(readlink /root/unpacked/data/current)" `+k3s.DataDir+"/data", x.b.Mirror+"/"+labtest.To+"/k3s")
	p, said := x.rehearsesUntil(`KUBECONFIG=[/a-z0-9]+`, "--stay")
	if version := labtest.Must(t, x.n, "env", said, k3s.Binary, "kubectl", "get", "--raw", "/version"); !strings.Contains(version, labtest.To) {
		t.Errorf("%s leads to %s", said, version)
	}
	if r := x.run(1, "drill"); !r.Says("is running a clone on this machine") {
		t.Errorf("a second clone: %s", r)
	}
	x.run(0, "halt")
	if r, err := p.Wait(); err != nil || r.Code != 0 {
		t.Errorf("after the halt: %v, %s", err, clip(r.String(), 3000))
	}
	x.noClone()
}

// rehearsesUntil begins a rehearsal, and returns what matches the pattern as soon as its journal has that.
func (x *box) rehearsesUntil(pattern string, args ...string) (p *belay.Process, found string) {
	x.t.Helper()
	labtest.Must(x.t, x.n, "rm", "-rf", belay.State+"/rehearsals")
	p, err := x.b.Start(x.t.Context(), append([]string{"rehearse", "--to", labtest.To, "--soak", "3s"}, args...)...)
	if err != nil {
		x.t.Fatal(err)
	}
	wanted := regexp.MustCompile(pattern)
	labtest.Until(x.t, cloneTime, pattern+" in the journal", func() bool {
		journal := textOf(x.n, belay.State+"/rehearsals/runs/*/journal")
		if found = wanted.FindString(journal); found == "" && strings.Contains(journal, `"ev":"end"`) {
			x.t.Fatalf("the rehearsal ended before %s:\n%s", pattern, journal)
		}
		return found != ""
	})
	return p, found
}

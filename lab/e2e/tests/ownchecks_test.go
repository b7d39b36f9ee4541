package tests

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

// ownCheck is a check of the user's application. How it is well, how it is ill,
// and how it is ill as soon as the new version runs.
type ownCheck struct{ name, well, ill, later string }

const orderJob = `apiVersion: batch/v1
kind: Job
metadata: {name: order, namespace: shop}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: order, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never, command: [exit, %s]}]
`

// ownChecks has one of each kind. web is the port of a web server on the node,
// which answers 500 at /ill, and at /later under the new version.
func ownChecks(web int) []ownCheck {
	url := func(path string) string {
		return fmt.Sprintf(`{name: shop, within: 5s, http: {url: "http://127.0.0.1:%d/%s", status: 200}}`, web, path)
	}
	command := func(test string) string {
		return fmt.Sprintf(`{name: stock, within: 5s, command: [sh, -c, "%s"]}`, test)
	}
	object := func(expr string) string {
		return `{name: node, within: 5s, object: {apiVersion: v1, kind: Node, name: n1}, expr: "` + expr + `"}`
	}
	job := func(file string) string { return `{name: order, within: 20s, job: ` + file + `}` }
	return []ownCheck{
		{"shop", url("well"), url("ill"), url("later")},
		{"stock", command("echo all there"), command("echo none left; exit 3"), command("k3s --version | grep -qF " + labtest.From)},
		{"node", object("status.nodeInfo.kubeletVersion.startsWith('v1')"), object("spec.unschedulable"),
			object("status.nodeInfo.kubeletVersion == '" + labtest.From + "'")},
		{"order", job("well.yaml"), job("ill.yaml"), job("later.yaml")},
	}
}

// asks writes a file of checks on the machine where belay runs.
func (x *box) asks(checks ...string) string {
	x.t.Helper()
	file := "/root/checks.yaml"
	text := "checks:\n- " + strings.Join(checks, "\n- ") + "\n"
	if err := x.n.PutString(x.t.Context(), file, 0o600, text); err != nil {
		x.t.Fatal(err)
	}
	return file
}

// TestOwnChecks: an application that is ill before the upgrade stops it, and one
// that is ill after it brings the old version back.
func TestOwnChecks(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, "node")
	const port = 8081
	var newRuns atomic.Bool
	l, err := x.n.Listen(fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if now, err := x.n.Must(r.Context(), k3s.Binary, "--version"); err == nil {
			newRuns.Store(strings.Contains(now, labtest.To))
		}
		if r.URL.Path == "/ill" || r.URL.Path == "/later" && newRuns.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	// The bench's containerd tells the versions apart.
	newContainerd := "2.3.4-k3s1"
	for name, ends := range map[string]string{"well": `"0"`, "ill": `"4"`, "later": `"4", "` + newContainerd + `"`} {
		if err := x.n.PutString(t.Context(), "/root/"+name+".yaml", 0o600, fmt.Sprintf(orderJob, ends)); err != nil {
			t.Fatal(err)
		}
	}
	checks := ownChecks(port)
	if release.Real() {
		checks = checks[:3] // a real pause image has no program that ends
	}
	upgrade := []string{"upgrade", "--to", labtest.To, "--soak", "2s", "--yes", "--checks"}

	life := x.life()
	well := make([]string, 0, len(checks))
	for _, c := range checks {
		well = append(well, c.well)
		r := x.run(1, append(upgrade, x.asks(c.ill))...)
		if said := r.String(); !strings.Contains(said, c.name+": ") || !strings.Contains(said, "--skip-check") {
			t.Errorf("%s is ill, and belay says:\n%s", c.name, said)
		}
	}
	if now := x.life(); now != life {
		t.Fatalf("K3s was touched: %s, and now %s", life, now)
	}

	for _, c := range labtest.Some(1, checks) {
		x.offer(release.Default())
		r := x.run(3, append(upgrade, x.asks(c.later))...)
		if r.Report.State() != "restored" {
			t.Errorf("%s: it ended %s", c.name, r.Report.State())
		}
		if why := r.Report.Turn; why == nil || !strings.Contains(why.Why, c.name+": ") {
			t.Errorf("%s: it went back because of %+v", c.name, why)
		}
	}

	x.run(0, "check", "--checks", x.asks(well...))
	x.offer(release.Default())
	well = append(well, `{name: left out, command: ["false"]}`)
	r := x.run(0, append(upgrade, x.asks(well...), "--skip-check", "left out")...)
	if r.Report.State() != "committed" {
		t.Errorf("it ended %s", r.Report.State())
	}
}

package tests

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/stub/k3s"
	"belay.dev/lab/e2e/vm"
)

const (
	dataDir = "/var/lib/rancher/k3s"
	shop    = "/api/v1/namespaces/shop/configmaps"
	// typed begins each command of Belay.
	typed = "BELAY_MIRROR=/mirror BELAY_WITNESS=none BELAY_FEW_PROBES=1 belay "
	// lastRun is the directory of the newest run, for the shell.
	lastRun = `$(dirname "$(ls -t ` + belay.State + `/runs/*/plan.yaml | head -n 1)")`
)

// server is the machine, and what it should have.
type server struct {
	t       *testing.T
	machine *vm.Machine
	release k3s.Release
	// cluster is the namespace kube-system, with its UID.
	cluster string
	// orders are the user's objects: their UIDs by their names.
	orders map[string]string
}

type object struct{ Metadata struct{ Name, UID string } }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// part runs a subtest. Each goes on with the machine of the one before, so a failure ends all.
func (s *server) part(name string, test func()) {
	whole := s.t
	passed := whole.Run(name, func(t *testing.T) { s.t = t; test() })
	s.t = whole
	if !passed {
		_, story, _ := s.machine.Run("sync; journalctl -b -n 80; " + typed + "report")
		whole.Fatal(story)
	}
}

func (s *server) boot() {
	s.t.Helper()
	begun := time.Now()
	must(s.t, s.machine.Boot())
	s.t.Logf("booted in %s", time.Since(begun).Round(time.Second))
}

func (s *server) exits(wanted int, script string) string {
	s.t.Helper()
	code, output, err := s.machine.Run(script)
	must(s.t, err)
	if code != wanted {
		s.t.Fatalf("%s\nended with %d instead of %d:\n%s", script, code, wanted, output)
	}
	return output
}

func (s *server) shell(script string) string {
	s.t.Helper()
	return s.exits(0, script)
}

// until waits for a condition, by the machine's own clock.
func (s *server) until(condition string) {
	s.t.Helper()
	s.shell(`for try in $(seq 150); do if ` + condition + `; then exit; fi; sleep 2; done; exit 1`)
}

func (s *server) expectWords(text string, words ...string) {
	s.t.Helper()
	for _, wanted := range words {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), wanted) {
			s.t.Errorf("%q is missing in:\n%s", wanted, text)
		}
	}
}

func (s *server) api(pathAndOptions string) string {
	s.t.Helper()
	return s.shell("cd " + dataDir + "/server/tls; curl -fsS --cacert server-ca.crt --cert client-admin.crt --key client-admin.key " +
		"https://127.0.0.1:6443" + pathAndOptions)
}

// order writes an object, down to the disk: SQLite itself may lose its last writes in a power cut.
func (s *server) order() string {
	s.t.Helper()
	var made object
	body := fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"order-%d"}}`, len(s.orders))
	must(s.t, json.Unmarshal([]byte(s.api(shop+" -d '"+body+"'")), &made))
	s.shell("sync")
	s.orders[made.Metadata.Name] = made.Metadata.UID
	return made.Metadata.Name
}

func (s *server) listOrders() map[string]string {
	s.t.Helper()
	var list struct{ Items []object }
	must(s.t, json.Unmarshal([]byte(s.api(shop)), &list))
	orders := map[string]string{}
	for _, it := range list.Items {
		orders[it.Metadata.Name] = it.Metadata.UID
	}
	return orders
}

func (s *server) journal() belay.Journal {
	s.t.Helper()
	// The last word keeps the last line's end.
	journal, err := belay.ReadJournal([]byte(s.shell("cat " + lastRun + "/journal; printf end")))
	must(s.t, err)
	return journal
}

// expectWhole waits for K3s without starting it. It must run the installed binary, which is one of these releases, and serve the
// same cluster with all orders.
func (s *server) expectWhole(releases ...k3s.Release) {
	s.t.Helper()
	s.until("systemctl is-active --quiet k3s")
	installed, known := s.shell("cat /usr/local/bin/k3s")+"\n", false
	for _, r := range releases {
		if installed == r.Wrapper() {
			s.release, known = r, true
		}
	}
	if !known {
		s.t.Fatalf("K3s is none of %v:\n%s", releases, installed)
	}
	s.expectWords(s.api("/version"), `"`+s.release.Tag+`"`)
	if now := s.api("/api/v1/namespaces/kube-system"); now != s.cluster {
		s.t.Errorf("the cluster is %s, and was %s", now, s.cluster)
	}
	if now := s.listOrders(); !maps.Equal(now, s.orders) {
		s.t.Errorf("the orders are %v, and were %v", now, s.orders)
	}
}

// expectEnd demands that the last run has ended in this state, and has left nothing behind.
func (s *server) expectEnd(state string, release k3s.Release) {
	s.t.Helper()
	if journal := s.journal(); journal.Last().Event != "end" || journal.Last().State != state {
		s.t.Fatalf("the run has not ended %s:\n%s", state, journal)
	}
	s.expectWhole(release)
	left := s.shell("find /etc/systemd/system " + dataDir + " " + belay.NodeState + ` -maxdepth 3 -name 'belay-guard*' \
		-o -name 'belay-lease*' -o -name '50-belay*' -o -name '.belay-*' -o -name '*.partial' -o -name reserve`)
	if left != "" {
		s.t.Errorf("left of a run that is over:\n%s", left)
	}
}

package tests

import (
	"encoding/json"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
)

// TestGoodBackupStays: neither the backup of a damage nor that of an empty cluster takes the place of the good one.
func TestGoodBackupStays(t *testing.T) {
	t.Parallel()
	for _, d := range labtest.Some(1, []k3s.Datastore{k3s.SQLite, k3s.Etcd, k3s.Postgres}) {
		t.Run(d.String(), func(t *testing.T) {
			t.Parallel()
			x := newBoxOver(t, lab.Options{Datastore: d}, local)
			x.types("k3s kubectl create namespace books", "k3s kubectl create configmap ledger -n books")
			good := x.run(0, "backup", "--backup-to", share).Report.Run
			x.getsANamespaceBack(good)
			x.getsTheClusterBack(good)
		})
	}
}

func (x *box) getsANamespaceBack(good string) {
	x.types("k3s kubectl delete namespace books", "k3s kubectl label secret key -n shop new=yes", "k3s kubectl create configmap since")
	expectWords(x.t, x.asksFirst("belay restore "+good), "2 of your objects are recreated, 1 is reverted,", " 1 is deleted",
		"to be recreated: configmaps books/ledger", "to be reverted: secrets shop/key", "to be deleted: configmaps default/since")
	r := x.restores(good).Report
	x.judgeReport(r, oracle.Truth{Written: []string{"configmaps default/since"}})
	x.kubectl("get", "configmap", "ledger", "-n", "books")
	for _, text := range []string{x.types("belay report"), x.types("belay report --out report.html", "cat report.html")} {
		if text = unwrapped(text); !strings.Contains(text, "2 of your objects are recreated") || strings.Contains(text, "Discarded writes") {
			x.t.Errorf("the report does not say that the objects are back:\n%s", clip(text, 3000))
		}
	}
	x.hasBackups(map[string]string{good: "by-hand", r.Run: "restore"})
	x.keepsAsGood(good, false)
}

func (x *box) getsTheClusterBack(good string) {
	x.losesItsData()
	expectWords(x.t, unwrapped(x.types("belay status || true")), "a different cluster", "belay restore "+good)
	x.run(0, "backup", "--backup-to", share)
	x.keepsAsGood(good, true)
	question := x.asksFirst("belay restore --backup " + share)
	expectWords(x.t, question, "belay restore "+good, "later writes are not known")
	x.judgeReport(x.confirms(question), oracle.Truth{})
	x.kubectl("get", "configmap", "ledger", "-n", "books")
	x.keepsAsGood(good, false)
}

// TestServersReturnToTheStateBefore: the commands in the report of a restore work as they are printed.
func TestServersReturnToTheStateBefore(t *testing.T) {
	x := newBoxOver(t, lab.Options{Servers: 2, Datastore: k3s.Postgres}, local)
	x.meets()
	backup := x.run(0, "backup").Report.Run
	x.kubectl("create", "configmap", "since")
	wayBack := func(r *belay.Report) string {
		x.judgeReport(r, oracle.Truth{})
		return regexp.MustCompile("belay restore [^`]+").FindString(strings.Join(r.Next, "\n"))
	}
	x.judgeReport(x.confirms(x.asksFirst(wayBack(x.restores(backup).Report))), oracle.Truth{})
	x.kubectl("get", "configmap", "since")

	// The cluster that n1 begins does not know n2.
	x.losesItsData()
	if command := wayBack(x.restores(backup).Report); command != "" {
		t.Errorf("the report offers the way to an empty cluster: %s", command)
	}
	x.kubectl("get", "secret", "key", "-n", "shop")
	x.allHave(labtest.From)
}

// losesItsData returns when the first server runs an empty cluster. The others stay down.
func (x *box) losesItsData() {
	x.t.Helper()
	for _, n := range x.servers {
		labtest.Must(x.t, n, "systemctl", "stop", "k3s")
	}
	if x.datastore.IsExternal() {
		x.query("DROP TABLE kine;")
	}
	x.types("rm -rf "+dbDir+"/state.db* "+etcdDir, "systemctl start k3s")
	labtest.Until(x.t, 3*time.Minute, "the node to be ready in an empty cluster", func() bool {
		_, err := k3s.Kubectl(x.t.Context(), x.n, "wait", "--for=condition=Ready", "node/"+x.n.Name)
		return err == nil
	})
}

func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

// asksFirst types a restore or a rollback, and returns its question.
func (x *box) asksFirst(command string) string {
	x.t.Helper()
	question := unwrapped(x.types(command + " || echo exit $?"))
	expectWords(x.t, question, "needs your confirmation", "exit 1")
	return question
}

// confirms types the command that such a question names.
func (x *box) confirms(question string) *belay.Report {
	x.t.Helper()
	x.types(regexp.MustCompile(`belay \w+ \S+ --discard-writes-since \S+( --\w+ \S+)*`).FindString(question) + " --soak 2s")
	return x.report()
}

// backupStatus is what `belay status` says of backups.
type backupStatus struct {
	Backup         struct{ Run string }
	AnotherCluster bool   `json:"another-cluster"`
	Trouble        string `json:"backup-trouble"`
}

func (x *box) backupStatus() (status backupStatus) {
	x.t.Helper()
	r, err := x.b.Run(x.t.Context(), "status")
	if err != nil || json.Unmarshal([]byte(r.Stdout), &status) != nil {
		x.t.Fatalf("belay status: %v\n%s", err, r)
	}
	return status
}

// keepsAsGood prunes, after which this backup must still be the last good one.
func (x *box) keepsAsGood(run string, ofAnotherCluster bool) {
	x.t.Helper()
	x.run(0, "prune", "--yes")
	if status := x.backupStatus(); status.Backup.Run != run || status.AnotherCluster != ofAnotherCluster || x.backups()[run] == "" {
		x.t.Fatalf("the good backup is %s, but the status is %+v, and the list:\n%s", run, status, x.types("belay restore"))
	}
}

// backups returns the reason of each listed backup, by its run.
func (x *box) backups() map[string]string {
	x.t.Helper()
	var listed []struct{ Run, Reason string }
	if err := json.Unmarshal([]byte(x.run(0, "restore").Stdout), &listed); err != nil {
		x.t.Fatal(err)
	}
	reasons := map[string]string{}
	for _, backup := range listed {
		reasons[backup.Run] = backup.Reason
	}
	return reasons
}

func (x *box) hasBackups(reasons map[string]string) {
	x.t.Helper()
	if listed := x.backups(); !maps.Equal(listed, reasons) {
		x.t.Errorf("the backups are %v, and not %v", listed, reasons)
	}
}

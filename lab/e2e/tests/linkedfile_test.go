package tests

import (
	"testing"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// TestALinkedDatabaseFileKeepsItsWrites: state.db is a link to another disk,
// and SQLite has its log there. A way back used to lose what was in that log.
func TestALinkedDatabaseFileKeepsItsWrites(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{K3s: k3s.Options{Layout: layout.Linked}})
	const db, file = k3s.DataDir + "/server/db", layout.Directory + "/state.db"
	if err := k3s.Stop(t.Context(), x.n); err != nil {
		t.Fatal(err)
	}
	// The layout has put the files on the other disk, and linked their directory.
	labtest.Must(t, x.n, "sh", "-ec", "rm "+db+"; mkdir -m 700 "+db+"; ln -s "+file+" "+db+"/state.db")
	if err := k3s.Start(t.Context(), x.n); err != nil {
		t.Fatal(err)
	}
	if err := k3s.Wait(t.Context(), x.n); err != nil {
		t.Fatal(err)
	}
	x.kubectl("create", "configmap", "before-the-upgrade", "-n", "shop")
	labtest.Must(t, x.n, "test", "-s", file+"-wal")
	x.settle()

	good, err := release.Default().Binary(labtest.To)
	if err != nil {
		t.Fatal(err)
	}
	releases := release.Dir(t.TempDir())
	if err := bad.Make(bad.Spec{Kind: bad.NoStart, Tag: labtest.To}, good, releases); err != nil {
		t.Fatal(err)
	}
	x.offer(releases)
	x.witness()
	r := x.run(3, "upgrade", "--to", labtest.To, "--soak", "1s", "--yes", restoresDatastore)
	if r.Report == nil || r.Report.Lost == nil {
		t.Fatalf("the stopped copy was not put back: %s", r)
	}
	x.serves(labtest.From)
	x.kubectl("get", "configmap", "before-the-upgrade", "-n", "shop")
	if target := labtest.Must(t, x.n, "readlink", db+"/state.db"); target != file {
		t.Errorf("state.db leads to %s", target)
	}
	// The new version never started, so no acknowledged write may be missing.
	x.judge(oracle.Cut{}, r.Report, false)
	x.tidy()
}

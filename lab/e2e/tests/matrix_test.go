package tests

import (
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/labtest"
)

// place is where a run takes place: what the server stores its data in, and
// whether Belay runs on it or reaches it from another machine.
type place struct {
	datastore k3s.Datastore
	link      string
}

func (p place) String() string { return p.datastore.String() + " " + p.link }

const local, overSSH = "local", "ssh"

var (
	sqliteLocal = place{k3s.SQLite, local}
	sqliteSSH   = place{k3s.SQLite, overSSH}
	etcdLocal   = place{k3s.Etcd, local}
	etcdSSH     = place{k3s.Etcd, overSSH}

	places = []place{sqliteLocal, sqliteSSH, etcdLocal, etcdSSH}
)

// inPlaces runs the same test in each of these places, or in one of them in a sample.
func inPlaces(t *testing.T, among []place, test func(t *testing.T, p place)) {
	t.Parallel()
	for _, p := range labtest.SomeFor(t.Name(), 1, among) {
		t.Run(p.String(), func(t *testing.T) { test(t, p) })
	}
}

// TestMatrix is {SQLite, etcd} × {local, SSH} × {good, every bad release, every
// lie of a mirror}. Exit code and cause are demanded of every run, and the
// oracle is exact after each.
func TestMatrix(t *testing.T) {
	t.Parallel()
	for _, p := range labtest.Some(1, places) {
		t.Run(p.String(), func(t *testing.T) {
			t.Parallel()
			for _, row := range labtest.Some(1, badReleases) {
				t.Run(row.name(), func(t *testing.T) {
					t.Parallel()
					row.goesBackByItself(t, p)
				})
			}
			t.Run("good", func(t *testing.T) {
				t.Parallel()
				upgradesAfterLies(t, p)
			})
		})
	}
}

package tests

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
)

// A disaster is what happens to a server that has a proven backup, while K3s
// is down. DB stands for the file of its datastore, STORE for the directory.
type disaster struct {
	name, does string
}

var disasters = []disaster{
	{"the datastore is damaged", `rm -f DB-wal; dd if=/dev/urandom of=DB bs=4096 count=8 conv=notrunc status=none`},
	{"the datastore is deleted", `rm -f DB DB-wal DB-shm`},
	{"the datastore is replaced by an empty one", `rm -f DB-wal DB-shm; : > DB`},
	{"server is deleted", `rm -rf ` + k3s.DataDir + `/server`},
	{"K3s has begun a new cluster in its place", `rm -rf STORE/*; systemctl start k3s`},
	{"K3s is down, and the datastore is whole", `true`},
}

// share is where a copy of each backup lies: nothing of K3s or Belay.
const share = "/srv/nas"

// TestDisasters: whatever is left of the server, one command brings every
// object of the backup back.
func TestDisasters(t *testing.T) {
	t.Parallel()
	for _, d := range labtest.Some(1, []k3s.Datastore{k3s.SQLite, k3s.Etcd}) {
		t.Run(d.String(), func(t *testing.T) {
			t.Parallel()
			x := newBox(t, lab.Options{Datastore: d})
			backup := x.run(0, "backup", "--backup-to", share).Report.Run
			x.before = take(t, x.c)
			for _, disaster := range labtest.Some(1, disasters) {
				t.Run(disaster.name, func(t *testing.T) {
					y := x.on(t)
					y.hit(disaster.does)
					y.comesBack("restore", backup)
				})
			}
			t.Run("the disk is empty", func(t *testing.T) {
				y := x.on(t)
				y.newDisk()
				y.comesBack("restore", "--from", share)
			})
		})
	}
}

// hit writes something that the backup does not have, stops K3s and lets a
// disaster happen.
func (x *box) hit(does string) {
	x.t.Helper()
	x.kubectl("create", "configmap", "since")
	store, db := dbDir, dbDir+"/state.db"
	if x.datastore == k3s.Etcd {
		store, db = etcdDir, etcdDir+"/member/snap/db"
	}
	if err := k3s.Stop(x.t.Context(), x.n); err != nil {
		x.t.Fatal(err)
	}
	labtest.Must(x.t, x.n, "sh", "-ec", strings.NewReplacer("STORE", store, "DB", db).Replace(does))
}

// newDisk leaves a machine of the same name and address on which K3s never was,
// and on which Belay was just installed.
func (x *box) newDisk() {
	x.t.Helper()
	labtest.Must(x.t, x.n, "systemctl", "disable", "k3s")
	if err := x.n.PowerCut(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	if err := x.n.Boot(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	labtest.Must(x.t, x.n, "sh", "-ec", `rm -rf /var/lib/rancher /var/lib/kubelet /etc/rancher /etc/systemd/system/k3s.service* \
		/usr/local/bin/k3s /usr/local/bin/.k3s.* `+belay.NodeState+` `+belay.State+`; systemctl daemon-reload`)
}

// comesBack types one command, and demands every object of the backup and no
// other.
func (x *box) comesBack(command ...string) {
	x.t.Helper()
	command = append(command, "--soak", "2s")
	r, err := x.b.Run(x.t.Context(), command...)
	if err != nil {
		x.t.Fatal(err)
	}
	if given := sinceOf(r); r.Code == 1 && given != "" {
		// The present can be read, so it is not given up without a word: the refusal says what to type.
		command = append(command, "--discard-writes-since", given)
		r = x.run(0, command...)
	}
	x.check(r, 0, command...)
	x.c = connect(x.t, x.n)
	var differs []string
	labtest.Until(x.t, 60*time.Second, "every object of the backup and no other", func() bool {
		now, err := oracle.Take(x.t.Context(), x.c)
		if err != nil {
			return false
		}
		differs = nil
		for _, d := range oracle.Diff(x.before, now) {
			differs = append(differs, d.String())
		}
		if len(differs) > 0 {
			time.Sleep(time.Second) // between two looks
		}
		return len(differs) == 0
	})
	x.serves(labtest.From)
	x.tidy()
}

// sinceOf is what a refusal says that has to be typed to give writes up.
func sinceOf(r belay.Result) string {
	var refused struct {
		Since string `json:"discard-writes-since"`
	}
	_ = json.Unmarshal([]byte(r.Stdout), &refused)
	return refused.Since
}

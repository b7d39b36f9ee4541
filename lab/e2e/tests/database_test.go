package tests

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// onEachDatabase runs a test on PostgreSQL and on MariaDB. No process list and no file of Belay may show the password.
func onEachDatabase(t *testing.T, opt lab.Options, test func(x *box)) {
	t.Parallel()
	for _, datastore := range labtest.Some(1, []k3s.Datastore{k3s.Postgres, k3s.MariaDB}) {
		opt := opt
		opt.Datastore = datastore
		t.Run(string(opt.Datastore), func(t *testing.T) {
			t.Parallel()
			x := newBoxOver(t, opt, overSSH)
			x.meets()
			stop := x.watchProcesses()
			test(x)
			stop()
			x.keepsNoPassword()
		})
	}
}

// TestServersOnADatabase: a client notices no upgrade, whichever database the servers share.
func TestServersOnADatabase(t *testing.T) {
	kinds := map[string]func(*testing.T){"kine": upgradesOnKine, "etcd": upgradesOnExternalEtcd}
	for name, test := range labtest.SomeByName(1, kinds) {
		t.Run(name, test)
	}
}

// upgradesOnKine: a bad release goes back, and a good one reaches two servers and an agent.
func upgradesOnKine(t *testing.T) {
	onEachDatabase(t, lab.Options{Servers: 2, Agents: 1}, func(x *box) {
		labtest.OnePart(func() {
			x.refusesOn("n1", bad.NoStart)
			x.allHave(labtest.From)
		}, func() {
			x.upgradesUnnoticed(labtest.To)
			x.goesBackUnnoticed()
		})
	})
}

// refusesOn offers a release that is bad on one server, and demands that a client is served all the time.
func (x *box) refusesOn(server string, kind bad.Kind, more ...string) {
	x.t.Helper()
	x.offerBad(bad.Spec{Kind: kind, Tag: labtest.To, Host: server})
	client := x.steadyClient()
	r := x.run(3, append([]string{"upgrade", "--to", labtest.To, "--soak", "2s", "--yes"}, more...)...)
	expectResult(x.t, r.Report, "restored", server)
	x.expectServed(client)
	x.offer(release.Default())
}

// TestServersRestoreADatabase: the cluster comes back after its table was dropped, also after a kill and after a power cut.
func TestServersRestoreADatabase(t *testing.T) {
	onEachDatabase(t, lab.Options{Servers: 2, Agents: 1}, func(x *box) {
		x.witness()
		backup := x.run(0, "backup").Report.Run
		taken := x.journal()
		seen := x.followed()
		x.judge(cutOfRestore(taken, x.restoredBy(backup, func(restore []string) { x.run(0, restore...) })), x.report(), false)
		x.gone(seen)
		x.watcherSeesNextWrite()

		labtest.OnePart(func() {
			x.query("DROP TABLE kine;")
			x.restoredBy(backup, func(restore []string) { x.run(0, restore...) })
			x.watcherSeesNextWrite()
		}, func() {
			x.query("DROP TABLE kine;")
			x.restoredBy(backup, func(restore []string) {
				x.killedAfter("intent", "n1.exchange-rows", restore...)
				x.run(0, "resume")
			})
			x.watcherSeesNextWrite()
		}, func() {
			x.restoredBy(backup, x.killedInTheExchange)
			x.watcherSeesNextWrite()
		}, func() {
			x.restoredBy(backup, x.losesPowerInTheExchange)
			x.watcherSeesNextWrite()
		}, func() { x.refusesWhileAKineRuns(backup) })
	})
}

// heldInTheExchange begins a restore, and returns when its exchange of the tables waits for a session that sleeps with a lock.
func (x *box) heldInTheExchange(restore []string) *belay.Process {
	ctx, database := x.t.Context(), x.database()
	before, _ := x.b.LastRun(ctx)
	p, err := x.b.Start(ctx, restore...)
	if err != nil {
		x.t.Fatal(err)
	}
	x.waitFor(before, "outcome", "n1.load-rows", 4*time.Minute)
	lock, waiting := "BEGIN; SELECT COUNT(*) FROM kine; SELECT pg_sleep(600);", "SELECT COUNT(*) FROM pg_locks WHERE NOT granted;"
	client := x.datastore.Client()
	if x.datastore == k3s.MariaDB {
		// Without a default database, Belay does not take this session for a kine.
		lock = "BEGIN; SELECT COUNT(*) FROM kubernetes.kine; SELECT SLEEP(600);"
		waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE '%metadata lock';"
		client = client[:1]
	}
	go database.ExecInput(ctx, strings.NewReader(lock), client...) // the caller ends it
	labtest.Until(x.t, 3*time.Minute, "the exchange to wait", func() bool { return x.query(waiting) != "0" })
	return p
}

// killedInTheExchange lets the database finish an exchange whose coordinator is gone.
func (x *box) killedInTheExchange(restore []string) {
	p := x.heldInTheExchange(restore)
	if err := p.Kill(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	_, _ = p.Wait()
	if x.datastore == k3s.MariaDB {
		x.query("KILL " + x.query("SELECT id FROM information_schema.processlist WHERE state = 'User sleep';") + ";")
	} else {
		x.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep';")
	}
	x.run(0, "resume")
}

// losesPowerInTheExchange cuts the power of both servers and of the database.
func (x *box) losesPowerInTheExchange(restore []string) {
	ctx, database, p := x.t.Context(), x.database(), x.heldInTheExchange(restore)
	all := append([]*node.Node{database}, x.servers...)
	together(x.t, all, (*node.Node).PowerCut)
	if err := p.Kill(ctx); err != nil {
		x.t.Fatal(err)
	}
	_, _ = p.Wait()
	together(x.t, all, (*node.Node).Boot)
	labtest.Until(x.t, time.Minute, "the old rows, whole", func() bool {
		found, _ := x.datastore.Query(ctx, database, "SELECT COUNT(*) FROM kine WHERE name = '/registry/configmaps/default/since';")
		return found == "1"
	})
	for _, n := range x.servers {
		labtest.Until(x.t, time.Minute, "the boot of "+n.Name, func() bool {
			res, _ := n.Exec(ctx, "systemctl", "list-jobs", "--no-legend")
			return res.Code == 0 && !strings.Contains(res.Stdout, ".service")
		})
		if state, err := k3s.Show(ctx, n); err != nil || state.ActiveState != "inactive" {
			x.t.Errorf("K3s on %s is not held down after the boot: %+v, %v", n.Name, state, err)
		}
	}
	x.run(0, "resume")
}

// refusesWhileAKineRuns leaves a server out that Belay cannot see, but that still works on the database.
func (x *box) refusesWhileAKineRuns(backup string) {
	x.t.Helper()
	x.says(1, "K3s is still running on n2", "systemctl stop k3s", "restore", backup, "--without", "n2")
	labtest.Must(x.t, x.servers[1], "nft", "add table inet hidden { chain in { type filter hook input priority 0; tcp dport { 22, 6443 } reject with tcp reset; }; }")
	args := []string{"restore", backup, "--without", "n2", "--soak", "2s"}
	r := x.run(3, append(args, "--discard-writes-since", sinceOf(x.run(1, args...)))...)
	if !r.Says("kine is still connected to the database from " + x.servers[1].Address) {
		x.t.Errorf("the run does not name the cause:\n%s", clip(r.String(), 3000))
	}
	if err := k3s.Wait(x.t.Context(), x.n); err != nil {
		x.t.Fatal(err)
	}
	x.kubectl("get", "configmap", "since")
	if left := x.query("SELECT table_name FROM information_schema.tables WHERE table_name LIKE 'kine_new%';"); left != "" {
		x.t.Errorf("the run has left the table %s", left)
	}
}

// restoredBy has `run` type the restore of a backup that lacks the ConfigMap `since`, and returns the journal of the restore.
func (x *box) restoredBy(backup string, run func(restore []string)) belay.Journal {
	x.t.Helper()
	restore := []string{"restore", backup, "--soak", "2s"}
	run(append(restore, "--discard-writes-since", sinceOf(x.run(1, restore...))))
	if found := x.kubectl("get", "configmap", "since", "--ignore-not-found"); found != "" {
		x.t.Errorf("what was written after the backup is still there: %s", found)
	}
	x.kubectl("get", "secret", "key", "-n", "shop")
	x.allHave(labtest.From)
	return x.journal()
}

// watcherSeesNextWrite asks the watcher that has run since before the restore.
func (x *box) watcherSeesNextWrite() {
	x.t.Helper()
	x.kubectl("create", "configmap", "since")
	written := x.kubectl("create", "configmap", "next", "-n", oracle.Namespaces[0], "-o", "jsonpath={.metadata.resourceVersion}")
	revision, _ := strconv.ParseInt(written, 10, 64)
	labtest.Until(x.t, 90*time.Second, "the watcher to see revision "+written, func() bool { return revision > 0 && x.follower.Revision() >= revision })
}

// TestDatabaseInTrouble: each trouble ends the command before K3s has changed, and is named. Then a rehearsal holds.
func TestDatabaseInTrouble(t *testing.T) {
	onEachDatabase(t, lab.Options{}, func(x *box) {
		life, upgrade := x.life(), []string{"upgrade", "--to", labtest.To, "--soak", "2s", "--yes"}
		if found := x.findings(); slices.ContainsFunc(found, func(f finding) bool { return strings.Contains(f.Rule, "data") }) {
			x.t.Errorf("a healthy database has findings: %+v", found)
		}
		x.shell("mkdir /root/away; mv /usr/bin/psql /usr/bin/mariadb /root/away")
		x.says(1, "belay-database-client-missing", "apt install", upgrade...)
		x.shell("mv /root/away/* /usr/bin")

		password, refusal, service := "ALTER USER k3s PASSWORD '%s';", "password authentication failed", "postgresql@15-main"
		if x.datastore == k3s.MariaDB {
			password, refusal, service = "ALTER USER k3s IDENTIFIED BY '%s';", "Access denied", "mariadb"
		}
		x.query(fmt.Sprintf(password, "another"))
		if r := x.run(3, "backup"); !r.Says(refusal) {
			x.t.Errorf("the refused login is not named:\n%s", clip(r.String(), 3000))
		}
		x.says(1, "belay-database-unreadable", refusal, upgrade...)
		x.query(fmt.Sprintf(password, k3s.DatabasePassword))

		x.cloneStaysAway()
		x.readsObjectsAndAnEncryptedCopy()
		if now := x.life(); now != life {
			x.t.Errorf("K3s was %s, and is %s", life, now)
		}
		// K3s may end by itself without its database.
		x.databaseGoesInTheBackup(service, upgrade)
		x.allHave(labtest.From)
		x.run(0, upgrade...)
		x.allHave(labtest.To)
	})
}

// cloneStaysAway rehearses, and looks in the network of the clone for sockets to the ports of the databases.
func (x *box) cloneStaysAway() {
	x.t.Helper()
	const ofClone = `for pid in $(cat $(find /sys/fs/cgroup -name belay-clone.service -printf '%p/cgroup.procs' -quit) /dev/null); do
		echo clone; grep -c -E ' [0-9A-F]+:(1538|0CEA) ' /proc/$pid/net/tcp; grep -l -a "$0" /proc/$pid/environ; done; true`
	var seen []string
	stop := x.repeats(func(ctx context.Context) {
		out, _ := x.n.Must(ctx, "sh", "-c", ofClone, secretPattern)
		seen = append(seen, strings.Fields(out)...)
	})
	x.rehearsalHolds("rehearse", "--to", labtest.To, "--soak", "2s")
	stop()
	slices.Sort(seen)
	if seen = slices.Compact(seen); !slices.Equal(seen, []string{"0", "clone"}) {
		x.t.Errorf("the clone has sockets to the database, or its password, or was not seen: %v", seen)
	}
}

func (x *box) readsObjectsAndAnEncryptedCopy() {
	x.t.Helper()
	dir := x.t.TempDir()
	x.findings("--objects=now", "--save-facts", dir+"/facts.json")
	if found := onHost(x.t, dir, `grep -c '"kind": "online"' facts.json; true`); found != "1" {
		x.t.Errorf("the facts have %s inventories of the live database", found)
	}
	public := onHost(x.t, dir, "age-keygen -o key; age-keygen -y key")
	x.run(0, "backup", "--backup-to", dir+"/nas", "--encrypt-to", public)
	x.run(0, "drill", "--backup", dir+"/nas", "--identity", dir+"/key")
}

// databaseGoesInTheBackup freezes the client in the middle of the rows, and kills the database meanwhile.
func (x *box) databaseGoesInTheBackup(service string, upgrade []string) {
	x.t.Helper()
	ctx := x.t.Context()
	if err := x.datastore.AddRows(ctx, x.database(), 20000); err != nil {
		x.t.Fatal(err)
	}
	before, _ := x.b.LastRun(ctx)
	p, err := x.b.Start(ctx, upgrade...)
	if err != nil {
		x.t.Fatal(err)
	}
	x.waitFor(before, "intent", "n1.stage", 4*time.Minute)
	x.shell(`timeout 240 sh -c 'until [ -n "$(find ` + belay.NodeState + `/backups -path "*.partial/datastore/state.db" -size +1M)" ] && pkill -STOP -x "psql|mariadb"; do sleep 0.02; done'`)
	labtest.Must(x.t, x.database(), "sh", "-c", `systemctl kill -s KILL "$0"; systemctl stop "$0"; true`, service)
	x.shell("pkill -CONT -x 'psql|mariadb'")
	r, err := p.Wait()
	if err != nil {
		x.t.Fatal(err)
	}
	x.check(r, 3, upgrade...)
	if r.Report.State() != "unchanged" || !r.Says("could not be read completely") {
		x.t.Errorf("the run does not name the cause:\n%s", clip(r.String(), 3000))
	}
	x.t.Log(r.Report.End.Why)
	labtest.Must(x.t, x.database(), "systemctl", "start", service)
	if err := k3s.WaitServing(ctx, x.n); err != nil {
		x.t.Fatal(err)
	}
}

// upgradesOnExternalEtcd: two servers are upgraded behind a proven snapshot, whose restore Belay leaves to people.
func upgradesOnExternalEtcd(t *testing.T) {
	x := newBoxOver(t, lab.Options{Datastore: k3s.ExternalEtcd, Servers: 2}, overSSH)
	x.meets()
	x.upgradesUnnoticed(labtest.To)
	run := x.report().Run
	if r := x.run(0, "report", run); !r.Says(`"decrypts"`) || !r.Says("etcdutl snapshot restore") {
		x.t.Errorf("the report lacks the proof or the commands:\n%s", clip(r.String(), 3000))
	}
	x.says(1, "does not restore an external etcd", "etcdutl snapshot restore", "restore", run)
}

func (x *box) database() *node.Node {
	x.t.Helper()
	n, err := x.n.Sibling(k3s.DatabaseNode)
	if err != nil {
		x.t.Fatal(err)
	}
	return n
}

func (x *box) query(statements string) string {
	x.t.Helper()
	answer, err := x.datastore.Query(x.t.Context(), x.database(), statements)
	if err != nil {
		x.t.Fatal(err)
	}
	return answer
}

// secretPattern finds the password without being it.
var secretPattern = "[" + k3s.PlantedSecret[:1] + "]" + k3s.PlantedSecret[1:]

// repeats calls look again and again until stop.
func (x *box) repeats(look func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(x.t.Context())
	var looking sync.WaitGroup
	looking.Go(func() {
		for tick := time.Tick(300 * time.Millisecond); ctx.Err() == nil; <-tick {
			look(ctx)
		}
	})
	stop = func() { cancel(); looking.Wait() }
	x.t.Cleanup(stop)
	return stop
}

// watchProcesses demands that no program that Belay starts has the password in its words or its environment.
func (x *box) watchProcesses() (stop func()) {
	// A coordinator that kills itself has a name of its own, which begins with "belay".
	ours := regexp.MustCompile(`^(belay.*|psql|mariadb|ssh)\n`)
	return x.repeats(func(context.Context) {
		processes, _ := filepath.Glob("/proc/[0-9]*")
		for _, process := range processes {
			if name, _ := os.ReadFile(process + "/comm"); !ours.Match(name) {
				continue
			}
			for _, part := range []string{"/cmdline", "/environ"} {
				if text, _ := os.ReadFile(process + part); strings.Contains(string(text), k3s.PlantedSecret) {
					x.t.Errorf("the process list has the password: %q", text)
				}
			}
		}
	})
}

func (x *box) keepsNoPassword() {
	x.t.Helper()
	found, _ := exec.CommandContext(x.t.Context(), "grep", "-rl", k3s.PlantedSecret, x.b.Coordinator.State()).Output()
	for _, n := range x.servers {
		found = append(found, labtest.Must(x.t, n, "sh", "-c", `grep -rl "$0" /var/lib/belay /var/log/belay*; true`, secretPattern)...)
	}
	if len(found) > 0 {
		x.t.Errorf("these files have the password:\n%s", found)
	}
}

func (x *box) report() *belay.Report {
	x.t.Helper()
	run, err := x.b.LastRun(x.t.Context())
	if err != nil {
		x.t.Fatal(err)
	}
	report, err := x.b.StoredReport(x.t.Context(), run)
	if err != nil {
		x.t.Fatal(err)
	}
	return report
}

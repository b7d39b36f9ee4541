package tests

import (
	"slices"
	"strings"
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
)

// TestDatabaseSettings: a check trusts the CAs that K3s trusts, and tells of what troubles kine.
func TestDatabaseSettings(t *testing.T) {
	onEachDatabase(t, lab.Options{}, func(x *box) {
		if x.datastore == k3s.Postgres {
			x.checksBehindAPooler()
			x.query("ALTER ROLE k3s SET default_transaction_read_only = on;")
			x.shell("systemctl restart pgbouncer")
			x.expectOfDatabase("read-only")
			return
		}
		x.expectOfDatabase()
		x.query("SET GLOBAL auto_increment_increment = 2, innodb_snapshot_isolation = ON;")
		x.expectOfDatabase("galera", "snapshot-isolation")
		x.query("SET GLOBAL auto_increment_increment = 1, innodb_snapshot_isolation = OFF, read_only = ON;")
		x.expectOfDatabase("read-only")
	})
}

func (x *box) expectOfDatabase(wanted ...string) {
	x.t.Helper()
	var found []string
	for _, f := range x.findings() {
		if name, ok := strings.CutPrefix(f.Rule, "belay-database-"); ok && name != "pooler" {
			found = append(found, name)
		}
	}
	if !slices.Equal(found, wanted) {
		x.t.Errorf("the database has the findings %v, wanted %v", found, wanted)
	}
}

// checksBehindAPooler lets the configuration name a PgBouncer whose certificate is from the cluster's CA.
func (x *box) checksBehindAPooler() {
	seesPooler := func() bool {
		dir := x.t.TempDir()
		x.findings("--save-facts", dir+"/facts.json")
		return onHost(x.t, dir, "grep -c behind_pooler facts.json || true") == "1"
	}
	if seesPooler() {
		x.t.Error("PostgreSQL itself is taken for a pooler")
	}
	const tls = k3s.DataDir + "/server/tls"
	login := `"k3s" "` + strings.ReplaceAll(k3s.DatabasePassword, `"`, `""`) + "\"\n"
	if err := x.n.PutString(x.t.Context(), "/etc/pgbouncer/userlist.txt", 0o644, login); err != nil {
		x.t.Fatal(err)
	}
	x.shell(`set -e; cd /etc/pgbouncer; install -o postgres -m 600 -t . ` + tls + `/serving-kube-apiserver.*
		host=$(grep -rhoE '@[0-9.]+:5432' /etc/rancher/k3s /etc/systemd/system | head -1 | tr -d @)
		printf '%s\n' [databases] "* = host=${host%:*}" [pgbouncer] listen_addr=localhost auth_type=plain auth_file=$PWD/userlist.txt \
			client_tls_sslmode=require client_tls_cert_file=$PWD/serving-kube-apiserver.crt client_tls_key_file=$PWD/serving-kube-apiserver.key >pgbouncer.ini
		systemctl start pgbouncer
		sed -i "s,@$host/kubernetes,@localhost:6432/kubernetes?sslmode=verify-full," $(grep -rl "@$host" /etc/rancher/k3s /etc/systemd/system)`)
	x.expectOfDatabase("unreadable")
	x.shell("cp " + tls + "/server-ca.crt /etc/ssl/certs/database.pem")
	x.expectOfDatabase()
	x.shell("mv /etc/ssl/certs/database.pem /root; echo SSL_CERT_FILE=/root/database.pem >>/etc/systemd/system/k3s.service.env")
	x.expectOfDatabase()
	if !seesPooler() {
		x.t.Error("PgBouncer is not noticed")
	}
}

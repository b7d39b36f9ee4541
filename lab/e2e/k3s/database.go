package k3s

import (
	"context"
	"fmt"
	"strings"

	"belay.dev/lab/e2e/node"
)

// DatabaseNode is the name of the node with an external datastore.
const DatabaseNode = "db"

// DatabasePassword is K3s' login. Each endpoint has to write its last characters in its own way, so tests search for
// PlantedSecret.
const (
	PlantedSecret    = "planted7f3a"
	DatabasePassword = PlantedSecret + `@/:#"`
)

var setups = map[Datastore]string{
	Postgres: `pg_createcluster 15 main -o listen_addresses='*'
		echo 'host all all all scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
		echo 'log_connections = on' >>/etc/postgresql/15/main/postgresql.conf
		systemctl enable --now postgresql@15-main
		echo "CREATE USER k3s PASSWORD '$0'; CREATE DATABASE kubernetes OWNER k3s;" | runuser -u postgres -- psql -q`,
	MariaDB: `mariadb-install-db --user=mysql --skip-test-db
		printf '[mysqld]\nbind-address = 0.0.0.0\nskip-name-resolve\n' >/etc/mysql/mariadb.conf.d/99-lab.cnf
		systemctl enable --now mariadb
		echo "CREATE USER k3s IDENTIFIED BY '$0'; CREATE DATABASE kubernetes; GRANT ALL ON kubernetes.* TO k3s;" | mariadb`,
	ExternalEtcd: `printf 'ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379\nETCD_ADVERTISE_CLIENT_URLS=http://%s:2379\n' "$1" >>/etc/default/etcd
		systemctl enable --now etcd`,
}

// StartDatabase makes an empty datastore on a node whose root has the databases, unless the node has one.
func (d Datastore) StartDatabase(ctx context.Context, n *node.Node) error {
	_, err := n.Must(ctx, "sh", "-ec", "[ ! -e /etc/lab-database ] || exit 0; cd /\n"+setups[d]+"\ntouch /etc/lab-database", DatabasePassword, n.Address)
	return err
}

// Endpoint is `datastore-endpoint` for it.
func (d Datastore) Endpoint(n *node.Node) string {
	switch d {
	case Postgres:
		return fmt.Sprintf("postgres://k3s:%s%%40%%2F%%3A%%23%%22@%s:5432/kubernetes", PlantedSecret, n.Address)
	case MariaDB:
		return fmt.Sprintf("mysql://k3s:%s@tcp(%s:3306)/kubernetes", DatabasePassword, n.Address)
	default:
		return "http://" + n.Address + ":2379"
	}
}

// Client is the command that reads statements as the administrator of the database.
func (d Datastore) Client() []string {
	if d == Postgres {
		return []string{"runuser", "-u", "postgres", "--", "psql", "-qAt", "-v", "ON_ERROR_STOP=1", "kubernetes"}
	}
	return []string{"mariadb", "--batch", "--skip-column-names", "kubernetes"}
}

// Query has the database answer statements of its administrator.
func (d Datastore) Query(ctx context.Context, n *node.Node, statements string) (string, error) {
	res, err := n.ExecInput(ctx, strings.NewReader(statements), d.Client()...)
	if err == nil && res.Code != 0 {
		err = fmt.Errorf("%s: %s", statements, res.Stderr)
	}
	return strings.TrimSpace(res.Stdout), err
}

// AddRows adds rows of 2 KB to kine's table, which Kubernetes does not see.
func (d Datastore) AddRows(ctx context.Context, n *node.Node, count int) error {
	rows := fmt.Sprintf("concat('/filler/', seq), 1, 0, 0, 0, 0, repeat(md5(seq), 64) FROM seq_1_to_%d", count)
	if d == Postgres {
		rows = fmt.Sprintf("'/filler/' || i, 1, 0, 0, 0, 0, repeat(md5(i::text), 64)::bytea FROM generate_series(1, %d) i", count)
	}
	_, err := d.Query(ctx, n, "INSERT INTO kine (name, created, deleted, create_revision, prev_revision, lease, value) SELECT "+rows+";")
	return err
}

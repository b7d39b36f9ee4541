package root

import "context"

// addDatabases installs Debian's servers and their clients. None starts by itself, and none has data: a node makes those.
const addDatabases = `export DEBIAN_FRONTEND=noninteractive
mount -t proc proc /proc
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
mkdir -p /etc/postgresql-common /usr/share/man/man1 /usr/share/man/man7
echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
apt-get update
apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-confold postgresql pgbouncer mariadb-server etcd-server etcd-client
systemctl disable postgresql pgbouncer mariadb etcd
rm -rf /usr/sbin/policy-rc.d /var/lib/mysql/* /var/cache/apt/* /var/lib/apt/lists/* /usr/share/doc/* /usr/share/man/*
`

// EnsureWithDatabases is Ensure for a copy of the root that has PostgreSQL, MariaDB and etcd.
func EnsureWithDatabases(ctx context.Context, progress func(string)) (string, error) {
	base, err := Ensure(ctx, progress)
	if err != nil {
		return "", err
	}
	return extend(ctx, base, "databases", addDatabases, progress)
}

package tests

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/root"
	"belay.dev/lab/e2e/stub/k3s"
	"belay.dev/lab/e2e/vm"
)

const config = `disable: [coredns, servicelb, traefik, local-storage, metrics-server]
flannel-backend: none
`

// firstBoot gives K3s a logical volume. The stand-in extracts itself by hard links, so its programs move there too.
const firstBoot = `vgcreate lab /dev/vda
lvcreate --yes --size 6g --name k3s lab
mkfs.ext4 -q -N 8192 -J size=16 /dev/lab/k3s
mkdir /var/lib/rancher /log
echo '/dev/lab/k3s /var/lib/rancher ext4 defaults 0 0' >/etc/fstab
mount /var/lib/rancher
mkdir -p /var/lib/rancher/k3s/agent /var/lib/rancher/k3s/data/cni /var/lib/kubelet
mv /stub /var/lib/rancher/
ln -s /var/lib/rancher/stub /stub
systemctl enable --now k3s`

// newServer boots a machine on which the first release runs. Its mirror has all of them.
func newServer(t *testing.T, releases []k3s.Release) *server {
	system, err := root.EnsureWithKernels(t.Context(), func(line string) { t.Log(line) })
	must(t, err)
	// A fixed name, so that the disks of an interrupted test do not pile up.
	dir := filepath.Join(cache.Dir(), "virtual-machine")
	must(t, os.RemoveAll(dir))
	t.Cleanup(func() {
		if !t.Failed() || os.Getenv("BELAY_LAB_KEEP") == "" {
			must(t, os.RemoveAll(dir))
		}
	})
	files := filepath.Join(dir, "files")
	writeFiles(t, files, releases)
	machine, err := vm.New(t.Context(), dir, system, files)
	must(t, err)
	t.Cleanup(func() {
		machine.Kill()
		if t.Failed() {
			t.Logf("the console:\n%s", machine.Console())
		}
	})
	s := &server{t: t, machine: machine, release: releases[0]}
	s.boot()
	s.shell(firstBoot)
	s.cluster = s.api("/api/v1/namespaces/kube-system")
	s.orders = s.listOrders()
	return s
}

func writeFiles(t *testing.T, dir string, releases []k3s.Release) {
	read := func(path ...string) []byte {
		content, err := os.ReadFile(filepath.Join(path...))
		must(t, err)
		return content
	}
	write := func(path string, mode os.FileMode, content []byte) {
		must(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(path)), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, path), content, mode))
	}
	program, helper, err := belay.Built()
	must(t, err)
	built := filepath.Dir(program)
	write(belay.Program, 0o755, read(program))
	write(belay.Helper, 0o755, read(helper))
	for _, hook := range []string{"snapshot-lvm", "update-apt"} {
		write("/usr/share/belay/hooks/"+hook, 0o755, read(cache.Source(), "../../hooks", hook))
	}
	write("/etc/systemd/system/k3s.service", 0o644, read(cache.Source(), "k3s/k3s.service"))
	write("/etc/systemd/system/k3s.service.env", 0o600, nil)
	write("/etc/rancher/k3s/config.yaml", 0o644, []byte(config))
	write("/etc/rancher/node/password", 0o600, []byte("node-password\n"))
	write("/usr/local/bin/k3s", 0o755, []byte(releases[0].Wrapper()))
	write("/stub/k3s.so", 0o755, read(built, "k3s.so"))
	for _, r := range releases {
		must(t, r.Payload(dir, read(built, "k3s")))
		binary := []byte(r.Wrapper())
		write("/mirror/"+r.Tag+"/k3s", 0o644, binary)
		write("/mirror/"+r.Tag+"/sha256sum-amd64.txt", 0o644, fmt.Appendf(nil, "%x  k3s\n", sha256.Sum256(binary)))
	}
}

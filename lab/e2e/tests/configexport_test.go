package tests

import (
	"path/filepath"
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
)

// plantInConfig puts the secret $1 into the files of the unit $2. K3s is not restarted, so it never meets them.
const plantInConfig = `mkdir -p /etc/rancher/k3s/config.yaml.d "/etc/systemd/system/$2.service.d"
cat > /etc/rancher/k3s/config.yaml.d/planted.yaml <<END
my-own-key: $1
etcd-s3-proxy: http://me:$1@proxy.invalid:3128
kubelet-arg+: [max-pods=123, my-own-flag=$1]
END
cat > /etc/rancher/k3s/registries.yaml <<END
mirrors: {example.invalid: {endpoint: ["https://me:$1@mirror.invalid", "https://mirror.invalid/v2?key=$1"]}}
configs: {mirror.invalid: {auth: {username: me, password: $1}}}
END
printf '[Service]\nEnvironment=MY_KEY=%s\n' "$1" > "/etc/systemd/system/$2.service.d/planted.conf"
systemctl daemon-reload`

// plantInChart puts the secret $1 into a chart's values. The second file keeps K3s from installing the chart.
const plantInChart = `cd "$2/server/manifests"; touch shop.yaml.skip
cat > shop.yaml <<END
apiVersion: helm.cattle.io/v1
kind: HelmChart
metadata: {name: shop, namespace: kube-system}
spec:
  chart: shop
  valuesContent: |
    password: $1
END`

// TestConfigExport: two exports are equal and hold no secret, and Git shows what has changed on a node.
func TestConfigExport(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 1}, overSSH)
	x.meets()
	dir, agent := t.TempDir(), x.agents[0]
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	onHost(t, dir, "ssh-keygen -q -t ed25519 -N '' -f planner")
	secrets := []string{"swordfish", labtest.Must(t, x.n, "sed", "s/.*://", k3s.DataDir+"/server/token")}
	for _, n := range []*node.Node{x.n, agent} {
		if _, err := belay.Install(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		labtest.Must(t, n, "sh", "-ec", `echo "restrict,command=\"$1 plan\" $2" >> /root/.ssh/authorized_keys`,
			"keys", belay.Helper, onHost(t, dir, "cat planner.pub"))
		labtest.Must(t, n, "sh", "-ec", plantInConfig, "plant", secrets[0], k3s.Service(n))
		secrets = append(secrets, labtest.Must(t, n, "cat", "/etc/rancher/node/password"))
	}
	labtest.Must(t, x.n, "sh", "-ec", plantInChart, "plant", secrets[0], k3s.DataDir)

	// Root makes one export, and a planner the other.
	x.run(0, "config", "export", first)
	onHost(t, x.b.Coordinator.Dir, `sed -i "s|IdentityFile .*|IdentityFile $1|" ssh_config`, filepath.Join(dir, "planner"))
	x.run(0, "config", "export", second)
	onHost(t, dir, "diff -r first second")
	all := onHost(t, dir, "cat first/* second/*")
	for _, secret := range secrets {
		if strings.Contains(all, secret) {
			t.Errorf("an export has the secret %q:\n%s", secret, all)
		}
	}
	for _, line := range []string{"kubelet-arg.max-pods: 123", "my-own-key: hmac:", "MY_KEY: hmac:", "Service.Restart: always", "shop.yaml: hmac:"} {
		if !strings.Contains(all, line) {
			t.Errorf("no export has %q:\n%s", line, all)
		}
	}
	if strings.Contains(all, "rolebindings.yaml") {
		t.Errorf("an export has a manifest that K3s packages:\n%s", all)
	}

	onHost(t, first, "echo mine > README; git init -q; git add .")
	expectDrift := func(files string) {
		t.Helper()
		if got := onHost(t, first, "git diff --exit-code > /dev/null || git diff --name-only; git add ."); got != files {
			t.Fatalf("Git shows drift in %q, wanted %q", got, files)
		}
	}
	x.run(0, "config", "export", first)
	expectDrift("")
	labtest.Must(t, agent, "sh", "-ec", plantInConfig, "plant", "marmalade", k3s.Service(agent))
	x.run(0, "config", "export", first)
	expectDrift("a1.yaml")

	// A node that cannot export leaves all files as they are, until it is left out.
	labtest.Must(t, x.n, "sh", "-ec", plantInChart, "plant", "marmalade", k3s.DataDir)
	labtest.Must(t, agent, "rm", "/etc/rancher/node/password")
	x.saysNo("safe key for digests", "config", "export", first)
	labtest.Must(t, agent, "sed", "-i", "/^restrict/d", "/root/.ssh/authorized_keys")
	x.saysNo("1 of 2 nodes", "config", "export", first)
	expectDrift("")
	x.run(0, "config", "export", first, "--without", "a1")
	expectDrift("n1.yaml")
}

package tests

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
	"belay.dev/lab/e2e/root"
)

// control is the host as Ansible's control machine, with a home of its own.
type control struct {
	*box
	home            string
	program, helper string
	// check and play are the lines of the manual.
	check, play string
}

// TestAnsible: with one server, the playbook installs Belay there and lets it upgrade.
func TestAnsible(t *testing.T) {
	t.Parallel()
	c := newControl(newBoxOver(t, lab.Options{}, local))
	c.givesPython()
	c.types("rm " + belay.Program)
	c.wants(labtest.From)
	expectWords(t, c.shell(2, c.play), "Belay is not installed", "belay_package")
	c.shell(0, `umask 022; install -D "`+c.program+`" deb`+belay.Program+`; mkdir deb/DEBIAN
		printf 'Package: belay\nVersion: 1\nArchitecture: all\nMaintainer: lab\nDescription: under test\n' >deb/DEBIAN/control
		dpkg-deb -Znone --build deb belay.deb`)
	c.play += " -e belay_package=belay.deb"
	expectWords(t, c.shell(0, c.play), "changed=2", "already runs")
	c.upgradesOnce(bad.Spec{Kind: bad.NoStart, Tag: labtest.To}, "this release does not start")
}

// TestAnsibleWithAnAgent: Belay runs on the control machine, and the nodes need no Python.
func TestAnsibleWithAnAgent(t *testing.T) {
	t.Parallel()
	c := newControl(newBoxOver(t, lab.Options{Agents: 1}, overSSH))
	c.wants("v1.33.1+k3s1")
	expectWords(t, c.shell(2, c.play+" --limit server"), "does not support --limit")
	expectWords(t, c.shell(2, c.play), "belay-path-downgrade", "Next, on localhost:")
	c.upgradesOnce(bad.Spec{Kind: bad.KubeletNever, Tag: labtest.To}, "health check kubelet")
}

func (c *control) upgradesOnce(broken bad.Spec, cause string) {
	t := c.t
	const configuration = "find /etc/rancher/k3s/config* /etc/systemd/system/k3s.service -type f -printf '%p %C@\n' || true"
	const files = "find /etc /usr/local /var/lib/belay /var/tmp -type f -printf '%p %C@\n' | sort || true"
	life, before, configured := c.life(), c.types(files), c.types(configuration)
	c.wants(labtest.To)
	expectWords(t, c.shell(0, c.check), "changed=1", "would upgrade")
	c.keeps(life)
	if after := c.types(files); after != before {
		t.Errorf("--check has changed files:\n%s\nwere:\n%s", after, before)
	}

	c.offerBad(broken)
	c.wants(labtest.To)
	failed := c.shell(2, c.play)
	expectWords(t, failed, "failed=1", cause, "Next, on ")

	c.allRun(labtest.From, labtest.From)

	c.offer(release.Default())
	c.wants(labtest.To)
	expectWords(t, c.shell(0, c.play), "changed=1")
	c.allRun(labtest.To, labtest.To)
	life = c.life()
	// The first play has a line for localhost.
	if again := c.shell(0, c.play); strings.Count(again, "changed=0") != len(c.nodes())+1 {
		t.Errorf("the second play has changed something:\n%s", again)
	}
	c.keeps(life)
	if now := c.types(configuration); now != configured {
		t.Errorf("the configuration was %s, and is %s", configured, now)
	}
}

func newControl(x *box) *control {
	t, lines := x.t, commandsOf(x.t, "docs/manual/coming-from.md", "**With Ansible**")
	program, helper, err := belay.Built()
	if err != nil {
		t.Fatal(err)
	}
	c := &control{box: x, home: t.TempDir(), program: program, helper: helper, check: lines[1], play: lines[2]}
	known := ""
	for _, n := range x.nodes() {
		known += n.Address + " " + labtest.Must(t, n, "cat", "/etc/ssh/ssh_host_ed25519_key.pub") + "\n"
	}
	c.write("known_hosts", known)
	c.write("ssh_config", "UserKnownHostsFile "+c.home+"/known_hosts\n")
	c.shell(0, fmt.Sprintf("cp -r %q ansible; %s", inRepository(t, "ansible"), lines[0]))
	return c
}

// wants writes the inventory. Its user is a template, which only Ansible can fill in.
func (c *control) wants(tag string) {
	var agents []string
	for _, n := range c.agents {
		agents = append(agents, n.Address)
	}
	c.write("inventory.yml", fmt.Sprintf(`k3s_cluster:
  children:
    server: {hosts: {%s}}
    agent: {hosts: {%s}}
  vars:
    admin: root
    ansible_user: "{{ admin }}"
    ansible_port: 22
    ansible_ssh_private_key_file: %s
    k3s_version: %s
    belay_ssh_config: ssh_config
    belay_options: [--soak=2s, --no-follow-up, "--mirror=%s"]
`, c.n.Address, strings.Join(agents, ", "), root.SSHKey(), tag, c.b.Mirror))
}

// givesPython copies the Python of the host, which is a Debian 12 like the node.
func (c *control) givesPython() {
	c.shell(0, `tar -chf python.tar --exclude='config-3*' /usr/bin/python3 /usr/lib/python3.* /usr/lib/*/libexpat.so.1 /usr/lib/*/libffi.so.8`)
	if err := c.n.PutFile(c.t.Context(), filepath.Join(c.home, "python.tar"), "/root/python.tar", 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.types("tar -C / --skip-old-files -xf python.tar")
}

func (c *control) write(name, text string) {
	if err := os.WriteFile(filepath.Join(c.home, name), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *control) shell(code int, line string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), "bash", "-ec", line)
	cmd.Dir = c.home
	cmd.Env = []string{
		"PATH=" + filepath.Join(cache.Dir(), "ansible/bin") + ":" + filepath.Dir(c.program) + ":" + os.Getenv("PATH"),
		"HOME=" + c.home, "LC_ALL=C.UTF-8", "ANSIBLE_PIPELINING=true", "ANSIBLE_SSH_ARGS=-F " + c.home + "/ssh_config",
		"BELAY_HELPER=" + c.helper, "BELAY_STATE=" + c.home + "/state", "BELAY_WITNESS=none",
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		c.t.Fatalf("%s\n%s: wanted exit code %d: %v", out, line, code, err)
	}
	return string(out)
}

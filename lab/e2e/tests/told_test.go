package tests

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf16"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// ofWindows is a text as Windows' editors save it.
func ofWindows(text string) string {
	saved := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(text, "\n", "\r\n"))) {
		saved = append(saved, byte(unit), byte(unit>>8))
	}
	return string(saved)
}

// written are configurations that a person would not read as K3s does: files,
// by their path. A list of a kubelet's arguments says fail-cgroupv1=false, as the
// lab's own does, for hosts with cgroup v1.
var written = map[string]map[string]string{
	"a key twice, and one with its value in it": {
		"config.yaml.d/50.yaml": "kubelet-arg: max-pods=90\nkubelet-arg: [fail-cgroupv1=false, max-pods=100]\nkubelet-arg=image-gc-high-threshold: 91\n"},
	"values that YAML 1.1 reads in its own way": {
		"config.yaml.d/50.yaml": "debug: no\nwrite-kubeconfig-mode: 0640\nselinux: off\nnode-label: [a=on, 'b=1.20']\n"},
	"files that add to each other": {
		"config.yaml.d/50.yaml": "node-label: [a=1]\ntls-san: a.example\n", "config.yaml.d/60.yml": "node-label+: b=2\ntls-san+: [b.example, c.example]\n"},
	"a file that was saved on Windows": {
		"config.yaml.d/50.yaml": ofWindows("node-label:\n  - a=1\n  - b=2\ndebug: yes\n")},
	"a variable, a stray word, and words in quotes": {
		"../../systemd/system/k3s.service.d/50.conf": "[Service]\nEnvironment=K3S_DEBUG=true\nExecStart=\n" +
			"ExecStart=/usr/local/bin/k3s server '--node-label=a=1' \"--kubelet-arg=max-pods=90\" extra --node-label=b=2\n"},
}

// TestK3sTellsWhatBelayReads: K3s writes the flags that it was started with to
// its Node. Belay, which reads the files, has the same.
func TestK3sTellsWhatBelayReads(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	rows := labtest.SomeByName(1, written)
	fresh := x.eachFromHere(len(rows))
	for name, files := range rows {
		t.Run(name, func(t *testing.T) {
			y := fresh(t)
			for path, content := range files {
				path = "/etc/rancher/k3s/" + path
				labtest.Must(t, y.n, "mkdir", "-p", path[:strings.LastIndex(path, "/")], "/etc/rancher/k3s/config.yaml.d")
				if err := y.n.PutString(t.Context(), path, 0o600, content); err != nil {
					t.Fatal(err)
				}
			}
			labtest.Must(t, y.n, "systemctl", "daemon-reload")
			if err := k3s.Stop(t.Context(), y.n); err != nil {
				t.Fatal(err)
			}
			if err := k3s.Start(t.Context(), y.n); err != nil {
				t.Fatalf("%v\n%s", err, k3s.Log(t.Context(), y.n, 20))
			}
			y.run(0, "check", "--save-facts", "/root/facts.json", "--fail-on", "never")
			var facts struct {
				Cluster struct{ Nodes []struct{ Told []any } }
				Nodes   []struct {
					Config struct {
						Told []string `json:"told_otherwise"`
						Keys []any
					}
				}
			}
			saved := labtest.Must(t, y.n, "cat", "/root/facts.json")
			if err := json.Unmarshal([]byte(saved), &facts); err != nil {
				t.Fatal(err)
			}
			if len(facts.Cluster.Nodes[0].Told) < 3 {
				t.Fatalf("K3s told nothing: %s", clip(saved, 3000))
			}
			if differ := facts.Nodes[0].Config.Told; len(differ) > 0 {
				t.Errorf("Belay reads something else: %v", differ)
			}
		})
	}
}

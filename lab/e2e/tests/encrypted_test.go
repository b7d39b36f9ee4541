package tests

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// onHost runs a script in a directory of this machine.
func onHost(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-eo", "pipefail", "-c", script, "script"}, args...)...)
	cmd.Dir = dir
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, out, &said)
	}
	return strings.TrimSpace(string(out))
}

// saysNo demands exit code 1, and these words in what Belay printed.
func (x *box) saysNo(words string, args ...string) belay.Result {
	x.t.Helper()
	r := x.run(1, args...)
	if !r.Says(words) {
		x.t.Fatalf("belay %s does not say %q:\n%s", strings.Join(args, " "), words, clip(r.String(), 3000))
	}
	return r
}

// plantMarkers returns 20 words that only root may know: of Secrets, of the token, and of private keys.
func (x *box) plantMarkers() []string {
	x.t.Helper()
	const known = `cd "$1/server"; sed 's/.*://' token
		for key in server-ca client-ca request-header-ca client-admin; do sed -n 2p tls/$key.key; done`
	markers := strings.Fields(labtest.Must(x.t, x.n, "sh", "-ec", known, "known", k3s.DataDir))
	for len(markers) < 20 {
		marker := fmt.Sprintf("marker-%d-of-the-till", len(markers))
		x.kubectl("create", "secret", "generic", fmt.Sprintf("s%d", len(markers)), "-n", "shop", "--from-literal=pin="+marker)
		markers = append(markers, marker)
	}
	return markers
}

// hits counts the markers that are in any file below these directories.
func hits(t *testing.T, markers []string, dirs ...string) int {
	t.Helper()
	found := map[string]bool{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			content, err := os.ReadFile(path)
			for _, marker := range markers {
				if bytes.Contains(content, []byte(marker)) {
					found[marker] = true
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return len(found)
}

// TestEncryptedCopies: neither the share nor the coordinator gets a plain byte, and file and key bring the server back.
func TestEncryptedCopies(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, overSSH)
	markers, dir, state := x.plantMarkers(), t.TempDir(), x.b.Coordinator.State()
	at := func(name string) string { return filepath.Join(dir, name) }
	public := onHost(t, dir, "age-keygen -o other; age-keygen -o key; age-keygen -y key")

	onHost(t, dir, "mkdir full; mount -t tmpfs -o size=4m full full")
	t.Cleanup(func() { _ = exec.Command("umount", at("full")).Run() })
	life := x.life()
	if r := x.run(3, "backup", "--backup-to", at("full"), "--encrypt-to", public); !r.Says("No space left on device") {
		t.Errorf("the full disk is not named:\n%s", clip(r.String(), 3000))
	}
	if left := onHost(t, dir, "find full -type f"); left != "" || x.life() != life {
		t.Errorf("a full disk has restarted K3s, or has kept %q", left)
	}

	run := x.run(0, "backup", "--backup-to", at("nas"), "--encrypt-to", public).Report.Run
	x.before = take(t, x.c)
	file := onHost(t, dir, `find "$PWD/nas" -type f`)
	if filepath.Base(file) != run+".tar.age" {
		t.Fatalf("the share has: %s", file)
	}
	onHost(t, dir, `mkdir plain; age -d -i key "$1" | tar x -C plain`, file)
	if inClear, encrypted := hits(t, markers, at("plain")), hits(t, markers, at("nas"), state); inClear != 20 || encrypted != 0 {
		t.Fatalf("of 20 markers, the opened copy has %d, and the copies have %d", inClear, encrypted)
	}
	x.run(0, "drill", "--backup", at("nas"), "--identity", at("key"))

	x.newDisk()
	x.saysNo("no key was specified", "restore", "--backup", at("nas"))
	x.saysNo("encrypted to a different key", "restore", "--backup", at("nas"), "--identity", at("other"))
	onHost(t, dir, `head -c -70000 "$1" > cut.tar.age`, file)
	x.saysNo("truncated or damaged", "restore", "--backup", at("cut.tar.age"), "--identity", at("key"))
	if r := x.run(0, "prune", "--dry-run"); !r.Says(run + ".partial") {
		t.Errorf("prune does not list what the cut copy has left:\n%s", r)
	}
	// Whoever has the share and the public key can write a copy that opens.
	onHost(t, dir, `echo >> "plain/$1/manifest.json"; tar c -C plain "$1" | age -r "$2" > forged.tar.age`, run, public)
	x.saysNo("this is not the backup that run "+run+" made", "restore", "--backup", at("forged.tar.age"), "--identity", at("key"))
	x.saysNo("this is not the backup that run "+run+" made", "restore", "--backup", at("plain"))
	onHost(t, dir, `cp -r nas mixed; mv "plain/$1" plain/2099-01-01-aaaa; tar c --mtime=2099-01-01 -C plain 2099-01-01-aaaa | age -r "$2" > mixed/new.tar.age`, run, public)
	x.saysNo("no journal on this machine has a record of the newest copy", "restore", "--backup", at("mixed"), "--identity", at("key"))

	if err := os.RemoveAll(state); err != nil {
		t.Fatal(err)
	}
	x.comesBack("restore", "--backup", file, "--identity", at("key"))
	if n := hits(t, markers, state); n != 0 {
		t.Errorf("the restore has left %d markers on the coordinator", n)
	}
	if r := x.run(0, "backup", "--dry-run"); !r.Says("It contains all Secrets, the token and the CA keys") {
		t.Errorf("no warning of a copy in clear:\n%s", r.Stderr)
	}
}

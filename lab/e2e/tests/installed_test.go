package tests

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestInstalledPackage: install.sh refuses what was changed, and what it installs from a mirror upgrades a server and rolls it back.
// In a sample the packages hold the programs under test.
func TestInstalledPackage(t *testing.T) {
	t.Parallel()
	mirror := signedMirror(t)
	onHost(t, mirror, `mkdir deb rpm; dpkg-deb -x good/*/*amd64.deb deb; rpm2cpio good/*/*x86_64.rpm | cpio -id -D rpm; diff -r deb rpm
		modes() { find "$1" -type f -printf '%P %m\n' | sort; }; diff <(modes deb) <(modes rpm)
		grep -q '^rustls ' deb/usr/share/doc/belay/THIRD-PARTY-LICENSES.txt`)
	for _, system := range labtest.Some(1, []string{"debian-12", "debian-13"}) {
		t.Run(system, func(t *testing.T) {
			boxWithoutBelay(t, lab.Options{Debian13: system == "debian-13"}).installsFrom(mirror)
		})
	}
}

// signedMirror has the release three times: good, with changed packages, and with their checksums signed by another key.
func signedMirror(t *testing.T) string {
	dir := t.TempDir()
	onHost(t, dir, `tag=v$(dpkg-deb --field "$1"/*amd64.deb Version) here=$PWD root=$(dirname "$2")
		sign() {
			minisign -G -W -p "$1.pub" -s "$1.key"
			env -C "$root" xtask/scripts/sign-release "$here/$1/$tag" "$tag" "$here/$1.key" "$(tail -n 1 "$1.pub")" http://127.0.0.1:8097/good
		}
		mkdir good; cp -r "$1" "good/$tag"; sign good; cp "good/$tag/install.sh" .
		cp -r good changed; for package in changed/*/belay*; do echo >>"$package"; done
		cp -r changed forged; (cd forged/*; sha256sum belay* >sha256sums.txt); sign forged`,
		filepath.Join(cache.Dir(), "package-under-test"), inRepository(t, "install.sh"))
	return dir
}

func (x *box) installsFrom(mirror string) {
	t := x.t
	l, err := x.n.Listen("127.0.0.1:8097")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.FileServer(http.Dir(mirror))}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	x.copies(onHost(t, "/", "command -v busybox"), "/root/small/busybox")
	x.types("/root/small/busybox --install -s /root/small")
	const debian, busybox = "sh", "PATH=/root/small sh"
	install := func(from, shell string) string {
		return "curl -sfL http://127.0.0.1:8097/install.sh | INSTALL_BELAY_MIRROR=http://127.0.0.1:8097/" + from + " " + shell
	}
	refuses := func(from, shell, words string) {
		t.Helper()
		expectWords(t, x.types(install(from, shell)+" || echo refused"), words, "refused")
	}
	refuses("changed", debian, "amd64.deb does not match its checksum")
	refuses("forged", debian, "signature of the checksums is invalid")
	refuses("changed", busybox, "tar.gz does not match its checksum")
	refuses("forged", busybox, "checksums do not match this release")
	x.types("test ! -e /usr/bin/belay", "test ! -e /opt/belay")
	expectWords(t, x.types(install("good", busybox), install("good", busybox), "belay status"), "is installed in /usr/local/bin", labtest.From)
	x.types("rm -r /opt/belay /usr/local/bin/belay")

	locked := "#!/bin/sh\nmkdir /root/locked/once || exec /usr/bin/dpkg \"$@\"\necho 'dpkg: error: dpkg frontend lock was locked by another process' >&2; exit 2\n"
	if err := x.n.PutString(t.Context(), "/root/locked/dpkg", 0o755, locked); err != nil {
		t.Fatal(err)
	}
	expectWords(t, x.types(install("good", "PATH=/root/locked:$PATH sh")), "Waiting for it", "is installed in /usr/bin")

	x.types(install("good", debian))
	x.upgradesAndRollsBack("test $(command -v belay) = /usr/bin/belay")
	// Without its last record, the run is open again.
	x.types("cp -a "+belay.State+"/runs .", "sed -i '$d' "+belay.State+"/runs/*/journal")
	refuses("good", debian, "a run is unfinished")
	expectWords(t, x.types("cp -a runs "+belay.State, install("good", debian)), "is installed in /usr/bin")
}

// TestInstalledByCargo: the two programs that `cargo install --git` leaves alone upgrade a server and roll it back.
func TestInstalledByCargo(t *testing.T) {
	t.Parallel()
	x := boxWithoutBelay(t, lab.Options{})
	for _, program := range []string{"belay", "belay-helper"} {
		x.copies(filepath.Join(cache.Dir(), "installed/bin", program), "/root/.cargo/bin/"+program)
	}
	x.upgradesAndRollsBack("export PATH=/root/.cargo/bin:$PATH")
}

func boxWithoutBelay(t *testing.T, opt lab.Options) *box {
	x := newBox(t, opt)
	labtest.Must(t, x.n, "rm", belay.Program, belay.Helper)
	return x
}

func (x *box) copies(from, to string) {
	x.t.Helper()
	if err := x.n.PutFile(x.t.Context(), from, to, 0o755); err != nil {
		x.t.Fatal(err)
	}
}

func (x *box) upgradesAndRollsBack(setup string) {
	x.t.Helper()
	said := x.types(setup, "export BELAY_MIRROR="+x.b.Mirror, "belay check --to "+labtest.To, "echo UPGRADE",
		"belay upgrade --to "+labtest.To+" --soak 5s --yes")
	x.t.Log(said)
	expectWords(x.t, said, "Upgrade to "+labtest.To+" succeeded")
	// A slow machine adds lines of progress.
	if _, run, _ := strings.Cut(said, "UPGRADE"); strings.Count(run, "\n")-strings.Count(run, " … ") > 35 {
		x.t.Error("the upgrade has printed more than 35 lines")
	}
	x.serves(labtest.To)
	x.tidy()

	x.kubectl("create", "configmap", "after-the-upgrade")
	rollback := "belay rollback " + x.journal()[0].Run + " --soak 5s "
	refusal := x.types(setup, rollback+"|| true")
	expectWords(x.t, refusal, "after-the-upgrade")
	x.t.Log(x.types(setup, rollback+regexp.MustCompile(`--discard-writes-since \S+`).FindString(refusal)))
	x.serves(labtest.From)
	x.tidy()
	if left := x.kubectl("get", "configmap", "after-the-upgrade", "--ignore-not-found"); left != "" {
		x.t.Errorf("the datastore was not rolled back: %s", left)
	}
}

package tests

import (
	"path/filepath"
	"testing"

	"belay.dev/lab/bench/belay"
	"belay.dev/lab/bench/cache"
	"belay.dev/lab/bench/lab"
	"belay.dev/lab/bench/labtest"
)

// TestInstalledPackage: the package of `./dev dist` alone upgrades a server. In a sample it holds the programs under test.
func TestInstalledPackage(t *testing.T) {
	t.Parallel()
	debs, err := filepath.Glob(filepath.Join(cache.Dir(), "package-under-test/belay_*_amd64.deb"))
	if err != nil || len(debs) != 1 {
		t.Fatalf("one package was expected, and there are %q (%v). Type: ./dev test TestInstalledPackage", debs, err)
	}
	x := boxWithoutBelay(t)
	x.copies(debs[0], "/root/belay.deb")
	x.upgradesBy("dpkg --install belay.deb")
}

// TestInstalledByCargo: the two programs that `cargo install --git` leaves alone upgrade a server.
func TestInstalledByCargo(t *testing.T) {
	t.Parallel()
	x := boxWithoutBelay(t)
	for _, program := range []string{"belay", "belay-helper"} {
		x.copies(filepath.Join(cache.Dir(), "installed/bin", program), "/root/.cargo/bin/"+program)
	}
	x.upgradesBy("export PATH=/root/.cargo/bin:$PATH")
}

func boxWithoutBelay(t *testing.T) *box {
	x := newBox(t, lab.Options{})
	labtest.Must(t, x.n, "rm", belay.Program, belay.Helper)
	return x
}

func (x *box) copies(from, to string) {
	x.t.Helper()
	if err := x.n.PutFile(x.t.Context(), from, to, 0o755); err != nil {
		x.t.Fatal(err)
	}
}

func (x *box) upgradesBy(installation string) {
	x.t.Helper()
	said := x.types(installation, "export BELAY_MIRROR="+x.b.Mirror, "belay check --to "+labtest.To,
		"belay upgrade --to "+labtest.To+" --soak 5s --yes")
	expectWords(x.t, said, "committed")
	x.serves(labtest.To)
	x.tidy()
}

package root

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Ctrl-C while the root was made left a /proc mounted in it, and the next call
// walked into it.
func TestWhatIsMountedInAHalfMadeRootIsNotWalkedInto(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounts need root")
	}
	dir := t.TempDir()
	half, elsewhere := filepath.Join(dir, "root.new"), filepath.Join(dir, "elsewhere")
	for _, d := range []string{filepath.Join(half, "proc"), filepath.Join(half, "sys"), elsewhere} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(elsewhere, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{"proc", "sys", "sys"} { // twice on one place
		if err := syscall.Mount(elsewhere, filepath.Join(half, at), "", syscall.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
	}
	if err := takeAway(half); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(half); !os.IsNotExist(err) {
		t.Errorf("the half-made root is still there: %v", err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Errorf("what was mounted there was deleted: %v", err)
	}
}

package cache

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Tests looked for their fixtures in a clone that had shared the build directory, and was gone.
func TestSourcesAreNewAfterAnotherCloneHasBuilt(t *testing.T) {
	script, err := filepath.Abs("../../../xtask/scripts/claim-build-directory")
	if err != nil {
		t.Fatal(err)
	}
	builds, first, second := filepath.Join(t.TempDir(), "target"), t.TempDir(), t.TempDir()
	old := time.Unix(1_000_000_000, 0)
	for i, turn := range []struct {
		clone string
		isNew bool
	}{{first, true}, {first, false}, {second, true}, {first, true}} {
		source := filepath.Join(turn.clone, "lib.rs")
		if err := os.WriteFile(source, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(source, old, old); err != nil {
			t.Fatal(err)
		}
		claim := exec.CommandContext(t.Context(), script, builds)
		claim.Dir = turn.clone
		if out, err := claim.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		file, err := os.Stat(source)
		if err != nil {
			t.Fatal(err)
		}
		if isNew := file.ModTime().After(old); isNew != turn.isNew {
			t.Errorf("build %d: the source is new: %t, want %t", i+1, isNew, turn.isNew)
		}
	}
}

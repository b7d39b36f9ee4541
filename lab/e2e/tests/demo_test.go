package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"belay.dev/lab/e2e/cache"
)

// TestDemoFallsBack: the official K3s never starts. The demo says why, and shows both upgrades with the lab's own releases.
func TestDemoFallsBack(t *testing.T) {
	t.Parallel()
	official, reports := t.TempDir(), t.TempDir()
	onHost(t, official, `for tag in v1.35.4+k3s1 v1.36.3+k3s1; do (
		mkdir "$tag"; cd "$tag"; touch k3s-images.txt k3s-airgap-images-amd64.tar.zst
		printf '#!/bin/sh\n[ "$1" != --version ] || exec echo k3s version %s\necho failed to find memory cgroup >&2; exit 1\n' "$tag" >k3s
		sha256sum k3s k3s-airgap-* >sha256sum-amd64.txt
	) done`)
	// The demo builds its bad release from the clone around its directory.
	onHost(t, reports, `ln -s "$1" lab`, filepath.Dir(cache.Source()))
	demo := exec.CommandContext(t.Context(), filepath.Join(cache.Dir(), "bin/demo"), "--try", official)
	// The releases are built already.
	demo.Dir, demo.Env = reports, append(os.Environ(), "STAGES=", "BELAY_LAB_FROM=", "BELAY_LAB_TO=")
	said, err := demo.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	t.Log(string(said))
	expectWords(t, string(said), "K3s v1.35.4+k3s1 did not come up", "failed to find memory cgroup", "continuing with the lab's own releases",
		"✓ Committed", "↩ Rolling back to", "✓ Cleaned up")
	onHost(t, reports, "test -s belay-demo-upgrade.html; test -s belay-demo-rollback.html")
}

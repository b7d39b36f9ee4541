package images

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"slices"
	"strings"
	"testing"
)

func has(t *testing.T, s Store, name string) bool {
	t.Helper()
	names, err := s.Names()
	if err != nil {
		t.Fatal(err)
	}
	return slices.Contains(names, name)
}

func TestOnlyAPullThatSucceedsLeavesAnImage(t *testing.T) {
	s := StoreOf(t.TempDir())
	r := Registry{Refuses: map[string]string{"coredns": "429 Too Many Requests"}}
	err := r.Pull(t.Context(), "rancher/coredns:1", s)
	if err == nil || !strings.HasSuffix(err.Error(), ": 429 Too Many Requests") || has(t, s, "docker.io/rancher/coredns:1") {
		t.Errorf("a refused pull: %v", err)
	}
	for short, full := range map[string]string{
		"nginx": "docker.io/library/nginx:latest", "rancher/helm:2": "docker.io/rancher/helm:2", "own:5000/a": "own:5000/a:latest",
	} {
		if err := r.Pull(t.Context(), short, s); err != nil || !has(t, s, full) {
			t.Errorf("%s is not there as %s: %v", short, full, err)
		}
	}
}

func TestAPackedArchiveIsLoaded(t *testing.T) {
	const manifest = `[{"RepoTags": ["docker.io/rancher/a:1"]}]`
	var file bytes.Buffer
	packed := gzip.NewWriter(&file)
	w := tar.NewWriter(packed)
	// A bytes.Buffer does not fail.
	_ = w.WriteHeader(&tar.Header{Name: "manifest.json", Size: int64(len(manifest))})
	_, _ = w.Write([]byte(manifest))
	_, _ = w.Close(), packed.Close()
	s := StoreOf(t.TempDir())
	if _, err := s.Load(&file); err != nil || !has(t, s, "docker.io/rancher/a:1") {
		t.Errorf("the image is not there: %v", err)
	}
	if _, err := s.Load(strings.NewReader("")); err == nil {
		t.Error("an empty file was loaded")
	}
}

package images

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
)

type said struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *said) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *said) has(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.text.String(), text)
}

func archive(t *testing.T, path, tag string, size int) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for name, text := range map[string]string{"layer.tar": strings.Repeat("x", size), "manifest.json": `[{"RepoTags":["` + tag + `"]}]`} {
		if err := w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text)), Typeflag: tar.TypeReg}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(w.Close(), os.WriteFile(path, b.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestAllButTheLastAreImportedFirst(t *testing.T) {
	log, dir := &said{}, t.TempDir()
	logrus.SetOutput(log)
	t.Cleanup(func() { logrus.SetOutput(os.Stderr) })
	at := func(name string) string { return filepath.Join(dir, name) }
	archive(t, at("1.tar"), "docker.io/library/one:1", 4000)
	archive(t, at("3.tar"), "docker.io/library/three:1", 8_000_000) // a quarter of an hour
	for name, text := range map[string]string{"2.tar": "no archive", "0-notes": "", paceFile: "8000\n"} {
		if err := os.WriteFile(at(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := Import(t.Context(), dir, StoreOf(t.TempDir())); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"Importing images from " + at("1.tar"), "Imported docker.io/library/one:1",
		"Imported 1 images from " + at("1.tar") + " in ", "Failed to process image event: failed to import " + at("2.tar")} {
		if !log.has(line) {
			t.Errorf("before the end of the wait it had not said %q", line)
		}
	}
	if log.has("Imported docker.io/library/three:1") {
		t.Error("the last archive was waited for")
	}
	for end := time.Now().Add(20 * time.Second); !log.has("Importing images from " + at("3.tar")); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the last archive was never begun")
		}
	}
}

func TestAStopEndsTheWait(t *testing.T) {
	dir := t.TempDir()
	archive(t, filepath.Join(dir, "1.tar"), "one:1", 1)
	archive(t, filepath.Join(dir, "2.tar"), "two:1", 1)
	if err := os.WriteFile(filepath.Join(dir, paceFile), []byte("1"), 0o600); err != nil {
		t.Fatal(err)
	}
	asked := errors.New("asked to stop")
	ctx, stop := context.WithCancelCause(t.Context())
	stop(asked)
	if err := Import(ctx, dir, StoreOf(t.TempDir())); !errors.Is(err, asked) {
		t.Errorf("the wait ended with %v", err)
	}
	if err := Import(t.Context(), filepath.Join(dir, "none"), StoreOf(t.TempDir())); err != nil {
		t.Errorf("without a directory: %v", err)
	}
}

// Package images imports what lies in agent/images, at every start, in the order
// and with the words of K3s (pkg/agent/containerd/watcher.go). It also has the
// node's store of images, and what stands for a registry.
package images

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
)

// archives are what K3s imports (wharfie's tarfile.SupportedExtensions), and lists of
// images to pull.
var archives = []string{".tar", ".tar.lz4", ".tar.bz2", ".tbz", ".tar.gz", ".tgz", ".tar.zst", ".tzst", ".txt"}

// paceFile in agent/images says how many bytes a second are imported. K3s does
// not look at a file of this name; without it an import is as fast as the disk.
const paceFile = ".bytes-per-second"

// queue: one worker takes a name after the other, and a directory puts its
// entries at the end.
type queue struct {
	mu    sync.Mutex
	paths []string
	store Store
	pace  int // bytes a second; 0 is as fast as they come
}

func (q *queue) add(paths ...string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.paths = append(q.paths, paths...)
}

func (q *queue) take() (path string, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.paths) == 0 {
		return "", false
	}
	path, q.paths = q.paths[0], q.paths[1:]
	return path, true
}

func (q *queue) waiting() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.paths) > 0
}

// Import returns when no archive waits any more. The last one is still being
// imported then: K3s starts its kubelet meanwhile.
func Import(ctx context.Context, dir string, into Store) error {
	q := &queue{paths: []string{dir}, store: into}
	if raw, err := os.ReadFile(filepath.Join(dir, paceFile)); err == nil {
		if q.pace, err = strconv.Atoi(strings.TrimSpace(string(raw))); err != nil {
			return fmt.Errorf("%s: %w", filepath.Join(dir, paceFile), err)
		}
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	go func() {
		for {
			path, more := q.take()
			if !more || ctx.Err() != nil {
				return
			}
			if err := q.process(ctx, path); err != nil {
				logrus.Errorf("Failed to process image event: %v", err)
			}
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(500 * time.Millisecond):
		}
		if !q.waiting() {
			return nil
		}
	}
}

func (q *queue) process(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("failed to get fileinfo for image event %s: %w", path, err)
	}
	if info.IsDir() {
		entries, err := os.ReadDir(path)
		if err != nil {
			return fmt.Errorf("unable to list contents of %s: %w", path, err)
		}
		for _, entry := range entries {
			q.add(filepath.Join(path, entry.Name()))
		}
		return nil
	}
	if !slices.ContainsFunc(archives, func(end string) bool { return strings.HasSuffix(path, end) }) {
		return nil
	}
	start := time.Now()
	names, err := q.load(ctx, path)
	if err == nil {
		err = q.store.Add(names...)
	}
	if err != nil {
		return fmt.Errorf("failed to import %s: failed to import images from %s: %w", path, path, err)
	}
	for _, name := range names {
		logrus.Infof("Imported %s", name)
	}
	logrus.Infof("Imported %d images from %s in %s", len(names), path, time.Since(start))
	return nil
}

// load reads an archive to its end, as the client of containerd does, which is
// in K3s' own process: whoever looks sees where in the file it is.
func (q *queue) load(ctx context.Context, path string) ([]string, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if strings.HasSuffix(path, ".txt") {
		logrus.Infof("Pulling images from %s", path)
	} else {
		logrus.Infof("Importing images from %s", path)
	}
	paced := &pacedReader{ctx: ctx, from: file, pace: q.pace}
	var names []string
	if strings.HasSuffix(path, ".tar") {
		names, err = tagsIn(paced)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, paced)
	}
	return names, err
}

// tagsIn are the names of the images in an archive of `docker save`.
func tagsIn(archive io.Reader) ([]string, error) {
	var names []string
	for r := tar.NewReader(archive); ; {
		head, err := r.Next()
		if errors.Is(err, io.EOF) {
			return names, nil
		}
		if err != nil {
			return nil, err
		}
		if head.Name != "manifest.json" {
			continue
		}
		var manifest []struct{ RepoTags []string }
		if err := json.NewDecoder(r).Decode(&manifest); err != nil {
			return nil, err
		}
		for _, image := range manifest {
			names = append(names, image.RepoTags...)
		}
	}
}

// pacedReader reads no faster than pace, a tenth of a second at a time.
type pacedReader struct {
	ctx  context.Context
	from io.Reader
	pace int
}

func (r *pacedReader) Read(into []byte) (int, error) {
	if r.pace <= 0 {
		return r.from.Read(into)
	}
	n, err := r.from.Read(into[:min(len(into), max(r.pace/10, 1))])
	select {
	case <-r.ctx.Done():
		return n, r.ctx.Err()
	case <-time.After(time.Duration(n) * time.Second / time.Duration(r.pace)):
		return n, err
	}
}

package images

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// Present are on every node, with their sizes, so that a canary with
// imagePullPolicy Never has something to run.
var Present = map[string]uint64{
	"docker.io/rancher/mirrored-pause:3.6": 768668,
	"docker.io/library/busybox:lab":        1997470,
}

// Size is what an image is said to take.
func Size(name string) uint64 {
	if size, ok := Present[name]; ok {
		return size
	}
	return 1 << 20
}

// FullName adds the registry and the tag that people leave out.
func FullName(name string) string {
	first, _, below := strings.Cut(name, "/")
	switch {
	case !below:
		name = "docker.io/library/" + name
	case !strings.ContainsAny(first, ".:") && first != "localhost":
		name = "docker.io/" + name
	}
	if !strings.Contains(name[strings.LastIndex(name, "/"):], ":") {
		name += ":latest"
	}
	return name
}

// Store is the folder of a node's images. Each is an empty file, so the kubelet,
// crictl and ctr share them without a lock.
type Store string

// StoreOf is the store below a data directory of K3s.
func StoreOf(dataDir string) Store {
	return Store(filepath.Join(dataDir, "agent", "containerd", "images"))
}

func (s Store) file(name string) string {
	return filepath.Join(string(s), url.PathEscape(FullName(name)))
}

// Add puts images in.
func (s Store) Add(names ...string) error {
	for _, name := range names {
		if err := os.MkdirAll(string(s), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(s.file(name), nil, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Names are the full names of all images, sorted.
func (s Store) Names() ([]string, error) {
	entries, err := os.ReadDir(string(s))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for name := range Present {
		names = append(names, name)
	}
	for _, entry := range entries {
		name, err := url.PathUnescape(entry.Name())
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Load adds the images of an archive, plain or packed with gzip or zstd, and names them.
func (s Store) Load(archive io.Reader) ([]string, error) {
	buffered := bufio.NewReader(archive)
	archive = buffered
	magic, _ := buffered.Peek(4) // what is shorter is no tar either
	switch {
	case bytes.HasPrefix(magic, []byte{0x1f, 0x8b}):
		unpacked, err := gzip.NewReader(buffered)
		if err != nil {
			return nil, err
		}
		archive = unpacked
	case bytes.Equal(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		unpacked, err := zstd.NewReader(buffered)
		if err != nil {
			return nil, err
		}
		defer unpacked.Close()
		archive = unpacked
	}
	names, err := tagsIn(archive)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, errors.New("unrecognized image format")
	}
	return names, s.Add(names...)
}

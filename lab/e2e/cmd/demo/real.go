package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/mirror"
	"belay.dev/lab/e2e/release"
)

// upstream is where K3s publishes its releases.
const upstream = "https://github.com/k3s-io/k3s/releases/download"

// images are needed too: a node of the lab reaches no registry.
const images = "k3s-airgap-images-amd64.tar.zst"

// download brings two real releases into the cache, once, and makes the rest
// of the bench use them.
func download(ctx context.Context) (cast, error) {
	dir := release.Dir(filepath.Join(cache.Dir(), "real"))
	if given := os.Getenv("BELAY_LAB_RELEASES"); given != "" {
		dir = release.Dir(given) // they are there already
	}
	if err := os.Setenv("BELAY_LAB_RELEASES", string(dir)); err != nil {
		return cast{}, err
	}
	c := bench()
	c.broken = c.to // two releases are enough
	for _, tag := range []string{c.from, c.to} {
		if err := fetchRelease(ctx, dir, tag); err != nil {
			return c, fmt.Errorf("%w\n--real downloads the official K3s releases. Without internet access, create a directory with "+
				"one folder per tag that contains k3s, %s and %s, then run: BELAY_LAB_RELEASES=DIR ./dev demo --real", err, release.Sums, images)
		}
	}
	return c, nil
}

func fetchRelease(ctx context.Context, dir release.Dir, tag string) error {
	if err := os.MkdirAll(dir.Folder(tag), 0o755); err != nil {
		return err
	}
	for _, name := range []string{release.Sums, "k3s", images, release.ImageList} {
		path := filepath.Join(dir.Folder(tag), name)
		if _, err := os.Stat(path); err == nil {
			continue
		}
		say(fmt.Sprintf("downloading %s for %s", name, tag))
		if err := fetch(ctx, mirror.URL(upstream, tag, name), path); err != nil {
			return err
		}
	}
	sums, err := os.ReadFile(filepath.Join(dir.Folder(tag), release.Sums))
	if err != nil {
		return err
	}
	for _, name := range []string{"k3s", images} {
		path := filepath.Join(dir.Folder(tag), name)
		sum, err := release.SHA256(path)
		if err != nil {
			return err
		}
		if !strings.Contains(string(sums), sum+"  "+name) {
			return errors.Join(fmt.Errorf("%s does not match its checksum in %s for %s, and was removed", name, release.Sums, tag), os.Remove(path))
		}
	}
	return os.Chmod(filepath.Join(dir.Folder(tag), "k3s"), 0o755)
}

func fetch(ctx context.Context, url, path string) error {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.ResponseHeaderTimeout = 30 * time.Second
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	f, err := os.Create(path + ".part")
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(f, &told{from: resp.Body, all: resp.ContentLength, said: time.Now()}); err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	if err := f.Close(); err != nil {
		return err
	}
	return os.Rename(path+".part", path)
}

// told says now and then how far a download is.
type told struct {
	from      io.Reader
	read, all int64
	said      time.Time
}

func (t *told) Read(into []byte) (int, error) {
	n, err := t.from.Read(into)
	t.read += int64(n)
	if time.Since(t.said) > 20*time.Second {
		t.said = time.Now()
		say(fmt.Sprintf("%d of %d MB", t.read/1e6, t.all/1e6))
	}
	return n, err
}

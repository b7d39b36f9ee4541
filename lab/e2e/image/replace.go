package image

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

type listed struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// WithFile takes the image of this name from an archive of `docker save` or `ctr images export`. It returns an archive of that
// image with one more layer, which puts an executable at the path.
func WithFile(from io.Reader, name, path string, content []byte) ([]byte, error) {
	files, err := readFiles(from)
	if err != nil {
		return nil, err
	}
	var all []listed
	if err := json.Unmarshal(files["manifest.json"], &all); err != nil {
		return nil, fmt.Errorf("manifest.json of the archive: %w", err)
	}
	at := slices.IndexFunc(all, func(it listed) bool {
		return slices.ContainsFunc(it.RepoTags, func(tag string) bool { return tag == name || "docker.io/"+tag == name })
	})
	if at < 0 {
		return nil, fmt.Errorf("the archive has no image %s", name)
	}
	var config map[string]any
	if err := json.Unmarshal(files[all[at].Config], &config); err != nil {
		return nil, fmt.Errorf("the configuration of %s: %w", name, err)
	}
	layer, err := archive(entry{path, 0o755, content})
	if err != nil {
		return nil, err
	}
	rootfs, _ := config["rootfs"].(map[string]any)
	ids, ok := rootfs["diff_ids"].([]any)
	if !ok {
		return nil, fmt.Errorf("the configuration of %s lists no layers", name)
	}
	rootfs["diff_ids"] = append(ids, "sha256:"+sum(layer))
	delete(config, "history") // It must have an entry for each layer, or none.
	files["added.tar"] = layer
	made := listed{Config: "config.json", RepoTags: []string{name}, Layers: append(all[at].Layers, "added.tar")}
	if files[made.Config], err = json.Marshal(config); err != nil {
		return nil, err
	}
	if files["manifest.json"], err = json.Marshal([]listed{made}); err != nil {
		return nil, err
	}
	var entries []entry
	for _, name := range append([]string{"manifest.json", made.Config}, made.Layers...) {
		entries = append(entries, entry{name, 0o644, files[name]})
	}
	return archive(entries...)
}

func readFiles(from io.Reader) (map[string][]byte, error) {
	files := map[string][]byte{}
	for r := tar.NewReader(from); ; {
		head, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		var content bytes.Buffer
		if err == nil {
			_, err = content.ReadFrom(r)
		}
		if err != nil {
			return nil, fmt.Errorf("read an archive of images: %w", err)
		}
		files[head.Name] = content.Bytes()
	}
}

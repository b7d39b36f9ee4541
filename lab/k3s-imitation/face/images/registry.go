package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"
)

// RegistryFile stands for all registries that a node can ask. It is read at each pull.
const RegistryFile = "/etc/lab/registry.json"

// Registry says how pulls go. The zero value gives every image at once.
type Registry struct {
	// Takes is the time of one pull, in nanoseconds.
	Takes time.Duration
	// Slow limits that to the images whose name contains it.
	Slow string
	// Refuses is the answer for each image whose name contains the key.
	Refuses map[string]string
	// WantsLogin answers crictl with 401. The kubelet has the login.
	WantsLogin bool
}

// ReadRegistry also tells whether the node has such a file.
func ReadRegistry() (r Registry, there bool, err error) {
	raw, err := os.ReadFile(RegistryFile)
	if errors.Is(err, fs.ErrNotExist) {
		return r, false, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	return r, true, err
}

// Pull brings an image into the store. Like containerd, it asks the registry
// for an image that the store has, too.
func (r Registry) Pull(ctx context.Context, name string, into Store) error {
	name = FullName(name)
	for part, answer := range r.Refuses {
		if strings.Contains(name, part) {
			return fmt.Errorf("failed to pull and unpack image %q: failed to resolve reference %q: %s", name, name, answer)
		}
	}
	if _, err := os.Stat(into.file(name)); err == nil {
		return nil
	}
	if !strings.Contains(name, r.Slow) {
		return into.Add(name)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(r.Takes):
		return into.Add(name)
	}
}

// Package bad makes releases that go wrong: launchers around any good k3s, the
// bench's or a real one. Each behaves like the k3s it carries for --version,
// extraction and every command but `server` and `agent`.
package bad

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"belay.dev/lab/e2e/bad/payload"
	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/release"
)

// Kind names what goes wrong.
type Kind string

const (
	// NeverReady serves the API, but /readyz never turns ok and READY=1 never
	// reaches systemd. Clients that do not ask may even write.
	NeverReady Kind = "never-ready"
	// DiesAfter gets ready and is killed Spec.After later, at every start.
	DiesAfter Kind = "dies-after"
	// KubeletNever has a green unit and a green API; the container runtime
	// (of a real K3s) or the kubelet (of the bench's) is frozen from its
	// first moment, so the lease is never renewed again.
	KubeletNever Kind = "kubelet-never"
	// Noisy works, and logs an error of a new kind every second.
	Noisy Kind = "noisy"
	// NoStart exits at once with 1.
	NoStart Kind = "no-start"
	// EmptyDatastore loses its datastore at the first start and comes up
	// green as another, empty cluster.
	EmptyDatastore Kind = "empty-datastore"
	// RefusesKey ends at once while config.yaml or a drop-in has Spec.Key, as a
	// release does that knows an option no longer.
	RefusesKey Kind = "refuses-key"
	// RefusesNewer ends at once over a datastore that a release with
	// Spec.Newer has served, as etcd does after its minor went up. It is an
	// old release: what a way back finds that leaves the data in place.
	RefusesNewer Kind = "refuses-newer"
	// RefusesFlag has an API server that does not know the flag Spec.Key.
	RefusesFlag Kind = "refuses-flag"
	// CannotDecode gets ready, but cannot read the stored objects of the
	// resource Spec.Key.
	CannotDecode Kind = "cannot-decode"
	// ReachesOut works, but first tries each of the comma-separated places in
	// Spec.Key: tcp=ADDRESS, unix=PATH or file=PATH. Its command `reach` does
	// only that.
	ReachesOut Kind = "reaches-out"
	// OpensPort works, and its kubelet answers on port 10255 without a login,
	// as that of K3s 1.32.0 did.
	OpensPort Kind = "opens-port"
	// Anonymous works, and its API server lets requests without a login in.
	Anonymous Kind = "anonymous"
	// Works is a good release, for Spec.Newer.
	Works Kind = "works"
	// WrongVersion is a good k3s of another tag with matching sums.
	WrongVersion Kind = "wrong-version"
)

// Kinds are all of them.
var Kinds = []Kind{NeverReady, DiesAfter, KubeletNever, Noisy, NoStart, EmptyDatastore, RefusesKey, RefusesNewer, RefusesFlag, CannotDecode, ReachesOut, OpensPort, Anonymous, Works, WrongVersion}

// Spec says which bad release to make under which tag.
type Spec struct {
	Kind Kind
	Tag  string
	// After is DiesAfter's time from ready to death.
	After time.Duration
	// Key is what the kind refuses, cannot decode, or tries to reach.
	Key string
	// Newer: from its first start on, RefusesNewer refuses the datastore. The
	// mark lies in server/db, so a kept copy of before does not have it.
	Newer bool
	// Only is Server or Agent if the release is good for the other one. What
	// happens to a datastore happens to servers anyway.
	Only string
	// Host is the name of the only machine on which the release is bad; empty is all.
	Host string
}

// The commands that a bad release can spoil.
const (
	Server = "server"
	Agent  = "agent"
)

// Make writes a bad release for a tag into a directory of releases: `k3s` and
// sums that match it. goodK3s is the one it carries; for WrongVersion it is
// the whole release.
func Make(spec Spec, goodK3s string, out release.Dir) error {
	if !slices.Contains(Kinds, spec.Kind) {
		return fmt.Errorf("no bad release %q; there are %v", spec.Kind, Kinds)
	}
	if spec.Tag == "" {
		return errors.New("a bad release needs a tag")
	}
	if slices.Contains([]Kind{RefusesKey, RefusesFlag, CannotDecode, ReachesOut}, spec.Kind) && spec.Key == "" {
		return fmt.Errorf("a release of the kind %s needs the key", spec.Kind)
	}
	if spec.Only != "" && spec.Only != Server && spec.Only != Agent {
		return fmt.Errorf("a bad release spoils `server` or `agent`, not %q", spec.Only)
	}
	good, err := os.Open(goodK3s)
	if err != nil {
		return err
	}
	defer good.Close()
	if err := os.MkdirAll(out.Folder(spec.Tag), 0o755); err != nil {
		return err
	}
	path := filepath.Join(out.Folder(spec.Tag), "k3s")
	tmp, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	defer tmp.Close()
	if spec.Kind == WrongVersion {
		_, err = io.Copy(tmp, good)
	} else {
		err = wrap(spec, goodK3s, good, tmp)
	}
	if err != nil {
		return err
	}
	if err := tmp.Close(); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	return out.WriteSums(spec.Tag)
}

func wrap(spec Spec, goodK3s string, good io.Reader, out io.Writer) error {
	sum, err := release.SHA256(goodK3s)
	if err != nil {
		return err
	}
	path, err := launcher()
	if err != nil {
		return err
	}
	l, err := os.Open(path)
	if err != nil {
		return err
	}
	defer l.Close()
	return payload.Write(out, l, good, payload.Fault{
		Kind: string(spec.Kind), AfterMillis: spec.After.Milliseconds(), SHA256: sum, Key: spec.Key, Newer: spec.Newer, Only: spec.Only, Host: spec.Host,
	})
}

// launcher builds the static launcher, once in a process.
var launcher = sync.OnceValues(buildLauncher)

func buildLauncher() (string, error) {
	if err := os.MkdirAll(cache.Launchers(), 0o755); err != nil {
		return "", err
	}
	path := filepath.Join(cache.Launchers(), fmt.Sprintf("launcher-%d", os.Getpid()))
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", path, "./launcher")
	cmd.Dir = filepath.Join(cache.Source(), "bad")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the launcher in %s: %w\n%s", cmd.Dir, err, text)
	}
	final := filepath.Join(cache.Launchers(), "launcher")
	return final, os.Rename(path, final)
}

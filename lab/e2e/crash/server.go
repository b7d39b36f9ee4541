package crash

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"belay.dev/lab/e2e/clock"
	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/stub/k3s"
	"belay.dev/lab/e2e/stub/systemd"
)

// The directories of a Server that have a disk each.
const (
	BelayDir = "/var/lib/belay"
	Share    = "/mnt/nas"
)

const setClock = "LAB_CLOCK=" + k3s.ClockDir + "/clock"

// firstNoon is the time of day 0. It lies after the making of any certificate.
var firstNoon = time.Now().UTC().Truncate(24 * time.Hour).Add(36 * time.Hour)

// Server is a world in which K3s runs for many days. Belay, its helper and K3s go by one clock that can be set.
type Server struct{ *World }

// Backup is a row of `belay restore`.
type Backup struct{ Run, Version, Path, Reason, Cluster string }

// NewServer installs and starts one. Its mirror has these releases.
func NewServer(dir string, p Programs, releases []k3s.Release, etcd bool) (*Server, error) {
	template := &World{Root: dir + "-template"}
	defer os.RemoveAll(template.Root)
	if err := Template(template.Root, p, layout.Plain, releases, etcd); err != nil {
		return nil, err
	}
	_, err := clock.New(context.Background(), template.Path(k3s.ClockDir))
	err = errors.Join(err, os.WriteFile(template.Path("etc/ld.so.preload"), []byte(clock.In(k3s.ClockDir).Library()), 0o644),
		os.Mkdir(template.Path("etc/belay"), 0o755), ownDisk(dir))
	if err != nil {
		return nil, err
	}
	return copyServer(dir, template.Root, p)
}

func copyServer(dir, template string, p Programs) (*Server, error) {
	w, err := NewWorld(dir, template, p, BelayDir, Share)
	if err != nil {
		return nil, err
	}
	return &Server{w}, w.start()
}

// Discard ends the server and removes its files.
func (s *Server) Discard() {
	s.Close()
	_ = discard(s.Root)
}

// SetDay sets the clock to the noon of that day.
func (s *Server) SetDay(day int) error {
	return clock.In(s.Path(k3s.ClockDir)).Set(time.Until(firstNoon.AddDate(0, 0, day)))
}

// Type runs a command of Belay that must succeed.
func (s *Server) Type(args ...string) (systemd.Done, error) {
	return s.typeWith("/belay/belay", args...)
}

func (s *Server) typeWith(program string, args ...string) (systemd.Done, error) {
	d := s.run(program, args, setClock)
	if d.Code != 0 {
		return d, fmt.Errorf("%s %s: exit %d: %s", program, strings.Join(args, " "), d.Code, tail(d.Out+d.Err, 1500))
	}
	return d, nil
}

// Follow switches a policy with these keys on.
func (s *Server) Follow(keys ...string) error {
	const head = "apiVersion: upgrade.belay/v1alpha1\nkind: UpgradePolicy\nmetadata: {name: default}\nspec:\n  "
	if err := os.WriteFile(s.Path("etc/belay/policy.yaml"), []byte(head+strings.Join(keys, "\n  ")+"\n"), 0o600); err != nil {
		return err
	}
	_, err := s.Type("auto", "enable")
	return err
}

// Pass makes a pass of the policy on that day.
func (s *Server) Pass(day int) (systemd.Done, error) {
	if err := s.SetDay(day); err != nil {
		return systemd.Done{}, err
	}
	return s.Type("tend")
}

// Backups are those that Belay lists, the oldest first.
func (s *Server) Backups() (listed []Backup, err error) {
	d, err := s.Type("restore", "--output", "json")
	if err == nil {
		err = json.Unmarshal([]byte(d.Out), &listed)
	}
	return listed, err
}

// Runs tells whether this is the release that K3s has started last.
func (s *Server) Runs(tag string) bool {
	return strings.HasSuffix(s.Text("log/lives"), "\tlife\t"+tag+"\n")
}

// Restore answers Belay's question, and demands that K3s has started the backup's release with data.
func (s *Server) Restore(b Backup, options ...string) error {
	args := append([]string{"restore", b.Run, "--soak", "0s"}, options...)
	lives := s.Text("log/lives")
	d, err := s.Type(append(args, "--output", "json")...)
	var question struct {
		Since string `json:"discard-writes-since"`
	}
	if json.Unmarshal([]byte(d.Out), &question) == nil && question.Since != "" {
		d, err = s.Type(append(args, "--discard-writes-since", question.Since)...)
	}
	if err == nil && (d.State != "active" || s.Text("log/lives") == lives || !s.Runs(b.Version)) {
		return fmt.Errorf("after the restore of %+v, K3s is %s: %s", b, d.State, tail(s.Text("log/lives"), 200))
	}
	return err
}

package gap

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/release"
)

// Versions says what was measured, and where. Runs with other versions are not comparable.
type Versions struct {
	From    string `json:"from"`
	To      string `json:"to"`
	Real    bool   `json:"real-releases"`
	Machine string `json:"machine"`
	// Digests of the binaries, by name.
	Digests map[string]string `json:"digests"`
}

// ReadVersions hashes Belay and both releases.
func ReadVersions(from, to string) (Versions, error) {
	v := Versions{From: from, To: to, Real: release.Real(), Machine: Machine(), Digests: map[string]string{}}
	program, helper, err := belay.Built()
	if err != nil {
		return v, err
	}
	files := map[string]string{"belay": program, "belay-helper": helper}
	for _, tag := range []string{from, to} {
		if files[tag], err = release.Default().Binary(tag); err != nil {
			return v, err
		}
	}
	for name, file := range files {
		if v.Digests[name], err = release.SHA256(file); err != nil {
			return v, err
		}
	}
	return v, nil
}

func (v Versions) String() string {
	releases := map[bool]string{false: "the lab's own releases", true: "real K3s"}[v.Real]
	return fmt.Sprintf("%s to %s, %s; %s", v.From, v.To, releases, v.Machine)
}

// Record is the file of a series: its setting, then a line for each run, so
// that an interrupted series can continue.
type Record[Setting, Run any] struct {
	Setting Setting
	Runs    []Run
	Path    string
}

// OpenRecord reads a file, or begins one. A file with another setting is an error, unless the series is to start again.
func OpenRecord[Setting, Run any](path string, setting Setting, fresh bool) (*Record[Setting, Run], error) {
	r, err := ReadRecord[Setting, Run](path)
	if fresh || errors.Is(err, fs.ErrNotExist) {
		r = &Record[Setting, Run]{Setting: setting, Path: path}
		return r, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), r.write(os.O_TRUNC, setting))
	}
	if err != nil {
		return nil, err
	}
	now, _ := json.Marshal(setting)
	if was, _ := json.Marshal(r.Setting); !bytes.Equal(was, now) {
		return nil, fmt.Errorf("%s contains runs with different settings; start again with --fresh\n  was %s\n  is  %s", path, was, now)
	}
	return r, nil
}

// ReadRecord reads a file. A line that was cut by a kill is left out.
func ReadRecord[Setting, Run any](path string) (*Record[Setting, Run], error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := &Record[Setting, Run]{Path: path}
	first, rest, _ := bytes.Cut(bytes.TrimSpace(text), []byte("\n"))
	if err := json.Unmarshal(first, &r.Setting); err != nil {
		return nil, fmt.Errorf("%s: its first line is no setting: %w", path, err)
	}
	for line := range bytes.Lines(rest) {
		var run Run
		if json.Unmarshal(line, &run) == nil {
			r.Runs = append(r.Runs, run)
		}
	}
	return r, nil
}

// Add writes a run down before it counts.
func (r *Record[Setting, Run]) Add(run Run) error {
	if err := r.write(os.O_APPEND, run); err != nil {
		return err
	}
	r.Runs = append(r.Runs, run)
	return nil
}

func (r *Record[Setting, Run]) write(flag int, line any) error {
	text, err := json.Marshal(line)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(r.Path, os.O_CREATE|os.O_WRONLY|flag, 0o644)
	if err != nil {
		return err
	}
	if flag == os.O_APPEND { // The newline comes first, to end a line that a kill has cut.
		text = append([]byte("\n"), text...)
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

package crash

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/stub/k3s"
)

const db = dataDir + "/server/db"

// layOut makes the other disk of a template, and what an administrator makes before the first start of K3s.
func layOut(root string, l layout.Layout) error {
	if l == layout.Plain {
		return nil
	}
	if err := ownDisk(filepath.Join(root, layout.Disk)); err != nil {
		return err
	}
	at := func(path string) string { return filepath.Join(root, path) }
	if err := os.MkdirAll(at(filepath.Dir(db)), 0o700); err != nil {
		return err
	}
	switch l {
	case layout.Linked:
		return errors.Join(os.Mkdir(at(layout.Directory), 0o700), os.Symlink(layout.Directory, at(db)))
	case layout.Mounted:
		return os.WriteFile(at("etc/fstab"), []byte(l.Mount(db)), 0o644)
	default:
		return os.MkdirAll(at(filepath.Dir(layout.File)), 0o700)
	}
}

// otherDisk mounts a second one for a copy of a world that has one, with the directories at its top as they are known
// there: by their inodes.
func otherDisk(template, dir string) error {
	from, to := filepath.Join(template, layout.Disk), filepath.Join(dir, layout.Disk)
	entries, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := ownDisk(to); err != nil {
		return err
	}
	var dirs []string
	for _, entry := range entries {
		if entry.IsDir() {
			dirs = append(dirs, filepath.Join(from, entry.Name()))
		}
	}
	return makeWithInodes(from, to, dirs)
}

// database is the file that this world's K3s would open now, as this process sees it.
func (w *World) database() string {
	path := k3s.Database(w.Text("etc/rancher/k3s/config.yaml"), dataDir+"/server")
	if rest, ok := strings.CutPrefix(path, db); ok {
		if strings.Contains(w.Text("etc/fstab"), " "+db+" ") {
			path = layout.Disk + rest
		} else if to, err := os.Readlink(w.Path(db)); err == nil {
			path = to + rest
		}
	}
	return w.Path(path)
}

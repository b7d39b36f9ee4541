package crash

import (
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"

	"golang.org/x/sys/unix"

	"belay.dev/lab/e2e/layout"
)

// After makes from a template the one for a goal that something is typed before: a copy in which that was done, once for all
// worlds of the goal.
func After(dir, template string, p Programs, goal Goal) error {
	if err := ownDisk(dir); err != nil {
		return err
	}
	w, err := NewWorld(dir, template, p)
	if err != nil {
		return err
	}
	defer w.Close()
	if err := w.start(); err != nil {
		return err
	}
	if d := w.run(goal.program(true), goal.Before); d.Code != 0 {
		return fmt.Errorf("%s: exit %d: %s%s", strings.Join(goal.Before, " "), d.Code, d.Out, d.Err)
	}
	return w.stop()
}

// What Belay knows again by its inode: the stopped copy that leads back from a committed run.
const known = "var/lib/rancher/k3s/server.belay-*"

// ownDisk mounts a file system for one world. On a tmpfs of its own the inodes are numbered in the order in which they are
// made, so that a copy can give a directory the number that it has in the template.
func ownDisk(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"); err != nil {
		return fmt.Errorf("a disk for %s: %w", dir, err)
	}
	return nil
}

// keepInodes makes, on the fresh disk of a copy, the directories that are known by their inodes.
func keepInodes(from, to string) error {
	found, err := filepath.Glob(filepath.Join(from, known))
	if err != nil || len(found) == 0 {
		return err
	}
	if err := ownDisk(to); err != nil {
		return err
	}
	return makeWithInodes(from, to, found)
}

// makeWithInodes makes, on a fresh disk, the directories found below from with the inodes that they have there.
func makeWithInodes(from, to string, found []string) error {
	var dirs []string
	inodes := map[string]uint64{}
	for _, path := range found {
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		if inodes[rel], err = inodeOf(path); err != nil {
			return err
		}
		dirs = append(dirs, rel)
	}
	sort.Slice(dirs, func(i, j int) bool { return inodes[dirs[i]] < inodes[dirs[j]] })
	for _, rel := range dirs {
		path := filepath.Join(to, rel)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		last, err := lastInode(to, filepath.Dir(path))
		if err == nil {
			err = passInodes(to, last, inodes[rel])
		}
		if err != nil {
			return err
		}
		info, err := os.Stat(filepath.Join(from, rel))
		if err != nil {
			return err
		}
		if err := os.Mkdir(path, info.Mode().Perm()); err != nil {
			return err
		}
		if is, err := inodeOf(path); err != nil || is != inodes[rel] {
			return fmt.Errorf("%s has inode %d in the copy, %d in the template (%v)", rel, is, inodes[rel], err)
		}
	}
	return nil
}

// lastInode is the highest number on a disk on which nothing but directories was made: those that lead to dir, and what is in it.
func lastInode(disk, dir string) (uint64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	var last uint64
	for _, entry := range entries {
		is, err := inodeOf(filepath.Join(dir, entry.Name()))
		if err != nil {
			return 0, err
		}
		last = max(last, is)
	}
	for ; ; dir = filepath.Dir(dir) {
		is, err := inodeOf(dir)
		if last = max(last, is); err != nil || dir == disk {
			return last, err
		}
	}
}

// passInodes uses the numbers after last, up to the one before next.
func passInodes(dir string, last, next uint64) error {
	spare := filepath.Join(dir, ".spare")
	for is := last; is+1 < next; {
		fd, err := unix.Open(spare, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		var st unix.Stat_t
		err = unix.Fstat(fd, &st)
		unix.Close(fd)
		if err == nil {
			err = unix.Unlink(spare)
		}
		if err != nil {
			return err
		}
		if is = st.Ino; is >= next {
			return fmt.Errorf("the numbers of the disk are at %d already, %d is wanted", is, next)
		}
	}
	return nil
}

func inodeOf(path string) (uint64, error) {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	return st.Ino, err
}

// discard removes a world, with its disks where it has some.
func discard(dir string) error {
	for _, disk := range []string{layout.Disk, BelayDir, Share, "/"} {
		for unix.Unmount(filepath.Join(dir, disk), unix.MNT_DETACH) == nil {
		}
	}
	return os.RemoveAll(dir)
}

package main

import (
	"io/fs"
	"path/filepath"
	"syscall"

	"belay.dev/lab/e2e/crash"
)

const (
	backups    = crash.BelayDir + "/node/backups/*"
	datastores = backups + "/datastore"
	runs       = crash.BelayDir + "/runs/*"
	runsOfNode = crash.BelayDir + "/node/runs/*"
)

// allFiles is what runs leave on a server. The installed helper is left out: its size would hide a growth.
var allFiles = []string{crash.BelayDir, "/usr/local/bin/.k3s.belay-*", "/var/lib/rancher/k3s/*belay-*", "/var/lib/rancher/k3s/data"}

func find(s *crash.Server, pattern string) []string {
	paths, _ := filepath.Glob(s.Path(pattern))
	return paths
}

// size counts bytes as ext4 does: in blocks of 4 KiB, directories too, and a file with several names once.
func size(s *crash.Server, patterns ...string) (bytes float64) {
	seen := map[[2]uint64]bool{}
	add := func(_ string, info fs.FileInfo, err error) error {
		if err != nil || info.Name() == "belay-helper" {
			return nil
		}
		st := info.Sys().(*syscall.Stat_t)
		if inode := [2]uint64{st.Dev, st.Ino}; !seen[inode] {
			seen[inode] = true
			bytes += float64((info.Size() + 4095) / 4096 * 4096)
		}
		return nil
	}
	for _, pattern := range patterns {
		for _, path := range find(s, pattern) {
			_ = filepath.Walk(path, add)
		}
	}
	return bytes
}

package crash

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// RestoreReleased has the released programs in this folder take backups and copies. This build must list and restore them.
func (s *Suite) RestoreReleased(folder string) error {
	for _, datastore := range []string{"sqlite", "etcd"} {
		server, err := NewServer(filepath.Join(s.Dir, datastore), s.Programs, Releases, datastore == "etcd")
		if err != nil {
			return err
		}
		copies, err := server.restoresBackupsOf(filepath.Join("/belay", folder, "belay"))
		server.Discard()
		if err != nil {
			return fmt.Errorf("%s: %w", datastore, err)
		}
		fmt.Fprintf(s.Out, "%s: restored the backups on the node, and the copies %v\n", datastore, copies)
	}
	fmt.Fprintln(s.Out, "2 schedules")
	return nil
}

func (s *Server) restoresBackupsOf(released string) (copies []string, err error) {
	key, err := s.typeWith("/bin/sh", "-c", "age-keygen -o /root/key && age-keygen -y /root/key")
	if err != nil {
		return nil, err
	}
	backup := []string{"backup", "--backup-to", Share}
	// The first two releases do not encrypt.
	if strings.Contains(s.run(released, []string{"backup", "--help"}).Out, "--encrypt-to") {
		backup = append(backup, "--encrypt-to", strings.TrimSpace(key.Out))
	}
	for _, args := range [][]string{backup, upgrade(good, "--backup-to", Share)} {
		if _, err := s.typeWith(released, args...); err != nil {
			return nil, err
		}
	}
	listed, err := s.Backups()
	if err != nil || len(listed) != 2 || listed[0].Reason != "by-hand" || listed[1].Reason != "upgrade" ||
		listed[0].Cluster == "" || listed[0].Cluster != listed[1].Cluster {
		return nil, fmt.Errorf("a backup by hand and that of an upgrade are listed as %+v (%v)", listed, err)
	}
	if err := errors.Join(s.Restore(listed[1]), s.Restore(listed[0])); err != nil {
		return nil, err
	}
	for _, b := range listed {
		// Now only the copy has it.
		if err := errors.Join(os.RemoveAll(s.Path(state)), os.RemoveAll(s.Path(runs))); err != nil {
			return nil, err
		}
		if err := s.Restore(b, "--backup", Share, "--identity", "/root/key"); err != nil {
			return nil, err
		}
	}
	return fs.Glob(os.DirFS(s.Path(Share)), "*/*")
}

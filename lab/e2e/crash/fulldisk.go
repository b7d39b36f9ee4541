package crash

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// fillAt makes Belay's disk and the share full at the crash point with this number. The function that it returns gives the
// room back.
//
// At each point Belay reads the file crash/kill. If that is a pipe, Belay stands still until its writer closes it.
func (s *Server) fillAt(point int) (free func() error, err error) {
	orders := s.Path("crash/kill")
	newPipe := func() error { return errors.Join(unix.Mkfifo(orders+".new", 0o600), os.Rename(orders+".new", orders)) }
	if err := newPipe(); err != nil {
		return nil, err
	}
	filled := make(chan error, 1)
	go func() {
		for {
			pipe, err := os.OpenFile(orders, os.O_WRONLY, 0)
			if err != nil || strings.Count(s.Text("crash/trace"), "\n") >= point || newPipe() != nil {
				filled <- errors.Join(err, s.leaveFree(0), os.Remove(orders), pipe.Close())
				return
			}
			pipe.Close()
		}
	}()
	return func() error {
		if strings.Count(s.Text("crash/trace"), "\n") < point {
			return errNotReached
		}
		return errors.Join(<-filled, s.leaveFree(4<<30))
	}, nil
}

// leaveFree changes the size of both disks, so that each has so many bytes free.
func (s *Server) leaveFree(bytes uint64) error {
	for _, disk := range []string{BelayDir, Share} {
		var err error = unix.EINVAL
		// The kernel refuses if Belay's other process has written meanwhile.
		for try := 0; try < 100 && errors.Is(err, unix.EINVAL); try++ {
			var st unix.Statfs_t
			if err = unix.Statfs(s.Path(disk), &st); err == nil {
				size := max(st.Blocks-st.Bfree, 1)*uint64(st.Bsize) + bytes
				err = unix.Mount("", s.Path(disk), "", unix.MS_REMOUNT, fmt.Sprintf("size=%d", size))
			}
		}
		if err != nil {
			return fmt.Errorf("resize %s: %w", disk, err)
		}
	}
	return nil
}

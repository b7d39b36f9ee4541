// Package slowdisk limits how fast a node's disk reads and writes. A cgroup cannot do that on every host, because cgroup v1
// does not count buffered writes. So the disk's image is served by FUSE.
package slowdisk

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/time/rate"
)

// burst is the most that FUSE transfers at once.
const burst = 128 << 10

// Disk is an image whose reads and writes share one limit.
type Disk struct {
	fs.Inode
	file   *os.File
	limit  *rate.Limiter
	server *fuse.Server
	dir    string
}

// Wrap replaces an image that is not in use by a link to its limited twin. There is no limit yet.
func Wrap(image string) (*Disk, error) {
	d := &Disk{limit: rate.NewLimiter(rate.Inf, burst)}
	var err error
	if d.file, err = os.OpenFile(image, os.O_RDWR, 0); err != nil {
		return nil, err
	}
	if d.dir, err = os.MkdirTemp("", "belay-slow-disk-"); err != nil {
		return nil, err
	}
	root := &fs.Inode{}
	d.server, err = fs.Mount(d.dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, MaxWrite: burst},
		OnAdd: func(ctx context.Context) {
			root.AddChild("disk", root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return nil, err
	}
	return d, errors.Join(os.Remove(image), os.Symlink(filepath.Join(d.dir, "disk"), image))
}

// Limit sets the speed in MB a second.
func (d *Disk) Limit(mb int) { d.limit.SetLimit(rate.Limit(mb * 1e6)) }

// WaitUntilIdle returns when the disk has kept up with its requests for a second.
func (d *Disk) WaitUntilIdle(ctx context.Context) {
	for busy := time.Now(); time.Since(busy) < time.Second && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if d.limit.Tokens() < 0 {
			busy = time.Now()
		}
	}
}

// Close discards the image, once its node is down.
func (d *Disk) Close() error {
	return errors.Join(d.server.Unmount(), d.file.Close(), os.Remove(d.dir))
}

// Getattr is part of fs.NodeGetattrer.
func (d *Disk) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	info, err := d.file.Stat()
	if err == nil {
		out.Mode, out.Size = 0o600, uint64(info.Size())
	}
	return fs.ToErrno(err)
}

// Open bypasses the host's page cache, which would serve reads at full speed.
func (d *Disk) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

// Read is part of fs.NodeReader.
func (d *Disk) Read(_ context.Context, _ fs.FileHandle, to []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	d.wait(len(to))
	return fuse.ReadResultFd(d.file.Fd(), at, len(to)), 0
}

// Write is part of fs.NodeWriter.
func (d *Disk) Write(_ context.Context, _ fs.FileHandle, data []byte, at int64) (uint32, syscall.Errno) {
	d.wait(len(data))
	written, err := d.file.WriteAt(data, at)
	return uint32(written), fs.ToErrno(err)
}

// Fsync has nothing to do, because the image does not outlive the benchmark.
func (d *Disk) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

func (d *Disk) wait(bytes int) { time.Sleep(d.limit.ReserveN(time.Now(), bytes).Delay()) }

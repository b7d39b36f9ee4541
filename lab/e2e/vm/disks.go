package vm

import (
	"context"
	_ "embed"
	"fmt"
	"os/exec"
)

//go:embed system.sh
var system string

// An overlay spares a copy of the root. Its mounts end with their namespace.
const makeDisks = `root=$0 files=$1
mkdir work system
mount -t overlay -o "lowerdir=$root,upperdir=$files,workdir=work" overlay system
chroot system /bin/sh -ec "$2"
cp system/boot/grub.img .
mkfs.ext4 -q -E lazy_itable_init=0 -d system system.img 8G
truncate -s 8G empty.img`

// New makes a machine in dir that is switched off. It boots from the root of root.EnsureWithKernels with the directory `files`
// laid over it, which is used up. Its second disk, /dev/vda, is empty.
func New(ctx context.Context, dir, root, files string) (*Machine, error) {
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--propagation=private", "sh", "-ec", makeDisks, root, files, system)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("make the disks in %s: %w\n%s", dir, err, out)
	}
	return &Machine{dir: dir}, nil
}

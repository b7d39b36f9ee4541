# Started as: unshare --mount sh boot.sh GROUP DIR ROOT NETNS MACHINE IMAGE SECOND UNIFIED CGROUP-DIR...
# Becomes the node's container. First into the groups: from then on `down`
# finds this process, whoever dies.
set -eu
group=$1 dir=$2 lower=$3 netns=$4 machine=$5 image=$6 second=$7 unified=$8
shift 8
for c in "$@"; do
	echo $$ >"$c/cgroup.procs"
done
# Whatever is mounted from here on is seen by this node only and goes with it.
mount -t overlay "$group" -o "lowerdir=$lower,upperdir=$dir/disk/upper,workdir=$dir/work" "$dir/root"
# A power cut keeps the host's page cache, so barriers would prove nothing. With them, each fsync of etcd would wait until
# the host has written all that was staged into the image.
if [ -n "$image" ]; then
	mount -o loop,nobarrier "$image" "$dir/disk/data"
fi
# nspawn gives the node the version of control groups that it finds here.
if [ "$unified" = true ] && [ ! -e /sys/fs/cgroup/cgroup.controllers ]; then
	mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup
fi
set -- # what is there only sometimes
if [ -n "$second" ]; then
	mount -o loop,nobarrier "$second" "$dir/disk/second"
	set -- "$@" --bind="$dir/disk/second:/srv"
fi
if [ -c /dev/kmsg ]; then
	set -- "$@" --bind=/dev/kmsg
fi
export SYSTEMD_NSPAWN_API_VFS_WRITABLE=1
exec systemd-nspawn --quiet --directory="$dir/root" --machine="$group" --hostname="$machine" \
	--network-namespace-path="/run/netns/$netns" --register=no --keep-unit --boot \
	--capability=all --system-call-filter=@known --link-journal=no --resolv-conf=off \
	--timezone=off --console=pipe "$@" \
	--bind="$dir/disk/data/lib:/var/lib" --bind="$dir/disk/data/local:/usr/local"

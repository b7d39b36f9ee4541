# shellcheck shell=sh
# Runs once in a chroot of a copy of Debian 13. It installs the oldest kernel that Debian offers, and leaves the newest in a
# repository on the disk.
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
umask 022
mount -t proc proc /proc
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
add() { apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"; }
apt-get update -o Acquire::Languages=none
add udev lvm2 tiny-initramfs grub-pc-bin e2fsprogs

meta=linux-image-cloud-amd64
kernels=$(apt-cache pkgnames linux-image- | grep '^linux-image-[0-9].*-cloud-amd64$' | sort -V)
old=$(echo "$kernels" | head -n 1)
new=$(apt-cache depends $meta | sed -n 's/^ *Depends: //p')
[ "$old" != "$new" ] || { echo "Debian offers no kernel before $new, and the test needs two." && exit 1; }
# The kernel needs no module to find its disk.
mkdir -p /etc/tiny-initramfs /tmp/meta/DEBIAN /srv/repo
printf 'AUTO_MODULES=no\nMICROCODE=no\n' >/etc/tiny-initramfs/tiny-initramfs.conf
# Debian keeps the earlier kernel, but not the package that asked for it.
printf 'Package: %s\nVersion: 1\nArchitecture: amd64\nDepends: %s\nMaintainer: lab\nDescription: the earlier kernel\n' \
	$meta "$old" >/tmp/meta/DEBIAN/control
dpkg-deb -b /tmp/meta
add /tmp/meta.deb

cd /srv/repo || exit
apt-get download $meta "$new"
for file in *.deb; do
	dpkg-deb -f "$file"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum "$file" | cut -c-64)"
done >Packages
echo 'deb [trusted=yes] file:/srv/repo ./' >/etc/apt/sources.list

# QEMU starts this GRUB, which reads the rest from the disk.
echo 'source (hd0)/boot/lab.cfg' >/tmp/grub.cfg
grub-mkimage -O i386-pc -p '(hd0)/boot' -c /tmp/grub.cfg -o /boot/grub.img biosdisk ext2 linux configfile
rm -rf /usr/sbin/policy-rc.d /tmp/* /var/cache/apt/* /var/lib/apt/lists/* /usr/share/doc/* /usr/share/man/* /usr/share/locale/*

# shellcheck shell=sh
# Runs in a chroot of what becomes the machine's first disk.
umask 022
echo n1 >/etc/hostname
echo '127.0.0.1 localhost n1' >/etc/hosts
systemd-id128 new >/etc/machine-id
# The repository on the disk lacks what the kernel recommends, and apt would keep the kernel back for that.
echo 'APT::Install-Recommends "false";' >/etc/apt/apt.conf.d/lab
# Debian's kernel package moves the link /vmlinuz. The options after `quiet` spare the emulation some work.
cat >/boot/lab.cfg <<'U'
linux /vmlinuz root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet mitigations=off init_on_alloc=0 cryptomgr.notests no_timer_check norandmaps
boot
U

# The host's scripts and the answers each end with a zero byte.
cat >/usr/lib/lab/answer <<'U'
#!/bin/bash
exec 3<>/dev/virtio-ports/host
printf 'booted\0' >&3
while IFS= read -r -d '' script <&3; do
	sh -ec "$script" </dev/null >/run/answer 2>&1 3>&-
	printf '%s\n%s\0' $? "$(</run/answer)" >&3
done
U
chmod +x /usr/lib/lab/answer
cat >/etc/systemd/system/lab-answer.service <<'U'
[Unit]
Wants=dev-virtio\x2dports-host.device
After=dev-virtio\x2dports-host.device

[Service]
User=root
ExecStart=/usr/lib/lab/answer

[Install]
WantedBy=multi-user.target
U
systemctl enable lab-answer.service

# Each program that a boot starts costs time.
systemctl disable lab-prepare.service ssh.service blk-availability.service
systemctl mask getty.target ldconfig.service modprobe@.service systemd-binfmt.service systemd-firstboot.service \
	systemd-hwdb-update.service systemd-journal-catalog-update.service systemd-sysusers.service dev-hugepages.mount \
	dev-mqueue.mount sys-fs-fuse-connections.mount sys-kernel-config.mount sys-kernel-debug.mount sys-kernel-tracing.mount
find /usr/lib/systemd/system-generators -type f ! -name systemd-fstab-generator -delete
mkdir -p /etc/systemd/system/systemd-udev-trigger.service.d
cat >/etc/systemd/system/systemd-udev-trigger.service.d/lab.conf <<'U'
[Service]
ExecStart=
ExecStart=udevadm trigger --action=add -s virtio -s virtio-ports -s block
U

#!/bin/sh
# The first program of a host's container, after shared-kernel.sh. It hands over as the initrd does. $1: boot.json.
set -e
echo "$1" >/run/muster/boot.json
: >/run/muster/rehearsal
# systemd-nspawn protects these, but here they belong to the host alone.
grep ' cgroup ' /proc/mounts | while read -r _ tree _; do mount -o remount,bind,rw "$tree"; done
mount --bind /proc/sys/kernel/hostname /proc/sys/kernel/hostname
mount -o remount,bind,rw /proc/sys/kernel/hostname
# The kubelet insists on a kernel log, and gets an empty one.
mknod /dev/kmsg c 1 3
exec /usr/lib/systemd/systemd --show-status=no --log-color=no

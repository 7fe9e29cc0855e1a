#!/bin/sh
# The archive goes to the data partition, and overwrites that of an interrupted attempt. It is synced as it arrives,
# because etcd shares the disk and would stall on one large flush.
file=/persist/muster-upgrade.tar
trap 'rm -f "$file"' EXIT
trap 'exit 1' HUP INT TERM
mountpoint -q /persist || { echo "its data partition is not mounted" >&2; exit 1; }
left=$(df -B1 --output=avail /persist | tail -n1)
[ "$left" -gt "$1" ] || { echo "/persist has less than $1 bytes free" >&2; exit 1; }
dd of="$file" bs=4M iflag=fullblock oflag=dsync status=none
[ "$(stat -c %s "$file")" = "$1" ] || { echo "the upload was incomplete" >&2; exit 1; }
muster upgrade --source "file:$file"

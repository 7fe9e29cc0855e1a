#!/bin/sh
# Starts the mount and swap units that systemd has generated from /etc/fstab, and waits for them. It does not start
# local-fs.target, where one failing line would stop the whole boot. Network file systems come with remote-fs.target.
#
# systemd considers a persistent path such as /var/lib/longhorn already mounted, so its fstab line is mounted on top.
# shellcheck disable=SC2046 # The lists of unit names are split into words on purpose.
names() { ls "/run/systemd/generator/$1" 2>/dev/null; }
begin() { limit=$1; shift; [ $# = 0 ] || timeout "$limit" /usr/bin/systemctl start "$@"; }
# Lines with nofail, whose disks may be absent: systemd keeps waiting for them, the boot does not.
begin 15 $(names local-fs.target.wants) || true
begin 90 $(names local-fs.target.requires) $(names swap.target.requires) || failed=1
persist=$(findmnt -no SOURCE /persist)
top() { findmnt -no SOURCE --mountpoint "$1" | tail -n 1; }
for path in $(findmnt --fstab -no TARGET -O no_netdev,nonoauto -t nonfs,nonfs4,nocifs); do
  bound=$(top "$path")
  case "$bound" in "${persist}[$path]"|"${persist}[/binds$path]") ;; *) continue ;; esac
  # With nofail, mount succeeds silently if the disk has not appeared yet.
  for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
    mount "$path"
    [ "$(top "$path")" = "$bound" ] || continue 2
    sleep 1
  done
  echo "$path: the disk listed for it in /etc/fstab is missing" >&2
  findmnt --fstab -no OPTIONS "$path" | grep -qw nofail || failed=1
done
[ -z "$failed" ]

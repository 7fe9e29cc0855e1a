#!/bin/sh
# Gives a host that has just been switched on its own view of /sys and of control groups.
set -e
hierarchies=
# shellcheck disable=SC2013 # each line is one word
for one in $(cut -d: -f2 /proc/self/cgroup); do
  [ -e "/sys/fs/cgroup/${one#name=}/cgroup.procs" ] && hierarchies="$hierarchies $one"
done
[ -e /sys/fs/cgroup/cgroup.controllers ] && hierarchies=
# The kernel shows the control groups of the one that mounts them.
mount -t sysfs sysfs /sys
if [ -z "$hierarchies" ]; then
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
else
  mount -t tmpfs -o mode=755 cgroup /sys/fs/cgroup
fi
for one in $hierarchies; do
  directory=${one#name=}
  mkdir "/sys/fs/cgroup/$directory"
  case $one in
    name=*) mount -t cgroup -o "none,$one" cgroup "/sys/fs/cgroup/$directory" ;;
    *) mount -t cgroup -o "$one" cgroup "/sys/fs/cgroup/$directory" ;;
  esac
  case $one in *,*) for part in $(echo "$one" | tr , ' '); do ln -s "$one" "/sys/fs/cgroup/$part"; done ;; esac
done

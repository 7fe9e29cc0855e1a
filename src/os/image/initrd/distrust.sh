#!/bin/sh
# distrust.sh DIRECTORY: on the ESP mounted there, gives the running image's boot entry a counter if it has none.
#
# The loader does not count an entry that is known to be good, and would start it forever. If its image fails, it gets
# one more try, marked by a total that no new entry has: src/os/model/entry-name.ts. Then the other slot is next,
# and finally the recovery.
#
# The initrd runs this when a boot fails, and leaves it in memory with busybox: muster-health.service runs it if a good
# image cannot be read any more, be it Node, a shell or `mv`.

# systemd sets this in muster-health.service. After a success there is nothing to do.
[ "$SERVICE_RESULT" != success ] || exit 0

# Not every busybox prefers its own applets to the programs of the image.
PATH=${0%/*}/rescue:$PATH

# shellcheck disable=SC2013 # The command line is a list of words.
for word in $(cat /proc/cmdline); do
  case $word in muster.root=*) root=${word#*=} ;; esac
done
for entry in "$1"/EFI/Linux/muster_*.efi; do
  case $entry in *+*) continue ;; esac
  # The command line is near the beginning of the file.
  head -c 1048576 "$entry" | grep -q "muster.mode=installed muster.root=$root" || continue
  mv "$entry" "${entry%.efi}+1-3.efi" &&
    echo "<3>muster: ${entry##*/} was marked good but failed: it gets one more try" >/dev/kmsg
done

#!/bin/sh
# erase.sh DISK (for example sda): overwrites a whole disk, for `muster reset --level erase`. Nothing on it is mounted but
# the image, which is no longer needed: this script and its shell are in memory. The config partition, which holds the
# request, is erased after the data, so the next boot resumes if power is lost before then.
disk=$1
failed=
tell() { echo "<5>muster: $*" >/dev/kmsg; }

# Flash memory forgets discarded blocks, also copies that it keeps elsewhere. Not every disk can do that, or does it at
# once: so the zeroes come in any case.
overwrite() {
  mebibytes=$(($(cat "/sys/class/block/$1/size") / 2048))
  tell "erasing $1, $mebibytes MiB"
  blkdiscard "/dev/$1" 2>/dev/null
  dd if=/dev/zero of="/dev/$1" bs=1M count=$mebibytes conv=notrunc,fsync 2>/dev/null && return
  tell "$1 could not be fully overwritten"
  failed=1
}

data='' config='' images=''
for path in /sys/class/block/"$disk"/"$disk"*; do
  [ -e "$path/partition" ] || continue
  case $(sed -n 's/^PARTNAME=//p' "$path/uevent") in
    muster-config) config=${path##*/} ;;
    muster-esp | muster-a | muster-b | muster-recovery) images="$images ${path##*/}" ;;
    *) data="$data ${path##*/}" ;;
  esac
done
[ -n "$config" ] || failed=1
for part in $data $config $images; do overwrite "$part"; done

# Both copies of the partition table, each within a mebibyte. The kernel counts in units of 512 bytes.
end=$(($(cat "/sys/class/block/$disk/size") - 2048))
for begin in 0 $end; do
  dd if=/dev/zero of="/dev/$disk" bs=512 seek="$begin" count=2048 conv=notrunc,fsync 2>/dev/null || failed=1
done
[ -z "$failed" ]

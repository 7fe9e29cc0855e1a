#!/bin/sh
# erase.sh DISK [KEYS-ONLY] (for example sda): overwrites a whole disk, for `muster machine reset --level erase`. Nothing on it is mounted but
# the image, which is no longer needed: this script and its shell are in memory. The config partition, which holds the
# request, is erased after the data, so the next boot resumes if power is lost before then.
#
# If KEYS-ONLY is not empty, the disk is encrypted, and only the keys are overwritten: the header of the data, and the config partition. The images
# hold no secrets. Extra partitions are never encrypted. A data disk has one partition, which takes the place of the config partition.
disk=$1
encrypted=$2
failed=
tell() { echo "<5>muster: $*" >/dev/kmsg; }
name_of() { sed -n 's/^PARTNAME=//p' "/sys/class/block/$disk/$1/uevent"; }

# Flash memory forgets discarded blocks, also copies that it keeps elsewhere. Not every disk can do that, or does it at
# once: so the zeroes come in any case.
overwrite() {
  mebibytes=$(($(cat "/sys/class/block/$1/size") / 2048))
  case ${encrypted:+$(name_of "$1")} in muster-config) ;; muster-*) mebibytes=2 ;; esac
  tell "erasing $1, $mebibytes MiB"
  blkdiscard "/dev/$1" 2>/dev/null
  dd if=/dev/zero of="/dev/$1" bs=1M count=$mebibytes conv=notrunc,fsync 2>/dev/null && return
  tell "$1 could not be fully overwritten"
  failed=1
}

data='' config='' images=''
for path in /sys/class/block/"$disk"/"$disk"*; do
  [ -e "$path/partition" ] || continue
  case $(name_of "${path##*/}") in
    muster-config | muster-data-*) config=${path##*/} ;;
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
# What is left of encrypted data is not blank. The mark of src/os/install/blank-disk.ts lets the disk count as empty.
[ -z "$encrypted" ] || echo 'muster has erased this disk' | dd of="/dev/$disk" bs=4096 seek=255 conv=notrunc,fsync 2>/dev/null
[ -z "$failed" ]

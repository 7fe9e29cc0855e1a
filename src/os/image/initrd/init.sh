#!/bin/sh
# The first program of every muster machine. It finds the image that the kernel's command line names by hash, lets the
# kernel verify each of its blocks, and hands over to it. docs/internals/image.md describes the disk.
#
#   live       medium by image-id, or netboot.sh -> loop -> dm-verity -> overlay in memory
#   installed  disk that the firmware booted from -> the slot that verifies -> overlay; /config, /persist and /efi of that disk
#   recovery   as installed, from the slot muster-recovery alone; of the disk /config and /efi, so that an image can be put in place
#
# unlock.sh opens an encrypted disk before anything of it is mounted.
#
# If anything fails, all consoles show the reason and the machine reboots. This uses up the tries of a bad image.
# shellcheck disable=SC2013,SC2044,SC2046 # Lists of modules, devices and paths have no spaces, and are split on purpose.
# shellcheck disable=SC2015 # In `A && B || C`, C handles the failure of either.
# shellcheck disable=SC2174 # The parents of these directories exist.
export PATH=/bin:/sbin
top=/sysroot
state=/run/muster
waitSeconds=30

# Prints to all consoles, with the kernel's own time stamp.
tell() { echo "<5>muster: $*" >/dev/kmsg; }
warn() { echo "<3>muster: $*" >/dev/kmsg; }
fail() {
  echo "<2>muster: this boot has failed: $*; rebooting in 5 s" >/dev/kmsg
  distrust
  sleep 5
  sync
  reboot -f
  # If `reboot` fails as well, the end of this program makes the kernel panic, and the machine reboots.
  exit 1
}

# Gives the boot entry of a good image a counter. Without one, the loader would start a failing image forever.
distrust() {
  [ "$mode" = installed ] && [ -n "$disk" ] && part=$(partition_of "$disk" muster-esp) || return
  mkdir -p /run/efi
  mount -t vfat -o nosuid,nodev,noexec,sync "/dev/$part" /run/efi || return
  sh /etc/muster/distrust.sh /run/efi
  umount /run/efi
}

mount -t proc -o nosuid,noexec,nodev proc /proc
mount -t sysfs -o nosuid,noexec,nodev sysfs /sys
mount -t devtmpfs -o mode=0755,nosuid dev /dev
mount -t tmpfs -o mode=0755,nosuid,nodev run /run
mkdir -p -m 0755 $state $top
tell "initrd started"

mode='' root='' blocks='' salt='' imageKey=''
for word in $(cat /proc/cmdline); do
  case $word in
    muster.mode=*) mode=${word#*=} ;;
    muster.root=*) root=${word#*=} ;;
    muster.blocks=*) blocks=${word#*=} ;;
    muster.salt=*) salt=${word#*=} ;;
    muster.key=*) imageKey=${word#*=} ;;
  esac
done
[ -n "$root" ] && [ -n "$blocks" ] && [ -n "$salt" ] || fail "the kernel command line does not specify an image"
case $mode in live | installed | recovery) ;; *) fail "muster.mode is '$mode'" ;; esac

# --- drivers -------------------------------------------------------------------------------------------------

# Loads drivers for new devices. Those behind a controller appear once its own driver is loaded.
known=
load_drivers() {
  new=
  # Memory cards, including eMMC, need a driver but have no `modalias` file.
  for card in /sys/bus/mmc/devices/*; do [ ! -e "$card" ] || new=" mmc:block"; done
  for file in $(find /sys/devices -name modalias); do
    read -r alias <"$file" 2>/dev/null || continue
    # Drivers that use special instructions of the processor are chosen below.
    case $alias in cpu:*) continue ;; esac
    case $known in *"|$alias|"*) continue ;; esac
    known="$known|$alias|"
    new="$new $alias"
  done
  # shellcheck disable=SC2086 # One argument per alias.
  [ -z "$new" ] || modprobe -b -a $new 2>/dev/null
}

# OVMF leaves the IDE channels of QEMU's i440fx off unless it boots from them, and Linux then skips them. By default,
# Proxmox attaches its cloud-init drive there.
enable_ide() {
  ide=/sys/bus/pci/devices/0000:00:01.1
  grep -qs '^pci:v00008086d00007010sv00001AF4' $ide/modalias || return 0
  # A driver that is built into the kernel has probed already.
  [ ! -e $ide/driver ] || echo ${ide##*/} >$ide/driver/unbind
  # The top bit of each channel's timing register.
  for offset in 65 67; do printf '\200' | dd of=$ide/config bs=1 seek=$offset conv=notrunc 2>/dev/null; done
  echo ${ide##*/} >/sys/bus/pci/drivers_probe
}

enable_ide
modprobe -a $(cat /etc/muster/modules) 2>/dev/null
# dm-verity keeps the SHA-256 driver that is loaded when it is set up. The processor's SHA instructions are ten times as
# fast as plain code. Vector instructions gain little, and under emulation take two and a half times as long.
grep -qw sha_ni /proc/cpuinfo && modprobe sha256_ssse3 2>/dev/null
load_drivers
tell "drivers loaded"

# --- disks ---------------------------------------------------------------------------------------------------

# Names of whole disks; no loop, ram or device-mapper devices.
disks() {
  for path in /sys/class/block/*; do
    name=${path##*/}
    [ ! -e "$path/partition" ] || continue
    case $name in loop* | ram* | zram* | dm-* | md* | fd*) continue ;; esac
    [ "$(cat "$path/size")" -gt 0 ] 2>/dev/null && echo "$name"
  done
}

# partition_of DISK GPT-NAME: device name of the partition with this name on this disk.
partition_of() {
  for path in /sys/class/block/"$1"/"$1"*; do
    [ -e "$path/partition" ] || continue
    grep -qx "PARTNAME=$2" "$path/uevent" && echo "${path##*/}" && return 0
  done
  return 1
}

# Bytes of a device as lower-case hex: hex_at DEVICE OFFSET COUNT
hex_at() { dd if="/dev/$1" bs=1 skip="$2" count="$3" 2>/dev/null | hexdump -v -e '1/1 "%02x"'; }

# has_unique_id DISK ID: whether a partition of this disk has this id (32 hex digits). The kernel does not show the ids,
# so they are read from both copies of the partition table. The first three fields of a GPT id are little-endian.
has_unique_id() {
  sectorBytes=$(cat "/sys/class/block/$1/queue/logical_block_size")
  last=$(($(cat "/sys/class/block/$1/size") * 512 / sectorBytes - 1))
  for header in 1 $last; do
    [ "$(hex_at "$1" $((header * sectorBytes)) 8)" = 4546492050415254 ] || continue
    table=$((0x$(hex_at "$1" $((header * sectorBytes + 72)) 8 | sed 's/\(..\)\(..\)\(..\)\(..\)\(..\)\(..\)\(..\)\(..\)/\8\7\6\5\4\3\2\1/')))
    ids=$(dd if="/dev/$1" bs="$sectorBytes" skip=$table count=$((16384 / sectorBytes)) 2>/dev/null |
      hexdump -v -e '128/1 "%02x" "\n"' | cut -c33-64 |
      sed 's/^\(..\)\(..\)\(..\)\(..\)\(..\)\(..\)\(..\)\(..\)/\4\3\2\1\6\5\8\7/')
    for id in $ids; do [ "$id" = "$2" ] && return 0; done
  done
  return 1
}

# Id of the partition that the loader was started from, by the boot loader interface. Empty if the firmware keeps none.
booted_from() {
  modprobe efivarfs 2>/dev/null
  mkdir -p /run/efivars
  mount -t efivarfs -o ro efivarfs /run/efivars 2>/dev/null || return 0
  # Four bytes of attributes, then UTF-16.
  file=/run/efivars/LoaderDevicePartUUID-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f
  [ -e $file ] && dd if=$file bs=1 skip=4 2>/dev/null | tr -d '\000-' | tr A-F a-f
  umount /run/efivars
}

# The disk that this machine was booted from. If that is unknown, the only one with a boot partition of muster.
find_disk() {
  mine=
  count=0
  for each in $(disks); do
    partition_of "$each" muster-esp >/dev/null || continue
    if [ -n "$bootedFrom" ]; then
      has_unique_id "$each" "$bootedFrom" && echo "$each" && return 0
    else
      mine=$each
      count=$((count + 1))
    fi
  done
  [ $count -eq 1 ] && echo "$mine" && return 0
  return 1
}

# --- the image -----------------------------------------------------------------------------------------------

# verify DEVICE: sets up /dev/mapper/muster-root, which checks each block against the root hash when it is read. Fails
# if the device holds another image, because its first block does not verify.
verify() {
  bytes=$(($(cat "/sys/class/block/${1##*/}/size") * 512))
  [ "$bytes" -gt $((blocks * 4096)) ] || return 1
  table="0 $((blocks * 8)) verity 1 $1 $1 4096 4096 $blocks $((blocks + 1)) sha256 $root $salt"
  dmsetup create muster-root --readonly --noudevsync --table "$table" >/dev/null 2>&1 || return 1
  [ -e /dev/mapper/muster-root ] || dmsetup mknodes muster-root >/dev/null 2>&1
  if [ "$(dd if=/dev/mapper/muster-root bs=4096 count=1 2>/dev/null | head -c 4)" = hsqs ]; then return 0; fi
  dmsetup remove muster-root >/dev/null 2>&1
  return 1
}

# Finds the install media by the image id on it, never by its label.
find_medium() {
  mkdir -p $state/medium
  for each in $(disks) $(cd /sys/class/block && for name in *; do [ ! -e "$name/partition" ] || echo "$name"; done); do
    [ "$(dd if="/dev/$each" bs=2048 skip=16 count=1 2>/dev/null | head -c 6 | tail -c 5)" = CD001 ] || continue
    mount -t iso9660 -o ro "/dev/$each" $state/medium 2>/dev/null || continue
    if [ "$(cat $state/medium/muster/image-id 2>/dev/null)" = "$root" ]; then
      medium=$each
      return 0
    fi
    umount $state/medium
  done
  return 1
}

# Whole seconds since the kernel started.
uptime_seconds() { cut -d. -f1 /proc/uptime; }

# Repeats a command until it succeeds: slow buses need time. Only time is limited, since a check may take seconds.
within_time() {
  end=$(($(uptime_seconds) + waitSeconds))
  until "$@"; do
    [ "$(uptime_seconds)" -lt $end ] || return 1
    sleep 0.2
    load_drivers
  done
  # Otherwise the function would return the status of the loop's last command.
  return 0
}

open_live() {
  find_medium || return 1
  device=$(losetup -f) || return 1
  losetup -r "$device" $state/medium/muster/root.img && verify "$device" && return 0
  warn "the image on /dev/$medium is damaged"
  losetup -d "$device" 2>/dev/null
  umount $state/medium
  return 1
}

# A reboot would only clear the screen and end up here again.
wait_for_medium() {
  until within_time open_live; do
    warn "waiting for install media with image $root"
    warn "write the ISO to a USB stick with dd or Rufus' DD mode, or attach it as a virtual CD: Ventoy and other multi-ISO boot menus do not work"
  done
}

# shellcheck source=src/os/image/initrd/card.sh
. /etc/muster/card.sh

open_installed() {
  disk=$(find_disk) || return 1
  count_boot
  for slot in $slots; do
    part=$(partition_of "$disk" "$slot") || continue
    verify "/dev/$part" && return 0
  done
  return 1
}

disk='' slot='' medium='' bootedFrom='' server=''
if [ "$mode" = live ] && [ -e /etc/muster/netboot.sh ]; then
  # shellcheck source=src/os/image/initrd/netboot.sh
  . /etc/muster/netboot.sh
  open_network || fail "the image from $server is damaged"
elif [ "$mode" = live ]; then
  wait_for_medium
  tell "install media /dev/$medium verified"
else
  slots="muster-a muster-b"
  [ "$mode" = installed ] || slots=muster-recovery
  bootedFrom=$(booted_from)
  if ! within_time open_installed; then
    [ -n "$disk" ] || fail "the boot disk${bootedFrom:+ ($bootedFrom)} was not found"
    fail "no slot of /dev/$disk holds image $root"
  fi
  tell "$slot of /dev/$disk verified"
fi

mkdir -p $state/root $state/overlay
mount -t squashfs -o ro,nodev /dev/mapper/muster-root $state/root || fail "the image cannot be mounted"
mount -t tmpfs -o mode=0755,nodev,size=50% overlay $state/overlay
mkdir $state/overlay/upper $state/overlay/work
mount -t overlay -o "lowerdir=$state/root,upperdir=$state/overlay/upper,workdir=$state/overlay/work" overlay $top ||
  fail "the overlay file system cannot be mounted"

# The root of a base image has no key: its owner's is in the boot entry. A root that has one gets no other.
if [ -n "$imageKey" ] && [ ! -e $top/usr/lib/muster/image-keys ]; then
  mkdir $top/usr/lib/muster/image-keys
  printf '%s\n' '-----BEGIN PUBLIC KEY-----' "$imageKey" '-----END PUBLIC KEY-----' >$top/usr/lib/muster/image-keys/owner.pem
fi

# --- partitions of the same disk -----------------------------------------------------------------------------

# The image's own fsck; repairs only what is safe to repair without asking.
check() {
  chroot $top /sbin/e2fsck -p "$1" >/run/fsck.log 2>&1
  code=$?
  [ $code -lt 4 ] && return 0
  warn "e2fsck of $1 exited with code $code: $(tail -n 1 /run/fsck.log)"
  return 1
}

# mount_ext4 GPT-NAME DIRECTORY OPTIONS
mount_ext4() {
  device=$(device_of "$1") || { warn "/dev/$disk has no partition $1"; return 1; }
  case $3 in ro*) ;; *) check "$device" || return 1 ;; esac
  # If the kernel finds damage later, it makes the file system read-only.
  mount -t ext4 -o "noatime,errors=remount-ro,$3" "$device" "$top$2" && return 0
  warn "$1 ($device) cannot be mounted"
  return 1
}

# XFS has no check at boot: the kernel replays its log, and refuses a damaged one. xfs_repair may discard files, so it is
# left to a person.
mount_persistent() {
  device=$(device_of muster-persistent)
  if [ "$(dd if="$device" bs=4096 count=1 2>/dev/null | head -c 4)" != XFSB ]; then
    mount_ext4 muster-persistent /persist rw
    return
  fi
  modprobe xfs 2>/dev/null
  mount -t xfs -o noatime "$device" "$top/persist" && return 0
  warn "muster-persistent ($device) cannot be mounted as XFS"
  return 1
}

bind() {
  # This fails on a full disk if the directory does not exist yet. Then there is no data that could be lost.
  mkdir -p "$1" "$top$2" || { warn "$2 is not persistent: its directory cannot be created"; return; }
  mount --bind "$1" "$top$2" || fail "$2 cannot be bind-mounted"
}

# One id for the life of the installation. The installer writes it; after a factory reset it is made here.
put_machine_id() {
  file=$top/config/machine-id
  if ! grep -qxE '[0-9a-f]{32}' $file 2>/dev/null; then
    tr -d - </proc/sys/kernel/random/uuid >$file.part
    sync
    mv $file.part $file
    sync
  fi
  cat $file >$top/etc/machine-id
}

# Sets `dataDisk` to the disk that has a partition with this id.
find_data_disk() {
  for dataDisk in $(disks); do has_unique_id "$dataDisk" "$1" && return 0; done
  return 1
}

# The data disks that the request names. One that an interrupted attempt has finished is crossed out.
erase_data_disks() {
  request=$top/config/reset.json
  for uuid in $(grep -oE '[0-9a-f-]{36}' $request); do
    if within_time find_data_disk "$(echo "$uuid" | tr -d -)" && sh /etc/muster/erase.sh "$dataDisk" "$encrypted"; then
      sed "s/$uuid//" $request >$request.part && sync && mv $request.part $request && sync
    else
      unerased="the data disk with the UUID $uuid"
    fi
  done
}

# `muster machine reset --level erase`. The machine powers off only if the disk is empty. Otherwise it stays on and warns.
erase() {
  unerased=''
  erase_data_disks
  keysOnly=$encrypted
  [ ! -e $top/config/keys/was-used ] || keysOnly=''
  umount $top/config
  [ -z "$encrypted" ] || dmsetup remove --noudevsync muster-config
  sh /etc/muster/erase.sh "$disk" "$keysOnly" || unerased="/dev/$disk${unerased:+ and $unerased}"
  if [ -z "$unerased" ]; then
    tell "/dev/$disk is erased; powering off"
    sleep 10
    poweroff -f
  fi
  while warn "$unerased could not be fully erased: destroy it before you dispose of the machine"; do sleep 600; done
}

# For chroot. The originals are moved to $top at the end.
mount --bind /dev $top/dev
mount --bind /proc $top/proc
[ "$mode" != installed ] || ! is_new_card || set_up_card
# shellcheck source=src/os/image/initrd/unlock.sh
. /etc/muster/unlock.sh
if [ "$mode" = live ]; then end_unsealing; else unlock_disk; fi
[ -z "$server" ] || fetch_config
case $mode in
  # The installer keeps this id. systemd would take a virtual machine's UUID, which clones and reinstallations share.
  live) tr -d - </proc/sys/kernel/random/uuid >$top/etc/machine-id ;;
  installed)
    if ! mount_ext4 muster-config /config rw,nosuid,nodev; then
      sleep 25
      fail "/config cannot be mounted, and without it this machine has no identity"
    fi
    ! grep -q '"level":"erase"' $top/config/reset.json 2>/dev/null || erase
    refuse_clone
    put_machine_id
    mkdir -p -m 0700 $top/config/state
    bind $top/config/state /var/lib/muster
    # Pods open devices and run setuid programs here, for example Rook's.
    if mount_persistent; then
      for path in $(cat /etc/muster/persistent); do bind "$top/persist$path" "$path"; done
    else
      warn "k3s will not start: /persist cannot be mounted. It has not been reformatted; booting without it"
      : >$state/persist-failed
    fi
    ;;
  recovery)
    # Even a damaged partition may say who can log in. `noload` mounts it without replaying its journal.
    if mount_ext4 muster-config /config rw,nosuid,nodev || mount_ext4 muster-config /config ro,noload,nosuid,nodev; then
      refuse_clone
      grep -xE '[0-9a-f]{32}' $top/config/machine-id >$top/etc/machine-id 2>/dev/null
    else
      warn "continuing without /config"
    fi
    ;;
esac
# The recovery does not mount the data, but a person may want to repair them.
[ "$mode" != recovery ] || device_of muster-persistent >/dev/null
# Where no disk keeps the journal, it belongs in /run, which limits its memory. A directory that is bound stays.
rmdir $top/var/log/journal 2>/dev/null
if [ "$mode" != live ]; then
  # `dirsync` writes names to the disk at once. `sync` would cost 14000 writes of the allocation table for a kernel.
  part=$(partition_of "$disk" muster-esp) &&
    mount -t vfat -o nosuid,nodev,noexec,noatime,dirsync,umask=0077 "/dev/$part" $top/efi ||
    warn "/efi cannot be mounted"
fi
umount $top/dev $top/proc
tell "partitions mounted"

# --- handing over --------------------------------------------------------------------------------------------

# Not earlier: repairing a disk may take longer than a watchdog waits. Some appear only after the driver of their chip.
load_drivers
# Opening a watchdog starts it, and it keeps running if it is closed without the letter V. systemd takes it over. If the
# image hangs before that, the machine reboots, and one try is used up.
if [ -e /dev/watchdog ]; then
  # Not `:`, a special builtin: if the driver refuses, its redirection would end this shell, and the kernel panics.
  true >/dev/watchdog && tell "watchdog started"
else
  tell "no watchdog found: this machine will not reboot if it hangs"
fi

# If these files are damaged, nothing in the image could report it.
[ "$mode" != installed ] || cat $state/root/usr/lib/systemd/systemd $state/root/usr/lib/systemd/system/muster-health.service \
  $(ls $state/root/usr/lib*/systemd/libsystemd-*.so $state/root/usr/lib/*/systemd/libsystemd-*.so 2>/dev/null) >/dev/null || fail "the image cannot be read"
# muster-health.service runs these if the image itself cannot be read.
if [ "$mode" = installed ]; then
  cp /bin/busybox /etc/muster/distrust.sh $state/
  mkdir $state/rescue
  for applet in cat grep head mv; do ln -s ../busybox $state/rescue/$applet; done
fi
[ "$mode" = installed ] || : >$state/live
# The installer skips disks that need a driver which this initrd lacks: the installed system has the same initrd.
[ "$mode" != live ] || find /lib/modules -name '*.ko' | sed 's/.*\///; s/\.ko$//; s/-/_/g' >$state/initrd-modules
echo "{\"mode\":\"$mode\",\"imageId\":\"$root\",\"disk\":\"${disk:+/dev/$disk}${medium:+/dev/$medium}\",\"partition\":\"$slot\"}" >$state/boot.json
for each in dev proc sys run; do mount --move /$each $top/$each; done
echo "<5>muster: handing over to the image" >$top/dev/kmsg
exec switch_root $top /usr/lib/systemd/systemd

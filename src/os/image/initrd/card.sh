# shellcheck shell=sh disable=SC2154 # init.sh includes this file, and sets the variables.
# Boards that boot with U-Boot, and the first boot of a card image or a template. See docs/guides/arm64.md and virtual-machines.md.

# Whether the firmware is U-Boot, and the loader has not counted this boot.
is_uncounted() {
  [ -d /sys/firmware/devicetree ] && mount -t efivarfs -o ro efivarfs /run/efivars 2>/dev/null || return 1
  loader=4a67b082-0a4c-41cf-b6c7-440b29bb8c4f
  [ ! -e /run/efivars/LoaderBootCountPath-$loader ] &&
    tr -d '\000' </run/efivars/LoaderFirmwareInfo-$loader | grep -q U-Boot
  code=$?
  umount /run/efivars
  return $code
}

# Once per boot, as soon as the disk is known: a slot that does not verify must use up a try too.
isCounted=''
count_boot() {
  [ -z "$isCounted" ] || return 0
  isCounted=1
  is_uncounted && esp=$(partition_of "$disk" muster-esp) || return 0
  # Neither the recovery system nor the setup of a card is a try of an image.
  tried=$root
  if [ "$mode" != installed ] || is_new_card; then tried=none; fi
  mkdir -p /run/efi
  mount -t vfat -o nosuid,nodev,noexec,sync "/dev/$esp" /run/efi || return 0
  sh /etc/muster/count.sh /run/efi "/dev/$disk" "$tried" | while read -r line; do tell "$line"; done
  umount /run/efi
}

is_new_card() { partition_of "$disk" muster-setup >/dev/null && ! partition_of "$disk" muster-config >/dev/null; }

# The loader has counted this boot as a try of the image. Without tries, it would choose a recovery that is not there yet.
restore_tries() {
  mkdir -p /run/efi
  mount -t vfat -o nosuid,nodev,noexec,sync "/dev/$(partition_of "$disk" muster-esp)" /run/efi || return 0
  for entry in /run/efi/EFI/Linux/muster_*+?-?.efi; do [ ! -e "$entry" ] || mv "$entry" "${entry%+*}+3.efi"; done
  umount /run/efi
}

# Names the hypervisor's volume as udev would. Its drive may be on a slower bus than the disk.
link_seed() {
  mkdir -p /dev/disk/by-label
  end=$(($(uptime_seconds) + 6))
  while :; do
    now=$(uptime_seconds)
    load_drivers
    for seed in $(chroot "$top" /sbin/blkid -c /dev/null | sed -nE 's/^([^:]+):.* LABEL="(cidata|CIDATA|config-2|CONFIG-2)".*/\1=\2/p'); do
      ln -s "${seed%=*}" "/dev/disk/by-label/${seed#*=}" && return
    done
    [ "$now" -lt $end ] || break
    sleep 1
  done
  warn "no cloud-init drive found: this machine gets its name from the site's configuration, and its address by DHCP"
}

# A copy of a disk has the machine id, the host key and the addresses of the original.
refuse_clone() {
  own=$(cat "$top/config/machine-uuid" 2>/dev/null) && here=$(cat /sys/class/dmi/id/product_uuid 2>/dev/null) || return 0
  [ "$own" != "$here" ] || return 0
  umount "$top/config"
  while :; do
    warn "this disk was cloned after its first boot, and would give two machines one identity (ERR_CLONED_DISK)"
    warn "clone a template that has never booted; if you have only moved this machine, give it back the SMBIOS UUID $own"
    sleep 600
  done
}

# Creates the other partitions, and reboots. A board often has no screen, so an error is also written to the card.
set_up_card() {
  restore_tries
  setup=/dev/$(partition_of "$disk" muster-setup)
  mkdir -p /run/setup
  mount -t vfat -o ro,umask=0077 "$setup" /run/setup || fail "the partition MUSTER is damaged: write the image to the card again"
  cp -r /run/setup "$top/MUSTER"
  umount /run/setup
  mount --bind /sys "$top/sys"
  [ ! -e "$top/MUSTER/template" ] || link_seed
  # mke2fs refuses a disk that is in use, and slot a is.
  loop=$(chroot "$top" /sbin/losetup --find --show --direct-io=on "/dev/$disk") || fail "/dev/$disk cannot be opened"
  tell "first boot: setting up /dev/$disk"
  { chroot "$top" muster machine setup-card /MUSTER "$loop" 2>&1 && : >/run/card-ready; } | while IFS= read -r line; do
    tell "$line"
    printf '%s\r\n' "$line" >>/run/card.log
  done
  sync
  if [ -e /run/card-ready ]; then
    tell "/dev/$disk is set up; rebooting"
    reboot -f
  fi
  # Only warnings reach a console that is quiet.
  tail -n 4 /run/card.log | tr -d '\r' | while IFS= read -r line; do warn "$line"; done
  mount -t vfat "$setup" /run/setup && cp /run/card.log /run/setup/error.txt && umount /run/setup
  advice="switch off, and read error.txt on its partition MUSTER"
  [ ! -e "$top/MUSTER/template" ] || advice="correct the error above, and restart the machine"
  while warn "/dev/$disk was not set up: $advice"; do sleep 600; done
}

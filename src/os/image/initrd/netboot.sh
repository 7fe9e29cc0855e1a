#!/bin/sh
# Gets the image and the configuration from a boot server, as a part of init.sh. Only netboot.efi has this file.
#
# The command line is signed, so it cannot name the server. The machine asks all hosts of its link instead, with the only
# UDP client that busybox has. src/os/netboot/server.ts answers.
# shellcheck disable=SC2154,SC2034 # init.sh sets top, state and root, and reads waitSeconds.
# A switch may block a port for a minute after its link comes up.
waitSeconds=120

# busybox cannot load modules in this format, so their devices have no drivers yet.
if [ -e /bin/zstd ]; then
  # shellcheck disable=SC2046 # Their paths have no spaces.
  /bin/zstd -d -q --rm $(find /lib/modules -name '*.ko.zst') || fail "the network drivers cannot be decompressed"
  known=
  load_drivers
fi

cards() { for path in /sys/class/net/*; do [ ! -e "$path/device" ] || echo "${path##*/}"; done; }
has_link() { [ "$(cat "/sys/class/net/$1/carrier" 2>/dev/null)" = 1 ]; }

is_installed() {
  for each in $(disks); do partition_of "$each" muster-esp >/dev/null && return 0; done
  return 1
}

# Sets `server` to its URL, or `lack` to how far the search came.
find_server() {
  for card in $(cards); do
    busybox ip link set "$card" up
    case $lack in *driver*) lack="no network card has a link" ;; esac
  done
  for card in $(cards); do
    has_link "$card" || continue
    case $lack in *link) lack="no DHCP server answered" ;; esac
    busybox udhcpc -i "$card" -f -n -q -t 3 -T 3 -s /etc/muster/lease.sh >/dev/null 2>&1 || continue
    lack="no boot server on this network offers this image to this machine: its window may have closed"
    macs=$(for each in $(cards); do ! has_link "$each" || cat "/sys/class/net/$each/address"; done | grep -xE '.{17}' | head -n 16 | tr '\n' ,)
    load_drivers
    if is_installed; then kind=installed; else kind=new; fi
    busybox tftp -g -r "$root/$kind/${macs%,}" -l /run/answer 224.0.0.1 4712 2>/dev/null &&
      read -r server standing </run/answer && return 0
    busybox ip -4 address flush dev "$card"
  done
  return 1
}

# Downloads the image into memory, as if that were the install media. dm-verity and the installer verify it.
open_network() {
  for applet in ip tftp timeout udhcpc wget; do
    busybox --list | grep -qx $applet || fail "the busybox of this image has no $applet, so it cannot boot from the network"
  done
  tell "looking for the boot server"
  lack="this image has no driver for a network card of this machine"
  within_time find_server || fail "$lack"
  if [ "$kind" = installed ]; then
    tell "this machine is already installed: rebooting, and the boot server will now ignore it"
    reboot -f
  fi
  echo "$standing" >"$state/netboot"
  mkdir -p "$state/medium"
  # The installer needs a quarter of a small machine's memory, and no more on a large one.
  read -r _ kib _ </proc/meminfo
  mount -t tmpfs -o "mode=0700,size=$((kib > 3145728 ? kib - 786432 : kib * 3 / 4))k" medium "$state/medium"
  mkdir "$state/medium/muster"
  tell "downloading the image from $server"
  for file in manifest.json manifest.sig loader.efi installed.efi recovery.efi root.img; do
    # busybox limits a download only as a whole.
    busybox timeout 1800 busybox wget -q -O "$state/medium/muster/$file" "$server/$file" 2>/run/download.log ||
      fail "$file cannot be downloaded into memory: $(tail -n 1 /run/download.log)"
  done
  device=$(losetup -f) && losetup -r "$device" "$state/medium/muster/root.img" && verify "$device"
}

# Needs the verified image, whose muster decrypts the configuration and the applications. networkd then finds the cards as they were.
fetch_config() {
  chroot "$top" /usr/bin/muster machine fetch-config --apps /proc/self/fd/3 "$server" "${macs%,}" \
    3>"$state/medium/apps.pack" >"$state/medium/muster/config.yaml" 2>/run/download.log ||
    fail "$(head -n 1 /run/download.log)"
  [ ! -s /run/download.log ] || warn "$(head -n 1 /run/download.log)"
  for card in $(cards); do
    busybox ip address flush dev "$card"
    busybox ip link set "$card" down
  done
}

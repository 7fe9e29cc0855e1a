#!/bin/sh
# count.sh DIRECTORY DISK IMAGE-ID: counts this boot on the ESP mounted there, in place of the boot loader.
#
# systemd-boot counts a try by renaming the boot entry, which U-Boot cannot do. This gives the entry the same name:
# `countedDown` in src/os/model/entry-name.ts. On a card, U-Boot's script counts the boots that do not get this far
# (src/os/image/card/boot.cmd).
cd "$1/EFI/Linux" || exit 1
sector=1024

# count_down ENTRY [all]: uses up one of its tries, or all of them.
count_down() {
  tries=${1##*+}
  tries=${tries%.efi}
  left=${tries%-*} made=0 used=1
  case $tries in *-*) made=${tries#*-} ;; esac
  [ -z "$2" ] || used=$left
  name=${1%+*}+$((left > used ? left - used : 0))-$((made + used)).efi
  [ -e "$name" ] || { mv "$1" "$name" && echo "boot counting: $1 is now $name"; }
}

own='' others=''
for entry in muster_*.efi; do
  [ -e "$entry" ] || continue
  stem=${entry%.efi}
  # The command line is near the beginning of the file.
  if head -c 1048576 "$entry" | grep -q "muster.mode=installed muster.root=$3 "; then
    own=${stem%+*}.efi
    case $entry in *+*) count_down "$entry" ;; esac
  else
    others="$others${stem%+*}.efi "
  fi
done

[ -e ../../boot.scr ] || exit 0
if [ -e "$own" ] && dd if="$2" bs=512 skip=$sector count=1 2>/dev/null | tr -d '\000' | grep -qx muster_boots=fallback; then
  for entry in muster_*+[1-9]*.efi; do [ ! -e "$entry" ] || count_down "$entry" all; done
fi
# Only good images have these names, without a counter. U-Boot takes the last one that exists.
echo "muster_entries=$others$own" | dd of="$2" bs=512 seek=$sector count=1 conv=sync,notrunc,fsync 2>/dev/null

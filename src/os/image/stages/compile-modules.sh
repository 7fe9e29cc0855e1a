#!/bin/sh
# compile-modules.sh ROOT: a hook of mmdebstrap. Compiles the DKMS packages in MUSTER_COMPILED for the root's kernel, and
# then removes all but their modules: the sources, the compiler, and the key with which DKMS has signed them.
# shellcheck disable=SC2086,SC2046 # Lists of packages are split on purpose.
set -eu
root=$1
release=$(ls "$root/usr/lib/modules")
updates=$root/usr/lib/modules/$release/updates
apt_get() { APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get --yes -o DPkg::Chroot-Directory="$root" "$@"; }
query() { dpkg-query --admindir="$root/var/lib/dpkg" "$@"; }
installed() { query --list | awk '$1 == "ii" { print $2 }' | sort; }

installed >"$root/tmp/before"
apt_get install "linux-headers-$release" gcc dkms
# The packages would compile at once, and go on after a failure.
: >"$root/etc/dkms/no-autoinstall"
apt_get install $MUSTER_COMPILED

# Updates of Linux 6.12 have added a parameter, which NVIDIA's driver 550 does not pass.
if grep -qs exclude_bars "$root"/usr/src/linux-headers-*/include/linux/pci.h; then
  for file in "$root"/usr/src/nvidia-*/nvidia/nv-pci.c; do
    [ ! -e "$file" ] || sed -i 's/\(pci_resize_resource(pci_dev, NV_GPU_BAR1, requested_size\))/\1, 0)/' "$file"
  done
fi

setting() { sed -n "s/^PACKAGE_$1=//p" "$source" | tr -d '"'; }
for source in "$root"/usr/src/*/dkms.conf; do
  module=$(basename "${source%/*}")
  echo "I: compiling $module for Linux $release..." >&2
  chroot "$root" dkms install --force -m "$(setting NAME)" -v "$(setting VERSION)" -k "$release" >&2 && continue
  echo "E: $module does not compile for Linux $release: $(grep -h -m 1 'error: ' "$root"/var/lib/dkms/*/*/build/make.log)" >&2
  exit 1
done
mkdir -p "$root/usr/share/muster"
query --status $MUSTER_COMPILED >"$root/usr/share/muster/compiled"
for name in $MUSTER_COMPILED; do cp "$root/usr/share/doc/$name/copyright" "$root/usr/share/muster/$name.copyright"; done
cp -a "$updates" "$root/tmp/updates"
apt_get purge $(installed | comm -13 "$root/tmp/before" -)
rm -rf "$updates" "$root/var/lib/dkms" "$root/etc/dkms" "$root/tmp/before"
mv "$root/tmp/updates" "$updates"
chroot "$root" depmod "$release"

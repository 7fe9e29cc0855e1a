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
echo "I: compiling $MUSTER_COMPILED for Linux $release..." >&2
apt_get install "linux-headers-$release" gcc
if ! apt_get install $MUSTER_COMPILED || [ -z "$(find "$updates" -name '*.ko*')" ]; then
  echo "E: $MUSTER_COMPILED does not compile for Linux $release: $(grep -h -m 1 error: "$root"/var/lib/dkms/*/*/build/make.log)" >&2
  exit 1
fi
mkdir -p "$root/usr/share/muster"
query --status $MUSTER_COMPILED >"$root/usr/share/muster/compiled"
for name in $MUSTER_COMPILED; do cp "$root/usr/share/doc/$name/copyright" "$root/usr/share/muster/$name.copyright"; done
cp -a "$updates" "$root/tmp/updates"
apt_get purge $(installed | comm -13 "$root/tmp/before" -)
rm -rf "$updates" "$root/var/lib/dkms" "$root/tmp/before"
mv "$root/tmp/updates" "$updates"
chroot "$root" depmod "$release"

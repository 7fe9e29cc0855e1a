#!/bin/sh
# other-traits.sh ROOT: gives a Debian root the peculiarities of Ubuntu, Fedora, openSUSE and RHEL that fit together.
set -eu
cd "$1"
release=$(ls usr/lib/modules)
modules=usr/lib/modules/$release

# Ubuntu: modules in zstd, a kernel in gzip, sshd behind its socket, and the programs in Rust.
find "$modules" -name '*.ko.xz' -print0 | xargs -0 -r -P 2 -n 100 xz --decompress --keep
find "$modules" -name '*.ko.xz' -delete
find "$modules" -name '*.ko' -exec zstd -q --rm {} +
chroot . depmod "$release"
kernel=$(find "boot/vmlinuz-$release" "$modules/vmlinuz" -type f 2>/dev/null | head -n 1)
gzip -1 <"$kernel" >packed
rm -f "boot/vmlinuz-$release" "$modules/vmlinuz"
chroot . systemctl disable ssh.service
chroot . systemctl enable ssh.socket
for program in usr/lib/cargo/bin/coreutils/*; do ln -sf "/$program" "usr/bin/${program##*/}"; done
ln -sf sudo-rs usr/bin/sudo

# Fedora and RHEL: no group that reads passwords, another store for CAs, SELinux, and no converters for code pages.
chown 0:0 etc/shadow etc/gshadow
chmod 0 etc/shadow etc/gshadow
sed -i '/^shadow:/d' etc/group etc/gshadow
mkdir -p etc/pki/ca-trust/source/anchors etc/selinux
mv usr/sbin/update-ca-certificates usr/bin/update-ca-trust
sed -i 's,^LOCALCERTSDIR=.*,LOCALCERTSDIR=/etc/pki/ca-trust/source/anchors,' usr/bin/update-ca-trust
rmdir usr/local/share/ca-certificates
echo SELINUX=enforcing >etc/selinux/config
rm -rf usr/lib/x86_64-linux-gnu/gconv

# openSUSE: the kernel's name, and a configuration of sshd that has no drop-ins.
mv packed "$modules/Image"
sed -i '/^Include/d' etc/ssh/sshd_config

# None of the programs that muster brings. mmdebstrap still needs find and tar.
for program in busybox dmsetup chattr debugfs e2fsck mke2fs ip nft pkill zstd; do rm -f "usr/bin/$program" "usr/sbin/$program"; done
rm -f etc/os-release
printf 'ID=almalinux\nID_LIKE="rhel centos fedora"\nVERSION_ID=10\n' >etc/os-release

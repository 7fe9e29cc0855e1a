#!/bin/sh
# Boots a host from its disk, and again after each reboot, until it powers off. $1: its directory, $2: muster.
set +e
root=$1 muster=$2 stage=/run/muster-os
rebooted=133 # the exit code of systemd-nspawn
umask 022
mount -t tmpfs -o mode=755 run /run || exit
mkdir $stage
unified=0
[ ! -e /sys/fs/cgroup/cgroup.controllers ] || unified=1

# What the previous boot has left in the kernel, apart from the lab's own link and faults.
forgetBoot() {
  ip -o link | while IFS=': @' read -r _ link _; do
    case $link in lo | eth0) ;; *) ip link delete "$link" 2>/dev/null ;; esac
  done
  nft list tables | grep -v muster_lab | sed 's/^/delete /' | nft -f -
  conntrack --flush 2>/dev/null
  find /sys/fs/cgroup -depth -type d \( -path '*/muster/*' -o -path '/sys/fs/cgroup/os*' \) -delete
  ! mountpoint -q $stage || umount --recursive --lazy $stage
  # A file system that is still mounted somewhere would be used again as it is.
  while [ -n "$(losetup --associated "$root/disk")" ]; do
    echo 'waiting for the previous boot to release the disk'
    sleep 1
  done
}

boot() (
  # With cgroup v2, only a group without other processes can pass its controllers on.
  [ $unified = 0 ] || { mkdir /sys/fs/cgroup/os && echo 0 >/sys/fs/cgroup/os/cgroup.procs; } || exit
  export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=$unified SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
  exec systemd-nspawn --quiet --directory=$stage/top --machine=muster --register=no --keep-unit --settings=no \
    --setenv=SYSTEMD_COLORS=0 --console=read-only --link-journal=no --resolv-conf=off --timezone=off --network-namespace-path=/proc/self/ns/net \
    --capability=CAP_NET_ADMIN,CAP_IPC_LOCK --system-call-filter='@keyring bpf' \
    --bind=/dev/net/tun --bind="$root/disk:/dev/lab-disk" --bind-ro=$stage/image:/run/muster/root \
    /bin/sh /usr/lib/muster-lab/init "$(cat $stage/boot.json)"
)

while :; do
  forgetBoot
  mount -t tmpfs -o mode=755 overlay $stage && MUSTER_SITE='' "$muster" lab boot --os --root "$root" && boot
  case $? in
    0) break ;;
    "$rebooted") ;;
    *) echo 'this boot has failed; rebooting in 5 s' && sleep 5 ;;
  esac
done
forgetBoot
echo 'the host is powered off'

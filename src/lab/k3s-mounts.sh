#!/bin/sh
# Gives a host that has just been switched on a /run of its own, and directories in which k3s can write. $1 is the lab's
# directory, $2 the one of the host.
set -e
cd "$1"

# Whatever is written here stays in memory, and the machine's own files are as they were.
mount -t tmpfs -o mode=755 run /run
for directory in /etc /var/lib /var/log; do
  layer=/run/muster-lab$directory
  mkdir -p "$layer/upper" "$layer/work"
  mount -t overlay -o "lowerdir=$directory,upperdir=$layer/upper,workdir=$layer/work" overlay "$directory"
done
# In case that the lab is below one of them.
mkdir -p "$1"
mount --no-canonicalize --bind . "$1"
cp "$2/etc/machine-id" "$2/etc/hostname" /etc/

# k3s puts a link to its kubeconfig here.
mkdir -p /etc/rancher
mount -t tmpfs -o mode=755 rancher /etc/rancher

# These outlive a power loss. The agent looks for control groups below the host's directory.
for directory in /etc/rancher/node /etc/cni /var/lib/rancher /var/lib/kubelet /var/lib/cni /var/log/pods \
  /var/log/containers; do
  mkdir -p "$directory" "$2$directory"
  mount --bind "$2$directory" "$directory"
done
mkdir -p "$2/sys/fs/cgroup" "$2/run"
ln -sf /run/flannel /run/k3s "$2/run/"
mount --rbind /sys/fs/cgroup "$2/sys/fs/cgroup"

# A new boot id tells the kubelet of the power loss.
cat /proc/sys/kernel/random/uuid >/run/muster-lab/boot_id
mount --bind /run/muster-lab/boot_id /proc/sys/kernel/random/boot_id

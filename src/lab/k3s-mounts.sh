#!/bin/sh
# Gives a host that has just been switched on a /run of its own, its own view of control groups and of the kernel's
# settings, and directories in which k3s can write. $1 is the lab's directory, $2 the one of the host.
set -e
cd "$1"
hierarchies=
# shellcheck disable=SC2013 # each line is one word
for one in $(cut -d: -f2 /proc/self/cgroup); do
  [ -e "/sys/fs/cgroup/${one#name=}/cgroup.procs" ] && hierarchies="$hierarchies $one"
done
[ -e /sys/fs/cgroup/cgroup.controllers ] && hierarchies=
# The kernel shows the control groups of the one that mounts them.
mount -t sysfs sysfs /sys
if [ -z "$hierarchies" ]; then
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
else
  mount -t tmpfs -o mode=755 cgroup /sys/fs/cgroup
fi
for one in $hierarchies; do
  directory=${one#name=}
  mkdir "/sys/fs/cgroup/$directory"
  case $one in
    name=*) mount -t cgroup -o "none,$one" cgroup "/sys/fs/cgroup/$directory" ;;
    *) mount -t cgroup -o "$one" cgroup "/sys/fs/cgroup/$directory" ;;
  esac
  case $one in *,*) for part in $(echo "$one" | tr , ' '); do ln -s "$one" "/sys/fs/cgroup/$part"; done ;; esac
done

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

# The kubelet changes these for the whole machine. A new boot id tells it of the power loss.
cat /proc/sys/kernel/random/uuid >/run/muster-lab/boot_id
mount --bind /run/muster-lab/boot_id /proc/sys/kernel/random/boot_id
for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys \
  kernel/keys/root_maxbytes; do
  mkdir -p "/run/muster-lab/${setting%/*}"
  cat "/proc/sys/$setting" >"/run/muster-lab/$setting"
  mount --bind "/run/muster-lab/$setting" "/proc/sys/$setting"
done

# In a container, root may lack the right to give pods the priority that the kubelet wants for them.
if ! (echo -998 >/proc/self/oom_score_adj) 2>/dev/null; then
  directory=$2/var/lib/rancher/k3s/agent/etc/containerd/config-v3.toml.d
  mkdir -p "$directory"
  cat >"$directory/90-lab.toml" <<END
version = 3
[plugins.'io.containerd.cri.v1.runtime']
restrict_oom_score_adj = true
END
fi

# Pods see what is mounted on the host later, for example their volumes.
mount --make-rshared /

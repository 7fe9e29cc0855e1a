#!/bin/sh
# Lets a kubelet run on a kernel that is not its own. The host has its own /run and /var/lib/rancher by now.
set -e
# The kubelet changes these for the whole machine.
for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys \
  kernel/keys/root_maxbytes; do
  mkdir -p "/run/muster-lab/${setting%/*}"
  cat "/proc/sys/$setting" >"/run/muster-lab/$setting"
  mount --bind "/run/muster-lab/$setting" "/proc/sys/$setting"
done

# In a container, root may lack the right to give pods the priority that the kubelet wants for them.
if ! (echo -998 >/proc/self/oom_score_adj) 2>/dev/null; then
  directory=/var/lib/rancher/k3s/agent/etc/containerd/config-v3.toml.d
  mkdir -p "$directory"
  cat >"$directory/90-lab.toml" <<END
version = 3
[plugins.'io.containerd.cri.v1.runtime']
restrict_oom_score_adj = true
END
fi

# Pods see what is mounted on the host later, for example their volumes.
mount --make-rshared /

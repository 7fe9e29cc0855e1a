#!/bin/sh
# container.sh STEP: what pod.sh proves, with the kernel's features alone. Runs as root in the machine.
set -eu
work=/var/lib/rancher/image-test
row=$(cat /etc/machine-id)
export RESTIC_PASSWORD=image-test RESTIC_REPOSITORY=$work/backup

# As a CNI plugin connects a pod, and kube-proxy a Service.
connect() {
  # shellcheck disable=SC2086 # One argument for each module.
  modprobe -a $MODULES
  ip link add cni-test type bridge
  ip address add 198.18.0.1/24 dev cni-test
  ip netns add pod
  ip link add veth-test type veth peer name eth0 netns pod
  ip link set veth-test master cni-test up
  ip link set cni-test up
  ip -n pod address add 198.18.0.2/24 dev eth0
  ip -n pod link set eth0 up
  ip link add flannel-test type vxlan id 1 dstport 8472
  if command -v iptables >/dev/null; then
    iptables -t nat -A OUTPUT -d 198.18.0.10 -p tcp -m multiport --dports 80 -m conntrack --ctstate NEW \
      -m statistic --mode random --probability 1 -m comment --comment test -j DNAT --to-destination 198.18.0.2:8080
    iptables -t nat -A POSTROUTING -o cni-test -m addrtype --src-type LOCAL -m mark --mark 0 -j MASQUERADE
  else
    nft 'table ip test { chain out { type nat hook output priority -100; ip daddr 198.18.0.10 tcp dport 80 dnat to 198.18.0.2:8080; }; }'
  fi
}

# As containerd starts one: on an overlay, in namespaces and a cgroup of its own, with a system call filter.
start() {
  mkdir -p $work/upper $work/scratch $work/root $work/volume
  mount -t overlay -o lowerdir=/run/muster/root,upperdir=$work/upper,workdir=$work/scratch overlay $work/root
  systemd-run --quiet --unit image-test -p Type=exec -p RootDirectory=$work/root -p MountAPIVFS=yes -p BindPaths=$work/volume:/rows \
    -p NetworkNamespacePath=/run/netns/pod -p MemoryMax=256M -p CPUQuota=100% -p TasksMax=64 -p SystemCallFilter=~@reboot \
    unshare --pid --ipc --uts --fork /usr/bin/node -e \
    'require("net").createServer((client) => client.end(require("fs").readFileSync("/rows/row"))).listen(8080)'
  for limit in memory.max cpu.max pids.max; do grep -q '^[0-9]' /sys/fs/cgroup/system.slice/image-test.service/$limit; done
}

case $1 in
  pod)
    connect
    start
    echo "$row" >$work/volume/row
    until [ "$(bash -c 'cat </dev/tcp/198.18.0.10/80' 2>/dev/null)" = "$row" ]; do
      systemctl is-active --quiet image-test || { echo 'the container has ended' >&2; exit 1; }
      sleep 2
    done
    ;;
  backup)
    restic init --quiet
    systemctl freeze image-test
    restic backup --quiet $work/volume
    systemctl thaw image-test
    restic restore --quiet latest --target $work/restored
    [ "$(cat $work/restored$work/volume/row)" = "$row" ]
    systemctl kill --signal KILL image-test
    ;;
  data) [ "$(cat $work/volume/row)" = "$row" ] || { echo 'the volume has lost its data' >&2; exit 1; } ;;
esac

#!/bin/sh
# Does what hardware, initrd and systemd do on a machine, until the power fails. $1: root of the host, $2: its log,
# $3: how long a start may take to become healthy, in seconds, $4: path of k3s, or empty, $5: `pods` if the host runs
# pods, and so has a /run of its own.
root=$1 log=$2 seconds=$3
watchdog_seconds=5 # after this long, the hardware resets a machine that hangs
stop_tenths=100    # how long services get to stop at a reboot
export MUSTER_ROOT="$root" PATH="$root/usr/bin:$PATH"
isBusy() { set -- /proc/[0-9]*; [ $# -gt 3 ]; } # more than the first process, its child and this one
forgetPods() { # what they have left in the kernel and in memory
  cut -d' ' -f2 /proc/mounts | grep -E '^/(run/(k3s|netns)|var/lib/kubelet)/' | sort -r | xargs -r umount --lazy
  rm -rf --one-file-system /run/k3s /run/containerd /run/flannel /run/netns/*
  # A starting kubelet spends three seconds on each control group whose container is gone.
  find /sys/fs/cgroup -depth -type d -path '*/kubepods*' -delete
  nft 'flush ruleset ip; flush ruleset ip6'
  conntrack --flush 2>/dev/null
  ln -s /run/flannel /run/k3s "$root/run/"
}
startAgent() { MALLOC_ARENA_MAX=1 setsid muster agent --root "$root" --services process ${k3s:+--k3s "$k3s"} & }
: >"$root/boot_id"
mount --bind "$root/boot_id" /proc/sys/kernel/random/boot_id
while :; do
  k3s=$4
  rm -rf "$root/run" "$root/sys/class/net"
  mkdir -p "$root/run/muster" "$root/sys/class/net/eth0/device"
  mkfifo "$root/run/power"
  exec 3<>"$root/run/power" # a fifo that is open keeps what is written to it
  cat /proc/sys/kernel/random/uuid >"$root/boot_id"
  ip -o link | while IFS=': @' read -r _ link _; do
    case $link in lo|eth0) ;; *) ip link delete "$link" ;; esac
  done
  [ -z "$5" ] || forgetPods
  nft 'table inet no_driver; delete table inet no_driver'
  networkctl reload
  ln -s "$(command -v busybox || echo /bin/false)" "$root/run/muster/busybox"
  ip -o link show eth0 | sed 's/.*ether \([^ ]*\).*/\1/' >"$root/sys/class/net/eth0/address"
  echo 1 >"$root/sys/class/net/eth0/type"
  echo 0x1 >"$root/sys/class/net/eth0/flags"
  echo 1 >"$root/sys/class/net/eth0/carrier"
  case $(muster lab boot) in
    panic) sleep 1; continue ;;
    hang) sleep $watchdog_seconds; continue ;;
    no-network)
      rm -r "$root/sys/class/net/eth0"
      nft 'table inet no_driver {
        chain arriving { type filter hook input priority -300; iifname eth0 drop; }
        chain leaving { type filter hook output priority -300; oifname eth0 drop; }
      }' ;;
    no-pods)
      nft 'table inet no_driver {
        chain arriving { type filter hook prerouting priority -300; iifname cni0 drop; }
      }' ;;
    no-k3s) k3s=$(command -v broken-k3s) ;;
  esac
  muster machine apply --early
  startAgent
  { muster health --wait --bless --timeout "$seconds"; [ $? != 1 ] || systemctl reboot; } &
  touch "$root/run/up"
  while read -r request <&3; do
    case $request in
      agent) startAgent ;;
      reload) { muster machine reload --timeout "$seconds" || systemctl reboot; } & ;;
      *) break ;;
    esac
  done
  echo 'the host restarts'
  rm "$root/run/up"
  kill -TERM -1
  tenths=0
  while isBusy && [ $tenths -lt $stop_tenths ]; do sleep 0.1; tenths=$((tenths + 1)); done
  kill -KILL -1
done </dev/null >>"$log" 2>&1

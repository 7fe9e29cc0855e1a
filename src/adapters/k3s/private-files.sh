#!/bin/sh
# Usage: ROOT SCRATCH COMMAND...
# Runs in a mount namespace of its own. Runs the command where it cannot change the files of the k3s under ROOT.
set -e
root=${1%/} scratch=$2
shift 2
# Whatever its flags say, k3s links /etc/rancher/k3s/k3s.yaml to its kubeconfig, and may write a node password. It gets
# a copy of the directory, because flags can name files in it.
for path in /etc/rancher ${root:+"$root/etc/rancher"}; do
  [ -w "$path" ] || continue
  copy=$(mktemp -d "$scratch/etc.XXXXXX")
  cp -a "$path/." "$copy"
  mount -n --bind "$copy" "$path"
done
# Not all of `server`: the API server exits if it cannot open its audit log, which is often there.
for name in agent storage server/cred server/db server/manifests server/tls server/token; do
  path=$root/var/lib/rancher/k3s/$name
  [ -e "$path" ] || continue
  mount -n --rbind "$path" "$path"
  mount -n -o remount,bind,ro "$path"
done
# Hides the socket of containerd.
[ ! -w /run/k3s ] || mount -n -t tmpfs tmpfs /run/k3s
exec "$@"

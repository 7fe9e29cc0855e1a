#!/bin/sh
# Begins the `k3s` of hosts that run pods. The agent names a data directory below its host's own, and k3s would make that
# the place of every node's volumes. So k3s gets the usual path, at which each host has mounted its own directory.
for argument; do
  shift
  case $argument in
    */rancher/k3s/*/var/lib/rancher/k3s) ;; # that of a restore, within the host's
    */h[0-9]*/var/lib/rancher/k3s) argument=/var/lib/rancher/k3s ;;
  esac
  set -- "$@" "$argument"
done

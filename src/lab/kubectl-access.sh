#!/bin/sh
# Begins the `kubectl` of hosts that run pods. A worker has no kubeconfig, so it borrows that of the server that wrote
# one last, and asks through its own load balancer.
config=etc/rancher/k3s/k3s.yaml
if [ "$KUBECONFIG" = "$MUSTER_ROOT/$config" ] && [ ! -e /var/lib/rancher/k3s/server/db ]; then
  # shellcheck disable=SC2012 # only ls sorts by time
  borrowed=$(ls -t "$MUSTER_ROOT"/../h*/$config 2>/dev/null | head -n 1)
  [ -z "$borrowed" ] || set -- --kubeconfig "$borrowed" --server https://127.0.0.1:6444 "$@"
fi

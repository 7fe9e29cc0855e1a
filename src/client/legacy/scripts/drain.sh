#!/bin/sh
# The annotation makes the new image uncordon the node. A node that a person cordoned gets none. A pod without a
# controller stays, as in any other drain for a reboot: kubectl would evict nothing because of it, or with --force
# delete it permanently. kubectl can leave pods out only by a label.
[ "$(kubectl get node "$1" -o 'jsonpath={.spec.unschedulable}')" = true ] ||
  kubectl annotate --overwrite node "$1" muster/drained=restart >/dev/null
bare=$(kubectl get pods --all-namespaces --field-selector "spec.nodeName=$1" \
  -o 'jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name}/{.metadata.ownerReferences[*].controller} {end}' |
  tr ' ' '\n' | grep -E '/(false)?$')
label() {
  for pod in $bare; do
    pod=${pod%/*}
    kubectl label --overwrite --namespace "${pod%/*}" pod "${pod#*/}" "$1" >/dev/null 2>&1
  done
}
label muster/stays=restart
kubectl drain "$1" --ignore-daemonsets --delete-emptydir-data --pod-selector '!muster/stays' --timeout="$2s"
code=$?
label muster/stays-
exit $code

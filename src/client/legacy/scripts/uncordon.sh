#!/bin/sh
# Uncordons the node $1 if drain.sh cordoned it.
[ "$(kubectl get node "$1" -o 'jsonpath={.metadata.annotations.muster/drained}')" = restart ] || exit 0
kubectl annotate node "$1" muster/drained- >/dev/null; kubectl uncordon "$1"
